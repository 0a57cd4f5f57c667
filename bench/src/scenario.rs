//! The scenarios: the worker's commands and the client loops that drive them.
//!
//! The worker is stateless. It derives its commands from the task's events alone, whether they are a full history or
//! the partial history from a sticky queue.

mod open;
mod start_to_close;
mod timer;

use std::time::{Duration, Instant};

use perdure_proto::api::{
    command::Command,
    enums::{EventType, HistoryEventFilterType},
    history::{HistoryEvent, history_event::Attributes},
    workflowservice::{GetWorkflowExecutionHistoryRequest, PollWorkflowTaskQueueResponse},
};
use tonic::Status;

use crate::{
    client::{CallOutcome, Rpc, SHORT_CALL, WAIT_FOR_CLOSE, until_acknowledged, with_deadline},
    messages::{self, is},
    options::LoadOptions,
    run::ThreadContext,
};

/// An acknowledged workflow that has not closed after this long counts as lost.
pub const LOST_AFTER: Duration = Duration::from_secs(90);
/// Start-to-close timeout of activities.
const ACTIVITY_TIMEOUT: Duration = Duration::from_secs(60);
/// The signal that completes a `signal`, `query` or `update` workflow.
const FINISH: &str = "finish";

/// What a run does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Scenario {
    /// A workflow that completes in its first task.
    Empty,
    /// A workflow with one activity. An operation is a workflow, from start to observed close.
    OneActivity,
    /// Workflows with one timer, started at --rate. An operation is a fired timer.
    Timer,
    /// Signals to open workflows, one at a time per workflow. An operation is an acknowledged signal.
    Signal,
    /// Queries of open workflows, one at a time per workflow. An operation is an answered query.
    Query,
    /// Updates of open workflows, one at a time per workflow. An operation is a completed update.
    Update,
}

impl Scenario {
    /// The commands that complete a workflow task with these `events`.
    pub fn decide(
        self,
        task: &PollWorkflowTaskQueueResponse,
        events: &[HistoryEvent],
        task_queue: &str,
        options: &LoadOptions,
    ) -> Vec<Command> {
        let has = |wanted| events.iter().any(|event| is(event, wanted));
        let first = task.previous_started_event_id == 0;
        match self {
            Scenario::Empty => vec![messages::complete_workflow("done")],
            Scenario::OneActivity if has(EventType::ActivityTaskCompleted) => {
                vec![messages::complete_workflow("done")]
            }
            Scenario::OneActivity if first && !has(EventType::ActivityTaskScheduled) => {
                vec![messages::schedule_activity(task_queue, ACTIVITY_TIMEOUT, None)]
            }
            Scenario::Timer if has(EventType::TimerFired) => vec![messages::complete_workflow("done")],
            Scenario::Timer if first && !has(EventType::TimerStarted) => vec![messages::start_timer(options.timer())],
            Scenario::Signal | Scenario::Query | Scenario::Update
                if events.iter().any(|event| signal_name(event) == Some(FINISH)) =>
            {
                vec![messages::complete_workflow("done")]
            }
            Scenario::OneActivity | Scenario::Timer | Scenario::Signal | Scenario::Query | Scenario::Update => {
                Vec::new()
            }
        }
    }

    /// Whether the worker needs activity pollers.
    pub fn has_activities(self) -> bool {
        self == Scenario::OneActivity
    }

    /// Runs the thread's client loop number `slot` until the run ends.
    pub async fn drive(self, context: ThreadContext, slot: usize) {
        match self {
            Scenario::Empty | Scenario::OneActivity => start_to_close::drive(context, slot).await,
            Scenario::Timer => timer::drive(context, slot).await,
            Scenario::Signal => open::signal(context, slot).await,
            Scenario::Query => open::query(context, slot).await,
            Scenario::Update => open::update(context, slot).await,
        }
    }

    /// Records what only the worker can measure: timer lateness.
    pub fn observe(self, context: &ThreadContext, events: &[HistoryEvent]) {
        if self == Scenario::Timer {
            timer::observe(context, events);
        }
    }
}

fn signal_name(event: &HistoryEvent) -> Option<&str> {
    match &event.attributes {
        Some(Attributes::WorkflowExecutionSignaledEventAttributes(signal)) => Some(&signal.signal_name),
        _ => None,
    }
}

/// Starts a workflow. On failure, records it and returns `None`.
async fn start(context: &ThreadContext, rpc: &Rpc, workflow_id: &str) -> Option<String> {
    let request = messages::start(&context.options.namespace, workflow_id, &context.task_queue);
    let given_up = Instant::now() + LOST_AFTER;
    let CallOutcome { result, .. } = until_acknowledged(
        given_up,
        |status| context.tally.lock().error("StartWorkflowExecution", status),
        |_| {
            let mut rpc = rpc.clone();
            let request = with_deadline(request.clone(), SHORT_CALL);
            async move { rpc.start_workflow_execution(request).await }
        },
    )
    .await;
    let mut tally = context.tally.lock();
    match result {
        Ok(response) => {
            tally.started += 1;
            Some(response.run_id)
        }
        Err(status) => {
            tally.violation(format!("start of {workflow_id} was refused: {}", status.message()));
            None
        }
    }
}

/// Waits for the run to close and returns whether it is COMPLETED.
async fn wait_completed(context: &ThreadContext, rpc: &Rpc, workflow_id: &str, run_id: &str) -> bool {
    let outcome = close_event(context, rpc, workflow_id, run_id).await;
    let mut tally = context.tally.lock();
    match outcome {
        Ok(Some(event)) if is(&event, EventType::WorkflowExecutionCompleted) => {
            tally.completed += 1;
            return true;
        }
        Ok(Some(event)) => tally.violation(format!("{workflow_id} closed as {:?}", event.event_type())),
        Ok(None) => tally.violation(format!("{workflow_id} was not closed after {LOST_AFTER:?}")),
        Err(status) => tally.violation(format!("{workflow_id} cannot be read: {}", status.message())),
    }
    false
}

/// A run's close event; `None` on timeout.
async fn close_event(
    context: &ThreadContext,
    rpc: &Rpc,
    workflow_id: &str,
    run_id: &str,
) -> Result<Option<HistoryEvent>, Status> {
    let given_up = Instant::now() + LOST_AFTER;
    let mut request = GetWorkflowExecutionHistoryRequest {
        namespace: context.options.namespace.clone(),
        execution: Some(messages::execution(workflow_id, run_id)),
        wait_new_event: true,
        history_event_filter_type: HistoryEventFilterType::CloseEvent.into(),
        ..Default::default()
    };
    while Instant::now() < given_up {
        let answer = until_acknowledged(
            given_up,
            |status| context.tally.lock().error("GetWorkflowExecutionHistory", status),
            |_| {
                let mut rpc = rpc.clone();
                let request = with_deadline(request.clone(), WAIT_FOR_CLOSE);
                async move { rpc.get_workflow_execution_history(request).await }
            },
        )
        .await;
        let response = answer.result?;
        if let Some(event) = response.history.and_then(|mut history| history.events.pop()) {
            return Ok(Some(event));
        }
        // A token without an event: the long poll expired and the run is still open.
        request.next_page_token = response.next_page_token;
    }
    Ok(None)
}
