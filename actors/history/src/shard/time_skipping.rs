//! Reports to a time-skipping clock whether each run is busy ([`Pending::Work`]) or when it next has work. The clock
//! jumps once nothing is busy. Does nothing on an ordinary server.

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

    fn send(&mut self, shard: ShardId, has_internal_tasks: bool) {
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
    /// Records what the runs of one business id wait for. The record outlives their eviction.
    pub(super) fn note_pending(&mut self, executions: &Executions) {
        let Some(clock_report) = &mut self.clock_report else { return };
        let pending = |own: Pending| if executions.is_busy() { Pending::Work } else { own };
        for run in &executions.runs {
            // Workflows on a test server time out after ten years, and timestamps overflow in 2262. So the clock must not
            // jump to the timeout of each workflow that a test has left open.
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
            clock_report.send(self.parts.id, self.batcher.immediate.has_internal_tasks());
        }
    }
}
