//! Builds the poll responses that carry tasks to workers.

use perdure_execution::workflow::{WorkflowState, effective_options};
use perdure_kernel::{ServiceResult, Timestamp};
use perdure_proto::{
    api::{
        common::WorkflowExecution,
        enums::TaskQueueKind,
        history::{History, HistoryEvent},
        protocol::Message,
        taskqueue::TaskQueue,
        workflowservice::{PollActivityTaskQueueResponse, PollWorkflowTaskQueueResponse},
    },
    tokens,
};
use perdure_runtime::Ctx;

use super::reads::encode;
use crate::shard::{Shard, events::EventRange, load::unreadable, memory::run::Run, message::ShardMsg};

/// A workflow task's poll response, without the events that still have to be read.
pub(in crate::shard) struct TaskAnswer {
    response: Box<PollWorkflowTaskQueueResponse>,
    events: EventRange,
    tail: Vec<HistoryEvent>,
}

/// How much of the history a worker needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::shard) enum HistoryScope {
    /// The full history.
    Everything,
    /// The events since the worker's last task. It has the rest in its cache.
    ClockReport,
}

impl TaskAnswer {
    /// Builds the poll response for the run's started task. `given` distinguishes this worker from others that have the
    /// same task.
    pub(in crate::shard) fn of_task(
        run: &Run,
        needs: HistoryScope,
        messages: Vec<Message>,
        page_max: usize,
        namespace_id: &str,
        given: u64,
    ) -> Option<Self> {
        let state = &run.state;
        let task = state.started_task()?;
        let previous = state.record.last_completed_started_event_id;
        let at = |nanos: i64| Timestamp::from_nanos(nanos).to_proto_opt();
        let token = tokens::WorkflowTask {
            namespace_id: namespace_id.to_owned(),
            workflow_id: state.workflow_id().to_owned(),
            run_id: state.run_id().to_owned(),
            scheduled_event_id: task.scheduled_event_id,
            started_event_id: task.started_event_id,
            started_time: task.started_time,
            attempt: task.attempt,
            given,
            update_ids: state.sent_updates(),
        };
        let mut response = PollWorkflowTaskQueueResponse {
            task_token: encode(token),
            previous_started_event_id: previous,
            started_event_id: task.started_event_id,
            attempt: task.attempt,
            scheduled_time: at(task.scheduled_time),
            started_time: at(task.started_time),
            messages,
            ..about_run(state)
        };
        let first = if needs == HistoryScope::ClockReport { previous + 1 } else { 1 };
        let (events, tail) = first_page(run, first, page_max, &mut response);
        for query in &run.queries {
            let asked = query.ask.request.query.clone().unwrap_or_default();
            response.queries.insert(query.id.clone(), asked);
        }
        Some(Self { response: Box::new(response), events, tail })
    }

    /// Builds the poll response for a direct query. It has no started event id: workers wait for all events up to that
    /// id, and a worker that has the run cached gets no events.
    pub(in crate::shard) fn of_query(run: &Run, needs: HistoryScope, page_max: usize) -> Self {
        let previous = run.state.record.last_completed_started_event_id;
        let mut response =
            PollWorkflowTaskQueueResponse { previous_started_event_id: previous, attempt: 1, ..about_run(&run.state) };
        let first = if needs == HistoryScope::ClockReport { run.durable_end() } else { 1 };
        let (events, tail) = first_page(run, first, page_max, &mut response);
        Self { response: Box::new(response), events, tail }
    }

    /// Passes the response to `send`, immediately or after the events have been read from the store.
    pub(in crate::shard) fn send(
        self,
        shard: &Shard,
        key: &perdure_kernel::ExecutionKey,
        ctx: &mut Ctx<Shard>,
        send: impl FnOnce(ServiceResult<Box<PollWorkflowTaskQueueResponse>>) + 'static,
    ) {
        let Self { mut response, events, tail } = self;
        let finish = move |mut events: Vec<HistoryEvent>| {
            events.extend(tail);
            response.history = Some(History { events });
            response
        };
        if let Some(events) = events.ready() {
            return send(Ok(finish(events)));
        }
        let (store, id, key) = (shard.parts.store.clone(), shard.parts.id, key.clone());
        ctx.spawn_io(
            async move {
                let events = events.read(&store, id, &key).await;
                send(events.map(finish).map_err(|error| unreadable(&error)));
            },
            |()| ShardMsg::Answered,
        );
    }
}

/// The first page of `first..`, with a token for the next one when there is one.
fn first_page(
    run: &Run,
    first: i64,
    page_max: usize,
    response: &mut PollWorkflowTaskQueueResponse,
) -> (EventRange, Vec<HistoryEvent>) {
    let end = run.state.next_event_id();
    let page_end = end.min(first + i64::try_from(page_max).unwrap_or(i64::MAX));
    if page_end < end {
        response.next_page_token = encode(tokens::HistoryPage {
            run_id: run.run_id.to_string(),
            next_event_id: page_end,
            ..Default::default()
        });
        return (run.events(first, page_end), Vec::new());
    }
    (run.events(first, end), run.state.transient_tail())
}

fn about_run(state: &WorkflowState) -> PollWorkflowTaskQueueResponse {
    PollWorkflowTaskQueueResponse {
        workflow_execution: Some(execution(state)),
        workflow_type: state.start.workflow_type.clone(),
        workflow_execution_task_queue: Some(TaskQueue {
            name: state.task_queue().to_owned(),
            kind: TaskQueueKind::Normal.into(),
            normal_name: String::new(),
        }),
        ..Default::default()
    }
}

fn execution(state: &WorkflowState) -> WorkflowExecution {
    WorkflowExecution { workflow_id: state.workflow_id().to_owned(), run_id: state.run_id().to_owned() }
}

/// Builds the poll response for an activity's started attempt.
pub(in crate::shard) fn activity_answer(
    state: &WorkflowState,
    scheduled_event_id: i64,
    namespace: &perdure_kernel::Namespace,
) -> Option<PollActivityTaskQueueResponse> {
    let activity = state.activities.get(&scheduled_event_id)?;
    let attempt = state.attempt(scheduled_event_id)?;
    let options = activity.attributes.as_ref()?;
    let effective = effective_options::effective(activity, attempt);
    let at = |nanos: i64| Timestamp::from_nanos(nanos).to_proto_opt();
    let activity_type = options.activity_type.clone();
    let token = tokens::ActivityTask {
        namespace_id: namespace.id.to_string(),
        workflow_id: state.workflow_id().to_owned(),
        run_id: state.run_id().to_owned(),
        scheduled_event_id,
        attempt: attempt.attempt,
        activity_id: options.activity_id.clone(),
        activity_type: activity_type.as_ref().map(|kind| kind.name.clone()).unwrap_or_default(),
        ..Default::default()
    };
    Some(PollActivityTaskQueueResponse {
        task_token: encode(token),
        workflow_namespace: namespace.name.clone(),
        workflow_type: state.start.workflow_type.clone(),
        workflow_execution: Some(execution(state)),
        activity_type,
        activity_id: options.activity_id.clone(),
        header: options.header.clone(),
        input: options.input.clone(),
        heartbeat_details: attempt.heartbeat_details.clone(),
        scheduled_time: at(activity.scheduled_time),
        current_attempt_scheduled_time: at(attempt.scheduled_time),
        started_time: at(attempt.started_time),
        attempt: attempt.attempt,
        schedule_to_close_timeout: options.schedule_to_close_timeout,
        start_to_close_timeout: options.start_to_close_timeout,
        heartbeat_timeout: options.heartbeat_timeout,
        // As in Temporal, the timeouts are the scheduled ones, even if others are now in effect.
        retry_policy: effective.retry_policy.cloned(),
        priority: state.priority_of(effective.priority),
        ..Default::default()
    })
}
