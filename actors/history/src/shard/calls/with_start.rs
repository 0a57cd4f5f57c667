//! Update-with-start: updates the id's current run, or a run that the same request starts.

use std::sync::Arc;

use perdure_execution::{
    Env,
    workflow::{
        NewRun, UpdateStatus,
        calls::update,
        id_policy::{IdPolicies, Resolution, resolve},
    },
};
use perdure_kernel::{BusinessKey, ExecutionKey, ServiceError, ServiceResult};
use perdure_proto::api::{
    enums::{WorkflowExecutionStatus, WorkflowIdConflictPolicy},
    workflowservice as ws,
};
use perdure_runtime::Ctx;

use super::{
    links,
    update_callers::{UpdateCaller, WithStartAsk},
};
use crate::shard::{Shard, context::CallContext, memory::executions::Executions};

impl Shard {
    pub(in crate::shard) fn update_with_start(&mut self, at: CallContext<'_>, ask: WithStartAsk, ctx: &mut Ctx<Self>) {
        let CallContext { key, executions, found, .. } = at;
        let namespace = Arc::clone(&ask.caller.namespace);
        let request = &ask.request;
        let policies = IdPolicies::normalised(
            request.start.workflow_id_reuse_policy,
            request.start.workflow_id_conflict_policy,
            WorkflowIdConflictPolicy::Fail,
        );
        if let Some(index) = found {
            let state = &executions.runs[index].state;
            let standing = state.find_update(update::id_of(&request.update));
            let answered = matches!(standing, UpdateStatus::Completed { .. });
            let joins = state.is_open()
                && (standing != UpdateStatus::Unknown
                    || request.start.request_id == state.volatile.run.create_request_id
                    || policies.conflict == WorkflowIdConflictPolicy::UseExisting);
            if answered || joins {
                let start = Box::new(ws::StartWorkflowExecutionResponse {
                    run_id: state.run_id().to_owned(),
                    status: state.status().into(),
                    link: (!answered).then(|| links::to_start(&namespace.name, state.workflow_id(), state.run_id())),
                    ..Default::default()
                });
                return self.update_existing(key, executions, index, UpdateCaller::WithStart { ask, start }, ctx);
            }
        }
        let start_failed = |ask: WithStartAsk, error: ServiceError| {
            ask.refuse(ServiceError::multi_operation(vec![Some(error), Some(ServiceError::operation_aborted())]));
        };
        let mut env = Env { now: ctx.time_of_day(), namespace: &namespace, random: &mut self.random };
        let resolution = match found {
            None => Ok(Resolution::Start),
            Some(index) => resolve(&executions.runs[index].state, policies, &request.start.request_id, &env),
        };
        let replaces = match resolution {
            Err(error) => return start_failed(ask, error),
            Ok(Resolution::Start) => None,
            Ok(Resolution::TerminateAndStart) => found,
            Ok(Resolution::Repeat | Resolution::RepeatAttached | Resolution::UseExisting) => {
                return start_failed(ask, ServiceError::unavailable("Workflow was not started: StartDeduped"));
            }
        };
        let run_key = ExecutionKey { business: key.clone(), run_id: env.run_id().into() };
        let mut new_run = NewRun::from_request(run_key.clone(), request.start.clone(), &env);
        new_run.update.clone_from(&request.update.request);
        let start = Box::new(ws::StartWorkflowExecutionResponse {
            run_id: run_key.run_id.to_string(),
            first_execution_run_id: run_key.run_id.to_string(),
            started: true,
            status: WorkflowExecutionStatus::Running.into(),
            link: Some(links::to_start(&namespace.name, &key.business_id, &run_key.run_id)),
            ..Default::default()
        });
        self.begin(key, executions, replaces, new_run, &namespace, ctx);
        if let Some(index) = executions.current_position() {
            self.update_waiters.wait(executions, index, UpdateCaller::WithStart { ask, start }, &self.parts, ctx);
        }
    }

    fn update_existing(
        &mut self,
        key: &BusinessKey,
        executions: &mut Executions,
        index: usize,
        asked: UpdateCaller,
        ctx: &mut Ctx<Self>,
    ) {
        if let UpdateCaller::WithStart { ask, .. } = &asked
            && executions.runs[index].state.is_open()
        {
            let namespace = Arc::clone(&ask.caller.namespace);
            let mut env = Env { now: ctx.time_of_day(), namespace: &namespace, random: &mut self.random };
            let decision: ServiceResult<_> =
                update::decide(&executions.runs[index].state, &ask.request.update, &mut env);
            match decision {
                Ok(decision) => self.admit(key, executions, index, decision.transition, ctx),
                Err(error) => return asked.refuse(error),
            }
        }
        self.update_waiters.wait(executions, index, asked, &self.parts, ctx);
    }
}
