//! A node's connection to the store, with injected latency and errors.

use std::{
    future::Future,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use perdure_kernel::{Random, ShardId, random::SplitMix};
use perdure_persistence::{Operation, StoreError, StoreErrorKind, StoreResult, decorator::Interceptor};
use perdure_runtime::lock;
use tokio::time::sleep;

use super::{
    World,
    leases::{HeldLease, LeaseLog},
};

/// The current behaviour of the store, for all nodes.
#[derive(Clone, Copy, Debug)]
pub(super) struct StoreCondition {
    /// The largest latency of a call in each direction.
    pub(super) delay: Duration,
    /// Failed calls per thousand. Half of them fail after they took effect.
    pub(super) failing: u64,
    /// True if the store is unreachable.
    pub(super) away: bool,
    /// Writes per thousand that fail for lack of disk space. Small writes still succeed on a nearly full disk.
    pub(super) full: u64,
}

impl StoreCondition {
    /// A healthy store.
    pub(super) const FAIR: Self = Self { delay: Duration::from_millis(2), failing: 0, away: false, full: 0 };
}

/// One process's connection to the store.
#[derive(Debug)]
pub(super) struct StoreConnection {
    store_condition: Arc<Mutex<StoreCondition>>,
    leases: Arc<Mutex<LeaseLog>>,
    process: u64,
    random: Mutex<SplitMix>,
    alive: Arc<AtomicBool>,
}

impl StoreConnection {
    pub(super) fn new(world: &World, seed: u64, alive: &Arc<AtomicBool>) -> Self {
        Self {
            store_condition: Arc::clone(&world.store_condition),
            leases: Arc::clone(&world.leases),
            process: seed,
            random: Mutex::new(SplitMix::new(seed)),
            alive: Arc::clone(alive),
        }
    }

    async fn travel(&self) {
        let most = lock(&self.store_condition).delay.as_micros();
        let takes = lock(&self.random).below(u64::try_from(most).unwrap_or(0) + 1);
        sleep(Duration::from_micros(takes)).await;
        if !self.alive.load(Ordering::Relaxed) {
            // Tasks of a killed process may outlive it here, but must have no further effect.
            std::future::pending::<()>().await;
        }
    }
}

impl Interceptor for StoreConnection {
    async fn around<T: Send>(
        &self,
        operation: Operation,
        call: impl Future<Output = StoreResult<T>> + Send,
    ) -> StoreResult<T> {
        let fails = |kind| Err(StoreError::new(kind, operation.name(), "made to fail"));
        self.travel().await;
        let (store_condition, point) = (*lock(&self.store_condition), lock(&self.random).below(2000));
        if store_condition.away || point < store_condition.failing / 2 {
            return fails(StoreErrorKind::Unavailable);
        }
        if store_condition.full > 0 && operation.writes() && lock(&self.random).below(1000) < store_condition.full {
            return fails(StoreErrorKind::ReadOnly);
        }
        if point < store_condition.failing {
            return fails(StoreErrorKind::OutcomeUnknown);
        }
        let result = call.await;
        self.travel().await;
        if point < store_condition.failing * 2 && result.is_ok() {
            return fails(StoreErrorKind::OutcomeUnknown);
        }
        result
    }

    fn acquired(&self, shard: ShardId, range_id: i64) {
        lock(&self.leases).acquired(shard, HeldLease { process: self.process, range_id });
    }

    fn committed(&self, shard: ShardId, range_id: i64) {
        lock(&self.leases).committed(shard, HeldLease { process: self.process, range_id });
    }

    /// Does nothing: other nodes still use the store.
    async fn close(&self, _inner: impl Future<Output = ()> + Send) {}
}
