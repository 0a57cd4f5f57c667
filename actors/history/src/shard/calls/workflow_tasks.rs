//! Workflow tasks: starts for pollers, and completions from workers.

use std::sync::Arc;

use perdure_execution::{
    Env,
    workflow::{
        Decision, Durability,
        calls::{self, start_task::Match, task_completed},
        commands::TargetNamespaces,
        limits,
    },
};
use perdure_kernel::{ErrorKind, Random, ServiceError, ServiceResult};
use perdure_proto::{
    api::{command::Command, enums::CommandType, workflowservice as ws},
    tokens,
};
use perdure_rpc::{
    Ask, QueueKind, TaskType,
    history::{QueryTaskStart, WithToken, WorkflowTaskStart},
};
use perdure_runtime::Ctx;

use super::{
    poll_response::{HistoryScope, TaskAnswer, activity_answer},
    queries::QueryResults,
};
use crate::shard::{
    Shard,
    context::{CallContext, RunContext},
};

type CompletedAsk = Ask<
    Box<WithToken<tokens::WorkflowTask, ws::RespondWorkflowTaskCompletedRequest>>,
    ws::RespondWorkflowTaskCompletedResponse,
>;

impl Shard {
    /// Completes a workflow task with the worker's commands.
    pub(in crate::shard) fn complete_task(&mut self, at: CallContext<'_>, ask: CompletedAsk, ctx: &mut Ctx<Self>) {
        let Some((target, Ask { caller, request, reply, permit })) = at.run_for(ask) else { return };
        let namespace = Arc::clone(&caller.namespace);
        let RunContext { key, executions, index, asked } = target;
        let saved_request = self.saved_request(key, asked, &caller, &request);
        let WithToken { token, request: mut completed } = *request;
        let query_results = std::mem::take(&mut completed.query_results);
        let run_key = executions.runs[index].state.key.clone();
        let mut env = Env { now: ctx.time_of_day(), namespace: &namespace, random: &mut self.random };
        let namespaces = Arc::clone(&self.parts.namespaces);
        let find = |name: &str| namespaces.by_name(name);
        let target_namespaces = TargetNamespaces::of(&completed.commands, &namespace.name, find);
        let commands: Vec<CommandType> = completed.commands.iter().map(Command::command_type).collect();
        let decision =
            task_completed::decide(&executions.runs[index].state, &token, completed, &target_namespaces, &mut env);
        let Decision { transition, mut answer } = match decision {
            Ok(decision) => decision,
            Err(error) => return reply.send(Err(error)),
        };
        let state = &executions.runs[index].state;
        if let Some(reason) = transition.as_ref().and_then(|to| limits::exceeded(state, to, &namespace.limits)) {
            let target = RunContext { key, executions, index, asked };
            let refused = ServiceError::invalid_argument(reason);
            return self.terminate_for_limit(target, reason, refused, &namespace, reply, ctx);
        }
        let in_memory = transition.as_ref().is_none_or(|transition| transition.durability == Durability::InMemory);
        match transition {
            Some(transition) if in_memory => self.change_in_memory(&mut executions.runs[index], transition, ctx),
            Some(transition) => self.commit(key, executions, index, transition, Box::new(|_, _, _| {}), ctx),
            None => {}
        }
        let run = &mut executions.runs[index];
        let answered = QueryResults::take_from(run, query_results);
        let eager = answer.eager_activities.iter().filter_map(|id| activity_answer(&run.state, *id, &namespace));
        let response = ws::RespondWorkflowTaskCompletedResponse {
            activity_tasks: eager.collect(),
            reset_history_event_id: answer.reset_history_event_id,
            ..Default::default()
        };
        let page_max = namespace.limits.history_page_size_max;
        let messages = std::mem::take(&mut answer.messages);
        let task = if answer.new_task {
            // The responding worker still has the workflow in memory, whether or not it keeps a cache.
            TaskAnswer::of_task(
                run,
                HistoryScope::ClockReport,
                messages,
                page_max,
                namespace.id.as_str(),
                self.random.next_u64(),
            )
        } else {
            None
        };
        let refused = answer.refused;
        let respond = {
            let run_key = run_key.clone();
            move |shard: &mut Self, result: ServiceResult<()>, ctx: &mut Ctx<Self>| {
                if let Err(error) = result {
                    return shard.respond_after_commit(saved_request, reply, permit, Err(error));
                }
                let _permit = permit;
                if let Some(refused) = refused {
                    return reply.send(Err(refused));
                }
                shard.parts.metrics.count_commands(&namespace, &commands);
                let Some(task) = task else { return reply.send(Ok(response)) };
                task.send(shard, &run_key, ctx, move |task| {
                    reply.send(task.map(|task| ws::RespondWorkflowTaskCompletedResponse {
                        workflow_task: Some(*task),
                        ..response
                    }));
                });
            }
        };
        if in_memory {
            answered.tell();
            respond(self, Ok(()), ctx);
            self.update_waiters.settle(executions, &self.parts, ctx);
            self.release_queries(&mut executions.runs[index], ctx);
            return;
        }
        self.batcher.after_last(Box::new(move |shard, result: ServiceResult<()>, ctx| {
            if result.is_ok() {
                answered.tell();
            } else if let Some(run) = shard.run_mut(&run_key) {
                answered.give_back(run);
            }
            respond(shard, result, ctx);
        }));
    }

    /// Starts a workflow task for a poller.
    pub(in crate::shard) fn start_task(
        &mut self,
        at: CallContext<'_>,
        ask: Ask<Box<WorkflowTaskStart>, Box<ws::PollWorkflowTaskQueueResponse>>,
        ctx: &mut Ctx<Self>,
    ) {
        let Some((target, Ask { caller, request, reply, .. })) = at.run_for(ask) else { return };
        let RunContext { key, executions, index, asked } = target;
        let namespace = Arc::clone(&caller.namespace);
        let sticky_queue = (request.queue.kind == QueueKind::Sticky).then_some(&*request.queue.name);
        let state = &executions.runs[index].state;
        let request_id = self.start_id(state, TaskType::Workflow, request.task.scheduled_event_id, &request.request_id);
        let matched = Match {
            scheduled_event_id: request.task.scheduled_event_id,
            attempt: request.task.attempt,
            stamp: request.task.stamp,
            request_id,
            sticky_queue,
        };
        let mut env = Env { now: ctx.time_of_day(), namespace: &namespace, random: &mut self.random };
        let decision = match calls::start_task::decide(state, matched, &request.poll, &mut env) {
            Ok(decision) => decision,
            Err(error) => return reply.send(Err(error)),
        };
        let exceeded_limit =
            |transition| limits::exceeded(&executions.runs[index].state, transition, &namespace.limits);
        if let Some(reason) = decision.transition.as_ref().and_then(exceeded_limit) {
            let target = RunContext { key, executions, index, asked };
            return self.terminate_for_limit(target, reason, task_has_ended(), &namespace, reply, ctx);
        }
        // Another shard owner may have offered the task, and that owner forgets it as soon as it starts.
        let offered_elsewhere = self.lifecycle.is_shared() && request.task.offered_before;
        let mut committing = false;
        match decision.transition {
            Some(transition) if transition.durability == Durability::InMemory => {
                self.change_in_memory(&mut executions.runs[index], transition, ctx);
            }
            Some(transition) => {
                let run = &mut executions.runs[index];
                // A task that matching has accepted may be the only copy: in a cluster, another node may have owned
                // this shard and deleted the row. The start must then be committed to prove that the lease is still
                // held.
                let has_row = |row: &i64| !self.lifecycle.is_shared() || self.batcher.immediate.get(*row).is_some();
                let row = run.task_row.filter(|row| !offered_elsewhere && has_row(row));
                run.kept_row = row.filter(|row| self.batcher.immediate.keep(*row));
                committing = run.kept_row.is_none();
                if committing {
                    self.commit(key, executions, index, transition, Box::new(|_, _, _| {}), ctx);
                } else {
                    // If the start is lost, the task's row still exists and the task is offered again.
                    run.take(transition, ctx.now());
                    self.cache.remember_lazy(ctx.now(), key);
                    self.arm_volatile_wake(run);
                }
            }
            None => {}
        }
        let needs = if sticky_queue.is_some() { HistoryScope::ClockReport } else { HistoryScope::Everything };
        let page_max = namespace.limits.history_page_size_max;
        let run = &mut executions.runs[index];
        let run_key = run.state.key.clone();
        let answer =
            TaskAnswer::of_task(run, needs, decision.answer, page_max, namespace.id.as_str(), self.random.next_u64());
        let send = move |shard: &mut Self, result: ServiceResult<()>, ctx: &mut Ctx<Self>| match (result, answer) {
            (Err(error), _) => reply.send(Err(error)),
            (Ok(()), Some(answer)) => answer.send(shard, &run_key, ctx, move |answer| reply.send(answer)),
            (Ok(()), None) => reply.send(Err(task_has_ended())),
        };
        if committing {
            self.batcher.after_last(Box::new(send));
        } else if offered_elsewhere {
            self.after_lease_check(Box::new(send), ctx);
        } else {
            send(self, Ok(()), ctx);
        }
    }

    /// Starts a direct query for a poller.
    pub(super) fn start_query(
        &self,
        at: CallContext<'_>,
        ask: Ask<QueryTaskStart, Box<ws::PollWorkflowTaskQueueResponse>>,
        ctx: &mut Ctx<Self>,
    ) {
        let Some((target, Ask { caller, request, reply, .. })) = at.run_for(ask) else { return };
        let run = &target.executions.runs[target.index];
        let needs = if request.sticky { HistoryScope::ClockReport } else { HistoryScope::Everything };
        let answer = TaskAnswer::of_query(run, needs, caller.namespace.limits.history_page_size_max);
        answer.send(self, &run.state.key, ctx, move |answer| reply.send(answer));
    }
}

/// The error that matching gets for a stale task.
fn task_has_ended() -> ServiceError {
    ServiceError::new(ErrorKind::StaleTask, "the workflow task has ended")
}
