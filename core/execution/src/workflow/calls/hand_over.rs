//! Prepares a run for a shard handover. The new owner sees only what is stored.

use crate::{
    Env,
    workflow::{Transition, WorkflowState, change::Durability, draft::Draft},
};

/// Whether a worker is running a speculative workflow task, which is not stored.
pub fn is_needed(state: &WorkflowState) -> bool {
    state.task_is_speculative() && state.started_task().is_some()
}

/// Converts that task to a normal one, so that the next owner accepts the worker's response.
pub fn decide(state: &WorkflowState, env: &mut Env<'_>) -> Transition {
    let mut draft = Draft::new(state, env);
    draft.write_speculative_task();
    draft.finish(Durability::BeforeReply)
}
