//! Records the result of an attempt to archive a closed run.

use std::time::Duration;

use perdure_kernel::Timestamp;

use crate::{
    Env,
    workflow::{Decision, WorkflowState, change::Durability, draft::Draft},
};

/// The minimum retry backoff.
const WAIT_MIN: Duration = Duration::from_secs(10);

/// The maximum retry backoff.
const WAIT_MAX: Duration = Duration::from_secs(30 * 60);

/// Records whether the run is now archived. If not, the backoff equals the time since the run closed, clamped to the
/// bounds. This doubles the backoff without an attempt counter.
pub fn decide(state: &WorkflowState, done: bool, env: &mut Env<'_>) -> Decision<()> {
    if state.volatile.run.archive_at == 0 {
        return Decision::nothing(());
    }
    let mut draft = Draft::new(state, env);
    draft.state.volatile.run.archive_at = if done {
        0
    } else {
        let closed = Timestamp::from_nanos(state.record.close_time);
        let wait = draft.now().since(closed).clamp(WAIT_MIN, WAIT_MAX);
        let spread = draft.env.up_to(wait / 8);
        (draft.now() + wait + spread).as_nanos()
    };
    Decision::change(draft.finish(Durability::BeforeReply), ())
}
