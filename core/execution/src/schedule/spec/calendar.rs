//! A calendar matches the seconds whose local time matches every field.

use jiff::{
    civil::{Date, DateTime},
    tz::TimeZone,
};
use perdure_proto::api::schedule::{Range, StructuredCalendarSpec};

/// The supported years.
pub(super) const YEARS: std::ops::RangeInclusive<i32> = 2000..=2100;

/// The last supported second: 2100-12-31T23:59:59Z.
pub(super) const LAST_SECOND: i64 = 4_133_980_799;

/// A bitset of allowed values for each field. Bit n is the value n, or for years 2000 + n.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Calendar {
    seconds: u64,
    minutes: u64,
    hours: u64,
    days: u64,
    months: u64,
    weekdays: u64,
    years: u128,
}

/// All minutes of an hour, and all seconds of a minute.
const MINUTES_OF_HOUR: u64 = (1 << 60) - 1;
/// All hours of a day.
const HOURS_OF_DAY: u64 = (1 << 24) - 1;

impl Calendar {
    pub(super) fn new(spec: &StructuredCalendarSpec) -> Self {
        let small = |ranges: &[Range]| u64::try_from(values(ranges, 0) & u128::from(u64::MAX)).unwrap_or(0);
        Self {
            // Exclusions are not validated, so they may contain out-of-range values.
            seconds: small(&spec.second) & MINUTES_OF_HOUR,
            minutes: small(&spec.minute) & MINUTES_OF_HOUR,
            hours: small(&spec.hour) & HOURS_OF_DAY,
            days: small(&spec.day_of_month),
            months: small(&spec.month),
            weekdays: small(&spec.day_of_week),
            years: if spec.year.is_empty() { u128::MAX } else { values(&spec.year, *YEARS.start()) },
        }
    }

    /// The first matching second after `second`.
    ///
    /// The UTC offset is constant between two time zone transitions, so each such period needs only calendar
    /// arithmetic. A match past the end of its period is discarded, and the next period is searched.
    pub(super) fn next_after(&self, zone: &TimeZone, second: i64) -> Option<i64> {
        let mut from = jiff::Timestamp::from_second(second.checked_add(1)?).ok()?;
        loop {
            let offset = zone.to_offset(from);
            let local = offset.to_datetime(from);
            let found = self.first_match(local);
            let stretch_end = zone.following(from).next().map(|change| change.timestamp());
            if let Some(found) = found {
                let instant = offset.to_timestamp(found).ok()?;
                if stretch_end.is_none_or(|end| instant < end) {
                    return Some(instant.as_second());
                }
            }
            let next = stretch_end?;
            // With no match left, only a transition that sets the clock back can produce one.
            if found.is_none() && zone.to_datetime(next) >= local {
                return None;
            }
            from = next;
        }
    }

    /// If `second` matches, returns a lower bound for the end of the contiguous range of matching seconds that contains
    /// it.
    pub(super) fn last_of_match(&self, zone: &TimeZone, second: i64) -> Option<i64> {
        let from = jiff::Timestamp::from_second(second).ok()?;
        let local = zone.to_datetime(from);
        if !self.matches(local) {
            return None;
        }
        let (hour, minute, of_minute) = (i64::from(local.hour()), i64::from(local.minute()), i64::from(local.second()));
        let rest = if self.seconds != MINUTES_OF_HOUR {
            return Some(second);
        } else if self.minutes != MINUTES_OF_HOUR {
            59 - of_minute
        } else if self.hours != HOURS_OF_DAY {
            3599 - minute * 60 - of_minute
        } else {
            86_399 - hour * 3600 - minute * 60 - of_minute
        };
        // A time zone transition changes how much of the day is left.
        let change = zone.following(from).next().map(|change| change.timestamp().as_second());
        let last = second + rest;
        Some(change.map_or(last, |change| last.min((change - 1).max(second))))
    }

    fn matches(&self, local: DateTime) -> bool {
        has(self.hours, local.hour())
            && has(self.minutes, local.minute())
            && has(self.seconds, local.second())
            && self.matches_date(local.date())
    }

    fn matches_date(&self, date: Date) -> bool {
        has(self.months, date.month())
            && has(self.days, date.day())
            && has(self.weekdays, date.weekday().to_sunday_zero_offset())
            && self.matches_year(date.year())
    }

    fn matches_year(&self, year: i16) -> bool {
        let bit = u32::try_from(i32::from(year) - YEARS.start()).ok();
        self.years == u128::MAX || bit.is_some_and(|bit| self.years.checked_shr(bit).is_some_and(|rest| rest & 1 == 1))
    }

    /// The earliest matching local time at or after `from`.
    fn first_match(&self, from: DateTime) -> Option<DateTime> {
        let earliest = self.time_from(0, 0, 0)?;
        let mut date = from.date();
        if self.matches_date(date)
            && let Some(time) = self.time_from(from.hour(), from.minute(), from.second())
        {
            return Some(at(date, time));
        }
        date = date.tomorrow().ok()?;
        while i32::from(date.year()) <= *YEARS.end() {
            if self.matches_date(date) {
                return Some(at(date, earliest));
            }
            let last_in_vain = if !self.matches_year(date.year()) {
                date.last_of_year()
            } else if !has(self.months, date.month()) {
                date.last_of_month()
            } else {
                date
            };
            date = last_in_vain.tomorrow().ok()?;
        }
        None
    }

    /// The earliest matching time of day at or after the given one.
    fn time_from(&self, hour: i8, minute: i8, second: i8) -> Option<(i8, i8, i8)> {
        if has(self.hours, hour) {
            if has(self.minutes, minute)
                && let Some(second) = first_from(self.seconds, second)
            {
                return Some((hour, minute, second));
            }
            if let Some(minute) = first_from(self.minutes, minute + 1) {
                return Some((hour, minute, first_from(self.seconds, 0)?));
            }
        }
        Some((first_from(self.hours, hour + 1)?, first_from(self.minutes, 0)?, first_from(self.seconds, 0)?))
    }
}

fn at(date: Date, (hour, minute, second): (i8, i8, i8)) -> DateTime {
    date.at(hour, minute, second, 0)
}

/// Converts ranges to a bitset whose bit 0 is `least`. Out-of-range values are dropped.
fn values(ranges: &[Range], least: i32) -> u128 {
    let mut bits = 0;
    for range in ranges {
        let stride = usize::try_from(range.step).unwrap_or(0).max(1);
        let within = range.start.max(least)..=range.end.min(least.saturating_add(127));
        // Steps count from the original start, not the clamped one.
        let skipped = usize::try_from(within.start().saturating_sub(range.start)).unwrap_or(0);
        let first = (stride - skipped % stride) % stride;
        for value in within.skip(first).step_by(stride) {
            bits |= 1_u128 << (value - least);
        }
    }
    bits
}

fn has(values: u64, value: i8) -> bool {
    u32::try_from(value).is_ok_and(|value| values.checked_shr(value).is_some_and(|rest| rest & 1 == 1))
}

/// The smallest value in the bitset that is at least `least`.
fn first_from(values: u64, least: i8) -> Option<i8> {
    let least = u32::try_from(least).ok()?;
    let rest = values.checked_shr(least)?;
    if rest == 0 { None } else { i8::try_from(least + rest.trailing_zeros()).ok() }
}
