//! A request to delete a run.

use crate::{
    Env,
    workflow::{Decision, WorkflowState, change::Durability, close::SERVER_IDENTITY, draft::Draft},
};

/// The termination reason of a run that is deleted while open.
const REASON: &str = "Delete workflow execution";

/// Makes the run's deletion due now, terminates the run if it is open, and cancels archival. The retention path does
/// the deletion at the run's next wake-up, so it survives a crash.
pub fn decide(state: &WorkflowState, env: &mut Env<'_>) -> Decision<()> {
    let mut draft = Draft::new(state, env);
    if state.is_open() {
        draft.terminate(REASON, None, SERVER_IDENTITY, Vec::new());
    }
    let now = draft.now().as_nanos();
    let run = &mut draft.state.volatile.run;
    if run.delete_at != 0 && run.delete_at <= now && run.archive_at == 0 {
        return Decision::nothing(());
    }
    run.delete_at = now;
    run.archive_at = 0;
    Decision::change(draft.finish(Durability::BeforeReply), ())
}
