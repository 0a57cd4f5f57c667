//! Shards. Each has a partition, where every write is a transaction conditional on its range id.
//!
//! A shard's writes are serialized, because concurrent transactions on one partition force each other to restart. In
//! production a shard has only one in flight anyway.

mod commit;
mod lease;
mod list;
mod read;

use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicI64, Ordering},
    },
    time::Duration,
};

use perdure_kernel::ShardId;
use perdure_persistence::{Operation, StoreError, StoreErrorKind, StoreResult};
use tokio::{
    sync::{Mutex as Turn, MutexGuard},
    time::timeout,
};

pub(crate) use commit::commit;
pub(crate) use lease::acquire;
pub(crate) use list::executions;
pub(crate) use read::{current_run, execution, history, immediate, timers};

/// Maximum runs per shard whose history epoch is cached. Beyond this, all runs start a new epoch.
const KNOWN_MAX: usize = 4096;

/// Bits of an epoch that count an owner's attempts under one lease.
const TRY_BITS: u32 = 24;

/// Run versions per item generation. At each boundary the surviving items move to the next generation. A load reads one
/// generation, so it scans only that generation's tombstones, however old the run is.
const GENERATION: i64 = 512;

fn generation(version: i64) -> i64 {
    version.div_euclid(GENERATION)
}

/// The shards acquired through this store.
#[derive(Debug, Default)]
pub(crate) struct Shards {
    taken: Mutex<HashMap<ShardId, Arc<ShardState>>>,
    hashers: [RandomState; 2],
    stride: list::LastStride,
}

#[derive(Debug)]
pub(crate) struct ShardState {
    turn: Turn<WriterState>,
    /// No timer exists before this time. Reads start here, past the tombstones of deleted timers.
    timer_floor: AtomicI64,
}

/// The owner's state for its own writes.
#[derive(Debug, Default)]
struct WriterState {
    /// The lease's range id, or 0 without a lease.
    range_id: i64,
    /// Incremented whenever unreferenced events may have been left behind.
    tries: i64,
    /// True if a write is in flight or its outcome is unknown.
    unsettled: bool,
    /// The stored timer floor. `None` if it is unknown.
    stored_floor: Option<i64>,
    /// The versions of the runs whose history was written in this attempt.
    known: HashMap<u128, i64>,
}

impl WriterState {
    fn begin_try(&mut self) {
        self.tries += 1;
        self.known.clear();
    }

    /// The epoch under which history is currently written.
    fn epoch(&self) -> i64 {
        (self.range_id << TRY_BITS) | self.tries
    }
}

impl Shards {
    fn get(&self, shard: ShardId) -> Option<Arc<ShardState>> {
        self.taken.lock().unwrap_or_else(PoisonError::into_inner).get(&shard).cloned()
    }

    fn get_or_make(&self, shard: ShardId) -> Arc<ShardState> {
        let mut taken = self.taken.lock().unwrap_or_else(PoisonError::into_inner);
        let new = || Arc::new(ShardState { turn: Turn::default(), timer_floor: AtomicI64::new(i64::MIN) });
        Arc::clone(taken.entry(shard).or_insert_with(new))
    }

    fn timer_floor(&self, shard: ShardId) -> i64 {
        self.get(shard).map_or(i64::MIN, |shard| shard.timer_floor.load(Ordering::Acquire))
    }

    /// A compact keyed hash of a run. Clients cannot construct collisions.
    fn digest(&self, run: &[u8]) -> u128 {
        self.hashers.iter().fold(0, |digest, hasher| (digest << 64) | u128::from(hasher.hash_one(run)))
    }
}

impl ShardState {
    /// Takes the shard's write lock, waiting up to the write timeout.
    async fn turn(&self, operation: Operation, limit: Duration) -> StoreResult<MutexGuard<'_, WriterState>> {
        let reason_text = "earlier writes of the shard take too long";
        let turn = timeout(limit, self.turn.lock()).await;
        turn.map_err(|_| StoreError::new(StoreErrorKind::Unavailable, operation.name(), reason_text))
    }
}
