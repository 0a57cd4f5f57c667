//! Records the result of an attempt to deliver a completion callback.

use crate::{
    Env,
    workflow::{
        Decision, WorkflowState,
        callbacks::{CallbackId, CallbackResult},
        change::Durability,
        draft::Draft,
    },
};

/// Records the result of the delivery that followed `attempt` completed attempts. Ignored if that delivery is not in
/// flight.
pub fn decide(
    state: &WorkflowState,
    id: &CallbackId,
    attempt: i32,
    delivery: CallbackResult,
    env: &mut Env<'_>,
) -> Decision<()> {
    if state.callback_to_deliver(id, attempt).is_none() {
        return Decision::nothing(());
    }
    let mut draft = Draft::new(state, env);
    draft.callback_tried(id, delivery);
    Decision::change(draft.finish(Durability::BeforeReply), ())
}
