//! Reads histories one page at a time, so that viewing a page does not depend on the history's length.

use bytes::Bytes;
use futures::{Stream, stream};
use perdure_proto::api::{
    common::WorkflowExecution,
    history::HistoryEvent,
    workflowservice::{GetWorkflowExecutionHistoryRequest, GetWorkflowExecutionHistoryReverseRequest},
};
use tonic::Status;

use crate::{
    caller::{Caller, ask},
    json,
    page::Problem,
    state::State,
};

/// Events per displayed page.
pub(crate) const EVENTS_MAX: i32 = 200;

/// Events per page when scanning: the server's maximum.
const READ_MAX: i32 = 256;

/// Maximum pages scanned to find an event: twice the longest history that Temporal allows.
const READ_PAGES_MAX: usize = 400;

/// Identifies an execution in requests.
#[derive(Clone, Debug)]
pub(crate) struct Run {
    pub(crate) namespace: String,
    pub(crate) execution: WorkflowExecution,
}

/// A page of events, in id order regardless of the read direction.
#[derive(Clone, Debug, Default)]
pub(crate) struct Events {
    pub(crate) events: Vec<HistoryEvent>,
    /// Token of the next page in the read direction; empty at the end.
    pub(crate) next: Bytes,
}

/// Reads a page, starting from the oldest event.
pub(crate) async fn forward(caller: &Caller, run: &Run, from: Bytes, max: i32) -> Result<Events, Problem> {
    let request = GetWorkflowExecutionHistoryRequest {
        namespace: run.namespace.clone(),
        execution: Some(run.execution.clone()),
        maximum_page_size: max,
        next_page_token: from,
        ..Default::default()
    };
    let answer = ask!(caller, workflows, get_workflow_execution_history, request)?;
    Ok(Events { events: answer.history.unwrap_or_default().events, next: answer.next_page_token })
}

/// Reads a page, starting from the newest event.
pub(crate) async fn backward(caller: &Caller, run: &Run, from: Bytes, max: i32) -> Result<Events, Problem> {
    let request = GetWorkflowExecutionHistoryReverseRequest {
        namespace: run.namespace.clone(),
        execution: Some(run.execution.clone()),
        maximum_page_size: max,
        next_page_token: from,
    };
    let answer = ask!(caller, workflows, get_workflow_execution_history_reverse, request)?;
    let mut events = answer.history.unwrap_or_default().events;
    events.reverse();
    Ok(Events { events, next: answer.next_page_token })
}

/// The progress of a download.
enum Step {
    Page(Bytes, bool),
    End,
    Done,
}

/// Streams the whole history as JSON that SDKs can replay. Each page is read when the browser is ready for it.
pub(crate) fn json(caller: Caller, run: Run) -> impl Stream<Item = Result<Bytes, Status>> + Send + 'static {
    stream::try_unfold(Step::Page(Bytes::new(), true), move |step| {
        let (caller, run) = (caller.clone(), run.clone());
        async move {
            let (from, is_first) = match step {
                Step::Page(from, is_first) => (from, is_first),
                Step::End => return Ok(Some((Bytes::from_static(b"]}\n"), Step::Done))),
                Step::Done => return Ok(None),
            };
            let Events { events, next } =
                forward(&caller, &run, from, EVENTS_MAX).await.map_err(Problem::into_status)?;
            let mut text = Vec::from(if is_first { &b"{\"events\":[\n"[..] } else { b"" });
            for (index, event) in events.iter().enumerate() {
                if index > 0 || !is_first {
                    text.extend_from_slice(b",\n");
                }
                let json = json::event_json(event);
                text.extend(json.ok_or_else(|| Status::internal(format!("event {} is unreadable", event.event_id)))?);
            }
            let step = if next.is_empty() { Step::End } else { Step::Page(next, false) };
            Ok(Some((text.into(), step)))
        }
    })
}

/// An event, the state after it, and its neighbours.
#[derive(Clone, Debug)]
pub(crate) struct Moment {
    pub(crate) event: HistoryEvent,
    pub(crate) state: State,
    /// The event's page and the following one.
    pub(crate) around: Vec<HistoryEvent>,
}

/// Reads a history up to an event; `None` if the history has no such event.
pub(crate) async fn at(caller: &Caller, run: &Run, event: i64) -> Result<Option<Moment>, Problem> {
    let (mut state, mut from, mut around) = (State::default(), Bytes::new(), Vec::new());
    for _ in 0..READ_PAGES_MAX {
        let Events { events, next } = forward(caller, run, from, READ_MAX).await?;
        for event in events.iter().take_while(|it| it.event_id <= event) {
            state.take(event);
        }
        let found = events.iter().find(|it| it.event_id == event).cloned();
        if found.is_none() {
            around.clear();
        }
        around.extend(events);
        if let Some(event) = found {
            if !next.is_empty() {
                around.extend(forward(caller, run, next, READ_MAX).await?.events);
            }
            return Ok(Some(Moment { event, state, around }));
        }
        if next.is_empty() {
            return Ok(None);
        }
        from = next;
    }
    Err(Problem::Wrong(format!("Only the first {} events can be opened.", READ_PAGES_MAX * READ_MAX as usize)))
}
