//! A worker takes a workflow task.

use perdure_kernel::{ErrorKind, ServiceError, ServiceResult};
use perdure_proto::api::{protocol::Message, workflowservice::PollWorkflowTaskQueueRequest};

use crate::{
    Env,
    workflow::{Decision, WorkflowState, change::Durability, draft::Draft, task::WorkflowTaskStart},
};

/// What matching knows about the match.
#[derive(Clone, Copy, Debug)]
pub struct Match<'a> {
    /// The task's scheduled event.
    pub scheduled_event_id: i64,
    /// The task's attempt.
    pub attempt: i32,
    /// The task's stamp. A task with an older stamp is stale.
    pub stamp: i32,
    /// Unique per match. A retry with the same id gets the same response.
    pub request_id: &'a str,
    /// Name of the sticky queue the worker polled; `None` for the normal one.
    pub sticky_queue: Option<&'a str>,
}

/// Records the start and returns the protocol messages for the worker. The start need not be durable first: if it is
/// lost, the task is dispatched again.
pub fn decide(
    state: &WorkflowState,
    matched: Match<'_>,
    poll: &PollWorkflowTaskQueueRequest,
    env: &mut Env<'_>,
) -> ServiceResult<Decision<Vec<Message>>> {
    let stale = |why: &'static str| Err(ServiceError::new(ErrorKind::StaleTask, why));
    if !state.is_open() {
        return stale("the workflow is closed");
    }
    let Some(task) = state.task() else { return stale("the workflow task has ended") };
    if task.scheduled_event_id != matched.scheduled_event_id || task.attempt != matched.attempt {
        return stale("the workflow task has ended");
    }
    if task.stamp != matched.stamp {
        return stale("the workflow task was sent again");
    }
    if task.started_time != 0 {
        // This is a retry of the same match, whose response was lost.
        let repeated = task.request_id == matched.request_id;
        return if repeated {
            Ok(Decision::nothing(state.update_messages(true)))
        } else {
            stale("another worker has the workflow task")
        };
    }
    let sticky_queue = &state.volatile.run.sticky_queue;
    match matched.sticky_queue {
        Some(polled) if polled != sticky_queue => return stale("the workflow left this sticky queue"),
        Some(_) | None => {}
    }
    let mut draft = Draft::new(state, env);
    if matched.sticky_queue.is_none() {
        // The task came from the normal queue. Clear stickiness until a worker requests it again.
        draft.clear_sticky();
    }
    draft.start_task(WorkflowTaskStart {
        identity: poll.identity.clone(),
        request_id: matched.request_id.to_owned(),
        worker_version: stamp(poll),
    });
    let messages = draft.send_updates(true);
    let in_memory = draft.state.task_is_speculative();
    if in_memory && messages.is_empty() {
        return stale("No messages for speculative workflow task.");
    }
    Ok(Decision::change(draft.finish(if in_memory { Durability::InMemory } else { Durability::WithNext }), messages))
}

/// The poller's version stamp for the started event; `None` without a build id.
fn stamp(poll: &PollWorkflowTaskQueueRequest) -> Option<perdure_proto::api::common::WorkerVersionStamp> {
    let capabilities =
        poll.worker_version_capabilities.as_ref().filter(|capabilities| !capabilities.build_id.is_empty())?;
    Some(perdure_proto::api::common::WorkerVersionStamp {
        build_id: capabilities.build_id.clone(),
        use_versioning: capabilities.use_versioning,
    })
}
