//! A shard whose store takes no writes: its disk is full, or it was told to take none.
//!
//! To take the lease is a write too. Without it what is stored is served, changes are refused at once with the reason,
//! and the lease is asked for until it is given: then writes are possible again.

use std::time::Duration;

use perdure_kernel::ServiceError;
use perdure_rpc::HistoryCall;
use perdure_runtime::Ctx;

use super::{Shard, memory::job::Job};

/// Wait before the lease is asked for again.
const TRY_AGAIN: Duration = Duration::from_secs(1);

impl Shard {
    /// The store has refused the lease for this reason.
    pub(super) fn go_without_writes(&mut self, reason: String, ctx: &mut Ctx<Self>) {
        self.no_writes = Some(reason);
        self.claim.wait_until(ctx.now() + TRY_AGAIN);
        for (to, job) in std::mem::take(&mut self.waiting) {
            self.accept(to, job, ctx);
        }
    }

    /// What whoever wants a change is told while none can be written.
    pub(super) fn refusal_of_changes(&self) -> Option<ServiceError> {
        self.no_writes.as_deref().map(ServiceError::not_stored)
    }

    /// The lease is here. What was read without it may be out of date, so whoever still waits asks anew.
    pub(super) fn write_again(&mut self) {
        if self.no_writes.take().is_some() {
            self.epoch += 1;
            let asked = self.take_back();
            self.waiting.extend(asked);
            self.cache = self.cache.emptied();
        }
    }
}

/// Whether a piece of work needs no write. What is asked of other archetypes may: their machines say it.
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
            | C::RepairRun(_)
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
