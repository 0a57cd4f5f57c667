//! Parses queries for archived records. Each provider has its own small language, as in Temporal.

use perdure_kernel::Timestamp;
use perdure_proto::{api::enums::WorkflowExecutionStatus as Status, archive::VisibilityRecord};
use perdure_visibility::{
    Comparison,
    conditions::{Condition, RawValue, conditions},
};

use crate::{
    ArchiveError,
    address::Backend,
    names::{IndexTime, second},
};

/// A parsed query: the conditions that a record must meet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct RecordFilter {
    pub(super) workflow_id: Option<String>,
    pub(super) run_id: Option<String>,
    pub(super) workflow_type: Option<String>,
    pub(super) status: Option<Status>,
    /// The bounds on the close time.
    pub(super) earliest: Option<Timestamp>,
    pub(super) latest: Option<Timestamp>,
    /// The time to search by, and the prefix that its formatted value must have.
    pub(super) at: Option<(IndexTime, String)>,
    /// True if two conditions contradict each other, so nothing matches.
    pub(super) nothing: bool,
}

/// The parser's state before the query is validated.
#[derive(Default)]
struct PartialQuery {
    wanted: RecordFilter,
    times: Vec<(IndexTime, Timestamp)>,
    precision: Option<usize>,
}

impl RecordFilter {
    /// Parses a query. An empty query matches everything.
    pub(super) fn read(backend: Backend, query: &str) -> Result<Self, ArchiveError> {
        if query.trim().is_empty() {
            return Ok(Self::default());
        }
        let mut gathered = PartialQuery::default();
        let conditions = conditions(query).map_err(ArchiveError::request)?;
        conditions.iter().try_for_each(|one| gathered.take(backend, one)).map_err(ArchiveError::request)?;
        gathered.whole(backend).map_err(ArchiveError::request)
    }

    /// True if a record matches.
    pub(super) fn matches(&self, record: &VisibilityRecord) -> bool {
        let is = |wanted: &Option<String>, value: &str| wanted.as_deref().is_none_or(|wanted| wanted == value);
        let closed = record.close_time.as_ref().map_or(Timestamp::EPOCH, Timestamp::from_proto);
        is(&self.workflow_id, &record.workflow_id)
            && is(&self.run_id, &record.run_id)
            && is(&self.workflow_type, &record.workflow_type_name)
            && self.status.is_none_or(|status| record.status == i32::from(status))
            && self.closed_within(closed)
    }

    pub(super) fn closed_within(&self, closed: Timestamp) -> bool {
        self.earliest.is_none_or(|earliest| closed >= earliest) && self.latest.is_none_or(|latest| closed <= latest)
    }
}

impl PartialQuery {
    fn take(&mut self, backend: Backend, condition: &Condition) -> Result<(), String> {
        let Condition { name, .. } = condition;
        let Self { wanted, .. } = self;
        let nothing = &mut wanted.nothing;
        match (name.as_str(), backend) {
            ("WorkflowId", _) => put(&mut wanted.workflow_id, nothing, backend, condition),
            ("RunId", Backend::Files | Backend::Google) => put(&mut wanted.run_id, nothing, backend, condition),
            ("WorkflowType", _) | ("WorkflowTypeName", Backend::S3) => {
                put(&mut wanted.workflow_type, nothing, backend, condition)
            }
            ("ExecutionStatus", Backend::Files) => {
                equal(condition)?;
                let (RawValue::Text(value) | RawValue::Number(value)) = &condition.value;
                let status = status(value).ok_or_else(|| format!("unknown workflow close status: {value}"))?;
                *nothing |= wanted.status.replace(status).is_some_and(|other| other != status);
                Ok(())
            }
            ("CloseTime", Backend::Files) => self.close_within(condition),
            ("CloseTime", Backend::S3 | Backend::Google) => self.time(IndexTime::Close, condition),
            ("StartTime", Backend::S3 | Backend::Google) => self.time(IndexTime::Start, condition),
            ("SearchPrecision", Backend::S3 | Backend::Google) => self.precision(condition),
            _ => Err(format!("unknown filter name: {name}")),
        }
    }

    fn close_within(&mut self, condition: &Condition) -> Result<(), String> {
        let time = time(condition)?;
        let step = |by: i64| Timestamp::from_nanos(time.as_nanos().saturating_add(by));
        let (from, until) = match condition.comparison {
            Comparison::Equal => (Some(time), Some(time)),
            Comparison::Less => (None, Some(step(-1))),
            Comparison::LessOrEqual => (None, Some(time)),
            Comparison::Greater => (Some(step(1)), None),
            Comparison::GreaterOrEqual => (Some(time), None),
            Comparison::NotEqual => return Err("operator != is not supported for close time".to_owned()),
        };
        let RecordFilter { earliest, latest, .. } = &mut self.wanted;
        *earliest = (*earliest).max(from);
        *latest = [*latest, until].into_iter().flatten().min();
        Ok(())
    }

    fn time(&mut self, which: IndexTime, condition: &Condition) -> Result<(), String> {
        equal(condition)?;
        self.times.retain(|(other, _)| *other != which);
        self.times.push((which, time(condition)?));
        Ok(())
    }

    fn precision(&mut self, condition: &Condition) -> Result<(), String> {
        let value = text(condition)?;
        equal(condition)?;
        // The length of the prefix of `2026-12-22T21:30:58` that must match.
        let letters = match value {
            "Day" => 11,
            "Hour" => 13,
            "Minute" => 16,
            "Second" => 19,
            _ => return Err(format!("invalid value for SearchPrecision: {value}")),
        };
        if self.precision.replace(letters).is_some_and(|other| other != letters) {
            return Err("only one expression is allowed for SearchPrecision".to_owned());
        }
        Ok(())
    }

    fn whole(self, backend: Backend) -> Result<RecordFilter, String> {
        let Self { mut wanted, times, precision } = self;
        let refused = match (backend, times.as_slice(), precision) {
            (Backend::Files, ..) => None,
            (Backend::S3, ..) if wanted.workflow_id.is_none() && wanted.workflow_type.is_none() => {
                Some("WorkflowId or WorkflowType is required in query")
            }
            (Backend::S3, ..) if wanted.workflow_id.is_some() && wanted.workflow_type.is_some() => {
                Some("only one of WorkflowId or WorkflowType can be specified in a query")
            }
            (Backend::S3, [_, _], _) => Some("only one of StartTime or CloseTime can be specified in a query"),
            (Backend::S3, [], Some(_)) => Some("SearchPrecision requires a StartTime or CloseTime"),
            (Backend::Google, [] | [_, _], _) => Some("requires a StartTime or CloseTime"),
            (Backend::S3 | Backend::Google, [_], None) => {
                Some("SearchPrecision is required when searching for a StartTime or CloseTime")
            }
            (Backend::S3 | Backend::Google, ..) => None,
        };
        if let Some(refused) = refused {
            return Err(refused.to_owned());
        }
        if let (Some((which, time)), Some(letters)) = (times.first(), precision) {
            wanted.at = Some((*which, second(*time).chars().take(letters).collect()));
        }
        Ok(wanted)
    }
}

/// Records an equality condition. A conflicting second value matches nothing. S3 rejects any second value.
fn put(field: &mut Option<String>, nothing: &mut bool, backend: Backend, condition: &Condition) -> Result<(), String> {
    let value = text(condition)?;
    equal(condition)?;
    match field {
        Some(_) if backend == Backend::S3 => return Err(format!("can not query {} multiple times", condition.name)),
        Some(other) => *nothing |= *other != value,
        None => *field = Some(value.to_owned()),
    }
    Ok(())
}

fn text(condition: &Condition) -> Result<&str, String> {
    match &condition.value {
        RawValue::Text(text) => Ok(text),
        RawValue::Number(number) => Err(format!("value {number} is not a string value")),
    }
}

fn equal(condition: &Condition) -> Result<(), String> {
    if condition.comparison == Comparison::Equal {
        return Ok(());
    }
    Err(format!("only operation = is support for {}", condition.name))
}

/// Parses a time given as text or as nanoseconds.
fn time(condition: &Condition) -> Result<Timestamp, String> {
    let time = match &condition.value {
        RawValue::Text(text) => Timestamp::from_rfc3339(text),
        RawValue::Number(number) => number.parse().ok().map(Timestamp::from_nanos),
    };
    let (RawValue::Text(shown) | RawValue::Number(shown)) = &condition.value;
    time.ok_or_else(|| format!("{shown:?} is not a time such as '2026-12-22T21:30:58Z'"))
}

/// A status by its number or its name, in any case and with or without underscores.
fn status(value: &str) -> Option<Status> {
    let letters = |text: &str| text.replace('_', "").to_ascii_uppercase();
    let closed = [
        Status::Completed,
        Status::Failed,
        Status::Canceled,
        Status::Terminated,
        Status::ContinuedAsNew,
        Status::TimedOut,
    ];
    let value = value.trim();
    closed.into_iter().find(|status| {
        value.parse() == Ok(i32::from(*status))
            || letters(status.as_str_name()) == letters("WORKFLOW_EXECUTION_STATUS") + &letters(value)
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn each_provider_has_its_query_language() {
        let read = |backend, query| RecordFilter::read(backend, query).map_err(|error| error.text);
        let wanted = read(Backend::Files, "CloseTime > 5 and CloseTime < 9 and ExecutionStatus = 'timed_out'").unwrap();
        assert_eq!((wanted.earliest, wanted.latest), (Some(Timestamp::from_nanos(6)), Some(Timestamp::from_nanos(8))));
        assert_eq!(wanted.status, Some(Status::TimedOut));
        assert!(read(Backend::Files, "RunId = 'a' and RunId = 'b'").unwrap().nothing);
        let at = "WorkflowId = 'a' and CloseTime = '2026-12-22T21:30:58+01:00' and SearchPrecision = 'Hour'";
        assert_eq!(read(Backend::S3, at).unwrap().at, Some((IndexTime::Close, "2026-12-22T20".to_owned())));
        for backend in [Backend::Files, Backend::S3, Backend::Google] {
            assert_eq!(read(backend, " ").unwrap(), RecordFilter::default());
        }
        for (backend, query, expected) in [
            (Backend::Files, "StartTime = 5", "unknown filter name: StartTime"),
            (Backend::Files, "WorkflowId != 'a'", "only operation = is support for WorkflowId"),
            (Backend::Files, "WorkflowId = 5", "value 5 is not a string value"),
            (Backend::Files, "ExecutionStatus = 'Running'", "unknown workflow close status: Running"),
            (Backend::Files, "CloseTime = 'soon'", "\"soon\" is not a time such as '2026-12-22T21:30:58Z'"),
            (Backend::S3, "RunId = 'a'", "unknown filter name: RunId"),
            (Backend::S3, "WorkflowId = 'a' and WorkflowId = 'a'", "can not query WorkflowId multiple times"),
            (Backend::S3, "CloseTime = 5", "WorkflowId or WorkflowType is required in query"),
            (Backend::Google, "WorkflowId = 'a'", "requires a StartTime or CloseTime"),
        ] {
            assert_eq!(read(backend, query).unwrap_err(), expected, "{query}");
        }
    }
}
