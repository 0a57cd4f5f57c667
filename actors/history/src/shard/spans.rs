//! Trace spans for calls to a shard.

use perdure_rpc::{
    Address, HistoryCall, Trace,
    trace::{Part, RUN_ID, WORKFLOW_ID},
};

use super::Shard;

/// The span attribute for the shard id.
const SHARD: &str = "temporalShardID";

impl Shard {
    /// Starts a span that ends with the call's response.
    pub(super) fn recorded(&self, address: &Address, call: HistoryCall) -> HistoryCall {
        call.recorded(Part::History, |span| {
            span.note(SHARD, &self.parts.id.to_string());
            span.note(WORKFLOW_ID, &address.key.business_id);
            span.note(RUN_ID, &address.run_id);
        })
    }

    /// Runs `work` so that its decisions and calls belong to `trace`.
    pub(super) fn with_trace(&mut self, trace: Trace, work: impl FnOnce(&mut Self)) {
        let before = std::mem::replace(&mut self.batcher.trace, trace);
        work(self);
        self.batcher.trace = before;
    }
}
