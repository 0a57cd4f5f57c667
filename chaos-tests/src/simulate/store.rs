//! The way from a node to the store: it takes time, and fails when it is told to.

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
    leases::{Holder, Leases},
};

/// How the store treats everybody at the moment.
#[derive(Clone, Copy, Debug)]
pub(super) struct StoreCondition {
    /// A call takes up to so long in each direction.
    pub(super) delay: Duration,
    /// Of a thousand calls so many fail, half of them after they took effect.
    pub(super) failing: u64,
    /// Nobody reaches it.
    pub(super) away: bool,
    /// Of a thousand writes so many find no room. Small ones still find some on a disk that is all but full.
    pub(super) full: u64,
}

impl StoreCondition {
    /// Nothing is wrong.
    pub(super) const FAIR: Self = Self { delay: Duration::from_millis(2), failing: 0, away: false, full: 0 };
}

/// One process's way to the store.
#[derive(Debug)]
pub(super) struct Way {
    store_condition: Arc<Mutex<StoreCondition>>,
    leases: Arc<Mutex<Leases>>,
    process: u64,
    random: Mutex<SplitMix>,
    alive: Arc<AtomicBool>,
}

impl Way {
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
            // Tasks of a process that died may outlive it here, but do nothing more.
            std::future::pending::<()>().await;
        }
    }
}

impl Interceptor for Way {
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
        lock(&self.leases).acquired(shard, Holder { process: self.process, range_id });
    }

    fn committed(&self, shard: ShardId, range_id: i64) {
        lock(&self.leases).committed(shard, Holder { process: self.process, range_id });
    }

    /// Others go on using it.
    async fn close(&self, _inner: impl Future<Output = ()> + Send) {}
}
