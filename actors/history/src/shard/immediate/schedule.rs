//! Close notifications from workflows to the schedules that started them.

use perdure_execution::{
    schedule::{Input, closing},
    workflow::callbacks::CallbackResult,
};
use perdure_kernel::{ExecutionKey, ServiceResult, error::Retry};
use perdure_proto::records;
use perdure_rpc::{
    Ask,
    history::{Act, Acted},
};
use perdure_runtime::Ctx;

use super::TaskContext;
use crate::shard::{Shard, memory::job::TaskResult, message::ShardMsg};

impl Shard {
    /// Notifies a schedule that one of its workflows has closed. The response is handled like that of any callback.
    pub(in crate::shard) fn notify_schedule(
        &mut self,
        at: &TaskContext<'_>,
        schedule: ExecutionKey,
        watch: records::ScheduleWatch,
        ctx: &mut Ctx<Self>,
    ) {
        let id = at.id;
        let Some(run) = at.executions.runs.get(at.index) else { return self.batcher.immediate.finish(id) };
        let Some(caller) = self.caller_or_retry(id, &schedule.business.namespace_id, ctx) else { return };
        let close_event = run.state.record.close_event_id;
        let (close, key) = (run.events(close_event, close_event + 1), run.state.key.clone());
        let first_run_id = run.state.first_run_id().to_owned();
        let (store, shard, history) = (self.parts.store.clone(), self.parts.id, self.parts.history.clone());
        let report_result = self.result_callback(id, ctx);
        let on_response = move |delivery| report_result(TaskResult::Delivered(delivery));
        let work = async move {
            let events = match close.read(&store, shard, &key).await {
                Ok(events) => events,
                Err(error) => return on_response(CallbackResult::Retry(error.to_string())),
            };
            let Some(closed) = events.first().and_then(|close| closing(&watch, &first_run_id, close)) else {
                return on_response(CallbackResult::Failed("the run has no end".to_owned()));
            };
            let act = Act { input: Box::new(Input::Closed(Box::new(closed))) };
            let ask = Ask::with_callback(caller, Box::new(act), move |result: ServiceResult<Acted>| {
                on_response(delivery(result.map(|_| ())));
            });
            history.send(schedule.into(), ask.into());
        };
        ctx.spawn_io(work, |()| ShardMsg::Answered);
    }
}

fn delivery(result: ServiceResult<()>) -> CallbackResult {
    match result {
        Err(error) if error.kind.retry() == Retry::Yes => CallbackResult::Retry(error.message.into_owned()),
        // A deleted schedule needs no notification.
        Ok(()) | Err(_) => CallbackResult::Succeeded,
    }
}
