//! Converts a client's spec to the canonical form that is stored and returned.

use std::collections::BTreeSet;

use perdure_proto::{
    Duration,
    api::schedule::{IntervalSpec, ScheduleSpec},
};

use super::{
    cron::{self, ParsedCron},
    fields, zone,
};

/// Validates a spec and converts its text fields to structured ones.
///
/// # Errors
///
/// The validation error, in Temporal's wording.
pub fn canonical(mut spec: ScheduleSpec) -> Result<ScheduleSpec, String> {
    for calendar in std::mem::take(&mut spec.calendar) {
        spec.structured_calendar.push(fields::read(&calendar)?);
    }
    let mut zones = BTreeSet::new();
    for text in std::mem::take(&mut spec.cron_string) {
        let cron = cron::read(&text)?;
        match cron.when {
            ParsedCron::Calendar(calendar) => spec.structured_calendar.push(fields::read(&calendar)?),
            ParsedCron::Every(interval) => spec.interval.push(interval),
        }
        zones.insert(cron.zone);
    }
    take_zone(&mut spec, zones)?;
    #[expect(deprecated, reason = "clients may still send it")]
    let excluded = std::mem::take(&mut spec.exclude_calendar);
    for calendar in excluded {
        spec.exclude_structured_calendar.push(fields::read(&calendar)?);
    }
    // Exclusions are not validated: they may name times that do not exist.
    spec.structured_calendar.iter().try_for_each(fields::check)?;
    spec.structured_calendar.iter_mut().chain(&mut spec.exclude_structured_calendar).for_each(fields::fill);
    spec.interval.iter().try_for_each(check_interval)?;
    zone::load(&spec.timezone_name, &spec.timezone_data)?;
    Ok(spec)
}

/// Sets the spec's time zone from its cron strings, which must all name the same one.
fn take_zone(spec: &mut ScheduleSpec, mut zones: BTreeSet<String>) -> Result<(), String> {
    let conflict = || Err("conflicting timezone names".to_owned());
    let zone = zones.pop_last().unwrap_or_default();
    if !zones.is_empty() {
        return conflict();
    }
    if zone.is_empty() || zone == spec.timezone_name {
        return Ok(());
    }
    if !spec.timezone_name.is_empty() || !spec.timezone_data.is_empty() {
        return conflict();
    }
    spec.timezone_name = zone;
    Ok(())
}

fn check_interval(spec: &IntervalSpec) -> Result<(), String> {
    let nanos =
        |span: Option<Duration>| span.map_or(0, |span| i128::from(span.seconds) * NANOS + i128::from(span.nanos));
    let (interval, phase) = (nanos(spec.interval), nanos(spec.phase));
    let problem = if interval < NANOS {
        "interval is too small"
    } else if phase < 0 {
        "phase is negative"
    } else if phase >= interval {
        "phase cannot be greater than Interval"
    } else {
        return Ok(());
    };
    Err(problem.to_owned())
}

/// Nanoseconds per second. One second is the minimum interval.
const NANOS: i128 = 1_000_000_000;
