//! Fires timers and wakes their runs.

use std::time::Duration;

use perdure_execution::{
    Env,
    workflow::{calls, limits, timers::Woken},
};
use perdure_kernel::{Archetype, ServiceResult, Timestamp};
use perdure_persistence::{StoreError, shard::TimerRow};
use perdure_runtime::Ctx;

use super::{
    Shard,
    batcher::timers::PAGE,
    dispatch::CallContext,
    memory::{job::Job, run::Run},
    message::ShardMsg,
};
use crate::timeouts;

/// Maximum timers fired before other messages are handled.
const FIRES_PER_TICK_MAX: usize = 1_000;

/// Delay before a timer is retried if its namespace is unknown on this node.
pub(super) const UNKNOWN_NAMESPACE_DELAY: Duration = Duration::from_secs(1);

/// Delay before the deletion of a run that is starting a child is retried.
const CHILD_START_DELAY: Duration = Duration::from_millis(100);

impl Shard {
    /// Wakes the runs whose timers are due.
    pub(super) fn fire_timers(&mut self, now: Timestamp, ctx: &mut Ctx<Self>) {
        let time_of_day = ctx.to_time_of_day(now);
        for _ in 0..FIRES_PER_TICK_MAX {
            let Some((entry, key)) = self.batcher.timers.pop_due(time_of_day) else { break };
            self.submit(key.clone().into(), Job::Wake { key, entry, archived: None }, ctx);
        }
        if let Some(after) = self.batcher.timers.begin_page(now) {
            let (store, shard, epoch) = (self.parts.store.clone(), self.parts.id, self.epoch);
            let page = async move { store.read_timers(shard, after, Timestamp::MAX, PAGE).await };
            ctx.spawn_io(page, move |rows| ShardMsg::TimersRead { epoch, rows });
        }
    }

    /// Handles the result of a page read.
    pub(super) fn timers_read(&mut self, rows: Result<Vec<TimerRow>, StoreError>, now: Timestamp) {
        match rows {
            Ok(rows) => self.batcher.timers.end_page(rows),
            Err(error) => {
                tracing::warn!(shard = %self.parts.id, %error, "timers cannot be read; retrying");
                self.batcher.timers.page_failed(now);
            }
        }
    }

    /// Wakes a run to process its due deadlines or the result of its archival.
    pub(super) fn wake(
        &mut self,
        at: CallContext<'_>,
        entry: (Timestamp, i64),
        archived: Option<bool>,
        ctx: &mut Ctx<Self>,
    ) {
        if at.key.archetype != Archetype::WORKFLOW {
            return self.wake_archetype_run(at, entry, ctx);
        }
        let CallContext { key, executions, found, .. } = at;
        let Some(index) = found.filter(|index| is_expected(&executions.runs[*index], entry)) else {
            // The run was deleted, or this timer was superseded.
            return self.batcher.timers.finish(entry);
        };
        let Some(namespace) = self.parts.namespaces.by_id(&key.namespace_id) else {
            let again = ctx.time_of_day() + UNKNOWN_NAMESPACE_DELAY;
            return self.batcher.timers.postpone(entry, again, executions.runs[index].state.key.clone());
        };
        let run = &mut executions.runs[index];
        if !run.state.is_open() && self.batcher.immediate.starts_child_of(&run.run_id) {
            // The child would wait forever for a deleted parent, so let its start finish first.
            let again = ctx.time_of_day() + CHILD_START_DELAY;
            return self.batcher.timers.postpone(entry, again, run.state.key.clone());
        }
        let wake_at = run.state.volatile.run.wake_at;
        let stored = run.state.volatile.run.wake_id == entry.1;
        if stored {
            run.state.volatile.run.wake_at = 0;
            run.state.volatile.run.wake_id = 0;
        } else {
            run.volatile_wake = None;
        }
        let mut env = Env { now: ctx.time_of_day(), namespace: &namespace, random: &mut self.random };
        let woken = match archived {
            Some(done) => match calls::archived::decide(&run.state, done, &mut env).transition {
                Some(transition) => Woken::Changed(Box::new(transition)),
                None => Woken::TooEarly,
            },
            None => perdure_execution::workflow::timers::decide(&run.state, &mut env),
        };
        match woken {
            Woken::Changed(transition) => {
                let transition = limits::bounded(&run.state, *transition, &mut env);
                let timeouts = timeouts::between(&run.state, &transition.state, env.now);
                let after = move |shard: &mut Self, result: ServiceResult<()>, _: &mut Ctx<Self>| {
                    shard.batcher.timers.finish(entry);
                    if result.is_ok() && !timeouts.is_empty() {
                        shard.parts.metrics.count_timeouts(&namespace, &timeouts);
                    }
                };
                self.commit(key, executions, index, transition, Box::new(after), ctx);
            }
            // The run's next deadline is later. Store that before the old row is deleted.
            Woken::TooEarly if stored && run.state.next_deadline().is_some() => {
                let after = move |shard: &mut Self, _: ServiceResult<()>, _: &mut Ctx<Self>| {
                    shard.batcher.timers.finish(entry);
                };
                self.stage(key, executions, index, Vec::new(), None, Box::new(after));
            }
            Woken::TooEarly => {
                self.batcher.timers.finish(entry);
                self.arm_volatile_wake(&mut executions.runs[index]);
            }
            Woken::Archive => {
                // The run keeps this timer until it is archived.
                if stored {
                    run.state.volatile.run.wake_at = wake_at;
                    run.state.volatile.run.wake_id = entry.1;
                }
                self.archive(&executions.runs[index].state, namespace, entry, ctx);
            }
            Woken::Delete => {
                let after = move |shard: &mut Self, _: ServiceResult<()>, _: &mut Ctx<Self>| {
                    shard.batcher.timers.finish(entry);
                };
                metrics::counter!("workflow_cleanup_delete").increment(1);
                self.stage_delete(key, executions, index, Box::new(after));
            }
        }
    }

    /// Sets an in-memory timer for the timeout of a task start that is in memory only.
    pub(super) fn arm_volatile_wake(&mut self, run: &mut Run) {
        let Some((at, _)) = run.state.next_deadline() else { return };
        let stored = Timestamp::from_nanos(run.state.volatile.run.wake_at);
        let earlier = (!stored.is_unset() && stored <= at) || run.volatile_wake.is_some_and(|(armed, _)| armed <= at);
        let Some(id) = (if earlier { None } else { self.batcher.take_id() }) else { return };
        let entry = (at, id);
        if let Some(before) = run.volatile_wake.replace(entry) {
            self.batcher.timers.remove(before);
        }
        self.batcher.timers.insert_volatile(entry, run.state.key.clone());
    }
}

/// Whether the run still waits for this entry.
fn is_expected(run: &Run, (_, id): (Timestamp, i64)) -> bool {
    run.state.volatile.run.wake_id == id || run.volatile_wake.is_some_and(|(_, armed)| armed == id)
}
