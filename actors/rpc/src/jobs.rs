//! The interface to the server's background jobs.

use std::{fmt, pin::Pin, time::Duration};

use async_trait::async_trait;
use perdure_kernel::{ExecutionKey, NamespaceId, ServiceResult, Timestamp, time::span_to_proto};
use perdure_proto::admin;

/// The scope of a database check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckScope {
    /// One namespace; `None` for all.
    pub namespace: Option<NamespaceId>,
    /// Whether to read histories too, which is most of the work.
    pub histories: bool,
    /// Whether to repair the findings that can be repaired.
    pub repair: bool,
    /// Maximum executions checked per second; `None` for no limit.
    pub rate: Option<u32>,
}

/// An inconsistency in the database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The affected run; `None` if the finding concerns the whole store.
    pub run: Option<ExecutionKey>,
    /// A name for metrics and scripts: `not_shown`, `orphan_history`.
    pub problem: &'static str,
    /// A human-readable description.
    pub text: String,
    /// The result of repairing it.
    pub outcome: RepairOutcome,
}

/// The result of repairing a finding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RepairOutcome {
    /// No repair was attempted.
    Left,
    /// The repair succeeded.
    Repaired,
    /// The repair failed.
    Failed(String),
}

/// The result of a check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CheckSummary {
    /// When it ended.
    pub ended: Timestamp,
    /// How long it took.
    pub took: Duration,
    /// Runs checked.
    pub runs: u64,
    /// Visibility records checked.
    pub rows: u64,
    /// Runs that changed during every attempt to check them, so their consistency is unknown.
    pub unsettled: u64,
    /// Findings.
    pub findings: u64,
    /// Findings that were repaired.
    pub repaired: u64,
}

impl From<Finding> for admin::Finding {
    fn from(finding: Finding) -> Self {
        let (repaired, failure) = match finding.outcome {
            RepairOutcome::Left => (false, String::new()),
            RepairOutcome::Repaired => (true, String::new()),
            RepairOutcome::Failed(why) => (false, why),
        };
        let run = finding.run.as_ref();
        Self {
            namespace_id: run.map(|run| run.business.namespace_id.to_string()).unwrap_or_default(),
            archetype: run.map(|run| u32::from(run.business.archetype.0)).unwrap_or_default(),
            business_id: run.map(|run| run.business.business_id.to_string()).unwrap_or_default(),
            run_id: run.map(|run| run.run_id.to_string()).unwrap_or_default(),
            problem: finding.problem.to_owned(),
            text: finding.text,
            repaired,
            failure,
        }
    }
}

impl From<CheckSummary> for admin::CheckSummary {
    fn from(summary: CheckSummary) -> Self {
        Self {
            ended: Some(summary.ended.to_proto()),
            took: Some(span_to_proto(summary.took)),
            runs: summary.runs,
            rows: summary.rows,
            unsettled: summary.unsettled,
            findings: summary.findings,
            repaired: summary.repaired,
        }
    }
}

/// The progress of a namespace deletion.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeletionProgress {
    /// The current stage.
    pub stage: DeletionStage,
    /// Executions removed since the server started.
    pub removed: u64,
    /// The error of the last attempt at a stage; empty if it did not fail.
    pub trouble: String,
}

/// Steps of the deletion of a namespace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DeletionStage {
    /// It has not begun yet.
    #[default]
    Waiting,
    /// Executions are being terminated and deleted.
    Executions,
    /// Task queues are being deleted.
    TaskQueues,
    /// Visibility records are being deleted.
    Lists,
    /// The namespace record is kept until the delete delay has passed.
    Delay,
    /// The namespace record is being deleted.
    Namespace,
}

impl fmt::Display for DeletionStage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Waiting => "waiting",
            Self::Executions => "removing executions",
            Self::TaskQueues => "removing task queues",
            Self::Lists => "removing visibility records",
            Self::Delay => "waiting for its delay to end",
            Self::Namespace => "removing the namespace",
        })
    }
}

/// Receives a check's findings as they are made.
#[async_trait]
pub trait FindingSink: Send {
    /// Receives one finding. The check waits until this returns.
    async fn found(&mut self, finding: Finding);
}

/// The future of a check's result.
pub type CheckEnd = Pin<Box<dyn Future<Output = ServiceResult<CheckSummary>> + Send>>;

/// The server's background jobs.
pub trait JobService: Send + Sync + 'static {
    /// Starts an online check of the database immediately. Only one check runs at a time.
    ///
    /// # Errors
    ///
    /// `ResourceExhausted` while another check runs; `Unavailable` if the store fails.
    fn check(&self, scope: CheckScope, findings: Box<dyn FindingSink>) -> CheckEnd;

    /// The result of the last full check since the server started, if any.
    fn last_check(&self) -> Option<CheckSummary>;

    /// The progress of a namespace deletion; `None` if none is in progress.
    fn deletion(&self, namespace: &NamespaceId) -> Option<DeletionProgress>;
}
