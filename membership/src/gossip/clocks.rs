//! Estimates the clock skew of other nodes.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use perdure_kernel::Timestamp;

/// Minimum duration and packet count of one measurement.
const MEASURE_FOR: Duration = Duration::from_secs(10);
const PACKETS_MIN: u32 = 5;

/// Maximum nodes tracked.
const NODES_MAX: usize = 1024;

/// Each packet gives its sender's clock minus its transit time, so the fastest packet gives the best estimate.
#[derive(Debug, Default)]
pub(super) struct ClockOffsets(BTreeMap<Arc<str>, ClockOffset>);

#[derive(Debug)]
struct ClockOffset {
    /// The start of the current measurement.
    since: Timestamp,
    packets: u32,
    /// The smallest apparent transit time in nanoseconds; negative if the sender's clock is ahead.
    least: i64,
    /// The result of the last measurement.
    behind: Option<i64>,
}

impl ClockOffsets {
    pub(super) fn observe(&mut self, address: &Arc<str>, sent: Timestamp, now: Timestamp) {
        let in_flight = now.nanos_since(sent);
        let Some(clock) = self.0.get_mut(address) else {
            if self.0.len() < NODES_MAX {
                let clock = ClockOffset { since: now, packets: 1, least: in_flight, behind: None };
                self.0.insert(Arc::clone(address), clock);
            }
            return;
        };
        clock.packets += 1;
        clock.least = clock.least.min(in_flight);
        if clock.packets >= PACKETS_MIN && now.since(clock.since) >= MEASURE_FOR {
            *clock = ClockOffset { since: now, packets: 0, least: i64::MAX, behind: Some(clock.least) };
        }
    }

    pub(super) fn retain(&mut self, known: impl Fn(&str) -> bool) {
        self.0.retain(|address, _| known(address));
    }

    /// How many nanoseconds a node's clock is behind ours; negative when it is ahead.
    pub(super) fn behind(&self, address: &str) -> Option<i64> {
        self.0.get(address)?.behind
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000_000;

    /// Measures a clock that is `off` by some seconds, when most packets are delayed.
    fn measured(off: i64) -> Option<i64> {
        let (mut clocks, address) = (ClockOffsets::default(), Arc::from("a:1"));
        for second in 0..12 {
            let now = Timestamp::from_nanos(second * SECOND);
            let late = if second % 4 == 0 { 1_000 } else { 3 * SECOND };
            clocks.observe(&address, Timestamp::from_nanos((second + off) * SECOND - late), now);
        }
        clocks.behind("a:1")
    }

    #[test]
    fn late_packets_do_not_make_a_clock_wrong() {
        assert_eq!(measured(0), Some(1_000));
        assert_eq!(measured(2), Some(-2 * SECOND + 1_000));
        assert_eq!(measured(-2), Some(2 * SECOND + 1_000));
    }

    #[test]
    fn no_estimate_before_the_first_measurement() {
        let (mut clocks, address) = (ClockOffsets::default(), Arc::from("a:1"));
        clocks.observe(&address, Timestamp::EPOCH, Timestamp::MAX);
        assert_eq!(clocks.behind("a:1"), None);
    }
}
