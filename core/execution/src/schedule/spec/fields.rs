//! The fields of a calendar: as text, and as ranges of numbers.

use perdure_proto::api::schedule::{CalendarSpec, Range, StructuredCalendarSpec};

/// Longest comment of a calendar, in bytes.
const COMMENT_MAX: usize = 200;

/// A field's valid range and value names.
struct Bounds {
    name: &'static str,
    min: i32,
    max: i32,
    /// Lower-case names of `min`, `min + 1`, ..., and the minimum length of an abbreviation.
    words: (&'static [&'static str], usize),
}

const fn bounds(name: &'static str, min: i32, max: i32) -> Bounds {
    Bounds { name, min, max, words: (&[], 0) }
}

const SECOND: Bounds = bounds("Second", 0, 59);
const MINUTE: Bounds = bounds("Minute", 0, 59);
const HOUR: Bounds = bounds("Hour", 0, 23);
const DAY_OF_MONTH: Bounds = bounds("DayOfMonth", 1, 31);
const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];
const MONTH: Bounds = Bounds { words: (&MONTHS, 3), ..bounds("Month", 1, 12) };
const YEAR: Bounds = bounds("Year", 2000, 2100);
const WEEKDAYS: [&str; 7] = ["sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"];
/// As numbers: 0 is Sunday.
const DAY_OF_WEEK: Bounds = bounds("DayOfWeek", 0, 6);
/// As text, where 7 is Sunday too.
const DAY_OF_WEEK_TEXT: Bounds = Bounds { words: (&WEEKDAYS, 2), ..bounds("DayOfWeek", 0, 7) };

/// Parses a text calendar into a structured one.
pub(super) fn read(spec: &CalendarSpec) -> Result<StructuredCalendarSpec, String> {
    let mut problems = Vec::new();
    let mut field = |text: &str, default: &str, bounds: &Bounds| {
        let text = text.trim();
        ranges(if text.is_empty() { default } else { text }, bounds).unwrap_or_else(|problem| {
            problems.push(problem);
            Vec::new()
        })
    };
    let second = field(&spec.second, "0", &SECOND);
    let minute = field(&spec.minute, "0", &MINUTE);
    let hour = field(&spec.hour, "0", &HOUR);
    let day_of_week = field(&spec.day_of_week, "*", &DAY_OF_WEEK_TEXT);
    let day_of_month = field(&spec.day_of_month, "*", &DAY_OF_MONTH);
    let month = field(&spec.month, "*", &MONTH);
    // An empty list means every year.
    let year = if matches!(spec.year.trim(), "" | "*") { Vec::new() } else { field(&spec.year, "*", &YEAR) };
    if !problems.is_empty() {
        return Err(problems.join(", "));
    }
    let comment = spec.comment.clone();
    Ok(StructuredCalendarSpec {
        second,
        minute,
        hour,
        day_of_month,
        month,
        year,
        day_of_week: normalize_sunday(day_of_week),
        comment,
    })
}

/// Parses a list of `*`, `a` and `a-b`, each with an optional `/step`. `a/step` runs from `a` to the field's maximum.
fn ranges(text: &str, bounds: &Bounds) -> Result<Vec<Range>, String> {
    text.split(',').map(|part| range(part, bounds)).collect()
}

fn range(part: &str, bounds: &Bounds) -> Result<Range, String> {
    let Bounds { name, min, max, .. } = bounds;
    let mut slashes = part.split('/');
    let ends = slashes.next().unwrap_or("");
    let step = match (slashes.next(), slashes.next()) {
        (_, Some(_)) => return Err(format!("{name} has too many slashes")),
        (Some(""), None) => return Err(format!("{name} missing step value")),
        (Some(step), None) => {
            let number: i32 = step.parse().map_err(|_| format!("strconv.Atoi: parsing {step:?}: invalid syntax"))?;
            if number < 1 {
                return Err(format!("{name} has invalid Step"));
            }
            Some(number)
        }
        (None, None) => None,
    };
    if ends == "*" {
        return Ok(Range { start: *min, end: *max, step: step.unwrap_or(1) });
    }
    let mut dashes = ends.split('-');
    let (start, end) = (dashes.next().unwrap_or(""), dashes.next());
    if dashes.next().is_some() {
        return Err(format!("{name} has too many dashes"));
    }
    let within = |text: &str, least: i32| value(text, bounds).filter(|value| (least..=*max).contains(value));
    let which = if end.is_some() { " Start" } else { "" };
    let start = within(start, *min).ok_or_else(|| format!("{name}{which} is not in range [{min}-{max}]"))?;
    let end = match (end, step) {
        (Some(end), _) => {
            within(end, start).ok_or_else(|| format!("{name} End is before Start or not in range [{min}-{max}]"))?
        }
        (None, Some(_)) => *max,
        (None, None) => start,
    };
    Ok(Range { start, end, step: step.unwrap_or(1) })
}

fn value(text: &str, bounds: &Bounds) -> Option<i32> {
    let (words, letters) = bounds.words;
    let lower = text.to_lowercase();
    let word = words.iter().position(|word| lower.len() >= letters && !lower.is_empty() && word.starts_with(&lower));
    match word {
        Some(index) => Some(bounds.min + i32::try_from(index).ok()?),
        None => text.parse().ok(),
    }
}

/// Normalizes Sunday from 7 to 0.
fn normalize_sunday(ranges: Vec<Range>) -> Vec<Range> {
    let mut split = Vec::with_capacity(ranges.len() + 1);
    for range in ranges {
        if range.end < 7 {
            split.push(range);
            continue;
        }
        let is_every_day = range.start == 0 && range.step == 1;
        if (7 - range.start) % range.step == 0 && !is_every_day {
            split.push(Range { start: 0, end: 0, step: 1 });
        }
        if range.start < 7 {
            split.push(Range { end: 6, ..range });
        }
    }
    split
}

/// Fills in the ends and steps that are not given.
pub(super) fn fill(spec: &mut StructuredCalendarSpec) {
    for ranges in [
        &mut spec.second,
        &mut spec.minute,
        &mut spec.hour,
        &mut spec.day_of_month,
        &mut spec.month,
        &mut spec.year,
        &mut spec.day_of_week,
    ] {
        for range in ranges {
            range.end = if range.end == 0 { range.start } else { range.end };
            range.step = if range.step == 0 { 1 } else { range.step };
        }
    }
}

/// Validates a structured calendar.
pub(super) fn check(spec: &StructuredCalendarSpec) -> Result<(), String> {
    let mut problems = Vec::new();
    for (ranges, bounds) in [
        (&spec.second, SECOND),
        (&spec.minute, MINUTE),
        (&spec.hour, HOUR),
        (&spec.day_of_month, DAY_OF_MONTH),
        (&spec.month, MONTH),
        (&spec.year, YEAR),
        (&spec.day_of_week, DAY_OF_WEEK),
    ] {
        let Bounds { name, min, max, .. } = bounds;
        for Range { start, end, step } in ranges {
            if !(min..=max).contains(start) {
                problems.push(format!("{name} Start is not in range [{min}-{max}]"));
            }
            // An end or step that is not given is 0.
            if *end != 0 && (end < start || *end > max) {
                problems.push(format!("{name} End is before Start or not in range [{min}-{max}]"));
            }
            if *step < 0 {
                problems.push(format!("{name} has invalid Step"));
            }
        }
    }
    if spec.comment.len() > COMMENT_MAX {
        problems.push("comment is too long".to_owned());
    }
    if problems.is_empty() { Ok(()) } else { Err(format!("invalid calendar spec: {}", problems.join(", "))) }
}
