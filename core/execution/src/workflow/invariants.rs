//! Invariants of every transition. They take only a few comparisons, so servers check them at run time.

use perdure_kernel::invariants::{Invariant, InvariantViolation};

use super::{Transition, WorkflowState};

impl Transition {
    /// The invariant that this transition violates when applied to `before`, if any.
    pub fn breaks(&self, before: &WorkflowState) -> Option<InvariantViolation> {
        let mut next = before.next_event_id();
        for event in self.events() {
            if event.event_id != next {
                let found = format!("expected event {next}, found {}", event.event_id);
                return Some(violation(Invariant::EventsAreContiguous, before, &found));
            }
            next += 1;
        }
        // A run with no events is not open, but is not closed either.
        let closed = !before.is_open() && before.next_event_id() > 1;
        if closed && next != before.next_event_id() {
            let found = format!("event {} was appended after the run closed", before.next_event_id());
            return Some(violation(Invariant::ClosedRunsStay, before, &found));
        }
        None
    }
}

fn violation(invariant: Invariant, run: &WorkflowState, found: &str) -> InvariantViolation {
    let about = run.workflow_id().to_owned();
    InvariantViolation { invariant, about, found: format!("run {}: {found}", run.run_id()) }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use perdure_kernel::{BusinessKey, ExecutionKey};
    use perdure_proto::api::{enums::WorkflowExecutionStatus, history::HistoryEvent};

    use super::*;
    use crate::workflow::{Change, Durability};

    fn run(next_event_id: i64, status: WorkflowExecutionStatus) -> WorkflowState {
        let business = BusinessKey::workflow(&"namespace".into(), "order-7");
        let mut state = WorkflowState::empty(ExecutionKey { business, run_id: "run".into() });
        state.record.next_event_id = next_event_id;
        state.record.set_status(status);
        state
    }

    fn with(ids: &[i64]) -> Transition {
        let event = |id: &i64| Change::Event(Arc::new(HistoryEvent { event_id: *id, ..Default::default() }));
        Transition {
            state: run(1, WorkflowExecutionStatus::Running),
            changes: ids.iter().map(event).collect(),
            tasks: Vec::new(),
            durability: Durability::BeforeReply,
            notices: Vec::new(),
            successor: None,
        }
    }

    #[test]
    fn detects_gaps_and_events_after_close() {
        use WorkflowExecutionStatus as S;
        let breaks =
            |ids: &[i64], before| with(ids).breaks(&before).map(|violation| (violation.invariant, violation.found));
        let found = |invariant, text: &str| Some((invariant, format!("run run: {text}")));
        assert_eq!(breaks(&[1, 2], run(1, S::Unspecified)), None);
        assert_eq!(breaks(&[5, 6], run(5, S::Running)), None);
        assert_eq!(breaks(&[], run(5, S::Completed)), None);
        let gap = found(Invariant::EventsAreContiguous, "expected event 6, found 7");
        assert_eq!(breaks(&[5, 7], run(5, S::Running)), gap);
        let continues = found(Invariant::ClosedRunsStay, "event 5 was appended after the run closed");
        assert_eq!(breaks(&[5], run(5, S::Completed)), continues);
    }
}
