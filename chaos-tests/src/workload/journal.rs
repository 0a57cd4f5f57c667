//! The record that clients and workers keep of what the cluster acknowledged.

use std::collections::{BTreeMap, BTreeSet};

use perdure_kernel::{
    Timestamp,
    invariants::{Invariant, InvariantViolation},
};
use perdure_proto::api::enums::EventType;
use perdure_proto::api::workflowservice::PollWorkflowTaskQueueResponse;

/// The most violations that are recorded. More would add no information.
const VIOLATIONS_MAX: usize = 100;

/// Everything that was acknowledged.
#[derive(Debug, Default)]
pub struct Journal {
    /// By workflow id, without children.
    pub workflows: BTreeMap<String, StartedWorkflow>,
    /// Standalone activities by their ids.
    pub activities: BTreeMap<String, Standalone>,
    /// Results of workflows, activities and updates. Each was sent once.
    pub results: BTreeMap<String, SentResult>,
    /// The activity attempts that workers received.
    given: BTreeSet<(String, String, i32)>,
    /// Activities that were reset, by run and id. Their attempt numbers repeat.
    reset: BTreeSet<(String, String)>,
    /// The workflow tasks that workers received, as run id, started event, attempt and scheduled time. `None` if
    /// duplicates are allowed.
    pub(super) workflow_tasks: Option<BTreeSet<(String, i64, i32, Timestamp)>>,
    /// Whether a failover is about to lose what is committed now. Results then keep an unknown outcome.
    pub(super) at_risk: bool,
    /// The violations found so far.
    pub broken: Vec<InvariantViolation>,
}

/// A workflow that a client has started.
#[derive(Debug, Default)]
pub struct StartedWorkflow {
    /// How its client wants it to end.
    pub ending: Ending,
    /// Its first run, once the start was acknowledged. After a reset, the new run.
    pub run_id: Option<String>,
    /// The run that a reset replaced.
    pub left: Option<String>,
    /// Signals by payload, and whether each was acknowledged.
    pub signals: BTreeMap<String, bool>,
    /// Updates by id, with the outcome that the client received.
    pub updates: BTreeMap<String, Option<String>>,
    /// How it ended, as its client saw it.
    pub end: Option<ChainEnd>,
    /// Whether its last run was deleted after that.
    pub deleted: bool,
}

/// How a client wants a workflow to end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Ending {
    /// It runs to completion.
    #[default]
    Completes,
    /// It is reset and then runs to completion.
    CompletesAfterReset,
    /// It is cancelled.
    Cancelled,
    /// It is terminated.
    Terminated,
}

/// The end of a chain of runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChainEnd {
    /// The last run.
    pub run_id: String,
    /// Its last event.
    pub event_id: i64,
    /// The type of that event.
    pub event: EventType,
}

/// A standalone activity.
#[derive(Debug, Default)]
pub struct Standalone {
    /// Its run, once the start was acknowledged.
    pub run_id: Option<String>,
    /// The outcome that its client received: the result or the failure message.
    pub outcome: Option<Result<String, String>>,
    /// Whether it was deleted after that.
    pub deleted: bool,
}

impl Standalone {
    /// True if `run_id` is a new run after the deletion. A request id is deleted with its run, so a late duplicate of
    /// the start creates another run.
    pub(super) fn is_restarted_as(&self, run_id: &str) -> bool {
        self.deleted && self.run_id.as_deref() != Some(run_id)
    }
}

/// A result that a worker sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SentResult {
    /// The run that it belongs to.
    pub run_id: String,
    /// What it is the result of.
    pub part: RunPart,
    /// Whether it was acknowledged.
    pub acknowledged: bool,
}

/// The part of a run that a result belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RunPart {
    /// The run itself.
    Run,
    /// An activity, by its id.
    Activity(String),
    /// An update, by its id.
    Update(String),
}

impl Journal {
    /// Creates and records a unique result that is about to be sent.
    pub fn result(&mut self, run_id: &str, part: RunPart) -> String {
        let result = format!("result-{}", self.results.len());
        tracing::debug!(run_id, ?part, result, "a worker sends a result");
        self.results.insert(result.clone(), SentResult { run_id: run_id.to_owned(), part, acknowledged: false });
        result
    }

    /// Marks a result as acknowledged.
    pub fn acknowledge(&mut self, result: &str) {
        if let Some(sent) = self.results.get_mut(result).filter(|_| !self.at_risk) {
            sent.acknowledged = true;
            tracing::debug!(run_id = sent.run_id, result, "the result was acknowledged");
        }
    }

    /// Records that an activity is about to be reset to its first attempt.
    pub fn restarts_attempts(&mut self, run_id: &str, activity_id: &str) {
        self.reset.insert((run_id.to_owned(), activity_id.to_owned()));
    }

    /// Records that a worker received an activity attempt. With `once`, a duplicate is a violation.
    pub fn given(&mut self, run_id: &str, activity_id: &str, attempt: i32, once: bool) {
        tracing::debug!(run_id, activity_id, attempt, "a worker received an activity attempt");
        let once = once && !self.reset.contains(&(run_id.to_owned(), activity_id.to_owned()));
        if !self.given.insert((run_id.to_owned(), activity_id.to_owned(), attempt)) && once {
            let found = format!("activity {activity_id} of run {run_id}: attempt {attempt} was dispatched twice");
            self.record_violation(Invariant::TasksAreGivenOnce, activity_id, found);
        }
    }

    /// Records that a worker received a workflow task. If two receive the same task, one gets `NOT_FOUND` on
    /// completion.
    pub(super) fn given_workflow_task(&mut self, task: &PollWorkflowTaskQueueResponse) {
        let (Some(given), Some(run), None) = (&mut self.workflow_tasks, &task.workflow_execution, &task.query) else {
            return;
        };
        let scheduled = task.scheduled_time.as_ref().map_or(Timestamp::EPOCH, Timestamp::from_proto);
        if !given.insert((run.run_id.clone(), task.started_event_id, task.attempt, scheduled)) {
            let found = format!("run {}: workflow task {} was dispatched twice", run.run_id, task.started_event_id);
            self.record_violation(Invariant::TasksAreGivenOnce, &run.workflow_id, found);
        }
    }

    /// Records a violation.
    pub fn record_violation(&mut self, invariant: Invariant, about: &str, found: impl Into<String>) {
        let broken = InvariantViolation { invariant, about: about.to_owned(), found: found.into() };
        tracing::info!(%broken, "an invariant was violated");
        if self.broken.len() < VIOLATIONS_MAX {
            self.broken.push(broken);
        }
    }
}
