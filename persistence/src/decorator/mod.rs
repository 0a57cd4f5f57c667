//! Store decorators. Each adds one behaviour to every call and forwards the call.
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

/// A hook that wraps every store call.
pub trait Interceptor: Send + Sync + 'static {
    /// Decides whether to run the call, and returns its result or an error.
    fn around<T: Send>(
        &self,
        operation: Operation,
        call: impl Future<Output = StoreResult<T>> + Send,
    ) -> impl Future<Output = StoreResult<T>> + Send;

    /// Called when the inner store grants a shard lease, whatever [`around`](Self::around) returns.
    fn acquired(&self, _shard: ShardId, _range_id: i64) {}

    /// Called when the inner store applies a commit, whatever [`around`](Self::around) returns.
    fn committed(&self, _shard: ShardId, _range_id: i64) {}

    /// Closes the inner store, unless it is shared.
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
    /// Wraps `inner` with `interceptor`.
    pub fn with(inner: Arc<S>, interceptor: I) -> Self {
        Self { interceptor, inner }
    }
}
