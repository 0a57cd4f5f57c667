//! Resets a workflow to an earlier point.

use std::{collections::BTreeSet, sync::Arc};

use perdure_kernel::{ExecutionKey, ServiceError, ServiceResult};
use perdure_proto::api::{
    history::{HistoryEvent, history_event::Attributes},
    workflow::{PostResetOperation, post_reset_operation::Variant},
    workflowservice::ResetWorkflowExecutionRequest,
};
use perdure_proto::records::CompletionCallback;
use prost::Message;

use crate::{
    Env,
    workflow::{
        Transition, WorkflowState,
        change::Durability,
        draft::Draft,
        options::check_override,
        reset::pending_task,
        task::{ResetRuns, TaskScheduling},
    },
};

pub use crate::workflow::reset::{Excluded, is_reapplied};

/// The identity that terminates the current run in a reset.
pub const RESETTER_IDENTITY: &str = "history-resetter";

/// The history that a reset needs in addition to the runs' states.
#[derive(Clone, Debug)]
pub struct Fork {
    /// Events of the base run up to and including the one that the request names.
    pub events: Vec<Arc<HistoryEvent>>,
    /// Later events of the base run and its continue-as-new successors, filtered by [`is_reapplied`].
    pub later: Vec<Arc<HistoryEvent>>,
    /// Whether the runs that were read end with the current one.
    pub reaches_current: bool,
}

/// The transitions of a reset. They must be committed atomically.
#[derive(Clone, Debug)]
pub struct Reset {
    /// Id of the new run, which is the successor of one of the transitions.
    pub run_id: String,
    /// The base run's transition. It records the new run's id, and terminates the base run if it is current and open.
    pub base: Transition,
    /// The termination of the current run, if it is open and not the base run.
    pub current: Option<Transition>,
}

/// The current run's id, if this same request created it.
pub fn repeated<'a>(current: &'a WorkflowState, request: &ResetWorkflowExecutionRequest) -> Option<&'a str> {
    let run = &current.volatile.run;
    let known = [&run.reset_request_id, &run.create_request_id].contains(&&request.request_id);
    (known && !request.request_id.is_empty()).then(|| current.run_id())
}

/// Rejects a request whose event id is not in the base run, or whose post-reset operations are invalid or unsupported.
pub fn check(base: &WorkflowState, request: &ResetWorkflowExecutionRequest) -> ServiceResult<()> {
    if request.workflow_task_finish_event_id <= 1 || request.workflow_task_finish_event_id >= base.next_event_id() {
        let text = "Workflow task finish ID must be > 1 && <= workflow last event ID.";
        return Err(ServiceError::invalid_argument(text));
    }
    for operation in &request.post_reset_operations {
        match &operation.variant {
            Some(Variant::UpdateWorkflowOptions(update)) => {
                let options = update.workflow_execution_options.as_ref();
                check_override(base, options.and_then(|options| options.versioning_override.as_ref()))?;
            }
            Some(Variant::SignalWorkflow(_)) => {
                let text = "unsupported post reset operation: *workflow.PostResetOperation_SignalWorkflow_";
                return Err(ServiceError::invalid_argument(text));
            }
            None => return Err(ServiceError::invalid_argument("unsupported post reset operation: <nil>")),
        }
    }
    Ok(())
}

/// Creates a run that continues from the base run's history before the named event. `current` is the workflow id's
/// current run, which may be the base run; `None` if there is none.
pub fn decide(
    base: &WorkflowState,
    current: Option<&WorkflowState>,
    request: &ResetWorkflowExecutionRequest,
    mut fork: Fork,
    env: &mut Env<'_>,
) -> ServiceResult<Reset> {
    check(base, request)?;
    let named = fork.events.pop();
    if pending_task(&fork.events).is_none() {
        return Err(no_pending_task(request.workflow_task_finish_event_id, named.as_deref()));
    }
    let run_id = env.run_id();
    let is_base = |state: &WorkflowState| state.run_id() == base.run_id();
    let base_is_current = current.is_some_and(is_base);

    let other = current.filter(|current| !is_base(current) && current.is_open());
    let end = |orphaned: &dyn Fn(&CompletionCallback) -> bool, env: &mut Env<'_>| {
        let mut draft = Draft::new(base, env);
        draft.state.volatile.run.reset_run_id.clone_from(&run_id);
        if base_is_current && base.is_open() {
            draft.terminate_for_reset(&request.reason, orphaned);
        }
        let of_base = draft.finish(Durability::BeforeReply);
        let of_other = other.map(|other| {
            let mut draft = Draft::new(other, env);
            draft.terminate_for_reset(&request.reason, orphaned);
            draft.finish(Durability::BeforeReply)
        });
        (of_base, of_other)
    };
    let (mut base_transition, mut current_transition) = end(&|_| false, env);
    let ended = current_transition.as_ref().unwrap_or(&base_transition);
    let last: Vec<_> = ended.events().filter(|_| fork.reaches_current).cloned().collect();

    let key = ExecutionKey { business: base.key.business.clone(), run_id: run_id.as_str().into() };
    let new_run = make(base, key, request, &fork, &last, env)?;
    // The new run's callbacks are known only now. The closing run must fire the others, or they never fire.
    let taken: BTreeSet<_> = new_run.state.callbacks.values().map(|callback| destination(callback)).collect();
    let orphaned = |callback: &CompletionCallback| !taken.contains(&destination(callback));
    if ended.state.callbacks.values().any(|callback| orphaned(callback)) {
        (base_transition, current_transition) = end(&orphaned, env);
    }
    let closed = current_transition.as_mut().unwrap_or(&mut base_transition);
    closed.successor = Some(Box::new(new_run));
    Ok(Reset { run_id, base: base_transition, current: current_transition })
}

/// Identifies a callback across runs. Its id cannot, because continue-as-new changes it.
fn destination(callback: &CompletionCallback) -> Option<Vec<u8>> {
    callback.callback.as_ref().map(Message::encode_to_vec)
}

/// Builds the new run. `last` holds the events that closed the current run.
fn make(
    base: &WorkflowState,
    key: ExecutionKey,
    request: &ResetWorkflowExecutionRequest,
    fork: &Fork,
    last: &[Arc<HistoryEvent>],
    env: &mut Env<'_>,
) -> ServiceResult<Transition> {
    let runs = ResetRuns { base: base.run_id().to_owned(), new: key.run_id.to_string() };
    let mut draft = Draft::new(&WorkflowState::empty(key), env);
    // Callbacks and start deduplication apply to the workflow across runs.
    draft.state.volatile.run.create_request_id.clone_from(&base.volatile.run.create_request_id);
    draft.state.volatile.run.chain_request_id.clone_from(&base.volatile.run.chain_request_id);
    draft.state.volatile.run.reset_request_id.clone_from(&request.request_id);
    // The copied history counts as one state transition, and the reset as another.
    draft.state.volatile.run.state_transitions = 1;
    draft.fork(&fork.events, runs, &request.reason);
    let excluded = Excluded::of(request);
    for event in fork.later.iter().chain(last) {
        draft.reapply(event, excluded);
    }
    for operation in &request.post_reset_operations {
        draft.operate(operation)?;
    }
    draft.begin_again(&fork.events);
    draft.schedule_task(TaskScheduling::Dispatch);
    Ok(draft.finish(Durability::BeforeReply))
}

impl Draft<'_, '_> {
    /// Terminates the run because a reset replaces it. Only its `orphaned` callbacks fire.
    fn terminate_for_reset(&mut self, reason: &str, orphaned: &dyn Fn(&CompletionCallback) -> bool) {
        self.state.volatile.run.was_reset = true;
        self.terminate(reason, None, RESETTER_IDENTITY, Vec::new());
        self.schedule_callbacks(orphaned);
    }

    fn operate(&mut self, operation: &PostResetOperation) -> ServiceResult<()> {
        match &operation.variant {
            Some(Variant::UpdateWorkflowOptions(update)) => {
                let options = update.workflow_execution_options.clone().unwrap_or_default();
                let mask = update.update_mask.clone().unwrap_or_default();
                self.merge_options(&options, &mask, String::new()).map(drop)
            }
            // Rejected by `check`.
            Some(Variant::SignalWorkflow(_)) | None => Ok(()),
        }
    }
}

/// The error for a reset point with no pending workflow task. Temporal uses a different message if the point is inside
/// a batch of events.
fn no_pending_task(finish_event_id: i64, named: Option<&HistoryEvent>) -> ServiceError {
    let together = named.and_then(|event| event.attributes.as_ref()).is_some_and(|attributes| {
        matches!(attributes, Attributes::WorkflowTaskScheduledEventAttributes(_)) || comes_from_a_command(attributes)
    });
    ServiceError::invalid_argument(if together {
        let last = finish_event_id - 1;
        format!(
            "StateRebuilder unable to Rebuild mutable state to event ID: {last}, version: 0, this event must be at \
             the boundary"
        )
    } else {
        format!(
            "Can only reset workflow to event ID in range [WorkflowTaskScheduled +1, WorkflowTaskStarted + 1]: \
             {finish_event_id}"
        )
    })
}

fn comes_from_a_command(attributes: &Attributes) -> bool {
    matches!(
        attributes,
        Attributes::ActivityTaskScheduledEventAttributes(_)
            | Attributes::ActivityTaskCancelRequestedEventAttributes(_)
            | Attributes::TimerStartedEventAttributes(_)
            | Attributes::TimerCanceledEventAttributes(_)
            | Attributes::MarkerRecordedEventAttributes(_)
            | Attributes::UpsertWorkflowSearchAttributesEventAttributes(_)
            | Attributes::WorkflowPropertiesModifiedEventAttributes(_)
            | Attributes::StartChildWorkflowExecutionInitiatedEventAttributes(_)
            | Attributes::SignalExternalWorkflowExecutionInitiatedEventAttributes(_)
            | Attributes::RequestCancelExternalWorkflowExecutionInitiatedEventAttributes(_)
            | Attributes::WorkflowExecutionCompletedEventAttributes(_)
            | Attributes::WorkflowExecutionFailedEventAttributes(_)
            | Attributes::WorkflowExecutionCanceledEventAttributes(_)
            | Attributes::WorkflowExecutionContinuedAsNewEventAttributes(_)
    )
}
