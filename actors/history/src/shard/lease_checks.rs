//! Responses that depend on this node's cached state and write nothing: rejections, and duplicates that are
//! acknowledged again.
//!
//! The cache may be stale, because another node has taken the lease or a failover has lost recent commits. This node
//! finds out only at its next write. Until then, a task queue would drop a task that its run still waits for, or a
//! sender would stop retrying a signal that the database no longer has. In a cluster, such a response therefore waits
//! for a commit that started after it. That commit is empty if there is nothing to write.

use std::sync::{Arc, Mutex};

use perdure_kernel::{ErrorKind, ServiceResult};
use perdure_rpc::HistoryCall;
use perdure_runtime::{Ctx, Reply, lock};

use super::{Shard, commit::AfterCommit, context::not_ready, lifecycle::Admission, message::ShardMsg};

/// Sends a response, given the result of the lease check.
type HeldResponse = Box<dyn FnOnce(ServiceResult<()>) + Send>;

/// Responses that wait for a lease check. `None` after the handover, when responses come from other nodes.
pub(super) struct HeldResponses(Arc<Mutex<Option<Vec<HeldResponse>>>>);

impl Default for HeldResponses {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(Some(Vec::new()))))
    }
}

impl HeldResponses {
    /// Sends the held responses and stops holding new ones.
    pub(super) fn close(&self) {
        let left = lock(&self.0).take();
        left.into_iter().flatten().for_each(|respond| respond(Ok(())));
    }
}

impl Drop for HeldResponses {
    fn drop(&mut self) {
        // Holders of this shard's calls still share this list. The callers must not wait for those holders.
        drop(lock(&self.0).take());
    }
}

/// Holds a response, or sends it if the list is closed.
fn hold(held: &Mutex<Option<Vec<HeldResponse>>>, respond: HeldResponse) {
    let mut held = lock(held);
    if let Some(waiting) = &mut *held {
        return waiting.push(respond);
    }
    drop(held);
    respond(Ok(()));
}

impl Shard {
    /// Makes a call's rejections wait for a lease check.
    pub(super) fn hold_rejections(&self, call: HistoryCall, ctx: &Ctx<Self>) -> HistoryCall {
        if !self.lifecycle.is_shared() {
            return call;
        }
        let (myself, held) = (ctx.myself(), Arc::clone(&self.held_responses.0));
        call.intercept_error(move |error, reject| {
            if !depends_on_state(&error.kind) {
                return reject(error);
            }
            hold(&held, Box::new(move |checked| reject(checked.err().unwrap_or(error))));
            // A stopped shard has dropped its rejections.
            let _ = myself.tell(ShardMsg::Answered);
        })
    }

    /// Sends a success that needed no write, such as a duplicate's, after a lease check.
    pub(super) fn respond_after_lease_check<R: Send + 'static>(&self, reply: Reply<ServiceResult<R>>, response: R) {
        if !self.lifecycle.is_shared() {
            return reply.send(Ok(response));
        }
        hold(&self.held_responses.0, Box::new(move |checked| reply.send(checked.map(|()| response))));
    }

    /// Starts the lease check for the held responses.
    pub(super) fn release_held_responses(&mut self, ctx: &mut Ctx<Self>) {
        if !self.lifecycle.is_shared() {
            return;
        }
        let waiting = lock(&self.held_responses.0).as_mut().map(std::mem::take).unwrap_or_default();
        for respond in waiting {
            self.after_lease_check(Box::new(move |_, checked, _| respond(checked)), ctx);
        }
    }

    /// Runs an action that depends on cached state, once a commit proves that the state is current.
    pub(super) fn after_lease_check(&mut self, then: AfterCommit, ctx: &mut Ctx<Self>) {
        let known: ServiceResult<()> = if self.lifecycle.holds_lease() && self.lifecycle.is_shared() {
            self.batcher.push_nothing(then);
            return self.flush(ctx);
        } else if matches!(self.lifecycle.admission(true), Admission::Run | Admission::Forward) {
            Ok(())
        } else {
            Err(not_ready(self.parts.id))
        };
        then(self, known, ctx);
    }
}

/// Whether newer state of the execution could change this error.
fn depends_on_state(kind: &ErrorKind) -> bool {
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
