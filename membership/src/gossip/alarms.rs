//! Timers that exclude the time during which the process was paused.

use std::{collections::BTreeMap, time::Duration};

use perdure_kernel::Timestamp;

/// An alarm that fires later than this was missed: the process was paused, or the clock was set forward.
const LATE_MAX: Duration = Duration::from_millis(500);

/// Alarms ordered by due time.
///
/// A paused node received no packets, so it must not count the pause against its peers. Its local time therefore stops
/// during a pause: all alarms are postponed by the time that was missed.
#[derive(Debug)]
pub(super) struct Alarms<T> {
    set: BTreeMap<(Timestamp, u64), T>,
    count: u64,
    missed: Duration,
}

impl<T> Alarms<T> {
    pub(super) const fn new() -> Self {
        Self { set: BTreeMap::new(), count: 0, missed: Duration::ZERO }
    }

    /// Converts `now` to local time. Call it at the start of every event.
    pub(super) fn wake(&mut self, now: Timestamp) -> Timestamp {
        let own = now - self.missed;
        match self.set.first_key_value() {
            Some(((due, _), _)) if own.since(*due) > LATE_MAX => {
                self.missed += own.since(*due);
                *due
            }
            _ => own,
        }
    }

    /// Sets an alarm for `at`, in local time.
    pub(super) fn set(&mut self, at: Timestamp, alarm: T) {
        self.count += 1;
        self.set.insert((at, self.count), alarm);
    }

    /// Takes the first alarm that is due at `now`, in local time. Ties fire in the order in which they were set.
    pub(super) fn take_due(&mut self, now: Timestamp) -> Option<T> {
        let first = self.set.first_entry()?;
        (first.key().0 <= now).then(|| first.remove())
    }

    /// When the next alarm is due, by the real clock.
    pub(super) fn next(&self) -> Option<Timestamp> {
        self.set.first_key_value().map(|((due, _), _)| *due + self.missed)
    }

    pub(super) fn clear(&mut self) {
        self.set.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: i64) -> Timestamp {
        Timestamp::from_nanos(millis * 1_000_000)
    }

    #[test]
    fn rings_in_order() {
        let mut alarms = Alarms::new();
        for (due, name) in [(20, 'c'), (10, 'a'), (10, 'b')] {
            alarms.set(at(due), name);
        }
        assert_eq!(alarms.next(), Some(at(10)));
        assert_eq!(alarms.take_due(at(9)), None);
        let now = alarms.wake(at(20));
        assert_eq!(
            [alarms.take_due(now), alarms.take_due(now), alarms.take_due(now)],
            [Some('a'), Some('b'), Some('c')]
        );
        assert_eq!(alarms.next(), None);
    }

    #[test]
    fn paused_time_does_not_count() {
        let mut alarms = Alarms::new();
        alarms.set(at(1_000), 'a');
        alarms.set(at(4_000), 'b');
        let now = alarms.wake(at(61_000));
        assert_eq!((alarms.take_due(now), alarms.take_due(now)), (Some('a'), None));
        assert_eq!(alarms.next(), Some(at(64_000)));
        assert_eq!(alarms.wake(at(64_000)), at(4_000));
    }
}
