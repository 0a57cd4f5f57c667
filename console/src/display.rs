//! Formats times, sizes and counts for display.

use std::time::Duration;

use maud::{Markup, html};
use perdure_kernel::{Timestamp, time::span};
use perdure_proto::{Duration as ProtoDuration, Timestamp as ProtoTimestamp};

/// Duration units, in seconds.
const UNITS: [(u64, &str); 4] = [(86_400, "d"), (3600, "h"), (60, "min"), (1, "s")];

/// Formats a duration in its two largest units: `3 min 20 s`. Below ten seconds it has one decimal.
pub(crate) fn duration(span: Duration) -> String {
    let seconds = span.as_secs();
    if seconds < 1 {
        return format!("{} ms", span.as_millis());
    }
    if seconds < 10 {
        let tenths = span.as_millis() / 100;
        let (whole, part) = (tenths / 10, tenths % 10);
        return if part == 0 { format!("{whole} s") } else { format!("{whole}.{part} s") };
    }
    let largest = UNITS.iter().position(|(unit, _)| seconds >= *unit).unwrap_or(UNITS.len() - 1);
    let (unit, name) = UNITS[largest];
    let (count, rest) = (seconds / unit, seconds % unit);
    match UNITS.get(largest + 1) {
        Some((smaller, of)) if rest >= *smaller => format!("{count} {name} {} {of}", rest / smaller),
        _ => format!("{count} {name}"),
    }
}

/// Formats a protobuf duration; `None` if it is unset or zero.
pub(crate) fn proto_duration(value: Option<&ProtoDuration>) -> Option<String> {
    Some(span(value)).filter(|span| !span.is_zero()).map(duration)
}

/// Converts a protobuf timestamp; `None` if it is unset.
pub(crate) fn timestamp(value: Option<&ProtoTimestamp>) -> Option<Timestamp> {
    value.map(Timestamp::from_proto).filter(|at| !at.is_unset())
}

/// `in 12 s`, `3 min ago`, `now`.
pub(crate) fn relative(at: Timestamp, now: Timestamp) -> String {
    let (ahead, ago) = (at.since(now), now.since(at));
    if ahead.as_secs() > 0 {
        format!("in {}", duration(Duration::from_secs(ahead.as_secs())))
    } else if ago.as_secs() > 0 {
        format!("{} ago", duration(Duration::from_secs(ago.as_secs())))
    } else {
        "now".to_owned()
    }
}

/// An absolute time in UTC, which the script converts to the user's time zone.
pub(crate) fn time(at: Timestamp) -> Markup {
    let whole = at.to_proto().to_string();
    let (date, time) = whole.split_once('T').unwrap_or((&whole, ""));
    let time = time.get(..8).unwrap_or(time);
    html! { time datetime=(whole) title=(whole) data-local { (date) " " (time) " UTC" } }
}

/// Like [`time`], but empty if the timestamp is unset.
pub(crate) fn time_of(value: Option<&ProtoTimestamp>) -> Markup {
    timestamp(value).map(time).unwrap_or_default()
}

/// A relative time, with the absolute time as its tooltip.
pub(crate) fn moment(at: Timestamp, now: Timestamp) -> Markup {
    let whole = at.to_proto().to_string();
    html! { time datetime=(whole) title=(whole) { (relative(at, now)) } }
}

/// Like [`moment`], but empty if the timestamp is unset.
pub(crate) fn moment_of(value: Option<&ProtoTimestamp>, now: Timestamp) -> Markup {
    timestamp(value).map(|at| moment(at, now)).unwrap_or_default()
}

/// A number with thousands separators.
pub(crate) fn count(number: i64) -> String {
    let digits = number.unsigned_abs().to_string();
    let mut text = String::from(if number < 0 { "-" } else { "" });
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// `1 event`, `2 events`.
pub(crate) fn many(number: i64, one: &str, more: &str) -> String {
    format!("{} {}", count(number), if number == 1 { one } else { more })
}

/// A size with its unit.
pub(crate) fn bytes(size: u64) -> String {
    match size {
        0..1024 => format!("{size} B"),
        1024..1_048_576 => format!("{:.1} kB", size as f64 / 1024.0),
        _ => format!("{:.1} MB", size as f64 / 1_048_576.0),
    }
}

/// Truncates a text to `max` characters, at a word boundary if possible.
pub(crate) fn beginning(text: &str, max: usize) -> String {
    let Some((end, _)) = text.char_indices().nth(max) else { return text.to_owned() };
    let cut = &text[..end];
    let cut = cut.rfind(' ').filter(|at| *at > end / 2).map_or(cut, |at| &cut[..at]);
    format!("{}…", cut.trim_end())
}

/// The name of an enum's value as words: `WORKFLOW_EXECUTION_STATUS_TIMED_OUT` without its prefix is `Timed out`.
pub(crate) fn plain(name: &str, prefix: &str) -> String {
    let words = name.strip_prefix(prefix).unwrap_or(name).replace('_', " ").to_lowercase();
    let mut letters = words.chars();
    letters.next().map(|first| first.to_uppercase().chain(letters).collect()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_have_two_units_at_most() {
        for (millis, expected) in [
            (0, "0 ms"),
            (350, "350 ms"),
            (1000, "1 s"),
            (2340, "2.3 s"),
            (12_900, "12 s"),
            (200_000, "3 min 20 s"),
            (180_000, "3 min"),
            (7_500_000, "2 h 5 min"),
            (90_000_000, "1 d 1 h"),
            (864_000_000_000, "10000 d"),
        ] {
            assert_eq!(duration(Duration::from_millis(millis)), expected);
        }
    }

    #[test]
    fn times_are_relative_to_now() {
        let now = Timestamp::from_nanos(1_000_000_000_000);
        assert_eq!(relative(now + Duration::from_secs(12), now), "in 12 s");
        assert_eq!(relative(now - Duration::from_millis(61_500), now), "1 min 1 s ago");
        assert_eq!(relative(now - Duration::from_millis(400), now), "now");
    }

    #[test]
    fn numbers_names_and_beginnings() {
        assert_eq!(count(1_234_567), "1,234,567");
        assert_eq!(count(-123), "-123");
        assert_eq!(many(1, "event", "events"), "1 event");
        assert_eq!(bytes(2048), "2.0 kB");
        assert_eq!(plain("WORKFLOW_EXECUTION_STATUS_TIMED_OUT", "WORKFLOW_EXECUTION_STATUS_"), "Timed out");
        assert_eq!(beginning("the card was declined", 14), "the card was…");
        assert_eq!(beginning("ääää", 2), "ää…");
        assert_eq!(beginning("short", 5), "short");
    }
}
