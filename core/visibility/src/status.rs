//! Partial evaluation of a filter by execution status. Stores keep open and closed runs apart, and skip a set in which
//! no run can match.

use perdure_api::enums::WorkflowExecutionStatus::{
    self, Canceled, Completed, ContinuedAsNew, Failed, Paused, Running, Terminated, TimedOut,
};

use crate::{Comparison, Field, Filter, Scalar};

/// Statuses of runs that have not closed.
pub const OPEN: [WorkflowExecutionStatus; 2] = [Running, Paused];
const CLOSED: [WorkflowExecutionStatus; 6] = [Completed, Failed, Canceled, Terminated, ContinuedAsNew, TimedOut];

/// The fields that only closed runs have.
const OF_CLOSED: [Field; 5] = [
    Field::CloseTime,
    Field::ExecutionDuration,
    Field::HistoryLength,
    Field::HistorySizeBytes,
    Field::StateTransitionCount,
];

impl Filter {
    /// Whether a run with this status can match. False only if no such run matches.
    pub fn admits(&self, status: WorkflowExecutionStatus) -> bool {
        self.may_be(true, status)
    }

    /// Whether any open run can match.
    pub fn admits_open(&self) -> bool {
        OPEN.into_iter().any(|status| self.admits(status))
    }

    /// Whether any closed run can match.
    pub fn admits_closed(&self) -> bool {
        CLOSED.into_iter().any(|status| self.admits(status))
    }

    /// Returns a filter that matches a run of any status if this filter would have matched it while it was running.
    #[must_use]
    pub fn while_running(&self) -> Self {
        self.running_is(true)
    }

    fn running_is(&self, truth: bool) -> Self {
        let each = |parts: &[Self]| parts.iter().map(|part| part.running_is(truth)).collect();
        match self {
            Self::All(parts) if truth => Self::All(each(parts)),
            Self::Any(parts) if !truth => Self::All(each(parts)),
            Self::All(parts) | Self::Any(parts) => Self::Any(each(parts)),
            Self::Not(filter) => filter.running_is(!truth),
            condition
                if condition
                    .fields()
                    .iter()
                    .any(|field| **field == Field::ExecutionStatus || OF_CLOSED.contains(field)) =>
            {
                // A constant: every run has a run id.
                let is_certain = condition.may_be(truth, Running) && !condition.may_be(!truth, Running);
                Self::IsNull { field: Field::RunId, negated: is_certain }
            }
            condition if truth => condition.clone(),
            condition => Self::Not(Box::new(condition.clone())),
        }
    }

    fn may_be(&self, truth: bool, status: WorkflowExecutionStatus) -> bool {
        let (number, is_open) = (Scalar::Int(i32::from(status).into()), OPEN.contains(&status));
        let part = |filter: &Self| filter.may_be(truth, status);
        match self {
            Self::All(parts) if truth => parts.iter().all(part),
            Self::Any(parts) if !truth => parts.iter().all(part),
            Self::All(parts) | Self::Any(parts) => parts.iter().any(part),
            Self::Not(filter) => filter.may_be(!truth, status),
            Self::Compare { field: Field::ExecutionStatus, comparison: Comparison::Equal, value } => {
                (*value == number) == truth
            }
            Self::Compare { field: Field::ExecutionStatus, comparison: Comparison::NotEqual, value } => {
                (*value != number) == truth
            }
            Self::OneOf { field: Field::ExecutionStatus, negated, values } => {
                (values.contains(&number) != *negated) == truth
            }
            Self::IsNull { field, negated } if OF_CLOSED.contains(field) => (is_open != *negated) == truth,
            // A comparison with an absent value is unknown.
            Self::Compare { field, .. } | Self::OneOf { field, .. } | Self::Between { field, .. } => {
                !(is_open && OF_CLOSED.contains(field))
            }
            Self::StartsWith { .. } | Self::Holds { .. } | Self::Mentions { .. } | Self::IsNull { .. } => true,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::collections::BTreeMap;

    use super::*;
    use crate::{Names, Query};

    #[test]
    fn conditions_on_the_status_and_the_end_become_constants() {
        let filter = |text: &str| {
            let query = Query::parse(text, &Names { custom: &BTreeMap::new(), archetype: None }).unwrap();
            query.filter.unwrap()
        };
        for (text, expected) in [
            ("ExecutionStatus = 'Running' AND WorkflowId = 'a'", "RunId IS NOT NULL AND WorkflowId = 'a'"),
            ("ExecutionStatus = 'Paused' OR CloseTime IS NULL", "RunId IS NULL OR RunId IS NOT NULL"),
            ("NOT (HistoryLength > 3 AND WorkflowId = 'a')", "RunId IS NULL OR NOT WorkflowId = 'a'"),
        ] {
            assert_eq!(filter(text).while_running(), filter(expected), "{text}");
        }
    }

    #[test]
    fn a_status_is_ruled_out_only_where_no_run_of_it_passes() {
        for (text, admitted) in [
            ("WorkflowId = 'a'", [true, true, true]),
            ("ExecutionStatus != 'Running'", [false, true, true]),
            ("ExecutionStatus NOT IN ('Running', 'Paused')", [false, false, true]),
            ("NOT (ExecutionStatus = 'Running' OR ExecutionStatus = 'Completed')", [false, true, false]),
            ("NOT (ExecutionStatus = 'Running' AND WorkflowId = 'a')", [true, true, true]),
            ("ExecutionStatus = 'Running' OR WorkflowId = 'a'", [true, true, true]),
            ("ExecutionStatus = 'Running' AND WorkflowId = 'a'", [true, false, false]),
            ("CloseTime IS NULL", [true, true, false]),
            ("NOT (HistoryLength > 3)", [false, false, true]),
        ] {
            let query = Query::parse(text, &Names { custom: &BTreeMap::new(), archetype: None }).unwrap();
            let filter = query.filter.unwrap();
            assert_eq!([Running, Paused, Completed].map(|status| filter.admits(status)), admitted, "{text}");
        }
    }
}
