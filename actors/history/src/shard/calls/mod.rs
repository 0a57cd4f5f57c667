//! Calls to executions. [`Shard::handle_call`] dispatches every kind of call.

mod activity_tasks;
mod change;
pub(super) mod links;
mod maintenance;
mod other_workflows;
pub(super) mod poll_response;
pub(super) mod queries;
pub(super) mod reads;
mod reset;
mod start;
mod time_skipping;
mod update_callers;
pub(super) mod updates;
pub(super) mod watch;
mod with_start;
mod workflow_tasks;

use perdure_execution::workflow::calls::{
    cancel, delete, first_task, heartbeat, pause, pause_activity, reset_activity, reset_sticky, task_failed, terminate,
    unpause_activity, update_activity_options, update_options,
};
use perdure_kernel::Archetype;
use perdure_rpc::{HistoryCall, TaskType};
use perdure_runtime::Ctx;

pub(super) use self::activity_tasks::outcome_of;
use super::{Shard, context::CallContext};

impl Shard {
    /// Dispatches a call to its handler.
    pub(super) fn handle_call(&mut self, at: CallContext<'_>, call: HistoryCall, ctx: &mut Ctx<Self>) {
        use HistoryCall as C;
        match call {
            // From the server itself.
            C::RemoveRun(ask) => self.remove_run(at, ask, ctx),
            C::MendRun(ask) => self.repair_run(at, ask),
            C::DescribeShard(ask) => ask.reply.send(Ok(self.describe(ctx.now()))),
            C::TakeOver(ask) => ask.reply.send(Ok(())),
            C::AwaitHandOver(ask) => ask.reply.send(Ok(())),
            C::AwaitsWorker(ask) => self.report_whether_awaited(at, &ask.request, ask.reply),
            C::ReturnTask(ask) => self.task_returned(at, ask),

            // To a non-workflow execution.
            C::Act(ask) => self.act(at, ask, None, ctx),
            call if at.key.archetype == Archetype::ACTIVITY => self.call_activity(at, call, ctx),

            // These find or create a run.
            C::StartWorkflow(ask) => self.start_workflow(at, ask, ctx),
            C::SignalWithStart(ask) => self.signal_with_start(at, ask, ctx),
            C::UpdateWithStart(ask) => self.update_with_start(at, ask, ctx),
            C::StartChild(ask) => self.start_child_run(at, ask, ctx),

            // These address an existing run: from clients,
            C::Signal(ask) => self.signal(at, ask, ctx),
            C::RequestCancel(ask) => {
                self.change_without_result(at, ask, |run, request, env| cancel::decide(run, *request, env), ctx)
            }
            C::Terminate(ask) => {
                self.change_without_result(at, ask, |run, request, env| terminate::decide(run, *request, env), ctx)
            }
            C::Delete(ask) => self.change_without_result(at, ask, |run, _, env| Ok(delete::decide(run, env)), ctx),
            C::Pause(ask) => {
                self.change_without_result(at, ask, |run, request, env| pause::decide(run, *request, env), ctx)
            }
            C::Unpause(ask) => {
                self.change_without_result(at, ask, |run, request, env| pause::undo(run, *request, env), ctx)
            }
            C::UpdateOptions(ask) => {
                self.change(at, ask, |run, request, env| update_options::decide(run, *request, env), ctx);
            }
            C::ResetSticky(ask) => {
                self.change_without_result(at, ask, |run, _, env| reset_sticky::decide(run, env), ctx)
            }
            C::PauseActivity(ask) => {
                self.change_without_result(
                    at,
                    ask,
                    |run, request, env| pause_activity::decide(run, *request, env),
                    ctx,
                );
            }
            C::UnpauseActivity(ask) => {
                self.change_without_result(
                    at,
                    ask,
                    |run, request, env| unpause_activity::decide(run, &request, env),
                    ctx,
                );
            }
            C::ResetActivity(ask) => {
                self.change_without_result(
                    at,
                    ask,
                    |run, request, env| reset_activity::decide(run, &request, env),
                    ctx,
                );
            }
            C::UpdateActivityOptions(ask) => {
                self.change(at, ask, |run, request, env| update_activity_options::decide(run, &request, env), ctx);
            }
            C::Reset(ask) => self.begin_reset(at, ask, ctx),
            C::DescribeWorkflow(ask) => self.describe_workflow(at, ask, ctx),
            C::ReadHistory(ask) => self.read_history(at, ask, ctx),
            C::ReadHistoryReverse(ask) => self.read_history_reverse(at, ask, ctx),
            C::PollTimeSkipping(ask) => self.poll_time_skipping(at, ask, ctx),
            C::Query(ask) => self.query(at, ask, ctx),
            C::UpdateWorkflow(ask) => self.update_workflow(at, ask, ctx),
            C::PollUpdate(ask) => self.poll_update(at, ask, ctx),

            // from workers and for them,
            C::StartWorkflowTask(ask) => {
                self.parts.metrics.count_start(&ask.caller.namespace, TaskType::Workflow);
                self.start_task(at, ask, ctx);
            }
            C::WorkflowTaskCompleted(ask) => self.complete_task(at, ask, ctx),
            C::WorkflowTaskFailed(ask) => {
                self.change_without_result(
                    at,
                    ask,
                    |run, failed, env| task_failed::decide(run, &failed.token, failed.request, env),
                    ctx,
                );
            }
            C::StartQueryTask(ask) => self.start_query(at, ask, ctx),
            C::StartActivityTask(ask) => {
                self.parts.metrics.count_start(&ask.caller.namespace, TaskType::Activity);
                self.start_activity(at, ask, ctx);
            }
            C::ActivityOutcome(ask) => self.change_without_result(at, ask, activity_tasks::decide_outcome, ctx),
            C::ActivityHeartbeat(ask) => {
                self.change(
                    at,
                    ask,
                    |run, beat, env| {
                        heartbeat::decide(run, &beat.token, beat.request.details, &beat.request.identity, env)
                    },
                    ctx,
                );
            }

            // and from other workflows.
            C::FirstTask(ask) => self.change_without_result(at, ask, |run, _, env| first_task::decide(run, env), ctx),
            C::SignalExternal(ask) => self.change_without_result(at, ask, other_workflows::decide_signal, ctx),
            C::CancelExternal(ask) => self.change_without_result(at, ask, other_workflows::decide_cancel, ctx),
            C::ChildClosed(ask) => self.child_closed(at, ask, ctx),
            C::ParentClosed(ask) => self.change_without_result(at, ask, other_workflows::decide_parent_closed, ctx),
        }
    }
}
