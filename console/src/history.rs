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
    caller::{ServiceCaller, ask},
    json,
    page::PageError,
    state::ReplayedState,
};

/// Events per displayed page.
pub(crate) const EVENTS_MAX: i32 = 200;

/// Events per page when scanning: the server's maximum.
const READ_MAX: i32 = 256;

/// Maximum pages scanned to find an event: twice the longest history that Temporal allows.
const READ_PAGES_MAX: usize = 400;

/// Identifies an execution in requests.
#[derive(Clone, Debug)]
pub(crate) struct RunRef {
    pub(crate) namespace: String,
    pub(crate) execution: WorkflowExecution,
}

/// A page of events, in id order regardless of the read direction.
#[derive(Clone, Debug, Default)]
pub(crate) struct EventPage {
    pub(crate) events: Vec<HistoryEvent>,
    /// Token of the next page in the read direction; empty at the end.
    pub(crate) next: Bytes,
}

/// Reads a page, starting from the oldest event.
pub(crate) async fn forward(
    caller: &ServiceCaller,
    run: &RunRef,
    from: Bytes,
    max: i32,
) -> Result<EventPage, PageError> {
    let request = GetWorkflowExecutionHistoryRequest {
        namespace: run.namespace.clone(),
        execution: Some(run.execution.clone()),
        maximum_page_size: max,
        next_page_token: from,
        ..Default::default()
    };
    let answer = ask!(caller, workflows, get_workflow_execution_history, request)?;
    Ok(EventPage { events: answer.history.unwrap_or_default().events, next: answer.next_page_token })
}

/// Reads a page, starting from the newest event.
pub(crate) async fn backward(
    caller: &ServiceCaller,
    run: &RunRef,
    from: Bytes,
    max: i32,
) -> Result<EventPage, PageError> {
    let request = GetWorkflowExecutionHistoryReverseRequest {
        namespace: run.namespace.clone(),
        execution: Some(run.execution.clone()),
        maximum_page_size: max,
        next_page_token: from,
    };
    let answer = ask!(caller, workflows, get_workflow_execution_history_reverse, request)?;
    let mut events = answer.history.unwrap_or_default().events;
    events.reverse();
    Ok(EventPage { events, next: answer.next_page_token })
}

/// The progress of a download.
enum DownloadStep {
    Page(Bytes, bool),
    End,
    Done,
}

/// Streams the whole history as JSON that SDKs can replay. Each page is read when the browser is ready for it.
pub(crate) fn json(caller: ServiceCaller, run: RunRef) -> impl Stream<Item = Result<Bytes, Status>> + Send + 'static {
    stream::try_unfold(DownloadStep::Page(Bytes::new(), true), move |step| {
        let (caller, run) = (caller.clone(), run.clone());
        async move {
            let (from, is_first) = match step {
                DownloadStep::Page(from, is_first) => (from, is_first),
                DownloadStep::End => return Ok(Some((Bytes::from_static(b"]}\n"), DownloadStep::Done))),
                DownloadStep::Done => return Ok(None),
            };
            let EventPage { events, next } =
                forward(&caller, &run, from, EVENTS_MAX).await.map_err(PageError::into_status)?;
            let mut text = Vec::from(if is_first { &b"{\"events\":[\n"[..] } else { b"" });
            for (index, event) in events.iter().enumerate() {
                if index > 0 || !is_first {
                    text.extend_from_slice(b",\n");
                }
                let json = json::event_json(event);
                text.extend(json.ok_or_else(|| Status::internal(format!("event {} is unreadable", event.event_id)))?);
            }
            let step = if next.is_empty() { DownloadStep::End } else { DownloadStep::Page(next, false) };
            Ok(Some((text.into(), step)))
        }
    })
}

/// An event, the state after it, and its neighbours.
#[derive(Clone, Debug)]
pub(crate) struct EventView {
    pub(crate) event: HistoryEvent,
    pub(crate) state: ReplayedState,
    /// The event's page and the following one.
    pub(crate) around: Vec<HistoryEvent>,
}

/// Reads a history up to an event; `None` if the history has no such event.
pub(crate) async fn at(caller: &ServiceCaller, run: &RunRef, event: i64) -> Result<Option<EventView>, PageError> {
    let (mut state, mut from, mut around) = (ReplayedState::default(), Bytes::new(), Vec::new());
    for _ in 0..READ_PAGES_MAX {
        let EventPage { events, next } = forward(caller, run, from, READ_MAX).await?;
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
            return Ok(Some(EventView { event, state, around }));
        }
        if next.is_empty() {
            return Ok(None);
        }
        from = next;
    }
    Err(PageError::Wrong(format!("Only the first {} events can be opened.", READ_PAGES_MAX * READ_MAX as usize)))
}
