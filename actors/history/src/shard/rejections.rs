//! Rejections that depend on this node's cached state of an execution.
//!
//! Another node may have taken the lease and advanced the execution, and this node finds out only at its next write. A
//! rejection writes nothing, so stale state would go unnoticed: a task queue would drop a task that its run still waits
//! for, or a client would get `NotFound` for an existing workflow. In a cluster, such a rejection therefore waits for a
//! commit that started after it. That commit is empty if there is nothing to write.

use std::sync::{Arc, Mutex};

use perdure_kernel::{ErrorKind, ServiceError, ServiceResult};
use perdure_rpc::{HistoryCall, Refuse};
use perdure_runtime::{Ctx, lock};

use super::{Shard, commit::AfterCommit, handover::Ownership, message::ShardMsg};

/// An error and the callback that sends it.
type HeldRejection = (ServiceError, Refuse);

/// Rejections that wait for a lease check. `None` after the handover, when rejections come from other nodes.
pub(super) struct HeldRejections(Arc<Mutex<Option<Vec<HeldRejection>>>>);

impl Default for HeldRejections {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(Some(Vec::new()))))
    }
}

impl HeldRejections {
    /// Sends the held rejections and stops holding new ones.
    pub(super) fn close(&self) {
        let left = lock(&self.0).take();
        left.into_iter().flatten().for_each(|(error, refuse)| refuse(error));
    }
}

impl Drop for HeldRejections {
    fn drop(&mut self) {
        // Holders of this shard's calls still share this list. The callers must not wait for those holders.
        drop(lock(&self.0).take());
    }
}

impl Shard {
    /// Makes a call's rejections wait for [`Shard::refuse_surely`].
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
            // A stopped shard has dropped its rejections.
            let _ = myself.tell(ShardMsg::Answered);
        })
    }

    /// Sends the held rejections once a commit proves that the lease is still held.
    pub(super) fn refuse_surely(&mut self, ctx: &mut Ctx<Self>) {
        if !self.claim.is_shared() {
            return;
        }
        let waiting = lock(&self.refusals.0).as_mut().map(std::mem::take).unwrap_or_default();
        for (error, refuse) in waiting {
            self.when_sure(Box::new(move |_, result, _| refuse(result.err().unwrap_or(error))), ctx);
        }
    }

    /// Runs an action that depends on cached state, once a commit proves that the state is current.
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

/// Whether newer state of the execution could change this error.
fn rests_on_state(kind: &ErrorKind) -> bool {
    match kind {
        // The frontend rejects requests that are invalid regardless of state.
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
