//! Calls to a run from its parent, its children and other workflows.

use std::sync::Arc;

use perdure_execution::{
    Env,
    workflow::{
        Decision, NewRun, WorkflowState, calls,
        id_policy::{IdPolicies, Resolution, resolve},
        time_skipping::begins_ahead,
    },
};
use perdure_kernel::{ExecutionKey, ServiceError, ServiceResult};
use perdure_proto::api::{
    enums::{ParentClosePolicy, WorkflowIdConflictPolicy},
    workflowservice::RequestCancelWorkflowExecutionRequest,
};
use perdure_rpc::{
    Ask, HistoryCall,
    other_workflows::{ChildClosed, ChildStart, ExternalCancel, ExternalSignal, ParentClosed},
};
use perdure_runtime::Ctx;

use crate::shard::{
    Shard,
    context::CallContext,
    memory::job::{Job, Selector},
};

impl Shard {
    /// Starts a child, idempotently per request. The child's first workflow task waits for the parent.
    pub(in crate::shard) fn start_child_run(
        &mut self,
        at: CallContext<'_>,
        ask: Ask<Box<ChildStart>, String>,
        ctx: &Ctx<Self>,
    ) {
        let CallContext { key, executions, found, .. } = at;
        let Ask { caller, request, reply, permit } = ask;
        let namespace = Arc::clone(&caller.namespace);
        let mut env = Env { now: ctx.time_of_day(), namespace: &namespace, random: &mut self.random };
        let ChildStart {
            request,
            parent_namespace_id,
            parent_namespace,
            parent,
            initiated_event_id,
            root,
            time_skipping,
        } = *request;
        let policies = IdPolicies::normalised(
            request.workflow_id_reuse_policy,
            request.workflow_id_conflict_policy,
            WorkflowIdConflictPolicy::Fail,
        );
        let resolution = found.map(|index| {
            let state = &executions.runs[index].state;
            (index, resolve(state, policies, &request.request_id, &env))
        });
        let replaces = match resolution {
            None | Some((_, Ok(Resolution::Start))) => None,
            Some((_, Err(error))) => return reply.send(Err(error)),
            Some((index, Ok(Resolution::TerminateAndStart))) => Some(index),
            Some((index, Ok(Resolution::Repeat | Resolution::RepeatAttached | Resolution::UseExisting))) => {
                return self.respond_after_lease_check(reply, executions.runs[index].state.run_id().to_owned());
            }
        };
        let run_key = ExecutionKey { business: key.clone(), run_id: env.run_id().into() };
        // A child's start event carries the timeout even if it is zero.
        let no_run_timeout = request.workflow_run_timeout.filter(|timeout| timeout.seconds == 0 && timeout.nanos == 0);
        env.now = env.now + begins_ahead(time_skipping.as_ref());
        let mut new_run = NewRun::from_request(run_key.clone(), request, &env);
        new_run.start.time_skipping_state_propagation = time_skipping;
        new_run.start.workflow_run_timeout = new_run.start.workflow_run_timeout.or(no_run_timeout);
        new_run.held = true;
        new_run.start.parent_workflow_namespace = parent_namespace;
        new_run.start.parent_workflow_namespace_id = parent_namespace_id;
        new_run.start.parent_workflow_execution = Some(parent);
        new_run.start.parent_initiated_event_id = initiated_event_id;
        new_run.start.root_workflow_execution = Some(root);
        self.begin(key, executions, replaces, new_run, &namespace, ctx);
        self.batcher.after_last(Box::new(move |_, result: ServiceResult<()>, _| {
            let _permit = permit;
            reply.send(result.map(|()| run_key.run_id.to_string()));
        }));
    }

    /// Records that a child has closed with no successor run. If the parent was reset, the new run gets the call.
    pub(super) fn child_closed(&mut self, at: CallContext<'_>, ask: Ask<Box<ChildClosed>, ()>, ctx: &Ctx<Self>) {
        match at.found.and_then(|index| successor_by_reset(&at.executions.runs[index].state)) {
            Some(run_id) => {
                let job = Job::Call(HistoryCall::ChildClosed(ask));
                at.executions.waiting.push_front((Selector::Run(run_id), job));
            }
            None => self.change_without_result(at, ask, decide_child_closed, ctx),
        }
    }
}

/// The run that replaced a closed run through a reset. It inherits the closed run's children.
fn successor_by_reset(state: &WorkflowState) -> Option<Arc<str>> {
    let run_id = &state.volatile.run.reset_run_id;
    (!state.is_open() && !run_id.is_empty()).then(|| run_id.as_str().into())
}

pub(in crate::shard) fn decide_signal(
    state: &WorkflowState,
    call: Box<ExternalSignal>,
    env: &mut Env<'_>,
) -> ServiceResult<Decision<()>> {
    let ExternalSignal { request, from, child_only } = *call;
    calls::signal::from_workflow(state, calls::signal::from_request(request), from, child_only, env)
}

pub(in crate::shard) fn decide_cancel(
    state: &WorkflowState,
    call: Box<ExternalCancel>,
    env: &mut Env<'_>,
) -> ServiceResult<Decision<()>> {
    let ExternalCancel { request, from, initiated_event_id, child_only } = *call;
    calls::cancel::from_workflow(state, request, from, initiated_event_id, child_only, env)
}

fn decide_child_closed(
    state: &WorkflowState,
    call: Box<ChildClosed>,
    env: &mut Env<'_>,
) -> ServiceResult<Decision<()>> {
    let ChildClosed { initiated_event_id, child, first_run_id, close_event } = *call;
    calls::child_closed::decide(state, initiated_event_id, &child, &first_run_id, &close_event, env)
}

pub(in crate::shard) fn decide_parent_closed(
    state: &WorkflowState,
    call: ParentClosed,
    env: &mut Env<'_>,
) -> ServiceResult<Decision<()>> {
    let ParentClosed { first_run_id, parent, initiated_event_id, policy, identity } = call;
    let another = state.start.parent_initiated_event_id != initiated_event_id
        || (!first_run_id.is_empty() && state.first_run_id() != first_run_id);
    if another || !state.is_child_of(&parent) {
        return Err(ServiceError::not_found("workflow parent does not match"));
    }
    match policy {
        ParentClosePolicy::Terminate => calls::terminate::by_parent(state, &identity, env),
        ParentClosePolicy::RequestCancel => {
            let request = RequestCancelWorkflowExecutionRequest { identity, ..Default::default() };
            calls::cancel::from_workflow(state, request, parent, 0, true, env)
        }
        ParentClosePolicy::Abandon | ParentClosePolicy::Unspecified => {
            Err(ServiceError::internal("the parent close policy requires no action"))
        }
    }
}
