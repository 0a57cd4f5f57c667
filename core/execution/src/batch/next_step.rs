//! What a batch has its shard do next.

use bytes::Bytes;
use perdure_proto::records;

use super::state::BatchState;

/// Something to be done, and reported.
#[derive(Clone, Debug, PartialEq)]
pub enum BatchStep {
    /// Read the next targets.
    List {
        /// Where the last page ended; empty before the first.
        after: Bytes,
    },
    /// Deal with what is left of the page in work, or with some of it, in its order.
    Work,
}

impl BatchState {
    /// What a task asks for; `None` when nobody wants it any more.
    pub fn next_step(&self, task: &records::BatchTask) -> Option<BatchStep> {
        if !self.is_open() || task.errand != self.record.errand {
            return None;
        }
        let lists = self.left_of_page().is_empty();
        Some(if lists { BatchStep::List { after: self.record.next.clone() } } else { BatchStep::Work })
    }
}
