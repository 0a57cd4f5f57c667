//! The run's shard goes to another node, which knows only what is stored.

use crate::{
    Env,
    workflow::{Transition, WorkflowState, change::Durability, draft::Draft},
};

/// Whether a worker has a workflow task that the store is never told of by itself.
pub fn is_needed(state: &WorkflowState) -> bool {
    state.task_is_speculative() && state.started_task().is_some()
}

/// Makes that task an ordinary one, so that the next owner takes the worker's answer.
pub fn decide(state: &WorkflowState, env: &mut Env<'_>) -> Transition {
    let mut draft = Draft::new(state, env);
    draft.write_speculative_task();
    draft.finish(Durability::BeforeReply)
}
