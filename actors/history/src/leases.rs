//! Which shards of a node have their lease: those that can be asked.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

use perdure_kernel::ShardId;
use perdure_runtime::{Changes, lock};

/// The shards of a node that have their lease.
#[derive(Clone, Debug, Default)]
pub(crate) struct Leases {
    shards: Arc<Mutex<BTreeSet<ShardId>>>,
    changes: Changes,
}

/// Says for as long as it is there that a shard has its lease.
#[derive(Debug)]
pub(crate) struct Serving {
    leases: Leases,
    shard: ShardId,
}

impl Leases {
    /// The shard has its lease.
    pub(crate) fn serve(&self, shard: ShardId) -> Serving {
        metrics::counter!("sharditem_created_count").increment(1);
        self.change(|shards| shards.insert(shard));
        Serving { leases: self.clone(), shard }
    }

    pub(crate) fn holds(&self, shard: ShardId) -> bool {
        lock(&self.shards).contains(&shard)
    }

    /// Tells when a shard gets or loses its lease.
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

impl Drop for Serving {
    fn drop(&mut self) {
        metrics::counter!("sharditem_removed_count").increment(1);
        self.leases.change(|shards| shards.remove(&self.shard));
    }
}
