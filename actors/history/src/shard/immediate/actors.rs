//! What workflows and activities tell durable actors: notices for subscribers, and results for effects.

use perdure_execution::{
    durable,
    workflow::{CallbackId, callbacks::CallbackResult},
};
use perdure_kernel::{ExecutionKey, ServiceResult};
use perdure_proto::{
    peer::ActorReply,
    records::{ImmediateTask, immediate_task::Task},
};
use perdure_runtime::Ctx;

use super::{TaskContext, effect::is_transient};
use crate::shard::{Shard, batcher::immediate::execution_key, memory::job::TaskResult, message::ShardMsg};

impl Shard {
    /// Sends a notice to its subscriber. The task holds all of it, so the workflow may already be deleted.
    pub(in crate::shard) fn send_notice(&mut self, id: i64, ctx: &mut Ctx<Self>) {
        let Some(ImmediateTask { execution: Some(workflow), task: Some(Task::Effect(task)), .. }) =
            self.batcher.immediate.get(id)
        else {
            return;
        };
        let (key, Some(notice)) = (execution_key(workflow).business, task.notice.clone()) else { return };
        let Some(caller) = self.caller_or_retry(id, &key.namespace_id, ctx) else { return };
        self.start_effect(id, &key, durable::notice_effect(&key.namespace_id, notice, self.origin(id)), caller, ctx);
    }

    /// Finishes a notice's task, or retries it.
    pub(in crate::shard) fn notice_ended(&mut self, id: i64, task_result: TaskResult, ctx: &Ctx<Self>) {
        let TaskResult::Effect(outcome) = task_result else { return self.retry_task(id, ctx) };
        if let Err(error) = outcome {
            tracing::error!(shard = %self.parts.id, %error, throttled = true, "a subscriber rejected a workflow event");
        }
        self.batcher.immediate.finish(id);
    }

    /// Reports a run's result to the actor whose effect started it. The response is handled like that of any callback.
    pub(super) fn notify_actor(
        &mut self,
        at: &TaskContext<'_>,
        callback: CallbackId,
        actor: ExecutionKey,
        effect_id: i64,
        ctx: &mut Ctx<Self>,
    ) {
        let Some(caller) = self.caller_or_retry(at.id, &actor.business.namespace_id, ctx) else { return };
        let Some(source) = at.completion_source(&caller.namespace.name) else {
            return self.batcher.immediate.finish(at.id);
        };
        let (store, shard, history) = (self.parts.store.clone(), self.parts.id, self.parts.history.clone());
        let (report_result, stopping) = (self.result_callback(at.id, ctx), self.deliveries.stopping());
        let deliver = async move {
            let Some(completion) = source.read(&callback, &caller.namespace.name, &store, shard).await else {
                return CallbackResult::Retry("the run's result cannot be read".to_owned());
            };
            let input = durable::result_input(effect_id, completion.outcome);
            let result: ServiceResult<ActorReply> = history.act(actor.into(), caller, input, None).await;
            match result {
                Ok(_) => CallbackResult::Succeeded,
                Err(error) if is_transient(&error) => CallbackResult::Retry(error.message.into_owned()),
                Err(error) => CallbackResult::Failed(error.message.into_owned()),
            }
        };
        let work = async move {
            tokio::select! {
                biased;
                result = deliver => report_result(TaskResult::Delivered(result)),
                // The next owner of the shard finds the task in the store.
                () = stopping => {}
            }
        };
        ctx.spawn_io(Box::pin(work), |()| ShardMsg::Answered);
    }
}
