//! Builds a reset run from another run's history: copies the events before the reset point and reapplies some of the
//! later ones.

use std::{collections::BTreeMap, sync::Arc};

use perdure_kernel::{Timestamp, time::span};
use perdure_proto::{
    api::{
        common::Payloads,
        enums::{
            ResetReapplyExcludeType as Exclude, ResetReapplyType, RetryState, UpdateAdmittedEventOrigin,
            WorkflowTaskFailedCause,
        },
        failure::{Failure, ResetWorkflowFailureInfo, failure::FailureInfo},
        history::{
            ActivityTaskFailedEventAttributes, HistoryEvent, WorkflowExecutionOptionsUpdatedEventAttributes,
            WorkflowExecutionSignaledEventAttributes, WorkflowTaskFailedEventAttributes, history_event::Attributes,
        },
        update::Request,
        workflowservice::ResetWorkflowExecutionRequest,
    },
    records,
};

use super::{
    change::{Change, NewTask},
    close::SERVER_IDENTITY,
    draft::{Draft, EventExtras},
    family::{PendingOperation, pending},
    start::Signal,
    state::WorkflowState,
    task::{ResetRuns, TaskFailure, WorkflowTaskStart},
};

/// The request id of the synthetic started event for a workflow task that had not started at the reset point.
const NO_REQUEST_ID: &str = "emptyUuid";

impl WorkflowState {
    /// Applies a workflow-task-failed event. It changes state only if a reset caused it: the run is then a new one, and
    /// its times are measured from `at`.
    pub(super) fn task_failed(&mut self, failed: &WorkflowTaskFailedEventAttributes, at: Timestamp) {
        if failed.cause() != WorkflowTaskFailedCause::ResetWorkflow || failed.new_run_id.is_empty() {
            return;
        }
        let record = &mut self.record;
        let original_start_time = record.reset.as_ref().map_or(record.start_time, |reset| reset.original_start_time);
        record.reset = Some(records::WorkflowReset {
            base_run_id: failed.base_run_id.clone(),
            reset_time: at.as_nanos(),
            original_start_time,
        });
        record.start_time = at.as_nanos();
        record.execution_time = at.as_nanos();
        let execution_timeout = span(self.start.workflow_execution_timeout.as_ref());
        let run_timeout = span(self.start.workflow_run_timeout.as_ref());
        let expires = (!execution_timeout.is_zero()).then(|| at + execution_timeout);
        if let Some(expires) = expires {
            record.execution_expires_at = expires.as_nanos();
        }
        if !run_timeout.is_zero() {
            record.run_expires_at = expires.into_iter().chain([at + run_timeout]).min().unwrap_or(at).as_nanos();
        }
        let open: Vec<i64> = self.activities.keys().copied().collect();
        for id in open {
            if let Some(activity) = self.activities.get_mut(&id) {
                Arc::make_mut(activity).scheduled_time = at.as_nanos();
            }
        }
    }
}

/// The kinds of events after the reset point that are not reapplied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Excluded {
    /// Signals.
    pub signals: bool,
    /// Updates.
    pub updates: bool,
    /// Results of Nexus operations.
    pub nexus: bool,
    /// Cancellation requests, which are never reapplied anyway.
    cancel_requests: bool,
}

impl Excluded {
    /// A request's exclusions, from its exclude list and its deprecated reapply type.
    #[expect(deprecated, reason = "clients may still send it")]
    pub fn of(request: &ResetWorkflowExecutionRequest) -> Self {
        let by_type = request.reset_reapply_type();
        let listed = |kind: Exclude| request.reset_reapply_exclude_types().any(|listed| listed == kind);
        let none = by_type == ResetReapplyType::None;
        Self {
            signals: none || listed(Exclude::Signal),
            updates: none || by_type == ResetReapplyType::Signal || listed(Exclude::Update),
            nexus: listed(Exclude::Nexus),
            cancel_requests: listed(Exclude::CancelRequest),
        }
    }

    /// Whether every kind is excluded. If so, later events need not be read.
    pub fn everything(self) -> bool {
        self.signals && self.updates && self.nexus && self.cancel_requests
    }
}

/// Whether a reset may reapply this event if it follows the reset point.
pub fn is_reapplied(event: &HistoryEvent) -> bool {
    matches!(
        event.attributes,
        Some(
            Attributes::WorkflowExecutionSignaledEventAttributes(_)
                | Attributes::WorkflowExecutionOptionsUpdatedEventAttributes(_)
                | Attributes::WorkflowExecutionUpdateAdmittedEventAttributes(_)
                | Attributes::WorkflowExecutionUpdateAcceptedEventAttributes(_)
                | Attributes::StartChildWorkflowExecutionFailedEventAttributes(_)
                | Attributes::ChildWorkflowExecutionStartedEventAttributes(_)
                | Attributes::ChildWorkflowExecutionCompletedEventAttributes(_)
                | Attributes::ChildWorkflowExecutionFailedEventAttributes(_)
                | Attributes::ChildWorkflowExecutionCanceledEventAttributes(_)
                | Attributes::ChildWorkflowExecutionTimedOutEventAttributes(_)
                | Attributes::ChildWorkflowExecutionTerminatedEventAttributes(_)
        )
    )
}

/// The workflow task that is pending at the end of `events`: its scheduled event and, if any, its started event.
pub(super) fn pending_task(events: &[Arc<HistoryEvent>]) -> Option<(&HistoryEvent, Option<&HistoryEvent>)> {
    let mut pending = None;
    for event in events {
        match &event.attributes {
            Some(Attributes::WorkflowTaskScheduledEventAttributes(_)) => pending = Some((&**event, None)),
            Some(Attributes::WorkflowTaskStartedEventAttributes(_)) => {
                pending = pending.map(|(scheduled, _)| (scheduled, Some(&**event)));
            }
            Some(
                Attributes::WorkflowTaskCompletedEventAttributes(_)
                | Attributes::WorkflowTaskFailedEventAttributes(_)
                | Attributes::WorkflowTaskTimedOutEventAttributes(_),
            ) => pending = None,
            // No other event affects workflow tasks.
            _ => {}
        }
    }
    pending
}

/// Volatile state that can be recovered from events.
#[derive(Default)]
struct RecoveredState<'a> {
    /// Cancel requests of activities: the event's id by the activity's scheduled event.
    cancels: BTreeMap<i64, i64>,
    /// Starts of activities: event id and worker by the activity's scheduled event.
    starts: BTreeMap<i64, (i64, &'a str)>,
    signals: Vec<&'a str>,
}

impl<'a> RecoveredState<'a> {
    fn of(events: &'a [Arc<HistoryEvent>]) -> Self {
        let mut traces = Self::default();
        for event in events {
            match &event.attributes {
                Some(Attributes::ActivityTaskCancelRequestedEventAttributes(cancel)) => {
                    traces.cancels.insert(cancel.scheduled_event_id, event.event_id);
                }
                Some(Attributes::ActivityTaskStartedEventAttributes(start)) => {
                    traces.starts.insert(start.scheduled_event_id, (event.event_id, &start.identity));
                }
                Some(Attributes::WorkflowExecutionSignaledEventAttributes(signal)) if !signal.request_id.is_empty() => {
                    traces.signals.push(&signal.request_id);
                }
                // All other events are already reflected in the state.
                _ => {}
            }
        }
        traces
    }
}

impl Draft<'_, '_> {
    /// Copies the events before the reset point and fails the workflow task that is pending there.
    pub(super) fn fork(&mut self, events: &[Arc<HistoryEvent>], runs: ResetRuns, reason: &str) {
        for event in events {
            self.change(Change::Event(Arc::clone(event)));
        }
        self.history_size_before = self.state.record.history_size;
        self.clamp_time();
        let traces = RecoveredState::of(events);
        for request_id in traces.signals {
            self.change(Change::SignalRequest(request_id.to_owned()));
        }
        self.fail_forked_task(events, runs, reason);
        for (id, (started_event_id, worker)) in traces.starts {
            if self.state.activities.contains_key(&id) {
                let failed = ActivityTaskFailedEventAttributes {
                    failure: Some(reset_failure(reason, None)),
                    scheduled_event_id: id,
                    started_event_id,
                    identity: worker.to_owned(),
                    retry_state: RetryState::NonRetryableFailure.into(),
                    ..Default::default()
                };
                self.emit(Attributes::ActivityTaskFailedEventAttributes(failed));
            }
        }
    }

    /// Restarts the work that was pending at the reset point. Must run last, because reapplied events may close that
    /// work or change how it is dispatched.
    pub(super) fn begin_again(&mut self, events: &[Arc<HistoryEvent>]) {
        let cancels = RecoveredState::of(events).cancels;
        let open: Vec<i64> = self.state.activities.keys().copied().collect();
        for id in open {
            let cancel = cancels.get(&id).copied();
            let attempt = records::ActivityAttempt {
                cancel_requested: cancel.is_some(),
                cancel_requested_event_id: cancel.unwrap_or_default(),
                ..self.first_attempt()
            };
            self.set_attempt(id, attempt);
            self.dispatch_activity(id);
        }
        let state = &self.state;
        let children = state.children.iter().filter(|(_, child)| child.started_run_id.is_empty());
        let children = children.map(|(id, _)| NewTask::StartChild(records::StartChild { initiated_event_id: *id }));
        let signals = state.external_signals.keys();
        let signals = signals.map(|id| NewTask::SignalExternal(records::SignalExternal { initiated_event_id: *id }));
        let cancels = state.external_cancels.keys();
        let cancels = cancels.map(|id| NewTask::CancelExternal(records::CancelExternal { initiated_event_id: *id }));
        self.tasks.extend(children.chain(signals).chain(cancels));
    }

    fn fail_forked_task(&mut self, events: &[Arc<HistoryEvent>], runs: ResetRuns, reason: &str) {
        let Some((scheduled, started)) = pending_task(events) else { return };
        let time = |event: &HistoryEvent| event.event_time.as_ref().map(Timestamp::from_proto).unwrap_or_default();
        self.state.volatile.run.task = Some(records::WorkflowTask {
            scheduled_event_id: scheduled.event_id,
            scheduled_time: time(scheduled).as_nanos(),
            started_event_id: started.map_or(0, |event| event.event_id),
            started_time: started.map_or(0, |event| time(event).as_nanos()),
            attempt: 1,
            ..Default::default()
        });
        if started.is_none() {
            self.start_task(WorkflowTaskStart {
                identity: SERVER_IDENTITY.to_owned(),
                request_id: NO_REQUEST_ID.to_owned(),
                worker_version: None,
            });
        }
        self.fail_task(TaskFailure {
            cause: WorkflowTaskFailedCause::ResetWorkflow,
            failure: Some(reset_failure(reason, None)),
            identity: SERVER_IDENTITY.to_owned(),
            binary_checksum: String::new(),
            reset: Some(runs),
        });
        // The reset does not count as a task failure.
        self.state.volatile.run.task_problems = 0;
    }

    /// Reapplies an event from after the reset point.
    pub(super) fn reapply(&mut self, event: &HistoryEvent, excluded: Excluded) {
        match &event.attributes {
            Some(Attributes::WorkflowExecutionSignaledEventAttributes(signal)) if !excluded.signals => {
                self.record_signal(Signal {
                    attributes: WorkflowExecutionSignaledEventAttributes {
                        signal_name: signal.signal_name.clone(),
                        input: signal.input.clone(),
                        identity: signal.identity.clone(),
                        header: signal.header.clone(),
                        request_id: signal.request_id.clone(),
                        ..Default::default()
                    },
                    request_id: signal.request_id.clone(),
                    links: event.links.clone(),
                });
            }
            Some(Attributes::WorkflowExecutionOptionsUpdatedEventAttributes(updated)) => {
                self.reapply_options(updated, event);
            }
            Some(Attributes::WorkflowExecutionUpdateAdmittedEventAttributes(update)) if !excluded.updates => {
                self.admit_again(update.request.clone(), update.origin());
            }
            // An accepted event without a request follows an admitted event, which is reapplied instead.
            Some(Attributes::WorkflowExecutionUpdateAcceptedEventAttributes(update))
                if !excluded.updates && update.accepted_request.is_some() =>
            {
                self.admit_again(update.accepted_request.clone(), UpdateAdmittedEventOrigin::Reapply);
            }
            Some(attributes) => self.reapply_child(attributes),
            None => {}
        }
    }

    /// Admits an update with an event unless the run already has it, so that the new run's worker handles it again.
    fn admit_again(&mut self, request: Option<Request>, origin: UpdateAdmittedEventOrigin) {
        let Some(request) = request else { return };
        let id = request.meta.as_ref().map_or("", |meta| &meta.update_id);
        if !self.state.updates.contains_key(id) {
            self.admit_update(request, origin);
        }
    }

    /// Reapplies an event of a child that was initiated before the reset point.
    fn reapply_child(&mut self, close_attributes: &Attributes) {
        let Some(PendingOperation::Child(id)) = pending(close_attributes) else { return };
        let Some(child) = self.state.children.get(&id) else { return };
        let started = child.started_event_id;
        let mut close_attributes = close_attributes.clone();
        match &mut close_attributes {
            Attributes::ChildWorkflowExecutionStartedEventAttributes(_) if started != 0 => return,
            Attributes::ChildWorkflowExecutionCompletedEventAttributes(end) => end.started_event_id = started,
            Attributes::ChildWorkflowExecutionFailedEventAttributes(end) => end.started_event_id = started,
            Attributes::ChildWorkflowExecutionCanceledEventAttributes(end) => end.started_event_id = started,
            Attributes::ChildWorkflowExecutionTimedOutEventAttributes(end) => end.started_event_id = started,
            Attributes::ChildWorkflowExecutionTerminatedEventAttributes(end) => end.started_event_id = started,
            // The start, or its failure.
            _ => {}
        }
        self.emit(close_attributes);
    }

    fn reapply_options(&mut self, updated: &WorkflowExecutionOptionsUpdatedEventAttributes, event: &HistoryEvent) {
        if self.state.attached_requests.contains_key(&updated.attached_request_id) {
            // An event before the reset point already attached this start request.
            return;
        }
        self.update_options(updated.clone(), EventExtras { links: event.links.clone(), ..Default::default() });
    }
}

fn reset_failure(reason: &str, last_heartbeat_details: Option<Payloads>) -> Failure {
    Failure {
        message: reason.to_owned(),
        failure_info: Some(FailureInfo::ResetWorkflowFailureInfo(ResetWorkflowFailureInfo { last_heartbeat_details })),
        ..Default::default()
    }
}
