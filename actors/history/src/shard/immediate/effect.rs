//! Effects of any archetype: makes the call that a run's machine describes, and gives the machine its outcome.

use std::{sync::Arc, time::Duration};

use perdure_execution::{
    Env, activity,
    archetype::{Effect, EffectOutcome, EffectResponse, HttpPost},
    workflow::NewTask,
};
use perdure_kernel::{BusinessKey, ErrorKind, ServiceError, ServiceResult, error::Retry, retry_policy};
use perdure_outbound::Undelivered;
use perdure_proto::{
    api::{common::WorkflowExecution, workflowservice as ws},
    records::MessageOrigin,
};
use perdure_rpc::{
    Address, Ask, Caller, HistoryCall,
    history::{Act, Acted},
};
use perdure_runtime::Ctx;

use super::{TaskContext, callback::destination_of, once_stored};
use crate::{
    destinations::CallAdmission,
    shard::{Shard, batcher::immediate::Immediate, memory::job::TaskResult, message::ShardMsg},
};

/// Delay before an HTTP request is tried if its destination was at its concurrency limit.
const DESTINATION_BUSY_DELAY: Duration = Duration::from_millis(500);

impl Shard {
    /// Starts an effect, or records its result.
    pub(in crate::shard) fn run_effect(
        &mut self,
        at: TaskContext<'_>,
        task: &NewTask,
        task_result: Option<TaskResult>,
        ctx: &mut Ctx<Self>,
    ) {
        let TaskContext { id, key, executions, index } = at;
        let Some(caller) = self.caller_or_retry(id, &key.namespace_id, ctx) else { return };
        let Some((machine, run)) = self.machine(key).zip(executions.archetype_runs.get(index)) else {
            return self.batcher.immediate.finish(id);
        };
        let (namespace, origin) = (Arc::clone(&caller.namespace), self.origin(id));
        let mut env = Env { now: ctx.time_of_day(), namespace: &namespace, random: &mut self.random };
        match task_result {
            None => match machine.effect(&run.state, task, origin, &mut env) {
                Some(effect) => self.start_effect(id, key, effect, caller, ctx),
                None => self.batcher.immediate.finish(id),
            },
            Some(TaskResult::Effect(outcome)) => {
                if let Some(actor_type) = self.parts.archetypes.custom_name(key.archetype) {
                    count_effect(&namespace.name, actor_type, &outcome);
                }
                let verdict = machine.effect_ended(&run.state, task, outcome, &mut env);
                let after = once_stored(id, Immediate::finish);
                if self.apply_verdict(key, executions, index, verdict, after).is_some() {
                    self.batcher.immediate.finish(id);
                }
            }
            // The call failed with a retryable error.
            Some(TaskResult::Notified(_) | TaskResult::Started(_) | TaskResult::Delivered(_)) => {
                self.retry_task(id, ctx)
            }
        }
    }

    /// The origin of the message that a task sends.
    pub(super) fn origin(&self, task_id: i64) -> MessageOrigin {
        let delivered_below = self.batcher.immediate.first_message().unwrap_or(task_id);
        MessageOrigin { shard: self.parts.id.0, task_id, delivered_below }
    }

    /// Makes a task's call. Its result is [`TaskResult::Effect`], or [`TaskResult::Notified`] for a retryable error.
    pub(super) fn start_effect(
        &mut self,
        id: i64,
        key: &BusinessKey,
        effect: Effect,
        caller: Caller,
        ctx: &mut Ctx<Self>,
    ) {
        let workflow = |workflow_id: &str| Address::workflow(&key.namespace_id, workflow_id, "");
        let named = |execution: &Option<WorkflowExecution>| {
            workflow(execution.as_ref().map_or("", |execution| &execution.workflow_id))
        };
        let settings = || self.parts.namespaces.settings(&caller.namespace.name);
        match effect {
            Effect::Send { to, input } => {
                let response = |Acted(reply)| EffectResponse::Reply(reply);
                self.call_for_effect(id, caller, Address::current(to), Box::new(Act { input }), response, ctx);
            }
            Effect::StartActivity(mut request) => {
                settings().fill_activity_retries(&mut request.retry_policy);
                retry_policy::fill_defaults(request.retry_policy.get_or_insert_default(), &Default::default());
                let to = Address::current(BusinessKey::activity(&key.namespace_id, &request.activity_id));
                let act = Box::new(Act { input: Box::new(activity::Input::Start(request)) });
                self.call_for_effect(id, caller, to, act, |_: Acted| EffectResponse::Done, ctx);
            }
            Effect::StartWorkflow(mut request) => {
                settings().fill_workflow_retries(&mut request.retry_policy);
                let response = |started: ws::StartWorkflowExecutionResponse| {
                    EffectResponse::Started(started.first_execution_run_id)
                };
                self.call_for_effect(id, caller, workflow(&request.workflow_id), request, response, ctx);
            }
            Effect::SignalWorkflow(request) => {
                let response = |_: ws::SignalWorkflowExecutionResponse| EffectResponse::Done;
                self.call_for_effect(id, caller, named(&request.workflow_execution), request, response, ctx);
            }
            Effect::CancelWorkflow(request) => {
                let response = |_: ws::RequestCancelWorkflowExecutionResponse| EffectResponse::Done;
                self.call_for_effect(id, caller, named(&request.workflow_execution), request, response, ctx);
            }
            Effect::TerminateWorkflow(request) => {
                let response = |_: ws::TerminateWorkflowExecutionResponse| EffectResponse::Done;
                self.call_for_effect(id, caller, named(&request.workflow_execution), request, response, ctx);
            }
            Effect::DescribeWorkflow(request) => {
                let response = |described| EffectResponse::Described(Box::new(described));
                self.call_for_effect(id, caller, named(&request.execution), request, response, ctx);
            }
            Effect::Post(request) => self.post(id, key, request, ctx),
            Effect::Skip => self.result_callback(id, ctx)(TaskResult::Effect(Ok(EffectResponse::Skipped))),
        }
    }

    fn call_for_effect<Q: 'static, R: Send + 'static>(
        &self,
        id: i64,
        caller: Caller,
        to: Address,
        request: Q,
        response: fn(R) -> EffectResponse,
        ctx: &Ctx<Self>,
    ) where
        HistoryCall: From<Ask<Q, R>>,
    {
        let task_result = move |result: ServiceResult<R>| match result {
            Err(error) if is_transient(&error) => TaskResult::Notified(Err(error)),
            result => TaskResult::Effect(result.map(response)),
        };
        self.call(id, caller, to, request, task_result, ctx);
    }

    /// Makes an HTTP request, within its destination's concurrency limit and circuit breaker.
    fn post(&mut self, id: i64, key: &BusinessKey, request: HttpPost, ctx: &mut Ctx<Self>) {
        let (report_result, now) = (self.result_callback(id, ctx), ctx.now());
        let ticket = match self.parts.destinations.enter(&destination_of(key, &request.url), now) {
            CallAdmission::Go(ticket) => ticket,
            // Fail the attempt, because a pending task keeps the rows of all later tasks in the store.
            CallAdmission::Blocked(_) => {
                return report_result(TaskResult::Effect(Err(ServiceError::unavailable(
                    "the circuit breaker is open",
                ))));
            }
            CallAdmission::Full => return self.batcher.immediate.retry_at(id, now + DESTINATION_BUSY_DELAY),
        };
        let (sender, stopping) = (Arc::clone(&self.parts.callbacks), self.deliveries.stopping());
        let work = async move {
            let began = tokio::time::Instant::now();
            let result = tokio::select! {
                biased;
                result = sender.post(request) => result,
                // The next owner of the shard finds the task in the store.
                () = stopping => return,
            };
            ticket.done(result.as_ref().is_ok_and(|(status, _)| *status < 500), now + began.elapsed());
            let outcome: EffectOutcome = match result {
                Ok((status, body)) => Ok(EffectResponse::Http(status, body)),
                Err(Undelivered { text, retryable: true }) => Err(ServiceError::unavailable(text)),
                Err(Undelivered { text, retryable: false }) => Err(ServiceError::invalid_argument(text)),
            };
            report_result(TaskResult::Effect(outcome));
        };
        ctx.spawn_io(work, |()| ShardMsg::Answered);
    }
}

/// Whether a call may succeed later. During a rolling deployment, the target's node may not have its archetype yet.
pub(super) fn is_transient(error: &ServiceError) -> bool {
    error.kind.retry() == Retry::Yes || error.kind == ErrorKind::Unimplemented
}

/// Counts an effect of a user's archetype by its result.
fn count_effect(namespace: &str, actor_type: &str, outcome: &EffectOutcome) {
    let failed = matches!(outcome, Err(_) | Ok(EffectResponse::Skipped | EffectResponse::Http(300.., _)));
    let (namespace, actor_type, result) =
        (namespace.to_owned(), actor_type.to_owned(), if failed { "failed" } else { "done" });
    metrics::counter!("durable_actor_effects", "namespace" => namespace, "actor_type" => actor_type, "result" => result).increment(1);
}
