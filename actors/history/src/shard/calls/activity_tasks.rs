//! Workflow activities: task starts for pollers, and outcomes from workers.

use perdure_execution::{
    Env,
    workflow::{
        Decision, WorkflowState,
        calls::{activity_outcome, start_activity},
    },
};
use perdure_kernel::{ErrorKind, ServiceError, ServiceResult};
use perdure_proto::{api::workflowservice as ws, tokens};
use perdure_rpc::{
    Ask, TaskType,
    history::{ActivityOutcome, ActivityTaskStart, WithToken},
};
use perdure_runtime::Ctx;

use super::poll_response::activity_answer;
use crate::shard::{
    Shard,
    commit::AfterCommit,
    context::{CallContext, RunContext},
};

impl Shard {
    /// Starts an activity task for a poller.
    pub(super) fn start_activity(
        &mut self,
        at: CallContext<'_>,
        ask: Ask<Box<ActivityTaskStart>, Box<ws::PollActivityTaskQueueResponse>>,
        ctx: &Ctx<Self>,
    ) {
        let Some((target, Ask { caller, request, reply, .. })) = at.run_for(ask) else { return };
        let RunContext { key, executions, index, .. } = target;
        // The poll may have waited a long time, and the namespace's rules may have changed.
        let namespace = self.parts.namespaces.by_id(&key.namespace_id).unwrap_or(caller.namespace);
        let ActivityTaskStart { task, request_id, poll, .. } = *request;
        let state = &executions.runs[index].state;
        let request_id = self.start_id(state, TaskType::Activity, task.scheduled_event_id, &request_id);
        let mut env = Env { now: ctx.time_of_day(), namespace: &namespace, random: &mut self.random };
        let decision = start_activity::decide(state, &task, request_id, &poll, &mut env);
        let (transition, outcome) = match decision {
            Ok(decision) => (decision.transition, decision.answer),
            Err(error) => return reply.send(Err(error)),
        };
        let ended = || ServiceError::new(ErrorKind::StaleTask, "the activity has ended");
        let Some(transition) = transition else {
            let answer = activity_answer(&executions.runs[index].state, task.scheduled_event_id, &namespace);
            return reply.send(answer.map(Box::new).ok_or_else(ended));
        };
        let answer = match outcome {
            start_activity::StartResult::Started => {
                activity_answer(&transition.state, task.scheduled_event_id, &namespace)
            }
            start_activity::StartResult::Paused => None,
        };
        let after: AfterCommit = Box::new(move |_, result, _| {
            reply.send(result.and_then(|()| answer.map(Box::new).ok_or_else(ended)));
        });
        self.commit(key, executions, index, transition, after, ctx);
    }
}

/// Runs the state machine on an activity's outcome.
pub(super) fn decide_outcome(
    state: &WorkflowState,
    request: Box<WithToken<tokens::ActivityTask, ActivityOutcome>>,
    env: &mut Env<'_>,
) -> ServiceResult<Decision<()>> {
    let WithToken { token, request } = *request;
    let (outcome, reporter) = outcome_of(request);
    activity_outcome::decide(state, &token, outcome, reporter, env)
}

/// Converts a request to the state machine's outcome and reporter.
pub(in crate::shard) fn outcome_of(
    request: ActivityOutcome,
) -> (activity_outcome::AttemptOutcome, activity_outcome::Reporter) {
    let reporter = |identity, worker_version| activity_outcome::Reporter { identity, worker_version };
    match request {
        ActivityOutcome::Completed(done) => (
            activity_outcome::AttemptOutcome::Completed { result: done.result },
            reporter(done.identity, done.worker_version),
        ),
        ActivityOutcome::Failed(failed) => (
            activity_outcome::AttemptOutcome::Failed {
                failure: failed.failure.map(Box::new),
                last_heartbeat_details: failed.last_heartbeat_details,
            },
            reporter(failed.identity, failed.worker_version),
        ),
        ActivityOutcome::Canceled(canceled) => (
            activity_outcome::AttemptOutcome::Canceled { details: canceled.details },
            reporter(canceled.identity, canceled.worker_version),
        ),
    }
}
