//! Parses cron strings into calendars or intervals.

use perdure_kernel::{go_duration, time::nanos_to_proto};
use perdure_proto::api::schedule::{CalendarSpec, IntervalSpec};

/// A parsed cron string.
pub(super) struct Cron {
    /// The time zone that it names; empty for none.
    pub(super) zone: String,
    pub(super) when: ParsedCron,
}

pub(super) enum ParsedCron {
    Calendar(CalendarSpec),
    Every(IntervalSpec),
}

/// Predefined schedules.
const NAMED: [(&str, &str); 7] = [
    ("@yearly", "0 0 1 1 *"),
    ("@annually", "0 0 1 1 *"),
    ("@monthly", "0 0 1 * *"),
    ("@weekly", "0 0 * * 0"),
    ("@daily", "0 0 * * *"),
    ("@midnight", "0 0 * * *"),
    ("@hourly", "0 * * * *"),
];

/// Parses a cron string: five fields, six with a trailing year, or seven with a leading second as well.
pub(super) fn read(text: &str) -> Result<Cron, String> {
    let (text, comment) = text.split_once('#').unwrap_or((text, ""));
    let mut text = text.trim();
    let mut zone = "";
    if let Some(rest) = text.strip_prefix("TZ=").or_else(|| text.strip_prefix("CRON_TZ=")) {
        let parts = rest.split_once(' ').ok_or("CronString has time zone but missing fields")?;
        zone = parts.0;
        text = parts.1.trim_start();
    }
    if let Some(rest) = text.strip_prefix("@every") {
        // Intervals have no zone.
        return Ok(Cron { zone: String::new(), when: ParsedCron::Every(every(rest)?) });
    }
    let named = NAMED.iter().find(|(name, _)| *name == text);
    let fields: Vec<&str> = named.map_or(text, |(_, meant)| meant).split_whitespace().collect();
    let (second, rest) = match fields.len() {
        5 | 6 => ("0", &fields[..]),
        7 => (fields[0], &fields[1..]),
        _ => return Err("CronString does not have 5-7 fields".to_owned()),
    };
    let field = |index: usize| rest.get(index).map_or(String::new(), |field| (*field).to_owned());
    let calendar = CalendarSpec {
        second: second.to_owned(),
        minute: field(0),
        hour: field(1),
        day_of_month: field(2),
        month: field(3),
        day_of_week: field(4),
        year: field(5),
        comment: comment.trim().to_owned(),
    };
    Ok(Cron { zone: zone.to_owned(), when: ParsedCron::Calendar(calendar) })
}

/// Parses `<interval>` or `<interval>/<phase>` after a space.
fn every(text: &str) -> Result<IntervalSpec, String> {
    let text = text.strip_prefix(' ').ok_or("CronString does not have interval after @every")?;
    let (interval, phase) = match text.split_once('/') {
        Some((interval, phase)) => (interval, Some(phase)),
        None => (text, None),
    };
    let span = |text: &str| go_duration::parse_with_days(text).map(nanos_to_proto).ok_or_else(|| no_duration(text));
    Ok(IntervalSpec { interval: Some(span(interval)?), phase: phase.map(span).transpose()? })
}

/// Go's error message for an invalid duration.
fn no_duration(text: &str) -> String {
    let is_number = |letter: char| letter.is_ascii_digit() || letter == '.';
    let mut rest = text.strip_prefix(['-', '+']).unwrap_or(text);
    while rest.starts_with(is_number) {
        let unit = rest.trim_start_matches(is_number);
        let (name, next) = unit.split_at(unit.find(is_number).unwrap_or(unit.len()));
        if name.is_empty() {
            return format!("time: missing unit in duration {text:?}");
        }
        if go_duration::parse_with_days(&format!("1{name}")).is_none() {
            return format!("time: unknown unit {name:?} in duration {text:?}");
        }
        rest = next;
    }
    format!("time: invalid duration {text:?}")
}
