//! Stores around stores: each adds one thing to every call and passes it on.
//!
//! A decorator is an [`Interceptor`]; [`Decorated`] forwards the calls of all traits through it, so
//! that a new decorator is one method.

mod fault;
mod forward;
mod metrics;
mod rate;

use std::{future::Future, sync::Arc};

use perdure_kernel::ShardId;

pub use fault::{DelayFault, FaultConfigError, FaultInjection, FaultStore, Faults, MethodFaults, StoreFaults};
pub use metrics::{MetricsStore, StoreMetrics};
pub use rate::{CallClass, RateLimits, RateSource};

use crate::{Operation, StoreResult};

/// Something to do around each call of a store.
pub trait Interceptor: Send + Sync + 'static {
    /// Makes the call, or not, and answers for it.
    fn around<T: Send>(
        &self,
        operation: Operation,
        call: impl Future<Output = StoreResult<T>> + Send,
    ) -> impl Future<Output = StoreResult<T>> + Send;

    /// The store inside has given the lease of a shard, whatever [`around`](Self::around) answers.
    fn acquired(&self, _shard: ShardId, _range_id: i64) {}

    /// The store inside has applied a commit, whatever [`around`](Self::around) answers.
    fn committed(&self, _shard: ShardId, _range_id: i64) {}

    /// Closes the store inside, unless others still use it.
    fn close(&self, inner: impl Future<Output = ()> + Send) -> impl Future<Output = ()> + Send {
        inner
    }
}

/// A store whose calls pass through `I`. `S` may be `dyn Store`.
#[derive(Debug)]
pub struct Decorated<S: ?Sized, I> {
    interceptor: I,
    inner: Arc<S>,
}

impl<S: ?Sized, I> Decorated<S, I> {
    /// `inner` behind `interceptor`.
    pub fn with(inner: Arc<S>, interceptor: I) -> Self {
        Self { interceptor, inner }
    }
}
