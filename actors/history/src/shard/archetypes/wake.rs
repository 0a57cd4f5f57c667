//! A run's time has come.

use std::time::Duration;

use perdure_execution::{Env, archetype::Verdict};
use perdure_kernel::{ServiceResult, Timestamp};
use perdure_runtime::Ctx;

use crate::shard::{Shard, commit::AfterCommit, dispatch::Place, timers::UNKNOWN_NAMESPACE_DELAY};

/// Wait before a run is woken again that did nothing although it was due.
const IDLE_WAKE_DELAY: Duration = Duration::from_secs(1);

impl Shard {
    /// The run sees what is due.
    pub(in crate::shard) fn wake_archetype_run(&mut self, at: Place<'_>, entry: (Timestamp, i64), ctx: &Ctx<Self>) {
        let Place { key, executions, found, .. } = at;
        let expected = found.filter(|index| executions.archetype_runs[*index].wake.1 == entry.1);
        let (Some(index), Some(machine)) = (expected, self.machine(key)) else {
            // The run is gone, or waits for another instant by now.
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
        // This timer is spent. A run that still named it would count on it, and never be given another.
        let spent = std::mem::replace(&mut run.wake, (Timestamp::EPOCH, 0));
        match verdict {
            Verdict::Change(transition, ()) => self.change_archetype_run(key, executions, index, transition, after),
            Verdict::Begin(new, ()) => self.begin_archetype_run(key, executions, new, after),
            Verdict::Remove(()) => self.remove_archetype_run(key, executions, index, after),
            Verdict::Reply(()) | Verdict::Wait { .. } => match machine.wake_at(&run.state) {
                Some(at) if at <= now => {
                    let (archetype, id, run_id) = (key.archetype.0, &*key.business_id, &*run.key.run_id);
                    tracing::error!(shard = %self.parts.id, archetype, id, run_id, "an execution sleeps on when it is due");
                    run.wake = spent;
                    self.batcher.timers.postpone(entry, now + IDLE_WAKE_DELAY, run.key.clone());
                }
                // It waits for a later time or for none: the store must know before the old row goes.
                Some(_) | None => self.rest_archetype_run(key, executions, index, after),
            },
        }
    }
}
