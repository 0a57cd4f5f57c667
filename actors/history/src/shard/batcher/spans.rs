//! What is recorded of a decision on its way to the store.

use perdure_kernel::ExecutionKey;
use perdure_rpc::{
    Trace,
    trace::{Part, RUN_ID, Recording, WORKFLOW_ID},
};

/// From a decision until the store has it.
const COMMIT: &str = "persistence.ShardStore/commit";

/// Records a decision about a run until its commit has ended.
pub(super) fn commit(trace: &Trace, run: &ExecutionKey) -> Recording {
    let mut recording = trace.step(Part::History, COMMIT);
    recording.note(WORKFLOW_ID, &run.business.business_id);
    recording.note(RUN_ID, &run.run_id);
    recording
}
