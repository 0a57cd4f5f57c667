//! Checks that the timers of a history fired neither early nor late.

use std::{collections::BTreeMap, time::Duration};

use perdure_kernel::{Timestamp, invariants::Invariant, time::span};
use perdure_proto::api::history::{HistoryEvent, history_event::Attributes};

use super::histories::is_reset;

/// Every shard has a working owner within this time after the last fault.
const RECOVERS_WITHIN: Duration = Duration::from_secs(30);

/// How late timers may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimerTolerance {
    /// When the last fault ended. A timer that was due earlier counts as due then.
    pub since: Timestamp,
    /// The longest allowed delay after the due time.
    pub within: Duration,
}

impl TimerTolerance {
    /// The tolerance for a cluster whose faults ended at `healed`, and whose clocks are off by up to `skew`.
    pub fn after_faults(healed: Timestamp, skew: Duration) -> Self {
        Self { since: healed, within: RECOVERS_WITHIN + skew }
    }
}

/// The timers of a run that fired early or, if a tolerance is given, late.
pub(super) fn violations(events: &[HistoryEvent], tolerance: Option<TimerTolerance>) -> Vec<(Invariant, String)> {
    let (mut due_at, mut violations) = (BTreeMap::new(), Vec::new());
    // A run created by a reset inherits timers that are already overdue.
    let mut made = Timestamp::default();
    for event in events {
        let at = event.event_time.as_ref().map(Timestamp::from_proto).unwrap_or_default();
        match event.attributes.as_ref() {
            Some(Attributes::TimerStartedEventAttributes(timer)) => {
                due_at.insert(event.event_id, at + span(timer.start_to_fire_timeout.as_ref()));
            }
            Some(_) if is_reset(event) => made = at,
            Some(Attributes::TimerFiredEventAttributes(timer)) => {
                let Some(&due) = due_at.get(&timer.started_event_id) else {
                    violations.push((Invariant::TimersAreNotEarly, format!("not started, fired at {at}")));
                    continue;
                };
                let found = || format!("due at {due}, fired at {at}");
                if at < due {
                    violations.push((Invariant::TimersAreNotEarly, found()));
                } else if tolerance
                    .is_some_and(|TimerTolerance { since, within }| at > due.max(made).max(since) + within)
                {
                    violations.push((Invariant::TimersAreNotLate, found()));
                }
            }
            _ => {}
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use perdure_proto::api::history::{TimerFiredEventAttributes, TimerStartedEventAttributes};

    use super::*;

    #[test]
    fn a_timer_fires_between_its_time_and_a_bound_after_healing() {
        let second = |second: i64| Timestamp::from_nanos(second * 1_000_000_000);
        let event = |at, attributes| HistoryEvent {
            event_time: Some(second(at).to_proto()),
            attributes: Some(attributes),
            ..Default::default()
        };
        let (early, late) = (Some(Invariant::TimersAreNotEarly), Some(Invariant::TimersAreNotLate));
        for (fired, healed, expected) in [
            (9, None, early),
            (900, None, None),
            (10, Some(1), None),
            (15, Some(1), None),
            (16, Some(1), late),
            (55, Some(50), None),
            (56, Some(50), late),
        ] {
            let events = [
                event(10, Attributes::TimerStartedEventAttributes(TimerStartedEventAttributes::default())),
                event(fired, Attributes::TimerFiredEventAttributes(TimerFiredEventAttributes::default())),
            ];
            let tolerance = healed.map(|at| TimerTolerance { since: second(at), within: Duration::from_secs(5) });
            let found = violations(&events, tolerance).pop().map(|(invariant, _)| invariant);
            assert_eq!(found, expected, "fired at {fired}, healed at {healed:?}");
        }
    }
}
