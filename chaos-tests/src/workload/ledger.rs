//! What the cluster has acknowledged, as its clients and workers wrote it down.

use std::collections::{BTreeMap, BTreeSet};

use perdure_kernel::{
    Timestamp,
    invariants::{Invariant, InvariantViolation},
};
use perdure_proto::api::enums::EventType;
use perdure_proto::api::workflowservice::PollWorkflowTaskQueueResponse;

/// Promises that are written down as broken; more would tell nothing new.
const BROKEN_MAX: usize = 100;

/// All that was acknowledged.
#[derive(Debug, Default)]
pub struct Ledger {
    /// By workflow id, without children.
    pub workflows: BTreeMap<String, Workflow>,
    /// Standalone activities by their ids.
    pub activities: BTreeMap<String, Standalone>,
    /// Results of workflows, activities and updates. Each was sent once.
    pub results: BTreeMap<String, Sent>,
    /// Tries of activities that workers have had.
    given: BTreeSet<(String, String, i32)>,
    /// Activities, by run and id, that were made to begin anew, so that their tries have the same numbers again.
    anew: BTreeSet<(String, String)>,
    /// Workflow tasks that workers have had, where none may come twice: run, started event, attempt, when it was scheduled.
    pub(super) workflow_tasks: Option<BTreeSet<(String, i64, i32, Timestamp)>>,
    /// Whether a failover is about to lose what is committed now. Results then keep an unknown outcome.
    pub(super) at_risk: bool,
    /// What has turned out already.
    pub broken: Vec<InvariantViolation>,
}

/// A workflow that a client has started.
#[derive(Debug, Default)]
pub struct Workflow {
    /// How its client wants it to end.
    pub ending: Ending,
    /// Its first run, once the start was acknowledged; after a reset the run that came of it.
    pub run_id: Option<String>,
    /// The run that was left by a reset.
    pub left: Option<String>,
    /// Signals by what they bring, and whether each was acknowledged.
    pub signals: BTreeMap<String, bool>,
    /// Updates by their ids, with what the client was told of the outcome.
    pub updates: BTreeMap<String, Option<String>>,
    /// How it ended, as its client saw it.
    pub end: Option<End>,
    /// Whether its last run was deleted after that.
    pub deleted: bool,
}

/// How a client wants a workflow to end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Ending {
    /// It does all that it has to.
    #[default]
    Completes,
    /// The same, after a reset.
    CompletesAfterReset,
    /// It is asked to stop.
    Cancelled,
    /// It is stopped.
    Terminated,
}

/// The end of a chain of runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct End {
    /// The last run.
    pub run_id: String,
    /// Its last event.
    pub event_id: i64,
    /// What that is.
    pub event: EventType,
}

/// A standalone activity.
#[derive(Debug, Default)]
pub struct Standalone {
    /// Its run, once the start was acknowledged.
    pub run_id: Option<String>,
    /// The outcome that its client was told: its result, or why there is none.
    pub outcome: Option<Result<String, String>>,
    /// Whether it was deleted after that.
    pub deleted: bool,
}

impl Standalone {
    /// A request id is forgotten with its run: a copy of the start that arrives after the deletion begins another one.
    pub(super) fn is_restarted_as(&self, run_id: &str) -> bool {
        self.deleted && self.run_id.as_deref() != Some(run_id)
    }
}

/// A result on its way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sent {
    /// The run that it belongs to.
    pub run_id: String,
    /// Of what.
    pub part: Part,
    /// Whether it was acknowledged.
    pub acknowledged: bool,
}

/// Something of a run that has a result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part {
    /// The run itself.
    Run,
    /// An activity, by its id.
    Activity(String),
    /// An update, by its id.
    Update(String),
}

impl Ledger {
    /// A new result, about to be sent.
    pub fn result(&mut self, run_id: &str, part: Part) -> String {
        let result = format!("result-{}", self.results.len());
        tracing::debug!(run_id, ?part, result, "a worker sends a result");
        self.results.insert(result.clone(), Sent { run_id: run_id.to_owned(), part, acknowledged: false });
        result
    }

    /// A result was acknowledged.
    pub fn acknowledge(&mut self, result: &str) {
        if let Some(sent) = self.results.get_mut(result).filter(|_| !self.at_risk) {
            sent.acknowledged = true;
            tracing::debug!(run_id = sent.run_id, result, "the result was acknowledged");
        }
    }

    /// An activity is about to begin anew with its first try.
    pub fn restarts_attempts(&mut self, run_id: &str, activity_id: &str) {
        self.anew.insert((run_id.to_owned(), activity_id.to_owned()));
    }

    /// A worker got a try of an activity. `once`: no other may get it.
    pub fn given(&mut self, run_id: &str, activity_id: &str, attempt: i32, once: bool) {
        tracing::debug!(run_id, activity_id, attempt, "a worker has a try of an activity");
        let once = once && !self.anew.contains(&(run_id.to_owned(), activity_id.to_owned()));
        if !self.given.insert((run_id.to_owned(), activity_id.to_owned(), attempt)) && once {
            let found = format!("activity {activity_id} of run {run_id}: try {attempt} was given out twice");
            self.record_violation(Invariant::TasksAreGivenOnce, activity_id, found);
        }
    }

    /// A worker has a workflow task. Of two that have the same, one is told `NOT_FOUND` when it is done.
    pub(super) fn given_workflow_task(&mut self, task: &PollWorkflowTaskQueueResponse) {
        let (Some(given), Some(run), None) = (&mut self.workflow_tasks, &task.workflow_execution, &task.query) else {
            return;
        };
        let scheduled = task.scheduled_time.as_ref().map_or(Timestamp::EPOCH, Timestamp::from_proto);
        if !given.insert((run.run_id.clone(), task.started_event_id, task.attempt, scheduled)) {
            let found = format!("run {}: workflow task {} was given out twice", run.run_id, task.started_event_id);
            self.record_violation(Invariant::TasksAreGivenOnce, &run.workflow_id, found);
        }
    }

    /// Writes a broken promise down.
    pub fn record_violation(&mut self, invariant: Invariant, about: &str, found: impl Into<String>) {
        let broken = InvariantViolation { invariant, about: about.to_owned(), found: found.into() };
        tracing::info!(%broken, "a promise was broken");
        if self.broken.len() < BROKEN_MAX {
            self.broken.push(broken);
        }
    }
}
