//! Wakes the run of a timer that has fired.

use std::{sync::Arc, time::Duration};

use perdure_execution::{
    Env,
    workflow::{calls, limits, timers::Woken},
};
use perdure_kernel::{Archetype, BusinessKey, Namespace, ServiceResult, Timestamp};
use perdure_runtime::Ctx;

use super::{
    Shard,
    commit::AfterCommit,
    context::{CallContext, RunContext},
    memory::{executions::Executions, run::Run, stored_timer::StoredTimer},
};
use crate::timeouts;

/// Delay before a timer is retried if its namespace is unknown on this node.
const UNKNOWN_NAMESPACE_DELAY: Duration = Duration::from_secs(1);

/// Delay before a run is woken again if it was due but did nothing.
const IDLE_WAKE_DELAY: Duration = Duration::from_secs(1);

/// Delay before the deletion of a run that is starting a child is retried.
const CHILD_START_DELAY: Duration = Duration::from_millis(100);

impl Shard {
    /// Wakes a run of any archetype to process its due deadlines or the result of its archival.
    pub(super) fn wake(
        &mut self,
        at: CallContext<'_>,
        entry: (Timestamp, i64),
        archived: Option<bool>,
        ctx: &mut Ctx<Self>,
    ) {
        let Some(run) = at.run().filter(|run| is_expected(run.executions, run.index, entry)) else {
            // The run was deleted, or this timer was superseded.
            return self.batcher.timers.finish(entry);
        };
        let RunContext { key, executions, index, .. } = run;
        let (now, run_key) = (ctx.time_of_day(), executions.key(index).clone());
        let Some(namespace) = self.parts.namespaces.by_id(&key.namespace_id) else {
            return self.batcher.timers.postpone(entry, now + UNKNOWN_NAMESPACE_DELAY, run_key);
        };
        let is_closed = executions.runs.get(index).is_some_and(|run| !run.state.is_open());
        if is_closed && self.batcher.immediate.starts_child_of(&run_key.run_id) {
            // The child would wait forever for a deleted parent, so let its start finish first.
            return self.batcher.timers.postpone(entry, now + CHILD_START_DELAY, run_key);
        }
        // This timer has fired. If the run still referred to it, the run would never get a new one.
        let fired = Some(executions.timer(index)).filter(|timer| timer.id == entry.1);
        if fired.is_some() {
            executions.set_timer(index, StoredTimer::default());
        }
        let wake = Wake { key, executions, index, entry, namespace, is_stored: fired.is_some() };
        let is_spent = if key.archetype == Archetype::WORKFLOW {
            self.wake_workflow(wake, archived, ctx)
        } else {
            self.wake_archetype_run(wake, now)
        };
        if let Some(timer) = fired.filter(|_| !is_spent) {
            executions.set_timer(index, timer);
        }
    }

    /// Returns false if the timer fires again.
    fn wake_workflow(&mut self, wake: Wake<'_>, archived: Option<bool>, ctx: &mut Ctx<Self>) -> bool {
        let Wake { key, executions, index, entry, namespace, is_stored } = wake;
        let run = &mut executions.runs[index];
        if !is_stored {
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
            Woken::TooEarly if is_stored && run.state.next_deadline().is_some() => {
                self.stage(key, executions, index, Vec::new(), None, finish(entry));
            }
            Woken::TooEarly => {
                self.batcher.timers.finish(entry);
                self.arm_volatile_wake(run);
            }
            Woken::Archive => {
                // The run keeps this timer until it is archived.
                self.archive(&run.state, namespace, entry, ctx);
                return false;
            }
            Woken::Delete => {
                metrics::counter!("workflow_cleanup_delete").increment(1);
                self.stage_delete(key, executions, index, finish(entry));
            }
        }
        true
    }

    /// Returns false if the timer fires again.
    fn wake_archetype_run(&mut self, wake: Wake<'_>, now: Timestamp) -> bool {
        let Wake { key, executions, index, entry, namespace, .. } = wake;
        let Some(machine) = self.machine(key) else { return false };
        let mut env = Env { now, namespace: &namespace, random: &mut self.random };
        let verdict = machine.wake(&executions.archetype_runs[index].state, &mut env);
        let Some(after) = self.apply_verdict(key, executions, index, verdict, finish(entry)) else { return true };
        let run = &executions.archetype_runs[index];
        if machine.wake_at(&run.state).is_some_and(|at| at <= now) {
            let (archetype, id, run_id) = (key.archetype.0, &*key.business_id, &*run.key.run_id);
            tracing::error!(shard = %self.parts.id, archetype, id, run_id, "a due execution made no progress");
            self.batcher.timers.postpone(entry, now + IDLE_WAKE_DELAY, run.key.clone());
            return false;
        }
        // The run's next wake-up is later, or it has none. Store that before the old row is deleted.
        self.reschedule_archetype_run(key, executions, index, after);
        true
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

/// A timer that has fired, and its run.
struct Wake<'h> {
    key: &'h BusinessKey,
    executions: &'h mut Executions,
    index: usize,
    entry: (Timestamp, i64),
    namespace: Arc<Namespace>,
    /// False for a timer that is in memory only.
    is_stored: bool,
}

/// Lets a fired timer's row be deleted once the run's write has ended.
fn finish(entry: (Timestamp, i64)) -> AfterCommit {
    Box::new(move |shard, _, _| shard.batcher.timers.finish(entry))
}

/// Whether the run still waits for this entry.
fn is_expected(executions: &Executions, index: usize, (_, id): (Timestamp, i64)) -> bool {
    let volatile = executions.runs.get(index).and_then(|run| run.volatile_wake);
    executions.timer(index).id == id || volatile.is_some_and(|(_, armed)| armed == id)
}
