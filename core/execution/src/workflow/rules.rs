//! Workflow rules: actions that a namespace applies to activities that match a predicate.
//!
//! Rules are evaluated when an attempt starts or fails. The API accepts any predicate text, and an invalid one matches
//! nothing.

use std::{cmp::Ordering, time::Duration};

use perdure_kernel::Timestamp;
use perdure_proto::{
    api::{
        enums::PendingActivityState,
        rules::{WorkflowRule, WorkflowRuleSpec, workflow_rule_action::Variant, workflow_rule_spec::Trigger},
    },
    records,
};

use super::{
    draft::Draft,
    effective_options::effective,
    rule_query::{InvalidQuery, Operator, RuleQuery, RuleValue},
    state::WorkflowState,
};

/// Whether a predicate matches, or an error if it is invalid.
type Matched = Result<bool, InvalidQuery>;

impl Draft<'_, '_> {
    /// Pauses an unpaused activity if a rule matches it. Returns whether one did.
    pub(crate) fn pause_by_rule(&mut self, id: i64) -> bool {
        let rules = &self.env.namespace.workflow_rules;
        if rules.is_empty() {
            return false;
        }
        let now = self.now();
        let matching = rules.iter().find(|(_, rule)| pauses(rule, &self.state, id, now));
        let Some((rule_id, _)) = matching else { return false };
        let rule_id = rule_id.clone();
        self.pause_activity(id, records::ActivityPause { time: now.as_nanos(), rule_id, ..Default::default() });
        true
    }

    /// Dispatches the current attempt to matching, unless a rule pauses the activity.
    pub(crate) fn dispatch_unless_ruled_out(&mut self, id: i64) {
        if !self.pause_by_rule(id) {
            self.dispatch_activity(id);
        }
    }
}

fn pauses(rule: &WorkflowRule, state: &WorkflowState, id: i64, now: Timestamp) -> bool {
    let Some(spec) = &rule.spec else { return false };
    let expired = spec.expiration_time.as_ref().is_some_and(|at| Timestamp::from_proto(at) < now);
    let pauses = spec.actions.iter().any(|action| matches!(action.variant, Some(Variant::ActivityPause(_))));
    !expired && pauses && matches(spec, state, id) == Ok(true)
}

fn matches(spec: &WorkflowRuleSpec, state: &WorkflowState, id: i64) -> Matched {
    let Some(Trigger::ActivityStart(trigger)) = &spec.trigger else { return Ok(false) };
    let of_workflow = spec.visibility_query.trim().is_empty()
        || evaluate(&RuleQuery::parse(&spec.visibility_query)?, &WorkflowFields(state))?;
    let (Some(scheduled), Some(attempt)) = (state.activities.get(&id), state.attempt(id)) else { return Ok(false) };
    Ok(of_workflow && evaluate(&RuleQuery::parse(&trigger.predicate)?, &Activity { scheduled, attempt })?)
}

/// A value whose fields a query can compare.
trait RuleSubject {
    fn compare(&self, field: &str, operator: Operator, value: &RuleValue) -> Matched;
    fn between(&self, field: &str, from: &RuleValue, to: &RuleValue) -> Matched;
}

fn evaluate(query: &RuleQuery, subject: &impl RuleSubject) -> Matched {
    match query {
        RuleQuery::All(parts) => any(parts, subject, false).map(|fails| !fails),
        RuleQuery::Any(parts) => any(parts, subject, true),
        RuleQuery::Compare { field, operator, value } => subject.compare(field, *operator, value),
        RuleQuery::Between { field, from, to, not } => Ok(subject.between(field, from, to)? != *not),
    }
}

/// Whether any part evaluates to `wanted`. Short-circuits.
fn any(parts: &[RuleQuery], subject: &impl RuleSubject, wanted: bool) -> Matched {
    for part in parts {
        if evaluate(part, subject)? == wanted {
            return Ok(true);
        }
    }
    Ok(false)
}

/// A run's fields.
struct WorkflowFields<'a>(&'a WorkflowState);

impl RuleSubject for WorkflowFields<'_> {
    fn compare(&self, field: &str, operator: Operator, value: &RuleValue) -> Matched {
        let run = self.0;
        match field {
            "WorkflowId" => text(run.workflow_id(), operator, value),
            // The operands are swapped, as in Temporal: this tests whether the value starts with the type.
            "WorkflowType" => match value {
                RuleValue::Text(wanted) if !run.workflow_type().is_empty() => {
                    text(wanted, operator, &RuleValue::Text(run.workflow_type().to_owned()))
                }
                RuleValue::Text(_) | RuleValue::Number(_) => Err(InvalidQuery),
            },
            "ExecutionStatus" => match operator {
                Operator::Equal | Operator::NotEqual => text(&format!("{:?}", run.status()), operator, value),
                Operator::Less
                | Operator::LessOrEqual
                | Operator::Greater
                | Operator::GreaterOrEqual
                | Operator::StartsWith
                | Operator::NotStartsWith => Err(InvalidQuery),
            },
            "StartTime" => order(Timestamp::from_nanos(run.record.start_time), operator, time(value)?),
            _ => Err(InvalidQuery),
        }
    }

    fn between(&self, field: &str, from: &RuleValue, to: &RuleValue) -> Matched {
        let start = Timestamp::from_nanos(self.0.record.start_time);
        if field == "StartTime" { Ok(time(from)? <= start && start <= time(to)?) } else { Err(InvalidQuery) }
    }
}

/// An activity's fields.
struct Activity<'a> {
    scheduled: &'a records::ScheduledActivity,
    attempt: &'a records::ActivityAttempt,
}

impl RuleSubject for Activity<'_> {
    fn compare(&self, field: &str, operator: Operator, value: &RuleValue) -> Matched {
        let attributes = self.scheduled.attributes.as_ref();
        let attempt = self.attempt;
        match field {
            "ActivityId" => text(attributes.map_or("", |attributes| &attributes.activity_id), operator, value),
            "ActivityType" => {
                let kind = attributes.and_then(|attributes| attributes.activity_type.as_ref());
                text(kind.map_or("", |kind| &kind.name), operator, value)
            }
            "ActivityState" => text(&format!("{:?}", self.state()), operator, value),
            "Attempts" => order(i64::from(attempt.attempt), operator, number(value)?),
            // A first attempt has no backoff.
            "BackoffInterval" if attempt.attempt < 2 => number(value).map(|_| false),
            "BackoffInterval" => order(self.backoff(), operator, number(value)?),
            "TaskQueue" => text(effective(self.scheduled, attempt).task_queue, operator, value),
            "StartedTime" => order(Timestamp::from_nanos(attempt.started_time), operator, time(value)?),
            _ => Err(InvalidQuery),
        }
    }

    fn between(&self, field: &str, from: &RuleValue, to: &RuleValue) -> Matched {
        let started = Timestamp::from_nanos(self.attempt.started_time);
        if field != "StartedTime" {
            return Err(InvalidQuery);
        }
        let (from, to) = (time(from)?, time(to)?);
        Ok(!started.is_unset() && from <= started && started <= to)
    }
}

impl Activity<'_> {
    /// The activity's state. Rules are never evaluated for paused activities. A started activity counts as started even
    /// if cancellation was requested.
    fn state(&self) -> PendingActivityState {
        match (self.attempt.started_time != 0, self.attempt.cancel_requested) {
            (true, _) => PendingActivityState::Started,
            (false, true) => PendingActivityState::CancelRequested,
            (false, false) => PendingActivityState::Scheduled,
        }
    }

    /// Whole seconds from the last attempt's end to this attempt's scheduled time; negative while this attempt is still
    /// running.
    fn backoff(&self) -> i64 {
        let nanos = self.attempt.scheduled_time.saturating_sub(self.attempt.last_attempt_complete_time);
        nanos / i64::try_from(Duration::from_secs(1).as_nanos()).unwrap_or(i64::MAX)
    }
}

fn text(field: &str, operator: Operator, value: &RuleValue) -> Matched {
    let value = match value {
        RuleValue::Text(value) if !value.is_empty() => value,
        RuleValue::Text(_) | RuleValue::Number(_) => return Err(InvalidQuery),
    };
    match operator {
        Operator::Equal => Ok(field == value),
        Operator::NotEqual => Ok(field != value),
        Operator::StartsWith => Ok(field.starts_with(value.as_str())),
        Operator::NotStartsWith => Ok(!field.starts_with(value.as_str())),
        Operator::Less | Operator::LessOrEqual | Operator::Greater | Operator::GreaterOrEqual => Err(InvalidQuery),
    }
}

fn order<T: Ord>(field: T, operator: Operator, value: T) -> Matched {
    let ordering = field.cmp(&value);
    match operator {
        Operator::Equal => Ok(ordering == Ordering::Equal),
        Operator::NotEqual => Ok(ordering != Ordering::Equal),
        Operator::Less => Ok(ordering == Ordering::Less),
        Operator::LessOrEqual => Ok(ordering != Ordering::Greater),
        Operator::Greater => Ok(ordering == Ordering::Greater),
        Operator::GreaterOrEqual => Ok(ordering != Ordering::Less),
        Operator::StartsWith | Operator::NotStartsWith => Err(InvalidQuery),
    }
}

fn number(value: &RuleValue) -> Result<i64, InvalidQuery> {
    match value {
        RuleValue::Number(number) => Ok(*number),
        RuleValue::Text(_) => Err(InvalidQuery),
    }
}

/// A time: nanoseconds since 1970, or RFC 3339.
fn time(value: &RuleValue) -> Result<Timestamp, InvalidQuery> {
    match value {
        RuleValue::Number(nanos) => Ok(Timestamp::from_nanos(*nanos)),
        RuleValue::Text(text) => Timestamp::from_rfc3339(text).ok_or(InvalidQuery),
    }
}
