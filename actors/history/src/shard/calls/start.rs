//! Starting runs.

use std::sync::Arc;

use perdure_execution::{
    Env,
    workflow::{
        NewRun, Signal, WorkflowState,
        calls::{
            attach::{self, Attachment},
            signal, terminate,
        },
        id_policy::{IdPolicies, Resolution, continues_start, resolve},
    },
};
use perdure_kernel::{BusinessKey, ExecutionKey, Namespace, Random, ServiceResult};
use perdure_proto::api::{
    enums::{EventType, WorkflowExecutionStatus, WorkflowIdConflictPolicy},
    history::WorkflowExecutionSignaledEventAttributes,
    workflow::OnConflictOptions,
    workflowservice as ws,
};
use perdure_rpc::Ask;
use perdure_runtime::Ctx;

use super::{
    change::Decided,
    links,
    poll_response::{HistoryScope, TaskAnswer},
};
use crate::shard::{
    Shard,
    commit::AfterCommit,
    context::{CallContext, RunContext},
    memory::{executions::Executions, run::Run},
};

type StartAsk = Ask<Box<ws::StartWorkflowExecutionRequest>, ws::StartWorkflowExecutionResponse>;
type SignalWithStartAsk =
    Ask<Box<ws::SignalWithStartWorkflowExecutionRequest>, ws::SignalWithStartWorkflowExecutionResponse>;

impl Shard {
    pub(in crate::shard) fn start_workflow(&mut self, at: CallContext<'_>, ask: StartAsk, ctx: &mut Ctx<Self>) {
        let CallContext { key, executions, found, asked } = at;
        let Ask { caller, request, reply, permit } = ask;
        let namespace = Arc::clone(&caller.namespace);
        let current = found.map(|index| &executions.runs[index].state);
        if let Some(current) = current.filter(|current| continues_start(current, &request.request_id)) {
            return self.respond_after_lease_check(reply, started_before(current, current.first_run_id(), &namespace));
        }
        let saved_request = self.saved_request(key, asked, &caller, &request);
        let mut env = Env { now: ctx.time_of_day(), namespace: &namespace, random: &mut self.random };
        let policies = IdPolicies::normalised(
            request.workflow_id_reuse_policy,
            request.workflow_id_conflict_policy,
            WorkflowIdConflictPolicy::Fail,
        );
        let resolution = match found {
            None => Ok(Resolution::Start),
            Some(index) => resolve(&executions.runs[index].state, policies, &request.request_id, &env),
        };
        let existing = |started: bool| {
            let state = &executions.runs[found.unwrap_or_default()].state;
            ws::StartWorkflowExecutionResponse { started, ..started_before(state, state.run_id(), &namespace) }
        };
        let attached = || {
            let state = &executions.runs[found.unwrap_or_default()].state;
            let event_type = EventType::WorkflowExecutionOptionsUpdated;
            let (id, run_id) = (state.workflow_id(), state.run_id());
            let link = links::to_request(&namespace.name, id, run_id, &request.request_id, event_type);
            ws::StartWorkflowExecutionResponse { link: Some(link), ..existing(false) }
        };
        let replaces = match resolution {
            Err(error) => return reply.send(Err(error)),
            Ok(Resolution::Repeat) => {
                let (answer, run) = (existing(true), &executions.runs[found.unwrap_or_default()]);
                let asks = request.request_eager_execution && namespace.limits.eager_workflow_start;
                let task = if asks && has_first_task(&run.state) {
                    eager_task(run, &namespace, self.random.next_u64())
                } else {
                    None
                };
                let Some(task) = task else { return self.respond_after_lease_check(reply, answer) };
                let run_key = run.state.key.clone();
                let send: AfterCommit = Box::new(move |shard, checked, ctx| match checked {
                    Ok(()) => task.send(shard, &run_key, ctx, |task| reply.send(Ok(with_task(answer, task)))),
                    Err(error) => reply.send(Err(error)),
                });
                return self.after_lease_check(send, ctx);
            }
            Ok(Resolution::RepeatAttached) => return self.respond_after_lease_check(reply, attached()),
            Ok(Resolution::UseExisting) => {
                let index = found.unwrap_or_default();
                let Some(options) = request.on_conflict_options else {
                    return self.respond_after_lease_check(reply, existing(false));
                };
                let answer = if options.attach_request_id { attached() } else { existing(false) };
                let attachment = attachment(*request, options);
                let decision = attach::decide(&executions.runs[index].state, attachment, &mut env);
                let target = RunContext { key, executions, index, asked };
                let decided = Decided { namespace: Arc::clone(&namespace), saved_request, reply, permit };
                return self.apply_decision(target, decision, decided, move |()| answer, ctx);
            }
            Ok(Resolution::Start) => None,
            Ok(Resolution::TerminateAndStart) => found,
        };
        let run_key = ExecutionKey { business: key.clone(), run_id: env.run_id().into() };
        let new_run = NewRun::from_request(run_key.clone(), *request, &env);
        let response = ws::StartWorkflowExecutionResponse {
            run_id: run_key.run_id.to_string(),
            first_execution_run_id: run_key.run_id.to_string(),
            started: true,
            status: WorkflowExecutionStatus::Running.into(),
            link: Some(links::to_start(&namespace.name, &key.business_id, &run_key.run_id)),
            ..Default::default()
        };
        let eager = new_run.eager_identity.is_some();
        self.begin(key, executions, replaces, new_run, &namespace, ctx);
        let run = if eager { executions.current_position() } else { None };
        let task = run.and_then(|index| eager_task(&executions.runs[index], &namespace, self.random.next_u64()));
        self.batcher.after_last(Box::new(move |shard, result: ServiceResult<()>, ctx| {
            if let Err(error) = result {
                return shard.respond_after_commit(saved_request, reply, permit, Err(error));
            }
            let _permit = permit;
            let Some(task) = task else { return reply.send(Ok(response)) };
            task.send(shard, &run_key, ctx, move |task| reply.send(Ok(with_task(response, task))));
        }));
    }

    /// Stages a new run, replacing the one at `replaces` if there is one.
    pub(in crate::shard) fn begin(
        &mut self,
        key: &BusinessKey,
        executions: &mut Executions,
        replaces: Option<usize>,
        mut new_run: NewRun,
        namespace: &Namespace,
        ctx: &Ctx<Self>,
    ) {
        let mut env = Env { now: ctx.time_of_day(), namespace, random: &mut self.random };
        match replaces {
            Some(index) => {
                let transition = terminate::and_replace(&executions.runs[index].state, new_run, &mut env);
                self.commit(key, executions, index, transition, Box::new(|_, _, _| {}), ctx);
            }
            None => {
                let before = executions.current_position().and_then(|index| executions.runs.get(index));
                new_run.task_ids_after = before.map_or(0, |run| run.state.last_task_id());
                let transition = new_run.begin(&mut env);
                self.create(key, executions, transition, Box::new(|_, _, _| {}), ctx);
            }
        }
    }

    pub(in crate::shard) fn signal_with_start(
        &mut self,
        at: CallContext<'_>,
        ask: SignalWithStartAsk,
        ctx: &Ctx<Self>,
    ) {
        let CallContext { key, executions, found, asked } = at;
        let Ask { caller, request, reply, permit } = ask;
        let saved_request = self.saved_request(key, asked, &caller, &request);
        let namespace = Arc::clone(&caller.namespace);
        let mut env = Env { now: ctx.time_of_day(), namespace: &namespace, random: &mut self.random };
        let policies = IdPolicies::normalised(
            request.workflow_id_reuse_policy,
            request.workflow_id_conflict_policy,
            WorkflowIdConflictPolicy::UseExisting,
        );
        let (start, signal) = split(*request);
        let resolution = match found {
            None => Ok(Resolution::Start),
            // Here the request id identifies the signal, not the start.
            Some(index) => resolve(&executions.runs[index].state, policies, "", &env),
        };
        let request_id = start.request_id.clone();
        let response = |run_id: &str, first_run_id: &str, started| {
            let (id, signaled) = (&key.business_id, EventType::WorkflowExecutionSignaled);
            ws::SignalWithStartWorkflowExecutionResponse {
                run_id: run_id.to_owned(),
                first_execution_run_id: first_run_id.to_owned(),
                started,
                signal_link: Some(links::to_request(&namespace.name, id, run_id, &request_id, signaled)),
            }
        };
        let replaces = match (resolution, found) {
            (Err(error), _) => return reply.send(Err(error)),
            (Ok(Resolution::UseExisting), Some(index)) => {
                let state = &executions.runs[index].state;
                let answer = response(state.run_id(), state.first_run_id(), false);
                let decision = signal::decide(state, signal, true, &mut env);
                let target = RunContext { key, executions, index, asked };
                let decided = Decided { namespace: Arc::clone(&namespace), saved_request, reply, permit };
                return self.apply_decision(target, decision, decided, move |()| answer, ctx);
            }
            (Ok(Resolution::TerminateAndStart), Some(index)) => Some(index),
            (
                Ok(
                    Resolution::Start
                    | Resolution::Repeat
                    | Resolution::RepeatAttached
                    | Resolution::UseExisting
                    | Resolution::TerminateAndStart,
                ),
                _,
            ) => None,
        };
        let run_key = ExecutionKey { business: key.clone(), run_id: env.run_id().into() };
        let mut new_run = NewRun::from_request(run_key.clone(), start, &env);
        new_run.signal = Some(signal);
        self.begin(key, executions, replaces, new_run, &namespace, ctx);
        let answer = response(&run_key.run_id, &run_key.run_id, true);
        self.batcher.after_last(Box::new(move |shard, result: ServiceResult<()>, _| {
            shard.respond_after_commit(saved_request, reply, permit, result.map(|()| answer));
        }));
    }
}

/// Whether the run's first task can still be returned to the caller for an eager start.
fn has_first_task(state: &WorkflowState) -> bool {
    const STARTED_FIRST: i64 = 3;
    state.started_task().is_some_and(|task| task.started_event_id == STARTED_FIRST && task.attempt == 1)
}

/// A run's first workflow task, for an eager start. `given` goes into its token.
fn eager_task(run: &Run, namespace: &Namespace, given: u64) -> Option<TaskAnswer> {
    let page_max = namespace.limits.history_page_size_max;
    TaskAnswer::of_task(run, HistoryScope::Everything, Vec::new(), page_max, namespace.id.as_str(), given)
}

/// The response to a duplicate start that created this run, or the earlier run `run_id` of its chain.
fn started_before(state: &WorkflowState, run_id: &str, namespace: &Namespace) -> ws::StartWorkflowExecutionResponse {
    ws::StartWorkflowExecutionResponse {
        run_id: run_id.to_owned(),
        first_execution_run_id: state.first_run_id().to_owned(),
        started: true,
        status: state.status().into(),
        link: Some(links::to_start(&namespace.name, state.workflow_id(), run_id)),
        ..Default::default()
    }
}

/// Adds the eager workflow task to the response, if it could be read.
fn with_task(
    response: ws::StartWorkflowExecutionResponse,
    task: ServiceResult<Box<ws::PollWorkflowTaskQueueResponse>>,
) -> ws::StartWorkflowExecutionResponse {
    ws::StartWorkflowExecutionResponse { eager_workflow_task: task.ok().map(|task| *task), ..response }
}

/// What a start attaches to the existing run that it reuses.
fn attachment(request: ws::StartWorkflowExecutionRequest, options: OnConflictOptions) -> Attachment {
    Attachment {
        request_id: if options.attach_request_id { request.request_id } else { String::new() },
        callbacks: if options.attach_completion_callbacks { request.completion_callbacks } else { Vec::new() },
        links: if options.attach_links { request.links } else { Vec::new() },
    }
}

/// Splits a signal-with-start into its start and its signal.
fn split(request: ws::SignalWithStartWorkflowExecutionRequest) -> (ws::StartWorkflowExecutionRequest, Signal) {
    let signal = Signal {
        attributes: WorkflowExecutionSignaledEventAttributes {
            signal_name: request.signal_name,
            input: request.signal_input,
            identity: request.identity.clone(),
            header: request.header.clone(),
            request_id: request.request_id.clone(),
            ..Default::default()
        },
        request_id: request.request_id.clone(),
        links: request.links.clone(),
    };
    let start = ws::StartWorkflowExecutionRequest {
        namespace: request.namespace,
        workflow_id: request.workflow_id,
        workflow_type: request.workflow_type,
        task_queue: request.task_queue,
        input: request.input,
        workflow_execution_timeout: request.workflow_execution_timeout,
        workflow_run_timeout: request.workflow_run_timeout,
        workflow_task_timeout: request.workflow_task_timeout,
        identity: request.identity,
        request_id: request.request_id,
        retry_policy: request.retry_policy,
        cron_schedule: request.cron_schedule,
        memo: request.memo,
        search_attributes: request.search_attributes,
        header: request.header,
        workflow_start_delay: request.workflow_start_delay,
        user_metadata: request.user_metadata,
        links: request.links,
        versioning_override: request.versioning_override,
        priority: request.priority,
        time_skipping_config: request.time_skipping_config,
        ..Default::default()
    };
    (start, signal)
}
