//! Reset: creates a new run from the history of an earlier one.
//!
//! The events up to the reset point and those after it are read outside the actor. Other work for the workflow id waits
//! meanwhile, so the runs do not change during the read.

use std::sync::Arc;

use perdure_execution::{
    Env,
    workflow::calls::reset::{self, Excluded, Fork, is_reapplied},
};
use perdure_kernel::{BusinessKey, ExecutionKey, ServiceResult, ShardId};
use perdure_persistence::{SharedStore, StoreError, StoreErrorKind};
use perdure_proto::{
    api::{enums::WorkflowExecutionStatus, history::HistoryEvent, workflowservice as ws},
    records,
};
use perdure_rpc::{Ask, HistoryCall};
use perdure_runtime::Ctx;
use prost::Message;

use crate::shard::{
    Shard,
    context::{CallContext, RunContext},
    events::{EventRange, read_stored},
    load::unreadable,
    memory::{
        executions::{CurrentRun, Executions},
        job::{Job, ResetAsk, ResetStage, Selector},
    },
    message::{ResetRead, ShardMsg},
};

/// Events per read after the reset point.
const PAGE: i64 = 256;

/// Maximum runs of a chain that are searched for events to reapply. Later runs are ignored.
const CHAIN_MAX: usize = 10_000;

impl Shard {
    /// Starts a reset.
    pub(super) fn begin_reset(&mut self, at: CallContext<'_>, ask: ResetAsk, ctx: &mut Ctx<Self>) {
        if let Some((target, ask)) = at.run_for(ask) {
            self.reset(target, ask, None, ctx);
        }
    }

    /// Continues a reset from `stage`.
    pub(in crate::shard) fn reset(
        &mut self,
        target: RunContext<'_>,
        ask: ResetAsk,
        stage: Option<ResetStage>,
        ctx: &mut Ctx<Self>,
    ) {
        let RunContext { key, executions, index, .. } = target;
        let base = &executions.runs[index];
        let looked = match stage {
            Some(ResetStage::Read(fork)) => return self.finish_reset(key, executions, index, ask, *fork, ctx),
            Some(ResetStage::CurrentLoaded) => true,
            None => false,
        };
        if let Err(error) = reset::check(&base.state, &ask.request) {
            return ask.refuse(error);
        }
        if executions.current != CurrentRun::Absent && executions.current_position().is_none() && !looked {
            let selector = Selector::Run(Arc::clone(&base.run_id));
            executions.waiting.push_front((selector, Job::Reset { ask, stage: ResetStage::CurrentLoaded }));
            return self.load(key, executions, Selector::Current, ctx);
        }
        let current = executions.current_position().map(|index| &executions.runs[index].state);
        if let Some(run_id) = current.and_then(|current| reset::repeated(current, &ask.request)) {
            let run_id = run_id.to_owned();
            return self.respond_after_lease_check(ask.reply, ws::ResetWorkflowExecutionResponse { run_id });
        }
        let point = ask.request.workflow_task_finish_event_id;
        let reading = ResetReads {
            store: self.parts.store.clone(),
            shard: self.parts.id,
            base: base.state.key.clone(),
            events: base.events(1, point + 1),
            later: (point, base.state.next_event_id() - 1),
            // Events that are not stored yet are in memory.
            later_in_memory: base.events(base.durable_end().max(point), base.state.next_event_id()),
            next: next_of(base.state.status(), &base.state.record.new_execution_run_id),
            current: current.map(|current| Arc::clone(&current.key.run_id)),
            nothing_later: Excluded::of(&ask.request).everything(),
        };
        executions.loading = true;
        let epoch = self.lifecycle.epoch();
        let base = base.state.key.clone();
        ctx.spawn_io(
            async move {
                let result = reading.fork().await;
                ResetRead { epoch, base, ask, result }
            },
            |read| ShardMsg::ResetRead(Box::new(read)),
        );
    }

    /// Handles the result of reading the histories. Returns the business id, whose jobs can continue.
    pub(in crate::shard) fn reset_read(&mut self, read: ResetRead) -> Option<BusinessKey> {
        let ResetRead { base, ask, result, .. } = read;
        let Some(executions) = self.memory.get_mut(&base.business) else {
            // The shard has moved to another node.
            self.parts.history.send(base.into(), HistoryCall::Reset(ask));
            return None;
        };
        executions.loading = false;
        match result {
            Ok(fork) => {
                let job = Job::Reset { ask, stage: ResetStage::Read(Box::new(fork)) };
                executions.waiting.push_front((Selector::Run(base.run_id), job));
            }
            Err(error) => ask.refuse(unreadable(&error)),
        }
        Some(base.business)
    }

    fn finish_reset(
        &mut self,
        key: &BusinessKey,
        executions: &mut Executions,
        base: usize,
        ask: ResetAsk,
        fork: Fork,
        ctx: &Ctx<Self>,
    ) {
        let Ask { caller, request, reply, permit } = ask;
        let namespace = Arc::clone(&caller.namespace);
        let mut env = Env { now: ctx.time_of_day(), namespace: &namespace, random: &mut self.random };
        let current = executions.current_position();
        let state_of = |index: usize| &executions.runs[index].state;
        let decision = match reset::decide(state_of(base), current.map(state_of), &request, fork, &mut env) {
            Ok(decision) => decision,
            Err(error) => return reply.send(Err(error)),
        };
        self.commit(key, executions, base, decision.base, Box::new(|_, _, _| {}), ctx);
        if let (Some(transition), Some(index)) = (decision.current, current) {
            self.commit(key, executions, index, transition, Box::new(|_, _, _| {}), ctx);
        }
        let response = ws::ResetWorkflowExecutionResponse { run_id: decision.run_id };
        self.batcher.after_last(Box::new(move |_, result: ServiceResult<()>, _| {
            let _permit = permit;
            reply.send(result.map(|()| response));
        }));
    }
}

/// The reads that a reset needs.
struct ResetReads {
    store: SharedStore,
    shard: ShardId,
    base: ExecutionKey,
    /// Events up to and including the reset point.
    events: EventRange,
    /// The first and last of the base run's events from the reset point on.
    later: (i64, i64),
    /// The tail of these that may not be stored yet.
    later_in_memory: EventRange,
    /// The run that continued the base run as new.
    next: Option<String>,
    current: Option<Arc<str>>,
    nothing_later: bool,
}

impl ResetReads {
    async fn fork(self) -> Result<Fork, StoreError> {
        let Self { store, shard, base, events, later, later_in_memory, next, current, nothing_later } = self;
        let events = events.read(&store, shard, &base).await?.into_iter().map(Arc::new).collect();
        let mut fork = Fork { events, later: Vec::new(), reaches_current: current.as_deref() == Some(&*base.run_id) };
        if nothing_later {
            return Ok(fork);
        }
        let in_memory = later_in_memory.read(&store, shard, &base).await?;
        let stored_end = in_memory.first().map_or(later.1, |event| event.event_id - 1);
        read_reapplied(&store, shard, &base, (later.0, stored_end), &mut fork.later).await?;
        keep(in_memory, &mut fork.later);
        let mut next = next;
        for _ in 0..CHAIN_MAX {
            let Some(run_id) = next.take() else { break };
            let key = ExecutionKey { business: base.business.clone(), run_id: run_id.into() };
            // A run that was deleted ends the chain.
            let Some(stored) = store.load_execution(shard, &key).await? else { break };
            let record = records::Workflow::decode(stored.record)
                .map_err(|error| StoreError::new(StoreErrorKind::Corrupt, "load_execution", error.to_string()))?;
            read_reapplied(&store, shard, &key, (1, record.next_event_id - 1), &mut fork.later).await?;
            fork.reaches_current = current.as_deref() == Some(&*key.run_id);
            next = next_of(record.status(), &record.new_execution_run_id);
        }
        Ok(fork)
    }
}

/// The run that follows by continue-as-new. Retry and cron runs start from scratch and do not count.
fn next_of(status: WorkflowExecutionStatus, run_id: &str) -> Option<String> {
    (status == WorkflowExecutionStatus::ContinuedAsNew && !run_id.is_empty()).then(|| run_id.to_owned())
}

/// Reads events `range.0..=range.1` page by page and keeps those that a reset reapplies.
async fn read_reapplied(
    store: &SharedStore,
    shard: ShardId,
    key: &ExecutionKey,
    range: (i64, i64),
    kept: &mut Vec<Arc<HistoryEvent>>,
) -> Result<(), StoreError> {
    let mut first = range.0;
    while first <= range.1 {
        let last = range.1.min(first + PAGE - 1);
        keep(read_stored(store, shard, key, first, last).await?, kept);
        first = last + 1;
    }
    Ok(())
}

fn keep(events: Vec<HistoryEvent>, kept: &mut Vec<Arc<HistoryEvent>>) {
    kept.extend(events.into_iter().filter(is_reapplied).map(Arc::new));
}
