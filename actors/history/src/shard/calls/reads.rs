//! History reads: pages, reverse pages and long polls.

use bytes::Bytes;
use perdure_execution::workflow::describe::describe;
use perdure_kernel::Timestamp;
use perdure_proto::{
    api::{
        enums::HistoryEventFilterType,
        history::{History, HistoryEvent},
        workflowservice as ws,
    },
    tokens,
};
use perdure_rpc::{Ask, Caller, history::WithToken};
use perdure_runtime::Ctx;
use prost::Message;

use super::watch::PollCondition;
use crate::shard::{
    Shard,
    context::{CallContext, RunContext},
    events::read_stored,
    load::unreadable_history,
    memory::run::Run,
    message::ShardMsg,
};

/// A request for a page of history.
pub(in crate::shard) type HistoryAsk = Ask<
    WithToken<Option<tokens::HistoryPage>, ws::GetWorkflowExecutionHistoryRequest>,
    ws::GetWorkflowExecutionHistoryResponse,
>;

/// A request for a page of history, newest first.
pub(in crate::shard) type ReverseAsk = Ask<
    WithToken<Option<tokens::HistoryPage>, ws::GetWorkflowExecutionHistoryReverseRequest>,
    ws::GetWorkflowExecutionHistoryReverseResponse,
>;

/// Clients that get only stored events. The transient events of a running retry are not part of the history yet.
const CLIENTS_WITHOUT_TAIL: [&str; 2] = ["temporal-cli", "temporal-ui"];

/// The events to read for one response.
struct PageRead {
    first: i64,
    end: i64,
    token: Option<tokens::HistoryPage>,
    tail: Vec<HistoryEvent>,
}

impl Shard {
    /// Describes a run.
    pub(super) fn describe_workflow(
        &self,
        at: CallContext<'_>,
        ask: Ask<ws::DescribeWorkflowExecutionRequest, ws::DescribeWorkflowExecutionResponse>,
        ctx: &Ctx<Self>,
    ) {
        let Some((target, ask)) = at.run_for(ask) else { return };
        let state = &target.executions.runs[target.index].state;
        let mut description = describe(state, &ask.caller.namespace);
        if let Some(info) = &mut description.workflow_extended_info {
            info.time_skipping_info = state.time_skipping_info(ctx.time_of_day());
        }
        self.mark_blocked(target.key, &mut description);
        ask.reply.send(Ok(description));
    }

    pub(in crate::shard) fn read_history(&mut self, at: CallContext<'_>, ask: HistoryAsk, ctx: &mut Ctx<Self>) {
        let Some((RunContext { key, executions, index, .. }, ask)) = at.run_for(ask) else { return };
        let run = &executions.runs[index];
        if must_wait(run, &ask) {
            let now = ctx.now();
            let until = end_of_wait(&ask.caller, now);
            return self.watchers.add(key, executions, index, until, PollCondition::History(ask));
        }
        let page = page_of(run, &ask);
        self.answer_page(run, page, ask, ctx);
    }

    fn answer_page(&self, run: &Run, page: PageRead, ask: HistoryAsk, ctx: &mut Ctx<Self>) {
        let range = run.events(page.first, page.end);
        if let Some(events) = range.ready() {
            return ask.reply.send(Ok(response(events, page.tail, page.token)));
        }
        let (store, shard, key) = (self.parts.store.clone(), self.parts.id, run.state.key.clone());
        let system = ctx.system().clone();
        ctx.spawn_io(
            async move {
                let events = range.read(&store, shard, &key).await;
                let answer = events.map(|events| response(events, page.tail, page.token));
                ask.reply.send(answer.map_err(|error| unreadable_history(&system, &key, &error)));
            },
            |()| ShardMsg::Answered,
        );
    }

    pub(in crate::shard) fn read_history_reverse(&self, at: CallContext<'_>, ask: ReverseAsk, ctx: &mut Ctx<Self>) {
        let Some((target, ask)) = at.run_for(ask) else { return };
        let run = &target.executions.runs[target.index];
        let token = ask.request.token.clone();
        let end = run.durable_end() - 1;
        // A forged token yields the first event.
        let last = token.map_or(end, |token| token.next_event_id.max(1)).min(end);
        let size = page_size(ask.request.request.maximum_page_size, &ask.caller.namespace.limits);
        let first = (last - size + 1).max(1);
        let next = (first > 1).then(|| tokens::HistoryPage {
            run_id: run.run_id.to_string(),
            next_event_id: first - 1,
            ..Default::default()
        });
        let (store, shard, run_key) = (self.parts.store.clone(), self.parts.id, run.state.key.clone());
        let system = ctx.system().clone();
        ctx.spawn_io(
            async move {
                let events = read_stored(&store, shard, &run_key, first, last).await;
                let answer = events.map(|mut events| {
                    events.reverse();
                    let next_page_token = next.map(encode).unwrap_or_default();
                    ws::GetWorkflowExecutionHistoryReverseResponse {
                        history: Some(History { events }),
                        next_page_token,
                    }
                });
                ask.reply.send(answer.map_err(|error| unreadable_history(&system, &run_key, &error)));
            },
            |()| ShardMsg::Answered,
        );
    }
}

/// How long before the caller's deadline a long poll ends, so that the response arrives in time.
pub(in crate::shard) const LONG_POLL_TAIL: std::time::Duration = std::time::Duration::from_secs(1);

/// When a long poll that starts `now` expires.
pub(super) fn end_of_wait(caller: &Caller, now: Timestamp) -> Timestamp {
    let until = now + caller.namespace.limits.history_long_poll;
    caller.deadline.map_or(until, |deadline| (deadline - LONG_POLL_TAIL).min(until))
}

/// Responds to a long poll if it has new events or has `expired`. Otherwise returns the request.
pub(in crate::shard) fn answer_watch(run: &Run, ask: HistoryAsk, expired: bool) -> Option<HistoryAsk> {
    if ask.reply.is_closed() {
        return None;
    }
    if !expired && must_wait(run, &ask) {
        return Some(ask);
    }
    let page = page_of(run, &ask);
    // New events are normally in memory. If they were evicted, the caller polls again and reads them from the store.
    let events = run.events(page.first, page.end).ready();
    let answer = match events {
        Some(events) => response(events, page.tail, page.token),
        None => response(Vec::new(), Vec::new(), Some(token_at(run, page.first, true))),
    };
    ask.reply.send(Ok(answer));
    None
}

/// Ends a long poll with no events and a token for the next poll.
pub(in crate::shard) fn answer_nothing(run: &Run, ask: HistoryAsk) {
    let token = token_at(run, first_event(&ask), true);
    ask.reply.send(Ok(response(Vec::new(), Vec::new(), Some(token))));
}

/// Whether none of the requested events exist yet.
fn must_wait(run: &Run, ask: &HistoryAsk) -> bool {
    let request = &ask.request.request;
    if !request.wait_new_event || !run.state.is_open() {
        return false;
    }
    closes_only(request) || first_event(ask) >= run.durable_end()
}

fn closes_only(request: &ws::GetWorkflowExecutionHistoryRequest) -> bool {
    request.history_event_filter_type() == HistoryEventFilterType::CloseEvent
}

fn first_event(ask: &HistoryAsk) -> i64 {
    ask.request.token.as_ref().map_or(1, |token| token.next_event_id.max(1))
}

/// Selects the events to read.
fn page_of(run: &Run, ask: &HistoryAsk) -> PageRead {
    let request = &ask.request.request;
    let end = run.durable_end();
    let open = run.state.is_open();
    if closes_only(request) {
        // A caller that wants only the close event gets it, or a token to poll with.
        let token = (open && request.wait_new_event).then(|| token_at(run, first_event(ask), true));
        let first = if open { end } else { end - 1 };
        return PageRead { first, end, token, tail: Vec::new() };
    }
    let first = first_event(ask);
    // A worker that lost its cache reads up to the start of its task, stored or not, because it would treat a shorter
    // history as corrupt. A long poll gets only stored events.
    let end = if request.wait_new_event { end } else { run.state.next_event_id() };
    let first = first.min(end);
    let size = page_size(request.maximum_page_size, &ask.caller.namespace.limits);
    let page_end = end.min(first + size);
    let last = page_end == end;
    let token = if !last {
        Some(token_at(run, page_end, open))
    } else if open && request.wait_new_event {
        Some(token_at(run, page_end, true))
    } else {
        None
    };
    let wants_tail =
        last && open && !request.wait_new_event && !CLIENTS_WITHOUT_TAIL.contains(&&*ask.caller.client_name);
    let tail = if wants_tail { run.state.transient_tail() } else { Vec::new() };
    PageRead { first, end: page_end, token, tail }
}

fn token_at(run: &Run, next_event_id: i64, open: bool) -> tokens::HistoryPage {
    tokens::HistoryPage { run_id: run.run_id.to_string(), next_event_id, open, ..Default::default() }
}

fn page_size(asked: i32, limits: &perdure_kernel::Limits) -> i64 {
    let max = i64::try_from(limits.history_page_size_max).unwrap_or(i64::MAX);
    match i64::from(asked) {
        asked if asked > 0 => asked.min(max),
        _ => max,
    }
}

fn response(
    mut events: Vec<HistoryEvent>,
    tail: Vec<HistoryEvent>,
    token: Option<tokens::HistoryPage>,
) -> ws::GetWorkflowExecutionHistoryResponse {
    events.extend(tail);
    ws::GetWorkflowExecutionHistoryResponse {
        history: Some(History { events }),
        next_page_token: token.map(encode).unwrap_or_default(),
        ..Default::default()
    }
}

/// Encodes a token.
pub(in crate::shard) fn encode(token: impl Message) -> Bytes {
    token.encode_to_vec().into()
}
