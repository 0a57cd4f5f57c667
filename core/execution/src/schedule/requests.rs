//! The requests that a schedule sends to its workflows (start, cancel, terminate, check), and their outcomes.
//!
//! A task may be retried at any time. Starts are deduplicated by request id, so each action happens once.

use bytes::Bytes;
use perdure_kernel::{
    Namespace, Timestamp,
    search_attributes::add_types,
    time::{span, span_to_proto},
};
use perdure_proto::{
    api::{
        common::{Callback, Payload, SearchAttributes, WorkflowExecution, callback},
        enums::{TaskQueueKind, WorkflowExecutionStatus, WorkflowIdConflictPolicy, WorkflowIdReusePolicy},
        schedule::ScheduleActionResult,
        workflowservice::{
            RequestCancelWorkflowExecutionRequest, StartWorkflowExecutionRequest, TerminateWorkflowExecutionRequest,
        },
    },
    records::{self, ScheduleTaskKind, ScheduledActionPhase},
};
use prost::Message;

use super::{
    RECENT_MAX,
    state::{Item, ScheduleState, at},
    step::ScheduleDraft,
};
use crate::{Env, archetype::Transition, workflow::calls::terminate::json};

/// A request from a schedule to a workflow.
#[derive(Clone, Debug, PartialEq)]
pub enum ScheduleRequest {
    /// Start it.
    Start(Box<StartWorkflowExecutionRequest>),
    /// Cancel it, so that the next one can start.
    Cancel(Box<RequestCancelWorkflowExecutionRequest>),
    /// Terminate it, so that the next one can start.
    Terminate(Box<TerminateWorkflowExecutionRequest>),
    /// Check whether the chain that began with this run is still running.
    Check(WorkflowExecution),
    /// The catch-up window has passed: do not start it.
    Late,
}

/// The outcome of a [`ScheduleRequest`].
#[derive(Clone, Debug, PartialEq)]
pub enum RequestOutcome {
    /// The workflow was started with this run id.
    Started(String),
    /// The start was rejected permanently, for this reason.
    Refused(String),
    /// The catch-up window has passed.
    Late,
    /// The workflow is no longer running, and no close notification arrived.
    Gone,
}

impl ScheduleState {
    /// The request for a task; `None` if the task is stale.
    pub fn next_request(
        &self,
        task: &records::ScheduleTask,
        namespace: &Namespace,
        now: Timestamp,
    ) -> Option<ScheduleRequest> {
        let action = self.actions.get(&task.action_id)?;
        let run = || WorkflowExecution { workflow_id: action.workflow_id.clone(), run_id: action.run_id.clone() };
        let current = || WorkflowExecution { workflow_id: action.workflow_id.clone(), run_id: String::new() };
        let runs = action.phase() == ScheduledActionPhase::Running;
        match task.kind() {
            ScheduleTaskKind::Start if action.phase() == ScheduledActionPhase::Starting => {
                // Time spent waiting for another run does not count: the action's turn came at `checked_at`.
                let is_late = !action.manual && at(action.due_at.max(action.checked_at)) + self.catchup_window() < now;
                Some(if is_late {
                    ScheduleRequest::Late
                } else {
                    ScheduleRequest::Start(Box::new(self.start(action, namespace)?))
                })
            }
            ScheduleTaskKind::Cancel if runs => {
                Some(ScheduleRequest::Cancel(Box::new(RequestCancelWorkflowExecutionRequest {
                    namespace: namespace.name.clone(),
                    workflow_execution: Some(current()),
                    first_execution_run_id: action.run_id.clone(),
                    identity: self.identity(namespace),
                    request_id: format!("{}-cancel", self.request_id(action)),
                    reason: "cancelled by schedule overlap policy".to_owned(),
                    ..Default::default()
                })))
            }
            ScheduleTaskKind::Terminate if runs => {
                Some(ScheduleRequest::Terminate(Box::new(TerminateWorkflowExecutionRequest {
                    namespace: namespace.name.clone(),
                    workflow_execution: Some(current()),
                    first_execution_run_id: action.run_id.clone(),
                    identity: self.identity(namespace),
                    reason: "terminated by schedule overlap policy".to_owned(),
                    ..Default::default()
                })))
            }
            ScheduleTaskKind::Check if runs => Some(ScheduleRequest::Check(run())),
            ScheduleTaskKind::Unspecified
            | ScheduleTaskKind::Start
            | ScheduleTaskKind::Cancel
            | ScheduleTaskKind::Terminate
            | ScheduleTaskKind::Check => None,
        }
    }

    /// Applies a request's outcome; `None` if the outcome is stale.
    pub fn on_outcome(&self, action_id: i64, outcome: RequestOutcome, env: &mut Env<'_>) -> Option<Transition<Self>> {
        let action = self.actions.get(&action_id)?.clone();
        let starting = action.phase() == ScheduledActionPhase::Starting;
        let mut step = ScheduleDraft::new(self, env);
        match outcome {
            RequestOutcome::Started(run_id) if starting => step.started(&action, &run_id),
            RequestOutcome::Refused(reason) if starting => step.refused(&action, reason),
            RequestOutcome::Late if starting => {
                step.refund_action(&action);
                step.state.record.missed += 1;
            }
            RequestOutcome::Gone if !starting => step.forget(action_id),
            RequestOutcome::Started(_) | RequestOutcome::Refused(_) | RequestOutcome::Late | RequestOutcome::Gone => {
                return None;
            }
        }
        Some(step.transition())
    }

    /// The workflow id for a nominal time.
    pub(super) fn workflow_id_at(&self, nominal: Timestamp) -> String {
        let id = self.action().map_or("", |workflow| &workflow.workflow_id);
        format!("{id}-{}", rfc3339(Timestamp::from_nanos(nominal.as_nanos().div_euclid(SECOND) * SECOND)))
    }

    fn identity(&self, namespace: &Namespace) -> String {
        format!("temporal-scheduler-{}-{}", namespace.name, self.schedule_id())
    }

    /// A request id that is unique to this action and stable across retries.
    fn request_id(&self, action: &records::ScheduledAction) -> String {
        format!("schedule-{}-{}", self.key.run_id, action.id)
    }

    fn start(&self, action: &records::ScheduledAction, namespace: &Namespace) -> Option<StartWorkflowExecutionRequest> {
        let workflow = self.action()?.clone();
        let reuse =
            if action.manual { WorkflowIdReusePolicy::AllowDuplicate } else { WorkflowIdReusePolicy::RejectDuplicate };
        let mut task_queue = workflow.task_queue;
        if let Some(queue) = task_queue.as_mut().filter(|queue| queue.kind() == TaskQueueKind::Unspecified) {
            queue.set_kind(TaskQueueKind::Normal);
        }
        let max = namespace.limits.duration_max;
        let capped = |timeout: Option<perdure_proto::Duration>| {
            timeout.map(|timeout| span_to_proto(span(Some(&timeout)).min(max)))
        };
        let outcome = if action.followed { (*self.outcome).clone() } else { Default::default() };
        Some(StartWorkflowExecutionRequest {
            namespace: namespace.name.clone(),
            workflow_id: action.workflow_id.clone(),
            workflow_type: workflow.workflow_type,
            task_queue,
            input: workflow.input,
            workflow_execution_timeout: capped(workflow.workflow_execution_timeout),
            workflow_run_timeout: capped(workflow.workflow_run_timeout),
            workflow_task_timeout: capped(workflow.workflow_task_timeout),
            identity: self.identity(namespace),
            request_id: self.request_id(action),
            workflow_id_reuse_policy: reuse.into(),
            workflow_id_conflict_policy: WorkflowIdConflictPolicy::Fail.into(),
            retry_policy: workflow.retry_policy,
            memo: workflow.memo,
            search_attributes: Some(self.attributes(action, workflow.search_attributes, namespace)),
            header: workflow.header,
            user_metadata: workflow.user_metadata,
            versioning_override: workflow.versioning_override,
            priority: workflow.priority,
            last_completion_result: outcome.last_result,
            continued_failure: outcome.last_failure,
            completion_callbacks: if action.followed { vec![self.watch(action.id)] } else { Vec::new() },
            ..Default::default()
        })
    }

    /// The workflow's search attributes, plus those that identify the schedule and the scheduled time.
    fn attributes(
        &self,
        action: &records::ScheduledAction,
        given: Option<SearchAttributes>,
        namespace: &Namespace,
    ) -> SearchAttributes {
        let mut attributes = given.unwrap_or_default();
        let own = [
            ("TemporalScheduledById", self.schedule_id().to_owned()),
            ("TemporalScheduledStartTime", rfc3339(at(action.nominal_time))),
        ];
        attributes.indexed_fields.extend(own.map(|(name, value)| (name.to_owned(), json(&value))));
        add_types(&mut attributes, namespace);
        attributes
    }

    /// The callback that notifies this schedule when the workflow closes.
    fn watch(&self, action_id: i64) -> Callback {
        let schedule = records::ExecutionRef {
            namespace_id: self.key.business.namespace_id.to_string(),
            archetype: u32::from(self.key.business.archetype.0),
            business_id: self.key.business.business_id.to_string(),
            run_id: self.key.run_id.to_string(),
        };
        let watch = records::ScheduleWatch { schedule: Some(schedule), action_id };
        let internal = callback::Internal { data: Bytes::from(watch.encode_to_vec()) };
        Callback { variant: Some(callback::Variant::Internal(internal)), ..Default::default() }
    }
}

impl ScheduleDraft<'_, '_> {
    /// Records that an action's workflow has started.
    pub(super) fn started(&mut self, action: &records::ScheduledAction, run_id: &str) {
        let now = self.now();
        let record = &mut self.state.record;
        record.actions += 1;
        record.last_action_at = now.as_nanos();
        let mut result = ScheduleActionResult {
            schedule_time: Some(at(action.due_at).to_proto()),
            actual_time: Some(now.to_proto()),
            start_workflow_result: Some(WorkflowExecution {
                workflow_id: action.workflow_id.clone(),
                run_id: run_id.to_owned(),
            }),
            ..Default::default()
        };
        result.set_start_workflow_status(WorkflowExecutionStatus::Running);
        let recent = &mut self.recent().actions;
        recent.push(result);
        let old = recent.len().saturating_sub(RECENT_MAX);
        recent.drain(..old);
        if !action.followed {
            return self.forget(action.id);
        }
        self.change(action.id, |action| {
            action.set_phase(ScheduledActionPhase::Running);
            action.run_id = run_id.to_owned();
            action.checked_at = now.as_nanos();
        });
        if action.told() != ScheduleTaskKind::Unspecified {
            self.task(action.id, action.told());
        }
    }

    fn refused(&mut self, action: &records::ScheduledAction, reason: String) {
        self.refund_action(action);
        self.state.record.refused += 1;
        let mut text = format!("the start of {} was rejected: {reason}", action.workflow_id);
        text.truncate(text.floor_char_boundary(REFUSAL_MAX));
        self.state.record.last_refusal = text;
    }

    /// Drops an action that did not start, and adds it back to the remaining actions.
    fn refund_action(&mut self, action: &records::ScheduledAction) {
        if !action.manual && self.state.switches().limited_actions {
            self.switches().remaining_actions += 1;
        }
        self.forget(action.id);
    }

    /// Marks the recent actions dirty and returns them.
    pub(super) fn recent(&mut self) -> &mut records::ScheduleRecent {
        self.touch(Item::Recent);
        std::sync::Arc::make_mut(&mut self.state.recent)
    }
}

/// Maximum stored length of a rejected start's error, in bytes.
const REFUSAL_MAX: usize = 1000;

const SECOND: i64 = 1_000_000_000;

/// Formats a time as RFC 3339, in UTC.
pub(super) fn rfc3339(at: Timestamp) -> String {
    jiff::Timestamp::from_nanosecond(at.as_nanos().into()).map(|at| at.to_string()).unwrap_or_default()
}

/// Encodes a time as a search attribute.
pub(super) fn datetime(at: Timestamp) -> Payload {
    typed(json(&rfc3339(at)), "Datetime")
}

/// Adds the type metadata to a payload.
pub(super) fn typed(mut payload: Payload, name: &'static str) -> Payload {
    payload.metadata.insert("type".to_owned(), Bytes::from_static(name.as_bytes()));
    payload
}
