//! Refusals that rest on what this node knows of an execution.
//!
//! Another node may have taken the lease and gone on, and nothing tells this one before its next write. A refusal changes
//! nothing, so no write would prove it: a task queue would drop a task that its run still waits for, a client would hear
//! that his workflow does not exist. Where nodes share shards such a refusal waits for a commit that began after it, an
//! empty one if there is nothing to write.

use std::sync::{Arc, Mutex};

use perdure_kernel::{ErrorKind, ServiceError, ServiceResult};
use perdure_rpc::{HistoryCall, Refuse};
use perdure_runtime::{Ctx, lock};

use super::{Shard, commit::AfterCommit, handover::Ownership, message::ShardMsg};

/// A refusal, and how to tell it.
type Refusal = (ServiceError, Refuse);

/// Refusals that wait for their turn; `None` once the shard has let go: then others have said them.
pub(super) struct Refusals(Arc<Mutex<Option<Vec<Refusal>>>>);

impl Default for Refusals {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(Some(Vec::new()))))
    }
}

impl Refusals {
    /// Holds none any more.
    pub(super) fn close(&self) {
        let left = lock(&self.0).take();
        left.into_iter().flatten().for_each(|(error, refuse)| refuse(error));
    }
}

impl Drop for Refusals {
    fn drop(&mut self) {
        // Whoever holds a call of this shard still knows of them: those who asked must not wait for him.
        drop(lock(&self.0).take());
    }
}

impl Shard {
    /// Has refusals of a call wait for [`Shard::refuse_surely`].
    pub(super) fn hold_refusals(&self, call: HistoryCall, ctx: &Ctx<Self>) -> HistoryCall {
        if !self.claim.is_shared() {
            return call;
        }
        let (myself, held) = (ctx.myself(), Arc::clone(&self.refusals.0));
        call.refusing_through(move |error, refuse| {
            if !rests_on_state(&error.kind) {
                return refuse(error);
            }
            let mut held = lock(&held);
            let Some(waiting) = &mut *held else {
                drop(held);
                return refuse(error);
            };
            waiting.push((error, refuse));
            drop(held);
            // One that is gone has dropped them.
            let _ = myself.tell(ShardMsg::Answered);
        })
    }

    /// Tells what is refused once it is certain that the lease is still here.
    pub(super) fn refuse_surely(&mut self, ctx: &mut Ctx<Self>) {
        if !self.claim.is_shared() {
            return;
        }
        let waiting = lock(&self.refusals.0).as_mut().map(std::mem::take).unwrap_or_default();
        for (error, refuse) in waiting {
            self.when_sure(Box::new(move |_, result, _| refuse(result.err().unwrap_or(error))), ctx);
        }
    }

    /// Does something that rests on what this node knows, once a commit has shown that it is still so.
    pub(super) fn when_sure(&mut self, then: AfterCommit, ctx: &mut Ctx<Self>) {
        let known: ServiceResult<()> = if self.batcher.is_open() && self.claim.is_shared() {
            self.batcher.push_nothing(then);
            return self.flush(ctx);
        } else if self.batcher.is_open() || self.no_writes.is_some() || self.ownership == Ownership::Moved {
            Ok(())
        } else {
            Err(ServiceError::unavailable(format!("shard {} is not ready; try again", self.parts.id)))
        };
        then(self, known, ctx);
    }
}

/// Whether somebody who knows more of an execution might not refuse.
fn rests_on_state(kind: &ErrorKind) -> bool {
    match kind {
        // What is invalid whatever the state is does not get past the frontend.
        ErrorKind::InvalidArgument
        | ErrorKind::NotFound
        | ErrorKind::StaleTask
        | ErrorKind::WorkflowExecutionAlreadyStarted { .. }
        | ErrorKind::ActivityExecutionAlreadyStarted { .. }
        | ErrorKind::FailedPrecondition
        | ErrorKind::WorkflowNotReady
        | ErrorKind::MultiOperation { .. } => true,
        ErrorKind::NamespaceNotFound { .. }
        | ErrorKind::NamespaceAlreadyExists
        | ErrorKind::NamespaceInvalidState { .. }
        | ErrorKind::QueryFailed { .. }
        | ErrorKind::ResourceExhausted { .. }
        | ErrorKind::Aborted
        | ErrorKind::MultiOperationAborted
        | ErrorKind::PermissionDenied
        | ErrorKind::DeadlineExceeded
        | ErrorKind::Canceled
        | ErrorKind::Unavailable
        | ErrorKind::Unimplemented
        | ErrorKind::DataLoss
        | ErrorKind::Internal
        | ErrorKind::StickyWorkerUnavailable => false,
    }
}
