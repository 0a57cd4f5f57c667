//! When the timers of a history may have fired.

use std::{collections::BTreeMap, time::Duration};

use perdure_kernel::{Timestamp, invariants::Invariant, time::span};
use perdure_proto::api::history::{HistoryEvent, history_event::Attributes};

use super::histories::is_reset;

/// After the last fault every shard has an owner that works within this time.
const RECOVERS_WITHIN: Duration = Duration::from_secs(30);

/// How late timers may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimerTolerance {
    /// Nothing has failed since. A timer that was due earlier counts as due then.
    pub since: Timestamp,
    /// A timer fires so long after it is due, at the latest.
    pub within: Duration,
}

impl TimerTolerance {
    /// Of a cluster that was made whole at `healed`, and whose clocks are wrong by up to `skew`.
    pub fn after_faults(healed: Timestamp, skew: Duration) -> Self {
        Self { since: healed, within: RECOVERS_WITHIN + skew }
    }
}

/// Timers of a run that fired too early or, if that is promised, too late.
pub(super) fn flaws(events: &[HistoryEvent], promised: Option<TimerTolerance>) -> Vec<(Invariant, String)> {
    let (mut due_at, mut flaws) = (BTreeMap::new(), Vec::new());
    // A run that a reset has made takes over timers whose time has passed.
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
                    flaws.push((Invariant::TimersAreNotEarly, format!("not started, fired at {at}")));
                    continue;
                };
                let found = || format!("due at {due}, fired at {at}");
                if at < due {
                    flaws.push((Invariant::TimersAreNotEarly, found()));
                } else if promised
                    .is_some_and(|TimerTolerance { since, within }| at > due.max(made).max(since) + within)
                {
                    flaws.push((Invariant::TimersAreNotLate, found()));
                }
            }
            _ => {}
        }
    }
    flaws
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
            let promised = healed.map(|at| TimerTolerance { since: second(at), within: Duration::from_secs(5) });
            let found = flaws(&events, promised).pop().map(|(invariant, _)| invariant);
            assert_eq!(found, expected, "fired at {fired}, healed at {healed:?}");
        }
    }
}
