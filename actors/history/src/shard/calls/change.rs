//! Turns a state machine's decision about a run into a commit and a response.

use std::sync::Arc;

use perdure_execution::{
    Env,
    workflow::{
        Decision, Durability, WorkflowState,
        calls::{signal, terminate},
        limits,
    },
};
use perdure_kernel::{Namespace, ServiceError, ServiceResult};
use perdure_proto::api::{enums::EventType, workflowservice as ws};
use perdure_rpc::{Ask, HistoryCall};
use perdure_runtime::{Ctx, Permit, Reply};

use super::links;
use crate::shard::{
    Shard,
    commit::AfterCommit,
    context::{CallContext, RunContext},
    saved_request::SavedRequest,
};

/// A decided request: its reply channel, and the request itself in case it must be retried.
pub(super) struct Decided<Q, R> {
    /// The namespace whose limits apply.
    pub(super) namespace: Arc<Namespace>,
    pub(super) saved_request: Option<SavedRequest<Q>>,
    pub(super) reply: Reply<ServiceResult<R>>,
    pub(super) permit: Option<Permit>,
}

impl Shard {
    /// Runs the state machine on a request whose response is empty.
    pub(super) fn change_without_result<Q, R>(
        &mut self,
        at: CallContext<'_>,
        ask: Ask<Q, R>,
        decide: impl FnOnce(&WorkflowState, Q, &mut Env<'_>) -> ServiceResult<Decision<()>>,
        ctx: &Ctx<Self>,
    ) where
        Q: Clone + 'static,
        R: Default + Send + 'static,
        HistoryCall: From<Ask<Q, R>>,
    {
        self.change_with(at, ask, decide, |()| R::default(), ctx);
    }

    /// Runs the state machine on a request and responds with its result.
    pub(super) fn change<Q, R>(
        &mut self,
        at: CallContext<'_>,
        ask: Ask<Q, R>,
        decide: impl FnOnce(&WorkflowState, Q, &mut Env<'_>) -> ServiceResult<Decision<R>>,
        ctx: &Ctx<Self>,
    ) where
        Q: Clone + 'static,
        R: Send + 'static,
        HistoryCall: From<Ask<Q, R>>,
    {
        self.change_with(at, ask, decide, |answer| answer, ctx);
    }

    /// Adds a signal. The response links to the signal's event.
    pub(super) fn signal(
        &mut self,
        at: CallContext<'_>,
        ask: Ask<Box<ws::SignalWorkflowExecutionRequest>, ws::SignalWorkflowExecutionResponse>,
        ctx: &Ctx<Self>,
    ) {
        let run_id = at.found.map_or("", |index| at.executions.runs[index].state.run_id());
        let (namespace, request_id) = (&ask.caller.namespace.name, &ask.request.request_id);
        let signaled = EventType::WorkflowExecutionSignaled;
        let link = Some(links::to_request(namespace, &at.key.business_id, run_id, request_id, signaled));
        self.change_with(
            at,
            ask,
            |run, request, env| signal::decide(run, signal::from_request(*request), false, env),
            |()| ws::SignalWorkflowExecutionResponse { link },
            ctx,
        );
    }

    /// Runs the state machine on a request and applies the decision.
    fn change_with<Q, R, A>(
        &mut self,
        at: CallContext<'_>,
        ask: Ask<Q, R>,
        decide: impl FnOnce(&WorkflowState, Q, &mut Env<'_>) -> ServiceResult<Decision<A>>,
        answer: impl FnOnce(A) -> R + 'static,
        ctx: &Ctx<Self>,
    ) where
        Q: Clone + 'static,
        R: Send + 'static,
        A: 'static,
        HistoryCall: From<Ask<Q, R>>,
    {
        let Some((target, Ask { caller, request, reply, permit })) = at.run_for(ask) else { return };
        let namespace = Arc::clone(&caller.namespace);
        let state = &target.executions.runs[target.index].state;
        let saved_request = self.saved_request(target.key, target.asked, &caller, &request);
        let mut env = Env { now: ctx.time_of_day(), namespace: &namespace, random: &mut self.random };
        let decision = decide(state, request, &mut env);
        self.apply_decision(target, decision, Decided { namespace, saved_request, reply, permit }, answer, ctx);
    }

    /// Commits a decision, if it changes anything, and responds. If the decision would make the run exceed its limits,
    /// the run is terminated instead.
    pub(super) fn apply_decision<Q, R, A>(
        &mut self,
        target: RunContext<'_>,
        decision: ServiceResult<Decision<A>>,
        decided: Decided<Q, R>,
        answer: impl FnOnce(A) -> R + 'static,
        ctx: &Ctx<Self>,
    ) where
        Q: 'static,
        R: Send + 'static,
        A: 'static,
        HistoryCall: From<Ask<Q, R>>,
    {
        let Decided { namespace, saved_request, reply, permit } = decided;
        let decision = match decision {
            Ok(decision) => decision,
            Err(error) => return reply.send(Err(error)),
        };
        let state = &target.executions.runs[target.index].state;
        let exceeded_limit = |transition| limits::exceeded(state, transition, &namespace.limits);
        if let Some(reason) = decision.transition.as_ref().and_then(exceeded_limit) {
            let refused = ServiceError::invalid_argument(reason);
            return self.terminate_for_limit(target, reason, refused, &namespace, reply, ctx);
        }
        let RunContext { key, executions, index, .. } = target;
        match decision.transition {
            None => self.respond_after_lease_check(reply, answer(decision.answer)),
            Some(transition) if transition.durability == Durability::InMemory => {
                self.change_in_memory(&mut executions.runs[index], transition, ctx);
                reply.send(Ok(answer(decision.answer)));
            }
            Some(transition) if transition.durability == Durability::WithNext => {
                executions.runs[index].take(transition, ctx.now());
                self.cache.remember_lazy(ctx.now(), key);
                reply.send(Ok(answer(decision.answer)));
            }
            Some(transition) => {
                let given = decision.answer;
                let after: AfterCommit = Box::new(move |shard, result, _| {
                    shard.respond_after_commit(saved_request, reply, permit, result.map(|()| answer(given)));
                });
                self.commit(key, executions, index, transition, after, ctx);
            }
        }
    }

    /// Terminates a run that would exceed its limits. The caller gets the error `refused`.
    pub(super) fn terminate_for_limit<R: Send + 'static>(
        &mut self,
        target: RunContext<'_>,
        reason: &'static str,
        refused: ServiceError,
        namespace: &Namespace,
        reply: Reply<ServiceResult<R>>,
        ctx: &Ctx<Self>,
    ) {
        let RunContext { key, executions, index, .. } = target;
        let mut env = Env { now: ctx.time_of_day(), namespace, random: &mut self.random };
        let transition = terminate::by_server(&executions.runs[index].state, reason, &mut env);
        let after: AfterCommit = Box::new(move |_, result, _| reply.send(result.and(Err(refused))));
        self.commit(key, executions, index, transition, after, ctx);
    }
}
