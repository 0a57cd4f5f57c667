//! Reports the state of the shard's runs to a time-skipping clock. Does nothing on an ordinary server.

use perdure_kernel::{
    ExecutionKey, ShardId,
    time_skipping::{Party, Pending},
};
use perdure_runtime::TimeSkipper;

use super::{Shard, memory::executions::Executions};

/// Changes since the last report to the clock. All effects of a message are reported together, because the shard may
/// look idle between them.
pub(super) struct ClockReport {
    time: TimeSkipper,
    changed: Vec<(Party, Pending)>,
    /// Whether the clock waits for tasks between executions. Initially true, because a previous incarnation may have
    /// left it set.
    has_internal_tasks: bool,
}

impl ClockReport {
    pub(super) fn new(time: TimeSkipper) -> Self {
        Self { time, changed: Vec::new(), has_internal_tasks: true }
    }

    fn tell(&mut self, shard: ShardId, has_internal_tasks: bool) {
        if has_internal_tasks != self.has_internal_tasks {
            self.has_internal_tasks = has_internal_tasks;
            let pending = if has_internal_tasks { Pending::Work } else { Pending::Nothing };
            self.changed.push((Party::InternalTasks(shard), pending));
        }
        if !self.changed.is_empty() {
            self.time.note(self.changed.drain(..));
        }
    }
}

impl Shard {
    /// Records what the runs of an id wait for. The record outlives their eviction.
    pub(super) fn note_pending(&mut self, executions: &Executions) {
        let Some(clock_report) = &mut self.clock_report else { return };
        let pending = |own: Pending| if executions.is_busy() { Pending::Work } else { own };
        for run in &executions.runs {
            // The clock ends in 2262, so workflows that a test left open must not advance it by ten years each.
            let is_abandoned = run.watchers.is_empty() && run.state.waits_for_test_timeout();
            let own = if is_abandoned { Pending::Nothing } else { run.state.pending() };
            clock_report.changed.push((Party::Run(run.state.key.clone()), pending(own)));
        }
        for run in &executions.archetype_runs {
            let machine = self.parts.archetypes.machine(run.key.business.archetype);
            let own = machine.map_or(Pending::Nothing, |machine| machine.pending(&run.state));
            clock_report.changed.push((Party::Run(run.key.clone()), pending(own)));
        }
    }

    /// Records that a run was deleted.
    pub(super) fn note_removal(&mut self, key: &ExecutionKey) {
        if let Some(clock_report) = &mut self.clock_report {
            clock_report.changed.push((Party::Run(key.clone()), Pending::Nothing));
        }
    }

    /// Reports the changes to the clock, which may jump immediately.
    pub(super) fn report_to_clock(&mut self) {
        if let Some(clock_report) = &mut self.clock_report {
            clock_report.tell(self.parts.id, self.batcher.immediate.has_internal_tasks());
        }
    }
}
