//! A shard's in-memory state for one business id.

use std::{collections::VecDeque, sync::Arc};

use perdure_kernel::{
    BusinessKey, ExecutionKey, Timestamp,
    invariants::{Invariant, InvariantViolation},
};
use perdure_persistence::shard::CurrentRunWrite;

use super::{
    archetype_run::ArchetypeRun,
    job::{Job, Selector},
    run::Run,
    stored_timer::StoredTimer,
};

/// Maximum cached runs per id: the current run, its predecessor while both are being written, and runs loaded for
/// reads.
const RUNS_MAX: usize = 8;

/// The runs and jobs of one business id. Jobs run in order, and each waits until the previous one is durable.
#[derive(Default)]
pub(in crate::shard) struct Executions {
    /// The id's current run.
    pub(in crate::shard) current: CurrentRun,
    /// Runs of a workflow id.
    pub(in crate::shard) runs: Vec<Run>,
    /// Runs of a non-workflow id. An id has runs of one kind only.
    pub(in crate::shard) archetype_runs: Vec<ArchetypeRun>,
    /// True if a decision is in the open batch or in flight.
    pub(in crate::shard) uncommitted: bool,
    /// A run that the last load did not find.
    pub(in crate::shard) missing: Option<Arc<str>>,
    /// True if a load is in flight.
    pub(in crate::shard) loading: bool,
    /// Queued jobs, each with its target run.
    pub(in crate::shard) waiting: VecDeque<(Selector, Job)>,
    /// Position in the LRU order.
    pub(in crate::shard) used: u64,
    /// Bytes that the cache accounts for.
    pub(in crate::shard) bytes: usize,
}

/// What is known of an id's current run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::shard) enum CurrentRun {
    /// Not loaded yet.
    #[default]
    Unknown,
    /// There is none.
    Absent,
    /// The current run's id.
    Run(Arc<str>),
}

impl CurrentRun {
    /// The run id in its stored form.
    pub(in crate::shard) fn run_id(&self) -> Option<String> {
        match self {
            Self::Unknown | Self::Absent => None,
            Self::Run(run_id) => Some(run_id.to_string()),
        }
    }
}

impl Executions {
    /// Whether the next job must wait.
    pub(in crate::shard) fn is_busy(&self) -> bool {
        self.uncommitted || self.loading
    }

    /// Position of a run in memory.
    pub(in crate::shard) fn position(&self, run_id: &str) -> Option<usize> {
        let run = self.runs.iter().position(|run| *run.run_id == *run_id);
        run.or_else(|| self.archetype_runs.iter().position(|run| *run.run_id == *run_id))
    }

    /// The key of the run at a position.
    pub(in crate::shard) fn key(&self, index: usize) -> &ExecutionKey {
        self.runs.get(index).map_or_else(|| &self.archetype_runs[index].key, |run| &run.state.key)
    }

    /// The stored timer of the run at a position.
    pub(in crate::shard) fn timer(&self, index: usize) -> StoredTimer {
        let Some(run) = self.runs.get(index) else { return self.archetype_runs[index].timer };
        StoredTimer { at: Timestamp::from_nanos(run.state.volatile.run.wake_at), id: run.state.volatile.run.wake_id }
    }

    /// Sets the timer that the run's next write names.
    pub(in crate::shard) fn set_timer(&mut self, index: usize, timer: StoredTimer) {
        match self.runs.get_mut(index).map(|run| &mut run.state.volatile.run) {
            Some(record) => (record.wake_at, record.wake_id) = (timer.at.as_nanos(), timer.id),
            None => self.archetype_runs[index].timer = timer,
        }
    }

    /// Position of the current run, when it is known and in memory.
    pub(in crate::shard) fn current_position(&self) -> Option<usize> {
        match &self.current {
            CurrentRun::Run(run_id) => self.position(run_id),
            CurrentRun::Unknown | CurrentRun::Absent => None,
        }
    }

    /// Checks, before a new run is added, that the id has no other open run.
    pub(in crate::shard) fn second_open_run(&self, key: &BusinessKey) -> Option<InvariantViolation> {
        let open = self.runs.iter().find(|run| run.state.is_open())?;
        Some(InvariantViolation {
            invariant: Invariant::OneOpenRun,
            about: key.business_id.to_string(),
            found: format!("a new run begins while run {} is open", open.run_id),
        })
    }

    /// Adds a run. The other runs keep their positions.
    pub(in crate::shard) fn add(&mut self, run: Run) -> usize {
        self.runs.push(run);
        self.runs.len() - 1
    }

    /// Clears the current-run pointer if it points to a deleted run. Returns the write that clears it in the store.
    pub(in crate::shard) fn forget_current(&mut self, run_id: &str) -> Option<CurrentRunWrite> {
        let expected = self.current.run_id().filter(|current| current == run_id)?;
        self.current = CurrentRun::Absent;
        Some(CurrentRunWrite { expected: Some(expected), run_id: None })
    }

    /// Evicts unused runs while there are too many. Must not be called during a job, which refers to its run by
    /// position.
    pub(in crate::shard) fn trim(&mut self) {
        while self.runs.len() > RUNS_MAX {
            let current = |run: &Run| matches!(&self.current, CurrentRun::Run(run_id) if *run_id == run.run_id);
            let Some(index) = self.runs.iter().position(|run| !current(run) && run.is_quiet()) else { break };
            self.runs.remove(index);
        }
        while self.archetype_runs.len() > RUNS_MAX {
            let current =
                |run: &ArchetypeRun| matches!(&self.current, CurrentRun::Run(run_id) if *run_id == run.run_id);
            let Some(index) = self.archetype_runs.iter().position(|run| !current(run) && run.is_quiet()) else { break };
            self.archetype_runs.remove(index);
        }
    }

    /// Approximate size in bytes.
    pub(in crate::shard) fn measure(&self) -> usize {
        const HOLDER_BYTES: usize = 512;
        let runs = self.runs.iter().map(Run::bytes).chain(self.archetype_runs.iter().map(ArchetypeRun::bytes));
        HOLDER_BYTES + runs.sum::<usize>()
    }

    /// Whether this id can be evicted without losing anything.
    pub(in crate::shard) fn is_forgettable(&self) -> bool {
        let quiet = self.runs.iter().all(Run::is_quiet) && self.archetype_runs.iter().all(ArchetypeRun::is_quiet);
        !self.is_busy() && self.waiting.is_empty() && quiet
    }
}
