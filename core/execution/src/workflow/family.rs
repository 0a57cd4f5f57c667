//! A run's related workflows: its children, its signal and cancellation targets, and its parent.
//!
//! Each pending operation is a stored item until the event that ends it. The shard gets a task for each, makes the
//! request, and reports the outcome as a call.

use std::{sync::Arc, time::Duration};

use perdure_proto::{
    api::{
        common::WorkflowExecution,
        enums::ParentClosePolicy,
        history::{
            ChildWorkflowExecutionStartedEventAttributes, HistoryEvent,
            RequestCancelExternalWorkflowExecutionInitiatedEventAttributes,
            SignalExternalWorkflowExecutionInitiatedEventAttributes,
            StartChildWorkflowExecutionInitiatedEventAttributes, history_event::Attributes,
        },
    },
    records,
};

use super::{change::NewTask, close::SERVER_IDENTITY, draft::Draft, state::WorkflowState};

/// The identity that closes the children of a parent with many children. Temporal uses a system workflow for those.
const MANY_CHILDREN_IDENTITY: &str = "temporal-sys-parent-close-policy-workflow";

/// A pending operation, identified by its initiated event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PendingOperation {
    /// A child.
    Child(i64),
    /// A signal to another workflow.
    Signal(i64),
    /// A cancellation of another workflow.
    Cancel(i64),
}

/// The pending operation that an event refers to.
pub(crate) fn pending(attributes: &Attributes) -> Option<PendingOperation> {
    use Attributes as A;
    Some(match attributes {
        A::ChildWorkflowExecutionStartedEventAttributes(event) => PendingOperation::Child(event.initiated_event_id),
        A::StartChildWorkflowExecutionFailedEventAttributes(event) => PendingOperation::Child(event.initiated_event_id),
        A::ChildWorkflowExecutionCompletedEventAttributes(event) => PendingOperation::Child(event.initiated_event_id),
        A::ChildWorkflowExecutionFailedEventAttributes(event) => PendingOperation::Child(event.initiated_event_id),
        A::ChildWorkflowExecutionCanceledEventAttributes(event) => PendingOperation::Child(event.initiated_event_id),
        A::ChildWorkflowExecutionTimedOutEventAttributes(event) => PendingOperation::Child(event.initiated_event_id),
        A::ChildWorkflowExecutionTerminatedEventAttributes(event) => PendingOperation::Child(event.initiated_event_id),
        A::ExternalWorkflowExecutionSignaledEventAttributes(event) => {
            PendingOperation::Signal(event.initiated_event_id)
        }
        A::SignalExternalWorkflowExecutionFailedEventAttributes(event) => {
            PendingOperation::Signal(event.initiated_event_id)
        }
        A::ExternalWorkflowExecutionCancelRequestedEventAttributes(event) => {
            PendingOperation::Cancel(event.initiated_event_id)
        }
        A::RequestCancelExternalWorkflowExecutionFailedEventAttributes(event) => {
            PendingOperation::Cancel(event.initiated_event_id)
        }
        _ => return None,
    })
}

/// How long a child's first task is held before the child checks with its parent.
const ASK_PARENT_AFTER: Duration = Duration::from_secs(30);

impl WorkflowState {
    /// This run's workflow id and run id.
    pub fn execution(&self) -> WorkflowExecution {
        WorkflowExecution { workflow_id: self.workflow_id().to_owned(), run_id: self.run_id().to_owned() }
    }

    /// The workflow at the top of this run's tree: the run itself when it has no parent.
    pub fn root(&self) -> WorkflowExecution {
        self.start.root_workflow_execution.clone().unwrap_or_else(|| self.execution())
    }

    /// The request id that deduplicates a pending operation's retries. The event version is always 0.
    pub fn family_request_id(&self, initiated_event_id: i64) -> String {
        format!("{}:{initiated_event_id}:0", self.run_id())
    }

    /// Whether the run is a child of that workflow.
    pub fn is_child_of(&self, parent: &WorkflowExecution) -> bool {
        self.start.parent_workflow_execution.as_ref() == Some(parent)
    }

    pub(super) fn child_initiated(
        &mut self,
        event: &HistoryEvent,
        initiated: &StartChildWorkflowExecutionInitiatedEventAttributes,
    ) {
        let child = records::PendingChild {
            initiated_event_id: event.event_id,
            namespace: initiated.namespace.clone(),
            namespace_id: initiated.namespace_id.clone(),
            workflow_id: initiated.workflow_id.clone(),
            workflow_type: initiated.workflow_type.clone(),
            parent_close_policy: initiated.parent_close_policy,
            initiated: Some(initiated.clone()),
            user_metadata: event.user_metadata.clone(),
            ..Default::default()
        };
        self.children.insert(event.event_id, Arc::new(child));
    }

    /// Marks a child as started. `event_id` is 0 while the started event is buffered.
    pub(super) fn child_started(&mut self, started: &ChildWorkflowExecutionStartedEventAttributes, event_id: i64) {
        let Some(child) = self.children.get(&started.initiated_event_id) else { return };
        let mut child = (**child).clone();
        child.started_event_id = event_id;
        child.started_run_id = started.workflow_execution.as_ref().map(|run| run.run_id.clone()).unwrap_or_default();
        child.initiated = None;
        child.user_metadata = None;
        self.children.insert(started.initiated_event_id, Arc::new(child));
    }

    pub(super) fn external_signal_initiated(
        &mut self,
        event_id: i64,
        initiated: &SignalExternalWorkflowExecutionInitiatedEventAttributes,
    ) {
        let signal = records::PendingSignal { initiated_event_id: event_id, initiated: Some(initiated.clone()) };
        self.external_signals.insert(event_id, Arc::new(signal));
    }

    pub(super) fn external_cancel_initiated(
        &mut self,
        event_id: i64,
        initiated: &RequestCancelExternalWorkflowExecutionInitiatedEventAttributes,
    ) {
        let cancel = records::PendingCancel { initiated_event_id: event_id, initiated: Some(initiated.clone()) };
        self.external_cancels.insert(event_id, Arc::new(cancel));
    }

    /// Removes the pending operation that an event ends. Idempotent.
    pub(super) fn family_ended(&mut self, attributes: &Attributes) {
        match pending(attributes) {
            Some(PendingOperation::Child(id)) => drop(self.children.remove(&id)),
            Some(PendingOperation::Signal(id)) => drop(self.external_signals.remove(&id)),
            Some(PendingOperation::Cancel(id)) => drop(self.external_cancels.remove(&id)),
            None => {}
        }
    }
}

impl Draft<'_, '_> {
    /// Schedules a held child's check with its parent. The parent normally releases the child promptly, unless the
    /// request that created the child arrived late.
    pub(super) fn ask_parent_later(&mut self) {
        self.state.volatile.run.ask_parent_at = (self.now() + ASK_PARENT_AFTER).as_nanos();
    }

    /// Notifies the parent of the close, unless another run continues or replaces this one, and applies each child's
    /// parent close policy. A child whose start is not yet recorded is left to its start task.
    pub(crate) fn notify_parent_and_children(&mut self) {
        let close_event = self.last_event().map(|event| (**event).clone());
        let state = &self.state;
        let (start, threshold) = (&state.start, self.env.limits().parent_close_policy_threshold);
        let many = state.children.len() >= threshold;
        let run = &state.volatile.run;
        let continues = run.was_reset || !state.record.new_execution_run_id.is_empty();
        if let (Some(parent), false) = (&start.parent_workflow_execution, continues) {
            let parent = records::ExecutionRef {
                namespace_id: start.parent_workflow_namespace_id.clone(),
                archetype: u32::from(state.key.business.archetype.0),
                business_id: parent.workflow_id.clone(),
                run_id: parent.run_id.clone(),
            };
            self.tasks.push(NewTask::ReportClose(Box::new(records::ReportClose {
                parent: Some(parent),
                initiated_event_id: start.parent_initiated_event_id,
                first_run_id: start.first_execution_run_id.clone(),
                close_event,
            })));
        }
        if state.leaves_children_to_reset() {
            // The run created by the reset now owns the children.
            return;
        }
        for child in state.children.values().filter(|child| !child.started_run_id.is_empty()) {
            match child.parent_close_policy() {
                ParentClosePolicy::Terminate | ParentClosePolicy::RequestCancel => {}
                ParentClosePolicy::Abandon | ParentClosePolicy::Unspecified => continue,
            }
            self.tasks.push(NewTask::CloseChild(Box::new(records::CloseChild {
                namespace_id: child.namespace_id.clone(),
                workflow_id: child.workflow_id.clone(),
                first_run_id: child.started_run_id.clone(),
                initiated_event_id: child.initiated_event_id,
                policy: child.parent_close_policy,
                identity: if many { MANY_CHILDREN_IDENTITY } else { SERVER_IDENTITY }.to_owned(),
            })));
        }
    }
}
