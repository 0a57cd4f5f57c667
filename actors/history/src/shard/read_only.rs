//! Read-only mode, for a store that rejects writes because its disk is full or it is configured as read-only.
//!
//! Acquiring the lease is a write too. Without the lease, the shard serves reads from the store and rejects changes
//! immediately with the reason. It retries the acquisition until that succeeds, and then accepts writes again.

use std::time::Duration;

use perdure_kernel::ServiceError;
use perdure_runtime::Ctx;

use super::Shard;

/// Delay between attempts to acquire the lease.
const ACQUIRE_RETRY_DELAY: Duration = Duration::from_secs(1);

impl Shard {
    /// Enters read-only mode after the store rejected the acquisition for `reason`.
    pub(super) fn enter_read_only(&mut self, reason: String, ctx: &mut Ctx<Self>) {
        self.read_only_reason = Some(reason);
        self.claim.wait_until(ctx.now() + ACQUIRE_RETRY_DELAY);
        for (to, job) in std::mem::take(&mut self.waiting) {
            self.accept(to, job, ctx);
        }
    }

    /// The error for changes while the store is read-only.
    pub(super) fn read_only_error(&self) -> Option<ServiceError> {
        self.read_only_reason.as_deref().map(ServiceError::not_stored)
    }

    /// Leaves read-only mode once the lease is acquired. State read without the lease may be stale, so waiting requests
    /// are retried.
    pub(super) fn leave_read_only(&mut self) {
        if self.read_only_reason.take().is_some() {
            self.epoch += 1;
            let asked = self.take_waiting_jobs();
            self.waiting.extend(asked);
            self.cache = self.cache.emptied();
        }
    }
}
