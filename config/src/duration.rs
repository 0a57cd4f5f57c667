//! Durations as Temporal's files write them: `1m30s`, `1.5h`, `14d`, or a bare number of seconds.

use std::{fmt::Write, time::Duration};

use perdure_kernel::go_duration;

/// Parses a duration: a sequence of numbers with units (`1h30m`; units `ns us µs ms s m h d`, where a day is 24 hours),
/// or a bare number of seconds. Negative durations are rejected, because no setting uses them.
pub fn parse_duration(text: &str) -> Result<Duration, &'static str> {
    const FORM: &str = "a duration such as 10s, 1m30s, 250ms or 14d, or a number of seconds, of at most 292 years";
    if !text.is_empty() && text.chars().all(|c| c.is_ascii_digit() || c == '.') {
        return parse_duration(&format!("{text}s"));
    }
    let nanos = go_duration::parse_with_days(text).filter(|_| !text.starts_with('-')).ok_or(FORM)?;
    Ok(Duration::from_nanos(nanos.unsigned_abs()))
}

/// Writes a duration so that [`parse_duration`] reads the same one back.
pub fn format_duration(duration: Duration) -> String {
    let mut text = String::new();
    let mut seconds = duration.as_secs();
    for (unit, length) in [("d", 86_400), ("h", 3_600), ("m", 60), ("s", 1)] {
        if seconds >= length {
            // Writing to a String cannot fail.
            let _ = write!(text, "{}{unit}", seconds / length);
            seconds %= length;
        }
    }
    let nanos = duration.subsec_nanos();
    if nanos != 0 && nanos.is_multiple_of(1_000_000) {
        let _ = write!(text, "{}ms", nanos / 1_000_000);
    } else if nanos != 0 {
        let _ = write!(text, "{nanos}ns");
    }
    if text.is_empty() { "0s".to_owned() } else { text }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn reads_what_temporal_reads() {
        for (text, millis) in [
            ("10s", 10_000),
            ("1m30s", 90_000),
            ("1.5h", 5_400_000),
            (".5s", 500),
            ("5.s", 5_000),
            ("250ms", 250),
            ("1h1ms", 3_600_001),
            ("7d", 7 * 86_400_000),
            ("1d12h", 36 * 3_600_000),
            ("0", 0),
            ("0s", 0),
            ("90", 90_000),
            ("0.25", 250),
            ("+3s", 3_000),
            ("2000us", 2),
            ("2000µs", 2),
        ] {
            assert_eq!(parse_duration(text), Ok(Duration::from_millis(millis)), "{text}");
        }
    }

    #[test]
    fn rejects_invalid_durations() {
        for text in
            ["", " ", "s", ".", ".s", "10 s", "10x", "-5s", "1h-5m", "ten", "1e3s", "999999999999h", "107000d", "+"]
        {
            assert!(parse_duration(text).is_err(), "{text:?}");
        }
    }

    proptest! {
        #[test]
        fn writes_what_it_reads(seconds in 0u64..4_000_000_000, nanos in 0u32..1_000_000_000) {
            let duration = Duration::new(seconds, nanos);
            prop_assert_eq!(parse_duration(&format_duration(duration)), Ok(duration));
        }

        #[test]
        fn never_panics(text in "[0-9.a-zµ+-]{0,24}") {
            let _ = parse_duration(&text);
        }
    }
}
