//! Updates and the callers that wait for them.
//!
//! Admitting an update stores nothing: its workflow task goes to matching straight from memory. The caller gets a
//! response once one of the update's events, or its rejection, is final.

use std::collections::{BTreeMap, BTreeSet};

use perdure_execution::{
    Env,
    workflow::{
        Durability, Transition, UpdateEnd, UpdateNotice, UpdateStatus, WorkflowState,
        calls::update,
        updates::{abandoned, aborted_by_closing, aborted_by_server, failed, workflow_is_closing},
    },
};
use perdure_kernel::{BusinessKey, ErrorKind, ExecutionKey, ServiceError, Timestamp};
use perdure_proto::api::{
    history::{HistoryEvent, history_event::Attributes},
    update::Outcome,
};
use perdure_rpc::Address;
use perdure_runtime::Ctx;

use super::update_callers::{RetriedCall, UpdateAsk, UpdateCaller, UpdatePollAsk, UpdateStage, UpdateState};
use crate::shard::{
    Shard, ShardParts,
    context::{CallContext, RunContext},
    events::read_stored,
    load::unreadable,
    memory::{Memory, executions::Executions, job::Job, run::Run},
    message::ShardMsg,
};

/// Callers that wait for updates. Each holds an admission permit, which bounds their number.
#[derive(Default)]
pub(in crate::shard) struct UpdateWaiters {
    next: u64,
    waiting: BTreeMap<u64, Waiter>,
    due: BTreeSet<(Timestamp, u64)>,
}

struct Waiter {
    run: ExecutionKey,
    until: Timestamp,
    asked: UpdateCaller,
}

/// What to do with a waiting caller.
enum WaiterAction {
    /// Keep waiting.
    Wait,
    /// The update reached this stage.
    Reached(UpdateState),
    /// This event holds the update's outcome.
    Answered(i64),
    /// The update failed.
    Failed(ServiceError),
    /// The request must be retried.
    Again,
}

impl UpdateWaiters {
    fn add(&mut self, run: &mut Run, until: Timestamp, asked: UpdateCaller) {
        self.next += 1;
        self.put(self.next, run, Waiter { run: run.state.key.clone(), until, asked });
    }

    fn put(&mut self, id: u64, run: &mut Run, waiter: Waiter) {
        run.update_waiters.push(id);
        self.due.insert((waiter.until, id));
        self.waiting.insert(id, waiter);
    }

    fn take(&mut self, id: u64) -> Option<Waiter> {
        let waiter = self.waiting.remove(&id)?;
        self.due.remove(&(waiter.until, id));
        Some(waiter)
    }

    /// Responds to a caller as soon as there is a result.
    pub(in crate::shard) fn wait(
        &mut self,
        executions: &mut Executions,
        index: usize,
        asked: UpdateCaller,
        parts: &ShardParts,
        ctx: &mut Ctx<Shard>,
    ) {
        let now = ctx.now();
        let caller = asked.caller();
        let until = now + caller.namespace.limits.history_long_poll;
        let until = caller.deadline.map_or(until, |deadline| deadline.min(until));
        let run = &mut executions.runs[index];
        // Uncommitted state is not reported until it is durable.
        let verdict =
            if executions.uncommitted { WaiterAction::Wait } else { waiter_action(&run.state, &[], &asked, None) };
        match verdict {
            WaiterAction::Wait => self.add(run, until, asked),
            verdict => {
                if let Some((selector, call)) = tell(run, asked, verdict, parts, ctx) {
                    executions.waiting.push_back((selector, Job::Call(call)));
                }
            }
        }
    }

    /// Responds to callers whose wait is over, after a change to this business id became final.
    pub(in crate::shard) fn settle(&mut self, executions: &mut Executions, parts: &ShardParts, ctx: &mut Ctx<Shard>) {
        let mut again = Vec::new();
        for run in executions.runs.iter_mut().filter(|run| run.has_update_changes()) {
            let ended = std::mem::take(&mut run.ended_updates);
            for id in std::mem::take(&mut run.update_waiters) {
                let Some(waiter) = self.take(id) else { continue };
                if waiter.asked.is_closed() {
                    continue;
                }
                let expired = Some(ctx.now()).filter(|now| waiter.until <= *now);
                match waiter_action(&run.state, &ended, &waiter.asked, expired) {
                    WaiterAction::Wait => self.put(id, run, waiter),
                    verdict => again.extend(tell(run, waiter.asked, verdict, parts, ctx)),
                }
            }
        }
        // Retried work goes behind the work that is already queued.
        executions.waiting.extend(again.into_iter().map(|(selector, call)| (selector, Job::Call(call))));
    }

    /// Responds with the current stage to a caller whose wait has expired. Returns the business id, which may have jobs
    /// to retry; `None` if no wait has expired.
    pub(in crate::shard) fn expire_next(
        &mut self,
        now: Timestamp,
        memory: &mut Memory,
        parts: &ShardParts,
        ctx: &mut Ctx<Shard>,
    ) -> Option<BusinessKey> {
        while let Some((_, id)) = self.due.first().copied().filter(|(at, _)| *at <= now) {
            self.due.pop_first();
            let Some(key) = self.waiting.get(&id).map(|waiter| waiter.run.business.clone()) else { continue };
            if let Some(executions) = memory.get_mut(&key) {
                // If a commit is pending, its completion sends the response.
                if !executions.uncommitted {
                    self.settle(executions, parts, ctx);
                }
                return Some(key);
            } else if let Some(waiter) = self.take(id) {
                waiter.asked.refuse(aborted_by_server());
            }
        }
        None
    }

    /// Fails all waiting callers with a retryable error, because the shard is stopping.
    pub(in crate::shard) fn release_all(&mut self) {
        for (_, asked) in self.drain() {
            asked.refuse(aborted_by_server());
        }
    }

    /// Removes all requests, and returns those that can be retried after a reload. They then find the updates that were
    /// accepted.
    pub(in crate::shard) fn take_for_retry(&mut self, now: Timestamp) -> Vec<(Address, Job)> {
        let retried = |(key, asked): (BusinessKey, UpdateCaller)| {
            let (selector, call) =
                asked.again().filter(|(_, call)| call.caller().deadline.is_none_or(|at| at > now))?;
            Some((Address { key, run_id: selector.into_run_id() }, Job::Call(call)))
        };
        self.drain().into_iter().filter_map(retried).collect()
    }

    /// The earliest wait deadline.
    pub(in crate::shard) fn next_due(&self) -> Option<Timestamp> {
        self.due.first().map(|(at, _)| *at)
    }

    fn drain(&mut self) -> Vec<(BusinessKey, UpdateCaller)> {
        self.due.clear();
        std::mem::take(&mut self.waiting).into_values().map(|waiter| (waiter.run.business, waiter.asked)).collect()
    }
}

impl Shard {
    pub(in crate::shard) fn update_workflow(&mut self, at: CallContext<'_>, ask: UpdateAsk, ctx: &mut Ctx<Self>) {
        let Some((RunContext { key, executions, index, asked }, ask)) = at.run_for(ask) else { return };
        let of = asked.clone();
        let namespace = ask.caller.namespace.clone();
        let mut env = Env { now: ctx.time_of_day(), namespace: &namespace, random: &mut self.random };
        match update::decide(&executions.runs[index].state, &ask.request.request, &mut env) {
            Ok(decision) => {
                self.admit(key, executions, index, decision.transition, ctx);
                self.update_waiters.wait(executions, index, UpdateCaller::Update { ask, of }, &self.parts, ctx);
            }
            Err(error) => ask.refuse(error),
        }
    }

    pub(in crate::shard) fn poll_update(&mut self, at: CallContext<'_>, ask: UpdatePollAsk, ctx: &mut Ctx<Self>) {
        let Some((RunContext { executions, index, asked, .. }, ask)) = at.run_for(ask) else { return };
        let of = asked.clone();
        let id = ask.request.update_ref.as_ref().map_or("", |update| &update.update_id);
        if executions.runs[index].state.find_update(id) == UpdateStatus::Unknown {
            let error = ServiceError::not_found(format!("update {id:?} not found"));
            return ask.refuse(error);
        }
        self.update_waiters.wait(executions, index, UpdateCaller::Poll { ask, of }, &self.parts, ctx);
    }

    /// Applies the result of admitting an update.
    pub(in crate::shard) fn admit(
        &mut self,
        key: &BusinessKey,
        executions: &mut Executions,
        index: usize,
        transition: Option<Transition>,
        ctx: &Ctx<Self>,
    ) {
        match transition {
            Some(transition) if transition.durability == Durability::InMemory => {
                self.change_in_memory(&mut executions.runs[index], transition, ctx);
            }
            Some(transition) => self.commit(key, executions, index, transition, Box::new(|_, _, _| {}), ctx),
            None => {}
        }
    }

    /// Applies a transition that is not stored.
    pub(in crate::shard) fn change_in_memory(&mut self, run: &mut Run, mut transition: Transition, ctx: &Ctx<Self>) {
        let tasks = std::mem::take(&mut transition.tasks);
        run.take(transition, ctx.now());
        if run.state.task_is_speculative() {
            // A speculative task has no row from which to offer it again.
            run.task_row = None;
        }
        self.arm_volatile_wake(run);
        for task in tasks {
            self.offer_from_memory(&run.state.key, task, ctx);
        }
    }
}

impl Run {
    /// Whether the run has update waiters, or ended updates that are not reported yet.
    pub(in crate::shard) fn has_update_changes(&self) -> bool {
        !self.update_waiters.is_empty() || !self.ended_updates.is_empty()
    }
}

/// Responds to a caller. Returns the request if it must be retried.
fn tell(
    run: &Run,
    asked: UpdateCaller,
    verdict: WaiterAction,
    parts: &ShardParts,
    ctx: &mut Ctx<Shard>,
) -> Option<RetriedCall> {
    match verdict {
        WaiterAction::Wait => {}
        WaiterAction::Reached(status) => asked.answer(&run.state.key, Ok(status)),
        WaiterAction::Answered(event_id) => respond_with_outcome(run, asked, event_id, parts, ctx),
        WaiterAction::Failed(error) => return asked.fail(error),
        WaiterAction::Again => return asked.again(),
    }
    None
}

/// Responds with the outcome in an event, which is taken from memory or read from the store.
fn respond_with_outcome(run: &Run, asked: UpdateCaller, event_id: i64, parts: &ShardParts, ctx: &mut Ctx<Shard>) {
    let key = run.state.key.clone();
    let outcome = |event: &HistoryEvent| match &event.attributes {
        Some(Attributes::WorkflowExecutionUpdateCompletedEventAttributes(completed)) => completed.outcome.clone(),
        _ => None,
    };
    let status = |outcome: Option<Outcome>| UpdateState { stage: UpdateStage::Completed, outcome };
    if let Some(event) = run.tail.range(event_id, event_id + 1).and_then(|events| events.into_iter().next()) {
        return asked.answer(&key, Ok(status(outcome(&event))));
    }
    let (store, shard) = (parts.store.clone(), parts.id);
    ctx.spawn_io(
        async move {
            let events = read_stored(&store, shard, &key, event_id, event_id).await;
            let result = events.map(|events| status(events.first().and_then(outcome)));
            asked.answer(&key, result.map_err(|error| unreadable(&error)));
        },
        |()| ShardMsg::Answered,
    );
}

/// Decides what to do with a waiting caller. `expired` is the current time if the wait has expired.
fn waiter_action(
    state: &WorkflowState,
    ended: &[UpdateNotice],
    asked: &UpdateCaller,
    expired: Option<Timestamp>,
) -> WaiterAction {
    let completed =
        |outcome| WaiterAction::Reached(UpdateState { stage: UpdateStage::Completed, outcome: Some(outcome) });
    let id = asked.update_id();
    if let Some(notice) = ended.iter().rev().find(|notice| notice.id == id) {
        return match &notice.end {
            UpdateEnd::Rejected(failure) => completed(failed((**failure).clone())),
            UpdateEnd::Refused(error) => WaiterAction::Failed(error.clone()),
        };
    }
    let stage = match state.find_update(id) {
        UpdateStatus::Completed { event_id } => return WaiterAction::Answered(event_id),
        UpdateStatus::Rejected(failure) => return completed(failed(*failure)),
        UpdateStatus::Accepted if !state.is_open() => return completed(abandoned()),
        UpdateStatus::Aborted => return WaiterAction::Failed(aborted_by_closing()),
        UpdateStatus::Unknown if state.is_open() => return WaiterAction::Again,
        UpdateStatus::Unknown if state.is_continued() => return WaiterAction::Failed(workflow_is_closing()),
        UpdateStatus::Unknown => return WaiterAction::Failed(aborted_by_closing()),
        UpdateStatus::Accepted => UpdateStage::Accepted,
        UpdateStatus::Admitted => UpdateStage::Admitted,
    };
    match expired {
        _ if asked.stage() <= stage => WaiterAction::Reached(UpdateState { stage, outcome: None }),
        Some(now) if asked.caller().deadline.is_some_and(|deadline| deadline <= now) => {
            WaiterAction::Failed(ServiceError::new(ErrorKind::DeadlineExceeded, "context deadline exceeded"))
        }
        Some(_) => WaiterAction::Reached(UpdateState { stage, outcome: None }),
        None => WaiterAction::Wait,
    }
}
