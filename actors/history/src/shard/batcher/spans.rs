//! Trace spans for commits.

use perdure_kernel::ExecutionKey;
use perdure_rpc::{
    Trace,
    trace::{Part, RUN_ID, Recording, WORKFLOW_ID},
};

/// The span from a decision until it is durable.
const COMMIT: &str = "persistence.ShardStore/commit";

/// Starts a span for a decision about a run. The span ends with the commit.
pub(super) fn commit(trace: &Trace, run: &ExecutionKey) -> Recording {
    let mut recording = trace.step(Part::History, COMMIT);
    recording.note(WORKFLOW_ID, &run.business.business_id);
    recording.note(RUN_ID, &run.run_id);
    recording
}
