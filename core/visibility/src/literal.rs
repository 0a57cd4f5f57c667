//! Literals.

use perdure_api::enums::WorkflowExecutionStatus;
use perdure_kernel::{Timestamp, go_duration, go_float};

/// An operator's right operand, before it is converted to the field's type.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Literal {
    Text(String),
    Int(i64),
    Double(f64),
    Bool(bool),
}

impl Literal {
    /// Parses an SQL number. Returns `None` if it is invalid or too large.
    pub(crate) fn number(text: &str) -> Option<Self> {
        if let Ok(int) = text.parse() {
            return Some(Self::Int(int));
        }
        text.parse().ok().filter(|double: &f64| double.is_finite()).map(Self::Double)
    }

    /// Value and type as Temporal's errors show them.
    pub(crate) fn shown(&self) -> (String, &'static str) {
        match self {
            Self::Text(text) => (go_quoted(text), "string"),
            Self::Int(int) => (int.to_string(), "int64"),
            Self::Double(double) => (go_float::show(*double), "float64"),
            Self::Bool(bool) => (bool.to_string(), "bool"),
        }
    }
}

/// Quotes a string as Go does.
pub(crate) fn go_quoted(text: &str) -> String {
    let mut quoted = String::with_capacity(text.len() + 2);
    quoted.push('"');
    for letter in text.chars() {
        match letter {
            '"' => quoted.push_str("\\\""),
            '\\' => quoted.push_str("\\\\"),
            '\n' => quoted.push_str("\\n"),
            '\r' => quoted.push_str("\\r"),
            '\t' => quoted.push_str("\\t"),
            letter if letter.is_control() => quoted.push_str(&format!("\\u{:04x}", u32::from(letter))),
            letter => quoted.push(letter),
        }
    }
    quoted.push('"');
    quoted
}

/// Resolves a status name or number to its number.
pub(crate) fn status(literal: &Literal) -> Option<i64> {
    let status = match literal {
        Literal::Int(number) => WorkflowExecutionStatus::try_from(i32::try_from(*number).ok()?).ok(),
        Literal::Text(name) => WorkflowExecutionStatus::from_str_name(name).or_else(|| named(name)),
        Literal::Double(_) | Literal::Bool(_) => None,
    };
    status.map(|status| i64::from(i32::from(status)))
}

const STATUSES: [(WorkflowExecutionStatus, &str); 9] = [
    (WorkflowExecutionStatus::Unspecified, "Unspecified"),
    (WorkflowExecutionStatus::Running, "Running"),
    (WorkflowExecutionStatus::Completed, "Completed"),
    (WorkflowExecutionStatus::Failed, "Failed"),
    (WorkflowExecutionStatus::Canceled, "Canceled"),
    (WorkflowExecutionStatus::Terminated, "Terminated"),
    (WorkflowExecutionStatus::ContinuedAsNew, "ContinuedAsNew"),
    (WorkflowExecutionStatus::TimedOut, "TimedOut"),
    (WorkflowExecutionStatus::Paused, "Paused"),
];

fn named(name: &str) -> Option<WorkflowExecutionStatus> {
    STATUSES.into_iter().find(|(_, known)| *known == name).map(|(status, _)| status)
}

/// The name of the status with this number.
pub(crate) fn status_of(number: i64) -> Option<&'static str> {
    let status = WorkflowExecutionStatus::try_from(i32::try_from(number).ok()?).ok()?;
    Some(status_name(status))
}

/// A status as clients name it: `Running`.
pub fn status_name(status: WorkflowExecutionStatus) -> &'static str {
    STATUSES.into_iter().find(|(known, _)| *known == status).map_or("", |(_, name)| name)
}

/// Parses a duration into nanoseconds: a number, Go's notation with days, or `hh:mm:ss`.
pub(crate) fn duration(text: &str) -> Option<i64> {
    text.parse().ok().or_else(|| go_duration::parse_with_days(text)).or_else(|| clock(text))
}

/// Parses `hh:mm:ss` into nanoseconds. As in Temporal, each number may have leading whitespace and a sign, trailing
/// text is ignored, and the hours wrap on overflow.
fn clock(text: &str) -> Option<i64> {
    let number = |text| -> Option<(i64, &str)> {
        let text = str::trim_start_matches(text, |letter: char| letter.is_whitespace() && letter != '\n');
        let signed = text.strip_prefix(['+', '-']).unwrap_or(text);
        let end = signed.find(|letter: char| !letter.is_ascii_digit()).unwrap_or(signed.len());
        let (number, rest) = text.split_at(text.len() - signed.len() + end);
        Some((number.parse().ok()?, rest))
    };
    let (hours, rest) = number(text)?;
    let (minutes, rest) = number(rest.strip_prefix(':')?)?;
    let (seconds, _) = number(rest.strip_prefix(':')?)?;
    (hours >= 0 && (0..60).contains(&minutes) && (0..60).contains(&seconds)).then_some(())?;
    Some(hours.wrapping_mul(3600).wrapping_add(minutes * 60 + seconds).wrapping_mul(1_000_000_000))
}

/// Parses an RFC 3339 timestamp into nanoseconds since 1970. Out-of-range values saturate.
pub(crate) fn instant(text: &str) -> Option<i64> {
    Timestamp::from_rfc3339(text).map(Timestamp::as_nanos)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations() {
        for (text, nanos) in [
            ("5", Some(5)),
            ("-5", Some(-5)),
            ("1h30m", Some(5_400_000_000_000)),
            ("1d", Some(86_400_000_000_000)),
            ("1d1h", Some(90_000_000_000_000)),
            ("01:00:01", Some(3_601_000_000_000)),
            ("100:00:00", Some(360_000_000_000_000)),
            ("01:60:00", None),
            ("1:0:0", Some(3_600_000_000_000)),
            ("1.5d", Some(129_600_000_000_000)),
            ("1:00:00:00", Some(3_600_000_000_000)),
            ("01:00:00x", Some(3_600_000_000_000)),
            ("1:2:3.5", Some(3_723_000_000_000)),
            (" 1:2:3", Some(3_723_000_000_000)),
            ("+1:2:3", Some(3_723_000_000_000)),
            ("1:+2: 3", Some(3_723_000_000_000)),
            ("99999999:00:00", Some((99_999_999_i64 * 3600).wrapping_mul(1_000_000_000))),
            ("-1:00:00", None),
            ("1:-2:00", None),
            ("1:2", None),
            ("1 :2:3", None),
            ("1::3", None),
            ("x", None),
            ("", None),
            ("999999999d", None),
        ] {
            assert_eq!(duration(text), nanos, "{text}");
        }
    }

    #[test]
    fn numbers_and_statuses() {
        assert_eq!(Literal::number("5"), Some(Literal::Int(5)));
        assert_eq!(Literal::number("5.0"), Some(Literal::Double(5.0)));
        assert_eq!(Literal::number("99999999999999999999"), Some(Literal::Double(1e20)));
        assert_eq!(Literal::number("1e999"), None);
        assert_eq!(Literal::number("0x5"), None);
        let text = |text: &str| Literal::Text(text.to_owned());
        assert_eq!(status(&text("TimedOut")), Some(7));
        assert_eq!(status(&text("WORKFLOW_EXECUTION_STATUS_RUNNING")), Some(1));
        assert_eq!(status(&text("running")), None);
        assert_eq!(status(&Literal::Int(8)), Some(8));
        assert_eq!(status(&Literal::Int(99)), None);
        assert_eq!(status_name(WorkflowExecutionStatus::ContinuedAsNew), "ContinuedAsNew");
    }
}
