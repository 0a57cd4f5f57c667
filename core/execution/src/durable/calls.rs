//! The calls that an actor's effects make, and their results.

use std::time::Duration;

use bytes::Bytes;
use perdure_kernel::{NamespaceId, error::Retry, time::span_to_proto};
use perdure_proto::{
    api::{
        common::{ActivityType, Callback, Payload, Payloads, RetryPolicy, WorkflowExecution, WorkflowType, callback},
        enums::{ActivityIdConflictPolicy, ActivityIdReusePolicy, TaskQueueKind},
        failure::Failure,
        taskqueue::TaskQueue,
        workflowservice as ws,
    },
    peer::{ActorEffectResult, ActorInput, ActorReply, actor_effect_result::Result as Closed, actor_input::Input},
    records::{self, ActorEffect, ActorEffectKind as Kind, MessageOrigin, WorkflowNotice},
};
use prost::Message;
use serde_json::Value;

use super::{draft::ActorDraft, handler::Handler, key, state::ActorState};
use crate::{
    Env, activity,
    archetype::{Effect, EffectOutcome, EffectResponse, HttpPost},
    completion::Outcome,
};

/// Timeout of one attempt at an HTTP request.
const POST_TIMEOUT: Duration = Duration::from_secs(10);

/// The payload of a JSON document.
pub fn payload(json: Bytes) -> Payload {
    let metadata = [("encoding".to_owned(), Bytes::from_static(b"json/plain"))].into();
    Payload { metadata, data: json, ..Default::default() }
}

/// The call that an effect makes.
pub(super) fn call(run: &ActorState, effect: &ActorEffect, origin: MessageOrigin, env: &Env<'_>) -> Effect {
    let namespace = env.namespace.name.clone();
    let request_id = format!("actor-{}-{}", run.key.run_id, effect.id);
    let identity = format!("actor:{}/{}", run.record.actor_type, run.key.business.business_id);
    let input = || Some(Payloads { payloads: vec![payload(effect.input.clone())] });
    let queue = || {
        Some(TaskQueue { name: effect.task_queue.clone(), kind: TaskQueueKind::Normal.into(), ..Default::default() })
    };
    let workflow = || Some(WorkflowExecution { workflow_id: effect.target.clone(), run_id: String::new() });
    let completion_callbacks = effect.tag.iter().map(|_| watch(run, effect.id)).collect();
    match effect.kind() {
        Kind::Send => Effect::Send {
            to: key(&env.namespace.id, &effect.name, &effect.target),
            input: Box::new(ActorInput {
                input: Some(Input::Message(effect.input.clone())),
                origin: Some(origin),
                wants_reply: effect.tag.is_some(),
                ..Default::default()
            }),
        },
        Kind::StartWorkflow => Effect::StartWorkflow(Box::new(ws::StartWorkflowExecutionRequest {
            namespace,
            workflow_id: effect.target.clone(),
            workflow_type: Some(WorkflowType { name: effect.name.clone() }),
            task_queue: queue(),
            input: input(),
            identity,
            request_id,
            completion_callbacks,
            ..Default::default()
        })),
        Kind::SignalWorkflow => Effect::SignalWorkflow(Box::new(ws::SignalWorkflowExecutionRequest {
            namespace,
            workflow_execution: workflow(),
            signal_name: effect.name.clone(),
            input: input(),
            identity,
            request_id,
            ..Default::default()
        })),
        Kind::CancelWorkflow => Effect::CancelWorkflow(Box::new(ws::RequestCancelWorkflowExecutionRequest {
            namespace,
            workflow_execution: workflow(),
            identity,
            request_id,
            ..Default::default()
        })),
        Kind::RunActivity => {
            let limited = RetryPolicy { maximum_attempts: effect.attempts_max, ..Default::default() };
            let mut request = ws::StartActivityExecutionRequest {
                namespace,
                activity_id: request_id.clone(),
                activity_type: Some(ActivityType { name: effect.name.clone() }),
                task_queue: queue(),
                input: input(),
                start_to_close_timeout: Some(span_to_proto(Duration::from_nanos(effect.timeout.unsigned_abs()))),
                retry_policy: (effect.attempts_max > 0).then_some(limited),
                id_reuse_policy: ActivityIdReusePolicy::RejectDuplicate.into(),
                id_conflict_policy: ActivityIdConflictPolicy::Fail.into(),
                identity,
                request_id,
                completion_callbacks,
                ..Default::default()
            };
            activity::fill_timeouts(&mut request).map_or(Effect::Skip, |()| Effect::StartActivity(Box::new(request)))
        }
        // The operator may have withdrawn the address since the handler ran.
        Kind::Post if env.limits().callback_addresses.check(&effect.target).is_err() => Effect::Skip,
        Kind::Post => Effect::Post(HttpPost {
            url: effect.target.clone(),
            idempotency_key: request_id,
            body: effect.input.clone(),
            timeout: POST_TIMEOUT,
        }),
        Kind::Unspecified => Effect::Skip,
    }
}

/// The completion callback that reports a workflow's or activity's result to the effect that started it.
fn watch(run: &ActorState, effect_id: i64) -> Callback {
    let actor = records::ExecutionRef {
        namespace_id: run.key.business.namespace_id.to_string(),
        archetype: run.key.business.archetype.0.into(),
        business_id: run.key.business.business_id.to_string(),
        run_id: run.key.run_id.to_string(),
    };
    let data = records::ScheduleWatch { schedule: Some(actor), action_id: effect_id }.encode_to_vec().into();
    Callback { variant: Some(callback::Variant::Internal(callback::Internal { data })), ..Default::default() }
}

/// Applies the outcome of an effect's call.
pub(super) fn ended(draft: &mut ActorDraft<'_, '_>, effect: &ActorEffect, outcome: EffectOutcome, handler: Handler) {
    let has_result = effect.tag.is_some() && matches!(effect.kind(), Kind::StartWorkflow | Kind::RunActivity);
    let result = match outcome {
        Err(error) if error.kind.retry() == Retry::Yes => {
            return draft.retry(effect.id, error.message.into_owned(), handler);
        }
        Err(error) => Err(error.message.into_owned()),
        Ok(EffectResponse::Skipped) => Err("this server does not allow the effect".to_owned()),
        Ok(EffectResponse::Http(200..300, body)) => {
            Ok(value(&body).unwrap_or_else(|_| String::from_utf8_lossy(&body).into()))
        }
        Ok(EffectResponse::Http(status @ (408 | 429 | 500..), _)) => {
            return draft.retry(effect.id, format!("status {status}"), handler);
        }
        Ok(EffectResponse::Http(status, _)) => Err(format!("status {status}")),
        Ok(_) if has_result => return draft.await_result(effect.id),
        Ok(EffectResponse::Reply(reply)) => {
            reply.downcast_ref::<ActorReply>().map_or(Ok(Value::Null), |reply| value(&reply.reply))
        }
        Ok(EffectResponse::Done | EffectResponse::Started(_) | EffectResponse::Described(_)) => Ok(Value::Null),
    };
    draft.finish(effect.id, result, handler);
}

/// The result that a completion callback reported.
pub(super) fn result(result: &ActorEffectResult) -> Result<Value, String> {
    match &result.result {
        Some(Closed::Value(json)) => value(json),
        Some(Closed::Failure(text)) => Err(text.clone()),
        None => Ok(Value::Null),
    }
}

/// Parses JSON. No bytes are `null`.
fn value(json: &[u8]) -> Result<Value, String> {
    if json.is_empty() {
        return Ok(Value::Null);
    }
    serde_json::from_slice(json).map_err(|error| format!("the result is not JSON: {error}"))
}

/// The input that reports the close of a workflow or activity to the effect that started it.
pub fn result_input(effect_id: i64, outcome: Outcome) -> ActorInput {
    let result = match outcome {
        Outcome::Succeeded(payload) => Closed::Value(payload.unwrap_or_default().data),
        Outcome::Failed(failure) | Outcome::Canceled(failure) => Closed::Failure(failure_text(&failure)),
    };
    ActorInput {
        input: Some(Input::Result(ActorEffectResult { effect_id, result: Some(result) })),
        ..Default::default()
    }
}

/// The messages of a failure and of its causes.
fn failure_text(failure: &Failure) -> String {
    let chain = std::iter::successors(Some(failure), |failure| failure.cause.as_deref());
    chain.map(|failure| failure.message.as_str()).collect::<Vec<_>>().join(": ")
}

/// The call that delivers a workflow's start or close to a subscriber.
pub fn notice_effect(namespace: &NamespaceId, notice: WorkflowNotice, origin: MessageOrigin) -> Effect {
    let to = key(namespace, &notice.actor_type, &notice.actor_id);
    let input = ActorInput { input: Some(Input::Notice(notice)), origin: Some(origin), ..Default::default() };
    Effect::Send { to, input: Box::new(input) }
}
