//! The next step that the shard runs for a batch.

use bytes::Bytes;
use perdure_proto::records;

use super::state::BatchState;

/// A step for the shard to run and report on.
#[derive(Clone, Debug, PartialEq)]
pub enum BatchStep {
    /// Read the next targets.
    List {
        /// The page token; empty for the first page.
        after: Bytes,
    },
    /// Process some or all of the current page's remaining targets, in order.
    Work,
}

impl BatchState {
    /// The step for a task; `None` if the task is stale.
    pub fn next_step(&self, task: &records::BatchTask) -> Option<BatchStep> {
        if !self.is_open() || task.errand != self.record.errand {
            return None;
        }
        let lists = self.remaining_in_page().is_empty();
        Some(if lists { BatchStep::List { after: self.record.next.clone() } } else { BatchStep::Work })
    }
}
