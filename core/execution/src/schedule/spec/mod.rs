//! Schedule specs, which define when a schedule is due.
//!
//! [`canonical`] validates a client's spec and converts it to the form that is stored and returned. [`Spec`] is the
//! compiled form, which computes times. Nominal times are whole seconds, and jitter shifts each deterministically.

mod calendar;
mod canonical;
mod cron;
mod fields;
mod jitter;
mod zone;

use std::time::Duration;

use jiff::tz::TimeZone;
use perdure_kernel::{Timestamp, time::span};
use perdure_proto::api::schedule::{IntervalSpec, ScheduleSpec};

use self::calendar::Calendar;
pub use self::canonical::canonical;

/// Maximum consecutive excluded times to skip. A spec with more has no next time.
const EXCLUDED_MAX: usize = 100_000;

/// Maximum number of times in one listing.
pub const LISTED_MAX: usize = 1000;

/// A compiled spec.
#[derive(Clone, Debug, PartialEq)]
pub struct Spec {
    calendars: Vec<Calendar>,
    intervals: Vec<Interval>,
    excluded: Vec<Calendar>,
    zone: TimeZone,
    start: Option<Timestamp>,
    end: Option<Timestamp>,
    jitter: Duration,
    /// The jitter seed, which differs between schedules.
    seed: String,
}

/// All times at `phase` seconds after a multiple of `every` seconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Interval {
    every: i64,
    phase: i64,
}

/// A time at which a schedule is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Due {
    /// The actual time, including jitter.
    pub at: Timestamp,
    /// The time given by the spec, without jitter.
    pub nominal: Timestamp,
}

/// The search for the next time stopped after too many consecutive exclusions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the schedule calendar specification has too many exclusions. Please modify the specification.")]
pub struct TooManyExclusions;

impl Spec {
    /// Compiles a canonical spec. The seed is `<namespace id>-<schedule id>`.
    ///
    /// # Errors
    ///
    /// The spec's time zone is unknown on this server.
    pub fn new(spec: &ScheduleSpec, seed: String) -> Result<Self, String> {
        Ok(Self {
            calendars: spec.structured_calendar.iter().map(Calendar::new).collect(),
            intervals: spec.interval.iter().map(Interval::new).collect(),
            excluded: spec.exclude_structured_calendar.iter().map(Calendar::new).collect(),
            zone: zone::load(&spec.timezone_name, &spec.timezone_data)?,
            start: spec.start_time.as_ref().map(Timestamp::from_proto),
            end: spec.end_time.as_ref().map(Timestamp::from_proto),
            jitter: span(spec.jitter.as_ref()),
            seed,
        })
    }

    /// The first time later than `after`.
    ///
    /// # Errors
    ///
    /// See [`TooManyExclusions`].
    pub fn next_after(&self, after: Timestamp) -> Result<Option<Due>, TooManyExclusions> {
        let mut second = whole_seconds(after);
        if let Some(start) = self.start {
            // The start time is inclusive.
            second = second.max(whole_seconds(start) - 1);
        }
        for _ in 0..EXCLUDED_MAX {
            let Some(next) = self.raw_after(second) else { return Ok(None) };
            let nominal = at_second(next);
            if self.end.is_some_and(|end| nominal > end) {
                return Ok(None);
            }
            match self.excluded.iter().find_map(|calendar| calendar.last_of_match(&self.zone, next)) {
                Some(last) => second = last,
                None => return Ok(Some(Due { at: nominal + self.jitter_of(next), nominal })),
            }
        }
        Err(TooManyExclusions)
    }

    /// Times after `after` up to `until`, in order: [`LISTED_MAX`] at most.
    ///
    /// # Errors
    ///
    /// See [`TooManyExclusions`].
    pub fn between(&self, after: Timestamp, until: Timestamp) -> Result<Vec<Timestamp>, TooManyExclusions> {
        let mut times = Vec::new();
        let mut last = after;
        while times.len() < LISTED_MAX {
            match self.next_after(last)? {
                Some(due) if due.at <= until => times.push(due.at),
                Some(_) | None => break,
            }
            last = times.last().copied().unwrap_or(last);
        }
        Ok(times)
    }

    /// The next time in seconds, excluded or not.
    fn raw_after(&self, second: i64) -> Option<i64> {
        let calendars = self.calendars.iter().filter_map(|calendar| calendar.next_after(&self.zone, second));
        let intervals = self.intervals.iter().filter_map(|interval| interval.next_after(second));
        calendars.chain(intervals).min().filter(|next| *next <= calendar::LAST_SECOND)
    }

    /// The jitter for a nominal time. Always less than the gap to the next time.
    fn jitter_of(&self, second: i64) -> Duration {
        if self.jitter.is_zero() {
            return Duration::ZERO;
        }
        let gap = self.raw_after(second).and_then(|next| u64::try_from(next - second).ok()).map(Duration::from_secs);
        jitter::of(second, gap.map_or(self.jitter, |gap| gap.min(self.jitter)), &self.seed)
    }
}

impl Interval {
    fn new(spec: &IntervalSpec) -> Self {
        let seconds = |span: Option<&perdure_proto::Duration>| span.map_or(0, |span| span.seconds);
        Self { every: seconds(spec.interval.as_ref()).max(1), phase: seconds(spec.phase.as_ref()).max(0) }
    }

    fn next_after(self, second: i64) -> Option<i64> {
        let passed = second.checked_sub(self.phase)?.div_euclid(self.every);
        passed.checked_add(1)?.checked_mul(self.every)?.checked_add(self.phase)
    }
}

/// Seconds since 1970, rounded down.
fn whole_seconds(at: Timestamp) -> i64 {
    at.as_nanos().div_euclid(1_000_000_000)
}

fn at_second(second: i64) -> Timestamp {
    Timestamp::from_nanos(second.saturating_mul(1_000_000_000))
}
