//! Estimates the size of a run's mutable state. Inputs do not count: they are in the history, which has its own limits.

use perdure_proto::records;
use prost::Message;

use super::state::WorkflowState;

/// Estimated bytes per pending item, excluding its names and payloads.
const PENDING: usize = 200;
/// Estimated overhead in bytes per id that is kept only for deduplication.
const REMEMBERED: usize = 24;

impl WorkflowState {
    /// Whether the state takes more than `bound` bytes.
    pub(super) fn outgrows(&self, bound: usize) -> bool {
        // Everything except attempt data and buffered events comes from history events, and is at most about twice
        // their size. So the full sum is computed only for long histories.
        let estimate = usize::try_from(self.record.history_size).unwrap_or(0).saturating_mul(2);
        let brought = self.volatile.attempts_size + self.buffered_size();
        estimate.saturating_add(brought) > bound && self.size() + brought > bound
    }

    /// The size in bytes, excluding attempt data and buffered events.
    fn size(&self) -> usize {
        let name = |id: &String| id.len() + PENDING;
        let children = self.children.values().map(|child| name(&child.workflow_id)).sum::<usize>();
        let others = (self.external_signals.len() + self.external_cancels.len()) * PENDING;
        let remembered = |id: &String| id.len() + REMEMBERED;
        let updates = self.updates.keys().chain(self.attached_requests.keys()).map(remembered).sum::<usize>();
        self.record.encoded_len()
            + self.memo.encoded_len()
            + self.search_attributes.encoded_len()
            + self.activity_ids.keys().chain(self.timer_ids.keys()).map(name).sum::<usize>()
            + children
            + others
            + updates
            + self.volatile.signal_requests.iter().map(remembered).sum::<usize>()
            + self.callbacks.values().map(|callback| callback.encoded_len()).sum::<usize>()
    }

    fn buffered_size(&self) -> usize {
        self.volatile.buffered.iter().map(|event| event.encoded_len()).sum()
    }
}

/// The size in bytes of an attempt's heartbeat details and last failure.
pub(crate) fn of_attempt(attempt: &records::ActivityAttempt) -> usize {
    attempt.heartbeat_details.as_ref().map_or(0, Message::encoded_len)
        + attempt.last_failure.as_ref().map_or(0, Message::encoded_len)
}
