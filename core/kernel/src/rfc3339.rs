//! Parses RFC 3339 timestamps as Go does, up to the year 9999, which users write to mean "never".

/// Parses a timestamp into nanoseconds since 1970. Out-of-range values saturate.
pub(crate) fn instant(text: &str) -> Option<i64> {
    // An hour may have one digit.
    let padded = match text.as_bytes().get(12) {
        Some(b':') => format!("{}0{}", text.get(..11)?, text.get(11..)?),
        Some(_) | None => text.to_owned(),
    };
    let bytes = padded.as_bytes();
    let digits = |from: usize, count: usize| -> Option<i64> {
        let part = bytes.get(from..from + count)?;
        part.iter()
            .all(u8::is_ascii_digit)
            .then(|| part.iter().fold(0, |sum, digit| sum * 10 + i64::from(digit - b'0')))
    };
    let is = |at: usize, byte: u8| bytes.get(at) == Some(&byte);
    if ![(4, b'-'), (7, b'-'), (10, b'T'), (13, b':'), (16, b':')].into_iter().all(|(at, byte)| is(at, byte)) {
        return None;
    }
    let (year, month, day) = (digits(0, 4)?, digits(5, 2)?, digits(8, 2)?);
    let (hour, minute, second) = (digits(11, 2)?, digits(14, 2)?, digits(17, 2)?);
    if !(1..=12).contains(&month) || day < 1 || day > days_of(year, month) || hour > 23 || minute > 59 || second > 59 {
        return None;
    }
    let mut at = 19;
    let mut nanos = 0;
    if is(at, b'.') || is(at, b',') {
        at += 1;
        let fraction = bytes[at..].iter().take_while(|byte| byte.is_ascii_digit()).count();
        (fraction > 0).then_some(())?;
        let kept = fraction.min(9);
        nanos = digits(at, kept)? * 10_i64.pow(u32::try_from(9 - kept).unwrap_or(0));
        at += fraction;
    }
    let offset = match bytes.get(at..)? {
        b"Z" => 0,
        [sign @ (b'+' | b'-'), rest @ ..] if rest.len() == 5 && rest[2] == b':' => {
            let (hours, minutes) = (digits(at + 1, 2)?, digits(at + 4, 2)?);
            // Go accepts an offset of 24 hours.
            (hours <= 24 && minutes <= 60).then_some(())?;
            let seconds = hours * 3600 + minutes * 60;
            if *sign == b'-' { -seconds } else { seconds }
        }
        _ => return None,
    };
    let seconds = days_from_1970(year, month, day) * 86_400 + hour * 3600 + minute * 60 + second - offset;
    let nanos = i128::from(seconds) * 1_000_000_000 + i128::from(nanos);
    Some(i64::try_from(nanos.clamp(i128::from(i64::MIN), i128::from(i64::MAX))).unwrap_or(0))
}

fn is_leap(year: i64) -> bool {
    year % 4 == 0 && (year % 100 != 0 || year % 400 == 0)
}

fn days_of(year: i64, month: i64) -> i64 {
    match month {
        2 if is_leap(year) => 29,
        2 => 28,
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    }
}

/// Days since 1970-01-01 in the Gregorian calendar; years count from March, so that the leap day is last.
fn days_from_1970(year: i64, month: i64, day: i64) -> i64 {
    let year = if month <= 2 { year - 1 } else { year };
    let era = year.div_euclid(400);
    let year_of_era = year.rem_euclid(400);
    let day_of_year = (153 * ((month + 9) % 12) + 2) / 5 + day - 1;
    era * 146_097 + year_of_era * 365 + year_of_era / 4 - year_of_era / 100 + day_of_year - 719_468
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instants() {
        for (text, nanos) in [
            ("1970-01-01T00:00:00Z", Some(0)),
            ("2024-01-02T03:04:05.123456Z", Some(1_704_164_645_123_456_000)),
            ("2024-01-02T04:04:05.123456+01:00", Some(1_704_164_645_123_456_000)),
            ("2024-01-02T03:04:05,1Z", Some(1_704_164_645_100_000_000)),
            ("2024-02-29T00:00:00.1234567899-00:30", Some(1_709_166_600_123_456_789)),
            ("1969-12-31T23:59:59Z", Some(-1_000_000_000)),
            ("9999-12-31T23:59:59Z", Some(i64::MAX)),
            ("0000-01-01T00:00:00Z", Some(i64::MIN)),
            ("2024-01-02T3:04:05.123456Z", Some(1_704_164_645_123_456_000)),
            ("2024-01-02T03:04:05.123456+24:00", Some(1_704_078_245_123_456_000)),
            ("2024-01-02T:04:05Z", None),
            ("2024-01-02T03:4:05Z", None),
            ("2024-01-02T03:04:05+25:00", None),
            ("2023-02-29T00:00:00Z", None),
            ("2024-01-02", None),
            ("2024-01-02 03:04:05Z", None),
            ("2024-01-02t03:04:05Z", None),
            ("2024-01-02T03:04:05z", None),
            ("2024-01-02T03:04:05", None),
            ("2024-01-02T03:04:05.Z", None),
            ("2024-01-02T24:00:00Z", None),
            ("2024-01-02T03:04:05+1:00", None),
            ("1704164645", None),
            ("", None),
            ("日本日本日本日本日本", None),
        ] {
            assert_eq!(instant(text), nanos, "{text}");
        }
    }
}
