//! The output of operator commands, as text or JSON.

use std::fmt::Write;

use perdure_config::format_duration;
use perdure_proto::{Duration, Timestamp};
use serde_json::{Map, Value};

use crate::terminal::printable;

/// Labels that were reworded after their JSON keys were released, with those keys.
const RELEASED_KEYS: [(&str, &str); 7] = [
    ("Cache limit", "cache_at_most"),
    ("Commit in flight for", "commit_under_way_for"),
    ("Deletion requested", "deletion_asked_for"),
    ("Request limit", "requests_at_most"),
    ("Restarts", "started_anew"),
    ("Skipped (changing)", "changing_meanwhile"),
    ("Visibility records", "rows_of_lists"),
];

/// An ordered list of labelled values.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct FactList(Vec<(&'static str, Fact)>);

/// One value.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Fact {
    /// No value: omitted in text, null in JSON.
    Nothing,
    Text(String),
    Count(u64),
    /// Per second.
    Rate(f64),
    /// A fraction from 0 to 1.
    Share(f64),
    Bytes(u64),
    Time(Timestamp),
    Span(Duration),
    /// A table. All rows have the same labels.
    Rows(Vec<FactList>),
}

impl FactList {
    pub(super) fn with(mut self, label: &'static str, fact: impl Into<Fact>) -> Self {
        self.0.push((label, fact.into()));
        self
    }

    /// Renders text: one line per value, then the tables.
    pub(super) fn text(&self) -> String {
        let width = self.0.iter().map(|(label, _)| label.len()).max().unwrap_or_default();
        let mut text = String::new();
        for (label, fact) in &self.0 {
            match fact {
                Fact::Nothing | Fact::Rows(_) => {}
                other => {
                    // Writing to a String cannot fail.
                    let _ = writeln!(text, "{label:width$}  {}", other.text());
                }
            }
        }
        for (label, fact) in &self.0 {
            if let Fact::Rows(rows) = fact {
                let _ = write!(text, "\n{label}\n{}", table(rows));
            }
        }
        text.trim_end().to_owned()
    }

    /// Renders JSON. A key is its label in snake case, unless [`RELEASED_KEYS`] has it.
    pub(super) fn json(&self) -> Value {
        let key = |label: &str| match RELEASED_KEYS.iter().find(|(reworded, _)| *reworded == label) {
            Some((_, key)) => (*key).to_owned(),
            None => label.to_lowercase().replace(' ', "_"),
        };
        Value::Object(self.0.iter().map(|(label, fact)| (key(label), fact.json())).collect::<Map<_, _>>())
    }
}

impl Fact {
    pub(super) fn text(&self) -> String {
        match self {
            Self::Nothing => String::new(),
            Self::Text(text) => printable(text, &[]).into_owned(),
            Self::Count(count) => count.to_string(),
            Self::Rate(rate) => format!("{rate:.1}/s"),
            Self::Share(share) => format!("{:.1} %", share * 100.0),
            Self::Bytes(bytes) => format!("{:.1} MiB", *bytes as f64 / f64::from(1 << 20)),
            Self::Time(at) => at.to_string(),
            Self::Span(span) => rounded(*span),
            Self::Rows(rows) => format!("{} of them", rows.len()),
        }
    }

    fn json(&self) -> Value {
        match self {
            Self::Nothing => Value::Null,
            Self::Text(text) => text.as_str().into(),
            Self::Count(count) | Self::Bytes(count) => (*count).into(),
            Self::Rate(number) | Self::Share(number) => (*number).into(),
            Self::Time(at) => at.to_string().into(),
            Self::Span(span) => span.to_string().into(),
            Self::Rows(rows) => rows.iter().map(FactList::json).collect(),
        }
    }
}

/// Rounds to milliseconds below a second, to tenths of a second below a minute, and to seconds above.
fn rounded(span: Duration) -> String {
    let Ok(exact) = std::time::Duration::try_from(span) else { return span.to_string() };
    match (exact.as_micros() + 500) / 1000 {
        0 if exact.is_zero() => "0s".to_owned(),
        0 => "<1ms".to_owned(),
        millis @ ..1000 => format!("{millis}ms"),
        millis @ ..59_950 => format!("{}s", ((millis + 50) / 100) as f64 / 10.0),
        millis => {
            format_duration(std::time::Duration::from_secs(u64::try_from((millis + 500) / 1000).unwrap_or(u64::MAX)))
        }
    }
}

/// Renders a header line and one line per row, with aligned columns.
fn table(rows: &[FactList]) -> String {
    let Some(first) = rows.first() else { return "  none\n".to_owned() };
    let labels = first.0.iter().map(|(label, _)| (*label).to_owned()).collect();
    let cells = rows.iter().map(|row| row.0.iter().map(|(_, fact)| fact.text()).collect());
    let lines: Vec<Vec<String>> = std::iter::once(labels).chain(cells).collect();
    let widths: Vec<usize> = (0..first.0.len())
        .map(|column| lines.iter().filter_map(|line| line.get(column)).map(String::len).max().unwrap_or_default())
        .collect();
    let mut text = String::new();
    for line in lines {
        let padded: Vec<String> = line.iter().zip(&widths).map(|(cell, width)| format!("{cell:width$}")).collect();
        let _ = writeln!(text, "  {}", padded.join("  ").trim_end());
    }
    text
}

macro_rules! from {
    ($($type:ty => $variant:ident,)*) => {
        $(impl From<$type> for Fact {
            fn from(value: $type) -> Self {
                Self::$variant(value.into())
            }
        })*
    };
}

from! {
    String => Text,
    &str => Text,
    u64 => Count,
    u32 => Count,
    Timestamp => Time,
    Duration => Span,
    Vec<FactList> => Rows,
}

impl<T: Into<Fact>> From<Option<T>> for Fact {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Nothing, Into::into)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn facts() -> FactList {
        let row = |name: &str, count: u64| FactList::default().with("Name", name).with("Count", count);
        FactList::default()
            .with("Name", "default")
            .with("Next timer", None::<Timestamp>)
            .with("Since", Timestamp { seconds: 1_700_000_000, nanos: 0 })
            .with("Held", Fact::Bytes(3 << 19))
            .with("Rows", vec![row("a", 1), row("longer", 20)])
            .with("Others", Vec::new())
    }

    #[test]
    fn for_people() {
        let expected = "\
Name        default
Since       2023-11-14T22:13:20Z
Held        1.5 MiB

Rows
  Name    Count
  a       1
  longer  20

Others
  none";
        assert_eq!(facts().text(), expected);
    }

    #[test]
    fn text_of_users_stays_on_its_line() {
        let facts = FactList::default().with("Id", "a\x1b[2J\nStatus  Completed");
        assert_eq!(facts.text(), r"Id  a\u001b[2J\u000aStatus  Completed");
        assert_eq!(facts.json()["id"], "a\x1b[2J\nStatus  Completed");
    }

    #[test]
    fn durations_are_rounded_in_text_only() {
        for (seconds, nanos, text) in [
            (0, 0, "0s"),
            (0, 400_000, "<1ms"),
            (0, 12_500_001, "13ms"),
            (0, 999_600_000, "1s"),
            (1, 263_456_789, "1.3s"),
            (59, 960_000_000, "1m"),
            (3_723, 600_000_000, "1h2m4s"),
            (259_200, 0, "3d"),
            (-2, 0, "-2s"),
        ] {
            assert_eq!(Fact::Span(Duration { seconds, nanos }).text(), text);
        }
        assert_eq!(Fact::Span(Duration { seconds: 1, nanos: 263_456_789 }).json(), "1.263456789s");
    }

    #[test]
    fn a_reworded_label_keeps_its_json_key() {
        let facts = FactList::default().with("Visibility records", 2_u32);
        assert_eq!(facts.json(), serde_json::json!({ "rows_of_lists": 2 }));
    }

    #[test]
    fn for_programs() {
        let expected = serde_json::json!({
            "name": "default",
            "next_timer": null,
            "since": "2023-11-14T22:13:20Z",
            "held": 1_572_864,
            "rows": [{ "name": "a", "count": 1 }, { "name": "longer", "count": 20 }],
            "others": [],
        });
        assert_eq!(facts().json(), expected);
    }
}
