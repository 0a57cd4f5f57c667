//! Timer wake-ups of non-workflow runs.

use std::time::Duration;

use perdure_execution::{Env, archetype::Verdict};
use perdure_kernel::{ServiceResult, Timestamp};
use perdure_runtime::Ctx;

use crate::shard::{Shard, commit::AfterCommit, dispatch::CallContext, timers::UNKNOWN_NAMESPACE_DELAY};

/// Delay before a run is woken again if it was due but did nothing.
const IDLE_WAKE_DELAY: Duration = Duration::from_secs(1);

impl Shard {
    /// Lets the run's state machine process what is due.
    pub(in crate::shard) fn wake_archetype_run(
        &mut self,
        at: CallContext<'_>,
        entry: (Timestamp, i64),
        ctx: &Ctx<Self>,
    ) {
        let CallContext { key, executions, found, .. } = at;
        let expected = found.filter(|index| executions.archetype_runs[*index].wake.1 == entry.1);
        let (Some(index), Some(machine)) = (expected, self.machine(key)) else {
            // The run was deleted, or this timer was superseded.
            return self.batcher.timers.finish(entry);
        };
        let now = ctx.time_of_day();
        let Some(namespace) = self.parts.namespaces.by_id(&key.namespace_id) else {
            return self.batcher.timers.postpone(
                entry,
                now + UNKNOWN_NAMESPACE_DELAY,
                executions.archetype_runs[index].key.clone(),
            );
        };
        let mut env = Env { now, namespace: &namespace, random: &mut self.random };
        let verdict = machine.wake(&executions.archetype_runs[index].state, &mut env);
        let after: AfterCommit = Box::new(move |shard, _: ServiceResult<()>, _| shard.batcher.timers.finish(entry));
        let run = &mut executions.archetype_runs[index];
        // This timer has fired. If the run still referred to it, the run would never get a new one.
        let spent = std::mem::replace(&mut run.wake, (Timestamp::EPOCH, 0));
        match verdict {
            Verdict::Change(transition, ()) => self.change_archetype_run(key, executions, index, transition, after),
            Verdict::Begin(new, ()) => self.begin_archetype_run(key, executions, new, after),
            Verdict::Remove(()) => self.remove_archetype_run(key, executions, index, after),
            Verdict::Reply(()) | Verdict::Wait { .. } => match machine.wake_at(&run.state) {
                Some(at) if at <= now => {
                    let (archetype, id, run_id) = (key.archetype.0, &*key.business_id, &*run.key.run_id);
                    tracing::error!(shard = %self.parts.id, archetype, id, run_id, "a due execution made no progress");
                    run.wake = spent;
                    self.batcher.timers.postpone(entry, now + IDLE_WAKE_DELAY, run.key.clone());
                }
                // The run's next wake-up is later, or it has none. Store that before the old row is deleted.
                Some(_) | None => self.reschedule_archetype_run(key, executions, index, after),
            },
        }
    }
}
