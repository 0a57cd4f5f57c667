//! Shard calls made by the server's maintenance jobs.

use std::sync::Arc;

use perdure_execution::{Env, workflow::calls};
use perdure_kernel::{Archetype, ServiceResult, Timestamp};
use perdure_rpc::{
    Ask,
    maintenance::{RemoveRun, RepairRun, ShardDescription},
};
use perdure_runtime::Ctx;

use super::change::Decided;
use crate::shard::{
    Shard,
    commit::AfterCommit,
    context::{CallContext, RunContext},
};

impl Shard {
    /// Deletes a run. A workflow is deleted as if its retention had expired; an open one is terminated first.
    pub(in crate::shard) fn remove_run(&mut self, at: CallContext<'_>, ask: Ask<RemoveRun, bool>, ctx: &Ctx<Self>) {
        let Some(target) = at.run() else { return ask.reply.send(Ok(false)) };
        if target.key.archetype != Archetype::WORKFLOW {
            let after: AfterCommit = Box::new(move |_, result, _| ask.reply.send(result.map(|()| true)));
            return self.stage_delete(target.key, target.executions, target.index, after);
        }
        let Ask { caller, reply, permit, .. } = ask;
        let mut env = Env { now: ctx.time_of_day(), namespace: &caller.namespace, random: &mut self.random };
        let decision = Ok(calls::delete::decide(&target.executions.runs[target.index].state, &mut env));
        let namespace = Arc::clone(&caller.namespace);
        let decided: Decided<RemoveRun, _> = Decided { namespace, saved_request: None, reply, permit };
        self.apply_decision(target, decision, decided, |()| true, ctx);
    }

    /// Rewrites a run's visibility record, its timer and its undelivered tasks. Of two copies of a task only one can start.
    pub(in crate::shard) fn repair_run(&mut self, at: CallContext<'_>, ask: Ask<RepairRun, ()>) {
        let Some((RunContext { key, executions, index, .. }, ask)) = at.run_for(ask) else { return };
        let after: AfterCommit = Box::new(move |_, result: ServiceResult<()>, _| ask.reply.send(result));
        executions.set_timer(index, executions.timer(index).to_be_replaced());
        if key.archetype != Archetype::WORKFLOW {
            return self.repair_archetype_run(key, executions, index, after);
        }
        let run = &mut executions.runs[index];
        run.unsaved.shown = Some(true);
        let tasks = run.state.undelivered_tasks();
        self.stage(key, executions, index, tasks, None, after);
    }

    /// Describes the shard's current state.
    pub(in crate::shard) fn describe(&self, now: Timestamp) -> ShardDescription {
        let (cache_bytes, cache_bytes_max) = self.cache.size();
        let (timers, next_timer, timer_horizon) = self.batcher.timers.describe();
        ShardDescription {
            shard: self.parts.id,
            owner: self.parts.settings.owner.clone(),
            range_id: self.batcher.range_id(),
            renewals: self.lifecycle.epoch(),
            executions: self.memory.len(),
            cache_bytes,
            cache_bytes_max,
            tasks: self.batcher.immediate.len(),
            timers,
            next_timer,
            timer_horizon,
            long_polls: self.watchers.len(),
            waiting: self.waiting.len(),
            commit_age: self.batcher.commit_age(now),
        }
    }
}
