//! What is recorded of a call that stands in a trace.

use perdure_rpc::{
    Address, HistoryCall, Trace,
    trace::{Part, RUN_ID, WORKFLOW_ID},
};

use super::Shard;

/// What spans call a shard.
const SHARD: &str = "temporalShardID";

impl Shard {
    /// Records a call until its answer.
    pub(super) fn recorded(&self, address: &Address, call: HistoryCall) -> HistoryCall {
        call.recorded(Part::History, |span| {
            span.note(SHARD, &self.parts.id.to_string());
            span.note(WORKFLOW_ID, &address.key.business_id);
            span.note(RUN_ID, &address.run_id);
        })
    }

    /// Has what `work` decides, and whom that calls, be a part of a trace.
    pub(super) fn within(&mut self, trace: Trace, work: impl FnOnce(&mut Self)) {
        let before = std::mem::replace(&mut self.batcher.trace, trace);
        work(self);
        self.batcher.trace = before;
    }
}
