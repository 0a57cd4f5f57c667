//! Delivering completion callbacks.
//!
//! A callback's task stays pending until the attempt's outcome is durable, so delivery is at least once. The call
//! itself runs outside the actor.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use perdure_execution::{
    Env,
    activity::ActivityState,
    archetype::Transition,
    completion::Completion,
    workflow::{CallbackId, WorkflowState, callbacks::CallbackResult, calls::callback_tried},
};
use perdure_kernel::{Archetype, BusinessKey, CallbackUrl, ShardId};
use perdure_outbound::{CallbackRequest, Undelivered};
use perdure_persistence::SharedStore;
use perdure_proto::{
    api::{
        common::{Callback, callback},
        enums::CallbackState,
        workflowservice::DescribeWorkflowExecutionResponse,
    },
    records,
};
use perdure_runtime::{Ctx, StopSignal};
use prost::Message;

use super::TaskContext;
use crate::{
    destinations::{CallAdmission, CallbackDestination},
    shard::{
        Shard,
        batcher::immediate::{Immediate, execution_key},
        events::EventRange,
        memory::job::TaskResult,
        message::{CallbackTried, ShardMsg},
    },
};

/// Request timeout for a destination (`callback.request.timeout`).
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Delay before a retry if the destination was at its concurrency limit or the history was unreadable.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// This shard's deliveries in flight.
#[derive(Default)]
pub(in crate::shard) struct Deliveries {
    destination_queues: BTreeMap<CallbackDestination, DestinationQueue>,
    /// Signals that the shard is stopping, which cancels calls in flight.
    stopping: StopSignal,
}

/// The deliveries of a shard to one destination.
#[derive(Default)]
struct DestinationQueue {
    calls: usize,
    /// Tasks that wait for one of those calls to end.
    waiting: VecDeque<i64>,
}

/// The source of a callback's completion.
pub(super) enum CompletionSource {
    /// A workflow's closing event, which may have to be read from the store.
    Workflow(Box<WorkflowState>, EventRange),
    Ready(Box<Completion>),
}

impl CompletionSource {
    pub(super) async fn read(
        self,
        id: &CallbackId,
        namespace: &str,
        store: &SharedStore,
        shard: ShardId,
    ) -> Option<Completion> {
        let (state, close) = match self {
            Self::Ready(completion) => return Some(*completion),
            Self::Workflow(state, close) => (state, close),
        };
        match close.read(store, shard, &state.key).await {
            Ok(events) => state.completion(id, namespace, events.first()?),
            Err(error) => {
                let (workflow_id, run_id) = (state.workflow_id(), state.run_id());
                let text = "a run's close event cannot be read for its callback; retrying";
                tracing::warn!(%shard, workflow_id, run_id, %error, "{text}");
                None
            }
        }
    }
}

impl TaskContext<'_> {
    fn activity(&self) -> Option<&ActivityState> {
        self.executions.archetype_runs.get(self.index)?.state.downcast_ref()
    }

    fn callback_to_deliver(&self, id: &CallbackId, attempt: i32) -> Option<&Callback> {
        match self.activity() {
            Some(activity) => activity.callback_to_deliver(id, attempt),
            None => self.executions.runs.get(self.index)?.state.callback_to_deliver(id, attempt),
        }
    }

    pub(super) fn completion_source(&self, namespace: &str) -> Option<CompletionSource> {
        if let Some(activity) = self.activity() {
            return Some(CompletionSource::Ready(Box::new(activity.completion(namespace)?)));
        }
        let run = self.executions.runs.get(self.index)?;
        let close_event = run.state.record.close_event_id;
        Some(CompletionSource::Workflow(Box::new(run.state.clone()), run.events(close_event, close_event + 1)))
    }
}

impl Deliveries {
    /// Cancels deliveries in flight. Their tasks stay in the store.
    pub(in crate::shard) fn stop(&self) {
        self.stopping.raise();
    }

    /// Resolves when the shard stops.
    pub(in crate::shard) fn stopping(&self) -> impl Future<Output = ()> + use<> {
        self.stopping.raised()
    }

    /// Records the end of a call. Returns the next task that waits for its slot.
    fn end(&mut self, destination: &CallbackDestination) -> Option<i64> {
        let destination_queue = self.destination_queues.get_mut(destination)?;
        destination_queue.calls = destination_queue.calls.saturating_sub(1);
        let next = destination_queue.waiting.pop_front();
        if destination_queue.calls == 0 && destination_queue.waiting.is_empty() {
            self.destination_queues.remove(destination);
        }
        next
    }
}

impl Shard {
    /// Starts to deliver a callback, or records the delivery's result.
    pub(in crate::shard) fn callback(
        &mut self,
        at: TaskContext<'_>,
        wanted: records::DeliverCallback,
        task_result: Option<TaskResult>,
        ctx: &mut Ctx<Self>,
    ) {
        let id = CallbackId { request_id: wanted.request_id, index: wanted.index };
        match task_result {
            None => self.deliver(&at, id, wanted.attempt, ctx),
            Some(TaskResult::Delivered(delivery)) if at.activity().is_some() => {
                let Some(caller) = self.caller_or_retry(at.id, &at.key.namespace_id, ctx) else { return };
                let mut env = Env { now: ctx.time_of_day(), namespace: &caller.namespace, random: &mut self.random };
                let transition =
                    at.activity().and_then(|activity| activity.callback_tried(&id, wanted.attempt, delivery, &mut env));
                self.record_in_archetype_run(at, transition.map(Transition::erase));
            }
            Some(TaskResult::Delivered(delivery)) => {
                let attempt = wanted.attempt;
                let decide = |state: &WorkflowState, env: &mut Env<'_>| {
                    Ok(callback_tried::decide(state, &id, attempt, delivery, env))
                };
                self.record_task_result(at, decide, Immediate::finish, ctx);
            }
            // Results of other kinds of tasks.
            Some(TaskResult::Notified(_) | TaskResult::Started(_) | TaskResult::Effect(_)) => {}
        }
    }

    /// Starts to deliver a callback, unless its task is stale.
    fn deliver(&mut self, at: &TaskContext<'_>, id: CallbackId, attempt: i32, ctx: &mut Ctx<Self>) {
        let (task, key) = (at.id, at.key);
        let wanted = at.callback_to_deliver(&id, attempt).and_then(|callback| callback.variant.clone());
        let nexus = match wanted {
            Some(callback::Variant::Nexus(nexus)) => nexus,
            Some(callback::Variant::Internal(watch)) => return self.notify_watcher(at, id, watch.data, ctx),
            Some(callback::Variant::NexusHandler(_)) | None => return self.batcher.immediate.finish(task),
        };
        let Some(caller) = self.caller_or_retry(task, &key.namespace_id, ctx) else { return };
        let namespace = caller.namespace;
        let Some(source) = at.completion_source(&namespace.name) else { return self.batcher.immediate.finish(task) };
        let destination = destination_of(key, &nexus.url);
        let ticket = match self.parts.destinations.enter(&destination, ctx.now()) {
            CallAdmission::Go(ticket) => ticket,
            CallAdmission::Blocked(until) => {
                let later = ctx.now() + RETRY_DELAY;
                return self.batcher.immediate.retry_at(task, until.unwrap_or(later));
            }
            CallAdmission::Full => {
                match self.deliveries.destination_queues.get_mut(&destination) {
                    Some(destination_queue) => destination_queue.waiting.push_back(task),
                    // Other shards use all of the destination's slots.
                    None => self.batcher.immediate.retry_at(task, ctx.now() + RETRY_DELAY),
                }
                return;
            }
        };
        self.deliveries.destination_queues.entry(destination.clone()).or_default().calls += 1;
        let place = destination.1.clone();
        let (sender, store, shard, epoch) =
            (Arc::clone(&self.parts.callbacks), self.parts.store.clone(), self.parts.id, self.lifecycle.epoch());
        let stopping = self.deliveries.stopping();
        let work = async move {
            let completion = source.read(&id, &namespace.name, &store, shard).await?;
            let request = CallbackRequest { callback: nexus, completion, timeout: REQUEST_TIMEOUT };
            let began = tokio::time::Instant::now();
            let outcome = tokio::select! {
                biased;
                outcome = sender.send(request) => outcome,
                () = stopping => return None,
            };
            measure(&namespace.name, &place, &outcome, began.elapsed());
            Some(outcome)
        };
        ctx.spawn_io(work, move |outcome| {
            ShardMsg::CallbackTried(Box::new(CallbackTried { epoch, task, destination, ticket, outcome }))
        });
    }

    /// Delivers a callback to the schedule or durable actor that started the run.
    fn notify_watcher(&mut self, at: &TaskContext<'_>, id: CallbackId, watch: Bytes, ctx: &mut Ctx<Self>) {
        let watch = records::ScheduleWatch::decode(watch).unwrap_or_default();
        match watch.schedule.as_ref().map(execution_key) {
            Some(key) if key.business.archetype == Archetype::SCHEDULE => self.notify_schedule(at, key, watch, ctx),
            Some(key) => self.notify_actor(at, id, key, watch.action_id, ctx),
            None => self.batcher.immediate.finish(at.id),
        }
    }

    /// Ends an attempt, which frees a place for the next waiting delivery. Returns the task's result, if it has one.
    pub(in crate::shard) fn callback_tried(
        &mut self,
        tried: CallbackTried,
        ctx: &Ctx<Self>,
    ) -> Option<(i64, TaskResult)> {
        let CallbackTried { epoch, task, destination, ticket, outcome } = tried;
        match &outcome {
            // A non-retryable error is still a response, so the destination is healthy.
            Some(outcome) => ticket.done(!outcome.as_ref().is_err_and(|error| error.retryable), ctx.now()),
            None => drop(ticket),
        }
        if epoch != self.lifecycle.epoch() {
            // The attempt belongs to an earlier lease. Its task is reloaded from the store.
            return None;
        }
        if let Some(next) = self.deliveries.end(&destination) {
            self.batcher.immediate.run_again(next);
        }
        let delivery = match outcome {
            None => {
                self.batcher.immediate.retry_at(task, ctx.now() + RETRY_DELAY);
                return None;
            }
            Some(Ok(())) => CallbackResult::Succeeded,
            Some(Err(Undelivered { text, retryable: true })) => CallbackResult::Retry(text),
            Some(Err(Undelivered { text, retryable: false })) => CallbackResult::Failed(text),
        };
        Some((task, TaskResult::Delivered(delivery)))
    }

    /// Marks the callbacks that an open circuit breaker blocks.
    pub(in crate::shard) fn mark_blocked(
        &self,
        key: &BusinessKey,
        description: &mut DescribeWorkflowExecutionResponse,
    ) {
        for shown in &mut description.callbacks {
            let Some(Callback { variant: Some(callback::Variant::Nexus(nexus)), .. }) = &shown.callback else {
                continue;
            };
            let scheduled = shown.state == i32::from(CallbackState::Scheduled);
            if scheduled && self.parts.destinations.is_blocked(&destination_of(key, &nexus.url)) {
                shown.state = CallbackState::Blocked.into();
                "The circuit breaker is open.".clone_into(&mut shown.blocked_reason);
            }
        }
    }
}

pub(super) fn destination_of(key: &BusinessKey, url: &str) -> CallbackDestination {
    // Invalid URLs are rejected on input. If one gets here anyway, it is its own destination.
    let place = CallbackUrl::parse(url).map_or_else(|_| url.to_owned(), |url| url.destination());
    (key.namespace_id.clone(), place)
}

fn measure(namespace: &str, destination: &str, outcome: &Result<(), Undelivered>, took: Duration) {
    let outcome = match outcome {
        Ok(()) => "success",
        Err(error) => match error.text.strip_prefix("handler error (").and_then(|text| text.split(')').next()) {
            Some(kind) => return record(namespace, destination, format!("handler-error:{kind}"), took),
            None if error.text.ends_with("context deadline exceeded") => "request-timeout",
            None => "unknown-error",
        },
    };
    record(namespace, destination, outcome.to_owned(), took);
}

fn record(namespace: &str, destination: &str, outcome: String, took: Duration) {
    let labels = [("namespace", namespace.to_owned()), ("destination", destination.to_owned()), ("outcome", outcome)];
    metrics::counter!("callback_outbound_requests", &labels).increment(1);
    metrics::histogram!("callback_outbound_latency", &labels).record(took.as_secs_f64());
}
