//! Queries, which go to a worker directly or with the pending workflow task.

use std::collections::BTreeMap;

use perdure_execution::workflow::query::{QueryPath, path};
use perdure_kernel::{BusinessKey, ErrorKind, Random, ServiceError, Timestamp};
use perdure_proto::api::{
    enums::{QueryResultType, ResourceExhaustedCause, ResourceExhaustedScope},
    query::WorkflowQueryResult,
    workflowservice as ws,
};
use perdure_rpc::{
    Address, Ask, Caller, HistoryCall, QueueName, TaskType,
    matching::{DirectQuery, MatchingCall},
};
use perdure_runtime::{Ctx, Gone};

use crate::shard::{
    Shard,
    context::CallContext,
    memory::{
        job::{Job, Selector},
        run::{BufferedQuery, QueryAsk, Run},
    },
    message::{QueryReturned, ShardMsg},
};

impl Shard {
    /// Handles the result of a direct query. Returns the query if it must be asked again.
    pub(in crate::shard) fn query_returned(
        &mut self,
        returned: QueryReturned,
        now: Timestamp,
    ) -> Option<(Address, Job)> {
        let time_left = returned.ask.caller.deadline.is_none_or(|deadline| deadline > now);
        let (to, call) = answer_or_ask_again(returned, time_left)?;
        // The sticky worker is gone. Clear the sticky queue and retry on the normal one.
        self.forget_sticky(&to.key);
        Some((to, Job::Call(call)))
    }

    pub(in crate::shard) fn query(&mut self, at: CallContext<'_>, ask: QueryAsk, ctx: &Ctx<Self>) {
        let Some((target, ask)) = at.run_for(ask) else { return };
        let (run, asked) = (&mut target.executions.runs[target.index], target.asked.clone());
        run.queries.retain(|query| !query.ask.reply.is_closed());
        let deadline = ask.caller.deadline.map(|deadline| ctx.to_time_of_day(deadline));
        match path(&run.state, ask.request.query_reject_condition(), deadline) {
            Err(error) => ask.refuse(error),
            Ok(QueryPath::Rejected(rejected)) => {
                let response = ws::QueryWorkflowResponse { query_rejected: Some(rejected), ..Default::default() };
                ask.reply.send(Ok(response));
            }
            Ok(QueryPath::Direct) => self.query_directly(run, asked, ask, ctx),
            Ok(QueryPath::WithTask) if run.queries.len() >= ask.caller.namespace.limits.buffered_queries_max => {
                ask.refuse(ServiceError::exhausted(
                    ResourceExhaustedCause::BusyWorkflow,
                    ResourceExhaustedScope::Namespace,
                    "consistent query buffer is full, this may be caused by too many queries and workflow not able to process query fast enough",
                ));
            }
            Ok(QueryPath::WithTask) => {
                // The workflow task's completion could not be written, so the query would wait forever.
                if let Some(refusal) = self.lifecycle.read_only_error() {
                    return ask.refuse(refusal);
                }
                let id = self.random.uuid();
                run.queries.push(BufferedQuery { id, asked, ask });
            }
        }
    }

    /// Offers a query to workers, trying the sticky queue first.
    fn query_directly(&self, run: &Run, asked: Selector, ask: QueryAsk, ctx: &Ctx<Self>) {
        let volatile = &run.state.volatile.run;
        let was_sticky = !volatile.sticky_queue.is_empty() && run.state.is_open();
        let namespace = &ask.caller.namespace.id;
        let (queue, deadline) = if was_sticky {
            let to_start = u64::try_from(volatile.sticky_schedule_to_start).unwrap_or(0);
            let until = ctx.now() + std::time::Duration::from_nanos(to_start);
            let deadline = ask.caller.deadline.map_or(until, |deadline| deadline.min(until));
            (QueueName::sticky(namespace, &volatile.sticky_queue), Some(deadline))
        } else {
            (QueueName::normal(namespace, run.state.task_queue(), TaskType::Workflow), ask.caller.deadline)
        };
        let request = Box::new(DirectQuery {
            queue: queue.clone(),
            run: run.state.key.clone(),
            query: ask.request.query.clone().unwrap_or_default(),
        });
        let caller = Caller { deadline, ..ask.caller.clone() };
        let to = Address { key: run.state.key.business.clone(), run_id: asked.into_run_id() };
        let (myself, history) = (ctx.myself(), self.parts.history.clone());
        let direct = Ask::with_callback(caller, request, move |result| {
            let returned = QueryReturned { to, ask, was_sticky, result };
            if let Err(Gone(ShardMsg::QueryReturned(returned))) =
                myself.tell(ShardMsg::QueryReturned(Box::new(returned)))
                && let Some((to, call)) = answer_or_ask_again(*returned, true)
            {
                // The shard has moved to another node.
                history.send(to, call);
            }
        });
        self.parts.matching.send(&queue, MatchingCall::Query(direct));
    }

    fn forget_sticky(&mut self, key: &BusinessKey) {
        let Some(executions) = self.memory.get_mut(key) else { return };
        // The run itself times out a workflow task that is pending on the sticky queue.
        for run in executions.runs.iter_mut().filter(|run| run.state.task().is_none()) {
            run.state.volatile.run.sticky_queue.clear();
        }
    }

    /// Sends buffered queries directly if no pending workflow task can carry them. Queries must see only durable state,
    /// so this runs after the commit.
    pub(in crate::shard) fn release_queries(&self, run: &mut Run, ctx: &Ctx<Self>) {
        if run.queries.is_empty() || (run.state.is_open() && run.state.task().is_some()) {
            return;
        }
        for query in std::mem::take(&mut run.queries) {
            let BufferedQuery { id, asked, ask } = query;
            let deadline = ask.caller.deadline.map(|deadline| ctx.to_time_of_day(deadline));
            match path(&run.state, ask.request.query_reject_condition(), deadline) {
                Ok(QueryPath::Direct) => self.query_directly(run, asked, ask, ctx),
                Ok(QueryPath::WithTask) => run.queries.push(BufferedQuery { id, asked, ask }),
                Ok(QueryPath::Rejected(rejected)) => {
                    let response = ws::QueryWorkflowResponse { query_rejected: Some(rejected), ..Default::default() };
                    ask.reply.send(Ok(response));
                }
                Err(error) => ask.refuse(error),
            }
        }
    }
}

/// Queries that were sent with a workflow task, and the worker's results.
pub(super) struct QueryResults(Vec<(BufferedQuery, WorkflowQueryResult)>);

impl QueryResults {
    /// Removes the answered queries from the run, so that its next task does not carry them.
    pub(super) fn take_from(run: &mut Run, mut results: BTreeMap<String, WorkflowQueryResult>) -> Self {
        let mut answered = Vec::new();
        for query in std::mem::take(&mut run.queries) {
            match results.remove(&query.id) {
                Some(result) => answered.push((query, result)),
                None => run.queries.push(query),
            }
        }
        Self(answered)
    }

    /// Sends the results to the callers.
    pub(super) fn tell(self) {
        for (query, result) in self.0 {
            query.ask.reply.send(answer(result));
        }
    }

    /// Returns the queries to the run, because the decision that their results depend on was not stored.
    pub(super) fn give_back(self, run: &mut Run) {
        run.queries.extend(self.0.into_iter().map(|(query, _)| query));
    }
}

/// Forwards a worker's result. Returns the query instead if the sticky worker did not take it and there is time to
/// retry.
fn answer_or_ask_again(returned: QueryReturned, time_left: bool) -> Option<(Address, HistoryCall)> {
    let QueryReturned { to, ask, was_sticky, result } = returned;
    let gave_up = |kind: &ErrorKind| matches!(kind, ErrorKind::StickyWorkerUnavailable | ErrorKind::DeadlineExceeded);
    if was_sticky && time_left && result.as_ref().is_err_and(|error| gave_up(&error.kind)) {
        return Some((to, HistoryCall::Query(ask)));
    }
    ask.reply.send(result);
    None
}

fn answer(result: WorkflowQueryResult) -> perdure_kernel::ServiceResult<ws::QueryWorkflowResponse> {
    match result.result_type() {
        QueryResultType::Answered => {
            Ok(ws::QueryWorkflowResponse { query_result: result.answer, ..Default::default() })
        }
        QueryResultType::Failed | QueryResultType::Unspecified => {
            let failure = result.failure.map(Box::new);
            Err(ServiceError::new(ErrorKind::QueryFailed { failure }, result.error_message))
        }
    }
}
