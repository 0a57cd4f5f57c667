//! All that a shard has in memory about one business id.

use std::{collections::VecDeque, sync::Arc};

use perdure_kernel::{
    BusinessKey,
    invariants::{Invariant, InvariantViolation},
};
use perdure_persistence::shard::CurrentRunWrite;

use super::{
    archetype_run::ArchetypeRun,
    job::{Job, Selector},
    run::Run,
};

/// Runs kept per id: the current one, the one before it while both are being written, and those that
/// readers asked for.
const RUNS_MAX: usize = 8;

/// Work for one business id is done one piece at a time, in order: a piece waits until the piece before
/// it is durable.
#[derive(Default)]
pub(in crate::shard) struct Executions {
    /// The run the id points to now.
    pub(in crate::shard) current: Current,
    /// Runs of a workflow id.
    pub(in crate::shard) runs: Vec<Run>,
    /// Runs of an id of another archetype. An id has runs of one kind only.
    pub(in crate::shard) archetype_runs: Vec<ArchetypeRun>,
    /// A decision is in the open batch or on its way to the store.
    pub(in crate::shard) uncommitted: bool,
    /// A run that the store was just asked for and does not have.
    pub(in crate::shard) missing: Option<Arc<str>>,
    /// The store is being asked.
    pub(in crate::shard) loading: bool,
    /// Work that waits, each piece with the run it is about.
    pub(in crate::shard) waiting: VecDeque<(Selector, Job)>,
    /// Place in the order of last use.
    pub(in crate::shard) used: u64,
    /// Bytes that the cache accounts for.
    pub(in crate::shard) bytes: usize,
}

/// What is known of an id's current run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::shard) enum Current {
    /// Nothing yet.
    #[default]
    Unknown,
    /// There is none.
    Absent,
    /// This one.
    Run(Arc<str>),
}

impl Current {
    /// The run's id as the store has it.
    pub(in crate::shard) fn run_id(&self) -> Option<String> {
        match self {
            Self::Unknown | Self::Absent => None,
            Self::Run(run_id) => Some(run_id.to_string()),
        }
    }
}

impl Executions {
    /// Whether the next piece of work must wait.
    pub(in crate::shard) fn is_busy(&self) -> bool {
        self.uncommitted || self.loading
    }

    /// Position of a run in memory.
    pub(in crate::shard) fn position(&self, run_id: &str) -> Option<usize> {
        let run = self.runs.iter().position(|run| *run.run_id == *run_id);
        run.or_else(|| self.archetype_runs.iter().position(|run| *run.run_id == *run_id))
    }

    /// Position of the current run, when it is known and in memory.
    pub(in crate::shard) fn current_position(&self) -> Option<usize> {
        match &self.current {
            Current::Run(run_id) => self.position(run_id),
            Current::Unknown | Current::Absent => None,
        }
    }

    /// What is wrong with a new run of this id: another one that is open.
    pub(in crate::shard) fn second_open_run(&self, key: &BusinessKey) -> Option<InvariantViolation> {
        let open = self.runs.iter().find(|run| run.state.is_open())?;
        Some(InvariantViolation {
            invariant: Invariant::OneOpenRun,
            about: key.business_id.to_string(),
            found: format!("a new run begins while run {} is open", open.run_id),
        })
    }

    /// Adds a run. The positions of the others stay.
    pub(in crate::shard) fn add(&mut self, run: Run) -> usize {
        self.runs.push(run);
        self.runs.len() - 1
    }

    /// A run is removed: where the id points to it, it points to none from now on, and so must the store.
    pub(in crate::shard) fn forget_current(&mut self, run_id: &str) -> Option<CurrentRunWrite> {
        let expected = self.current.run_id().filter(|current| current == run_id)?;
        self.current = Current::Absent;
        Some(CurrentRunWrite { expected: Some(expected), run_id: None })
    }

    /// Forgets runs that nobody needs while there are too many. Not in the middle of a piece of work, which
    /// knows its run by its position.
    pub(in crate::shard) fn trim(&mut self) {
        while self.runs.len() > RUNS_MAX {
            let current = |run: &Run| matches!(&self.current, Current::Run(run_id) if *run_id == run.run_id);
            let Some(index) = self.runs.iter().position(|run| !current(run) && run.is_quiet()) else { break };
            self.runs.remove(index);
        }
        while self.archetype_runs.len() > RUNS_MAX {
            let current = |run: &ArchetypeRun| matches!(&self.current, Current::Run(run_id) if *run_id == run.run_id);
            let Some(index) = self.archetype_runs.iter().position(|run| !current(run) && run.is_quiet()) else { break };
            self.archetype_runs.remove(index);
        }
    }

    /// Approximate memory.
    pub(in crate::shard) fn measure(&self) -> usize {
        const HOLDER_BYTES: usize = 512;
        let runs = self.runs.iter().map(Run::bytes).chain(self.archetype_runs.iter().map(ArchetypeRun::bytes));
        HOLDER_BYTES + runs.sum::<usize>()
    }

    /// Whether nothing would be lost by forgetting this id.
    pub(in crate::shard) fn is_forgettable(&self) -> bool {
        let quiet = self.runs.iter().all(Run::is_quiet) && self.archetype_runs.iter().all(ArchetypeRun::is_quiet);
        !self.is_busy() && self.waiting.is_empty() && quiet
    }
}
