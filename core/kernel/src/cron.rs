//! Cron schedules of workflows: when the next run of a chain begins.
//!
//! The dialect is Temporal's: five fields (minute, hour, day of month, month, day of week) with `*`, `?`,
//! lists, ranges, steps and names; `@yearly` (`@annually`), `@monthly`, `@weekly`, `@daily` (`@midnight`),
//! `@hourly`; `@every <duration>`; all of them after an optional `CRON_TZ=<zone> ` or `TZ=<zone> `. The
//! default zone is UTC.
//!
//! A calendar schedule fires at every instant whose local time in its zone matches. A local time that a daylight saving
//! transition skips does not fire that day; one that occurs twice fires twice.

mod calendar;
mod fields;
mod parse;

use std::time::Duration;

use jiff::tz::TimeZone;

use self::fields::CronFields;
use crate::{ServiceError, Timestamp};

const NANOS_PER_SECOND: i64 = 1_000_000_000;

/// A parsed schedule.
#[derive(Clone, Debug, PartialEq)]
pub struct CronSchedule(Recurrence);

#[derive(Clone, Debug, PartialEq)]
enum Recurrence {
    /// Whenever the local time of a zone matches.
    Calendar { fields: CronFields, zone: TimeZone },
    /// A fixed interval after the previous instant: whole seconds, at least one.
    Every { seconds: i64 },
}

/// Why a cron expression is invalid. `Display` gives Temporal's message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CronError {
    /// The expression has a syntax error.
    #[error("invalid CronSchedule.")]
    Malformed {
        /// What is wrong, for logs.
        reason: String,
    },
    /// No time within five years matches, as with 30 February.
    #[error("invalid CronSchedule, no time can be found to satisfy the schedule")]
    NeverFires,
}

impl From<CronError> for ServiceError {
    fn from(error: CronError) -> Self {
        Self::invalid_argument(error.to_string())
    }
}

impl CronSchedule {
    /// Parses a schedule.
    ///
    /// # Errors
    ///
    /// [`CronError::Malformed`] for invalid syntax, an unknown zone or an empty string. Does not check that the
    /// schedule ever fires.
    pub fn parse(spec: &str) -> Result<Self, CronError> {
        parse::parse(spec).map(Self).map_err(|reason| CronError::Malformed { reason })
    }

    /// Parses and validates a request's `cron_schedule` at `now`. An empty string means no schedule.
    ///
    /// # Errors
    ///
    /// [`CronError::Malformed`], and [`CronError::NeverFires`] when no time after `now` matches.
    pub fn for_workflow(spec: &str, now: Timestamp) -> Result<Option<Self>, CronError> {
        if spec.is_empty() {
            return Ok(None);
        }
        let schedule = Self::parse(spec)?;
        match schedule.next_after(now) {
            Some(_) => Ok(Some(schedule)),
            None => Err(CronError::NeverFires),
        }
    }

    /// Returns the first fire time after `after`, on a whole second. Returns `None` if there is none in the year of
    /// `after` or the next five years.
    ///
    /// `@every` counts from `after`, truncated to the second.
    pub fn next_after(&self, after: Timestamp) -> Option<Timestamp> {
        match &self.0 {
            Recurrence::Calendar { fields, zone } => calendar::next_after(fields, zone, after),
            Recurrence::Every { seconds } => {
                let next = whole_seconds(after).checked_add(*seconds)?;
                next.checked_mul(NANOS_PER_SECOND).map(Timestamp::from_nanos)
            }
        }
    }

    /// Returns the first fire time at or after `earliest`, in the series that begins after `start`.
    fn next_from(&self, start: Timestamp, earliest: Timestamp) -> Option<Timestamp> {
        match &self.0 {
            // A calendar schedule's fire times do not depend on where the series begins.
            Recurrence::Calendar { .. } => self.next_after(start.max(earliest - Duration::from_nanos(1))),
            Recurrence::Every { seconds } => {
                let first = self.next_after(start)?;
                let late = earliest.as_nanos().saturating_sub(first.as_nanos()).max(0);
                let every = seconds.checked_mul(NANOS_PER_SECOND)?;
                let skipped = late / every + i64::from(late % every != 0);
                let next = skipped.checked_mul(every)?.checked_add(first.as_nanos())?;
                Some(Timestamp::from_nanos(next))
            }
        }
    }
}

/// Returns the delay between the close of a cron run and the start of the next.
///
/// `start_time` is the closed run's execution time (start plus first backoff), and `close_time` is when it closed. Fire
/// times that passed while it ran are skipped. The delay is rounded up to whole seconds and may be zero. `None` means
/// that the schedule never fires again, which ends the chain.
pub fn cron_backoff(schedule: &CronSchedule, start_time: Timestamp, close_time: Timestamp) -> Option<Duration> {
    // If a run closed before its execution time, the next run takes that time.
    let next = if close_time < start_time { start_time } else { schedule.next_from(start_time, close_time)? };
    let wait = next.since(close_time);
    Some(Duration::from_secs(wait.as_secs() + u64::from(wait.subsec_nanos() > 0)))
}

/// Returns the delay of the first cron run after `start_time`, in whole seconds. It is zero if the schedule never fires
/// again.
pub fn first_cron_backoff(schedule: &CronSchedule, start_time: Timestamp) -> Duration {
    cron_backoff(schedule, start_time, start_time).unwrap_or(Duration::ZERO)
}

/// Seconds since the epoch, rounded down.
fn whole_seconds(instant: Timestamp) -> i64 {
    instant.as_nanos().div_euclid(NANOS_PER_SECOND)
}

#[cfg(test)]
mod tests;
