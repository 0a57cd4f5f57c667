//! Tracks which shards of a node hold their lease and can serve requests.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

use perdure_kernel::ShardId;
use perdure_runtime::{Changes, lock};

/// The shards of a node that hold their lease.
#[derive(Clone, Debug, Default)]
pub(crate) struct Leases {
    shards: Arc<Mutex<BTreeSet<ShardId>>>,
    changes: Changes,
}

/// A guard that marks a shard as holding its lease until it is dropped.
#[derive(Debug)]
pub(crate) struct LeaseGuard {
    leases: Leases,
    shard: ShardId,
}

impl Leases {
    /// Marks the shard as holding its lease.
    pub(crate) fn serve(&self, shard: ShardId) -> LeaseGuard {
        metrics::counter!("sharditem_created_count").increment(1);
        self.change(|shards| shards.insert(shard));
        LeaseGuard { leases: self.clone(), shard }
    }

    pub(crate) fn holds(&self, shard: ShardId) -> bool {
        lock(&self.shards).contains(&shard)
    }

    /// Notifies when a shard acquires or loses its lease.
    pub(crate) fn changes(&self) -> Changes {
        self.changes.clone()
    }

    fn change(&self, change: impl FnOnce(&mut BTreeSet<ShardId>) -> bool) {
        let mut shards = lock(&self.shards);
        if change(&mut shards) {
            self.changes.announce();
        }
        metrics::gauge!("numshards_gauge").set(shards.len() as f64);
    }
}

impl Drop for LeaseGuard {
    fn drop(&mut self) {
        metrics::counter!("sharditem_removed_count").increment(1);
        self.leases.change(|shards| shards.remove(&self.shard));
    }
}
