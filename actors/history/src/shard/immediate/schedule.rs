//! A schedule's actions on the workflows that it starts, and their close notifications back to the schedule.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use perdure_execution::{
    Env,
    archetype::Transition,
    schedule::{Input, RequestOutcome, ScheduleRequest, ScheduleState, closing, refusal},
    workflow::callbacks::CallbackResult,
};
use perdure_kernel::{ErrorKind, ServiceError, ServiceResult, Timestamp, error::Retry};
use perdure_proto::{
    api::{common::WorkflowExecution, enums::WorkflowExecutionStatus, workflowservice as ws},
    records,
};
use perdure_rpc::{
    Address, Ask, Caller,
    history::{Act, Acted},
};
use perdure_runtime::Ctx;
use prost::Message;

use super::TaskContext;
use crate::shard::{Shard, batcher::immediate::execution_key, memory::job::TaskResult, message::ShardMsg};

/// How long after a run closes its notification may still be in flight to the schedule.
const REPORT_TIMEOUT: Duration = Duration::from_secs(60);

impl Shard {
    /// Starts a schedule's action, or records its result.
    pub(in crate::shard) fn run_schedule_task(
        &mut self,
        at: TaskContext<'_>,
        task: &records::ScheduleTask,
        task_result: Option<TaskResult>,
        ctx: &Ctx<Self>,
    ) {
        let TaskContext { id, key, executions, index } = at;
        let Some(caller) = self.caller_or_retry(id, &key.namespace_id, ctx) else { return };
        let namespace = Arc::clone(&caller.namespace);
        let run = executions.archetype_runs.get(index).and_then(|run| run.state.downcast_ref::<ScheduleState>());
        let Some(schedule) = run else { return self.batcher.immediate.finish(id) };
        let outcome = match task_result {
            None => match schedule.next_request(task, &namespace, ctx.time_of_day()) {
                Some(ScheduleRequest::Late) => Some(RequestOutcome::Late),
                Some(schedule_request) => return self.send_schedule_request(id, schedule_request, caller, ctx),
                None => None,
            },
            Some(TaskResult::Started(result)) => match refusal(result) {
                Some(outcome) => Some(outcome),
                None => return self.retry_task(id, ctx),
            },
            Some(TaskResult::Notified(Err(error))) if error.kind.retry() == Retry::Yes => {
                return self.retry_task(id, ctx);
            }
            Some(TaskResult::Notified(Err(_))) if task.kind() == records::ScheduleTaskKind::Check => {
                Some(RequestOutcome::Gone)
            }
            // A workflow that has already closed sends its own notification.
            Some(TaskResult::Notified(_) | TaskResult::Delivered(_)) => None,
        };
        let mut env = Env { now: ctx.time_of_day(), namespace: &namespace, random: &mut self.random };
        let transition = outcome.and_then(|outcome| schedule.on_outcome(task.action_id, outcome, &mut env));
        self.record_in_archetype_run(TaskContext { id, key, executions, index }, transition.map(Transition::erase));
    }

    fn send_schedule_request(&self, id: i64, schedule_request: ScheduleRequest, caller: Caller, ctx: &Ctx<Self>) {
        let namespace = caller.namespace.id.clone();
        let to = |workflow_id: &str| Address::workflow(&namespace, workflow_id, "");
        let named = |execution: &Option<WorkflowExecution>| {
            to(execution.as_ref().map_or("", |execution| &execution.workflow_id))
        };
        match schedule_request {
            ScheduleRequest::Start(mut request) => {
                self.parts.namespaces.settings(&caller.namespace.name).fill_workflow_retries(&mut request.retry_policy);
                let task_result = |result: ServiceResult<ws::StartWorkflowExecutionResponse>| {
                    TaskResult::Started(result.map(|started| started.first_execution_run_id))
                };
                self.call(id, caller, to(&request.workflow_id), request, task_result, ctx);
            }
            ScheduleRequest::Cancel(request) => {
                let task_result = |result: ServiceResult<ws::RequestCancelWorkflowExecutionResponse>| {
                    TaskResult::Notified(result.map(|_| ()))
                };
                self.call(id, caller, named(&request.workflow_execution), request, task_result, ctx);
            }
            ScheduleRequest::Terminate(request) => {
                let task_result = |result: ServiceResult<ws::TerminateWorkflowExecutionResponse>| {
                    TaskResult::Notified(result.map(|_| ()))
                };
                self.call(id, caller, named(&request.workflow_execution), request, task_result, ctx);
            }
            ScheduleRequest::Check(first) => {
                let request = ws::DescribeWorkflowExecutionRequest {
                    namespace: caller.namespace.name.clone(),
                    execution: Some(WorkflowExecution { run_id: String::new(), ..first.clone() }),
                };
                let (target, now) = (to(&first.workflow_id), ctx.time_of_day());
                let task_result = move |result| TaskResult::Notified(require_running(result, &first.run_id, now));
                self.call(id, caller, target, request, task_result, ctx);
            }
            ScheduleRequest::Late => {}
        }
    }

    /// Notifies a schedule that one of its workflows has closed. The response is handled like that of any callback.
    pub(in crate::shard) fn notify_schedule(&mut self, at: &TaskContext<'_>, watch: Bytes, ctx: &mut Ctx<Self>) {
        let id = at.id;
        let (Ok(watch), Some(run)) = (records::ScheduleWatch::decode(watch), at.executions.runs.get(at.index)) else {
            return self.batcher.immediate.finish(id);
        };
        let Some(schedule) = watch.schedule.as_ref().map(execution_key) else {
            return self.batcher.immediate.finish(id);
        };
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

/// Succeeds if the chain of runs that began with `first_run_id` is still running, and returns `NotFound` otherwise. A
/// chain that has just closed also succeeds, because its close notification may still be in flight.
fn require_running(
    result: ServiceResult<ws::DescribeWorkflowExecutionResponse>,
    first_run_id: &str,
    now: Timestamp,
) -> ServiceResult<()> {
    let gone = || Err(ServiceError::new(ErrorKind::NotFound, "the workflow does not run any more"));
    let Some(info) = result?.workflow_execution_info else { return gone() };
    if info.first_run_id != first_run_id {
        return gone();
    }
    let runs = matches!(info.status(), WorkflowExecutionStatus::Running | WorkflowExecutionStatus::Paused);
    let ended = info.close_time.as_ref().map(Timestamp::from_proto).unwrap_or_default();
    if runs || ended + REPORT_TIMEOUT > now { Ok(()) } else { gone() }
}
