//! Read-only mode, for a store that rejects writes because its disk is full or it is configured as read-only.
//!
//! Acquiring the lease is a write too. Without the lease, the shard serves reads from the store and rejects changes
//! immediately with the reason. It retries the acquisition until that succeeds, and then accepts writes again.

use std::time::Duration;

use perdure_kernel::ServiceError;
use perdure_rpc::HistoryCall;
use perdure_runtime::Ctx;

use super::{Shard, memory::job::Job};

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

/// Whether a job needs no write. A request to a non-workflow execution may need one; its state machine decides.
pub(super) fn only_reads(job: &Job) -> bool {
    use HistoryCall as C;
    match job {
        Job::Call(call) => match call {
            C::DescribeShard(_)
            | C::TakeOver(_)
            | C::AwaitHandOver(_)
            | C::AwaitsWorker(_)
            | C::Act(_)
            | C::DescribeWorkflow(_)
            | C::ReadHistory(_)
            | C::ReadHistoryReverse(_)
            | C::PollTimeSkipping(_)
            | C::Query(_)
            | C::StartQueryTask(_)
            | C::PollUpdate(_) => true,
            C::RemoveRun(_)
            | C::ReturnTask(_)
            | C::MendRun(_)
            | C::StartWorkflow(_)
            | C::SignalWithStart(_)
            | C::UpdateWithStart(_)
            | C::StartChild(_)
            | C::Signal(_)
            | C::RequestCancel(_)
            | C::Terminate(_)
            | C::Delete(_)
            | C::Pause(_)
            | C::Unpause(_)
            | C::UpdateOptions(_)
            | C::ResetSticky(_)
            | C::PauseActivity(_)
            | C::UnpauseActivity(_)
            | C::ResetActivity(_)
            | C::UpdateActivityOptions(_)
            | C::Reset(_)
            | C::UpdateWorkflow(_)
            | C::StartWorkflowTask(_)
            | C::WorkflowTaskCompleted(_)
            | C::WorkflowTaskFailed(_)
            | C::StartActivityTask(_)
            | C::ActivityOutcome(_)
            | C::ActivityHeartbeat(_)
            | C::FirstTask(_)
            | C::SignalExternal(_)
            | C::CancelExternal(_)
            | C::ChildClosed(_)
            | C::ParentClosed(_) => false,
        },
        Job::Again { .. } => true,
        Job::Reset { .. } | Job::Wake { .. } | Job::Task { .. } => false,
    }
}
