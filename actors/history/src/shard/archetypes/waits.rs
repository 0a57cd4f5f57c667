//! Requests that wait for a run to change.

use std::{collections::BTreeMap, sync::Arc};

use perdure_execution::archetype::AnyValue;
use perdure_kernel::{BusinessKey, Timestamp};
use perdure_rpc::history::Acted;

use crate::shard::memory::{
    Memory,
    archetype_run::{ArchetypeRun, WaitingRequest},
    executions::Executions,
    job::{ActAsk, Job, Selector},
};

/// The deadlines of waiting requests. Their admission permits bound their number.
#[derive(Default)]
pub(in crate::shard) struct Waits {
    next: u64,
    due: BTreeMap<(Timestamp, u64), BusinessKey>,
}

impl Waits {
    /// Parks a request until the run's next change, or until `until`.
    pub(in crate::shard) fn add(
        &mut self,
        key: &BusinessKey,
        run: &mut ArchetypeRun,
        until: Timestamp,
        ask: ActAsk,
        otherwise: AnyValue,
    ) {
        self.next += 1;
        self.due.insert((until, self.next), key.clone());
        run.waiting.push(WaitingRequest { id: self.next, until, ask, otherwise });
    }

    /// The earliest wait deadline.
    pub(in crate::shard) fn next_due(&self) -> Option<Timestamp> {
        self.due.first_key_value().map(|((at, _), _)| *at)
    }

    /// Requeues the waiting requests of a business id after a change became durable.
    pub(in crate::shard) fn notify(&mut self, executions: &mut Executions) {
        let Executions { archetype_runs, waiting: jobs, .. } = executions;
        for run in archetype_runs {
            for waiting in run.waiting.drain(..) {
                let WaitingRequest { id, until, ask, otherwise: _ } = waiting;
                self.due.remove(&(until, id));
                jobs.push_back((Selector::Run(Arc::clone(&run.run_id)), Job::Again { ask, until }));
            }
        }
    }

    /// Removes and returns all waiting requests, each with its run id.
    pub(in crate::shard) fn take_all(&mut self, executions: &mut Executions) -> Vec<(Arc<str>, ActAsk)> {
        let mut asks = Vec::new();
        for run in &mut executions.archetype_runs {
            for WaitingRequest { id, until, ask, .. } in run.waiting.drain(..) {
                self.due.remove(&(until, id));
                asks.push((Arc::clone(&run.run_id), ask));
            }
        }
        asks
    }

    /// Responds to requests whose wait has expired.
    pub(in crate::shard) fn expire(&mut self, now: Timestamp, memory: &mut Memory) {
        while self.next_due().is_some_and(|at| at <= now) {
            let Some(((_, id), key)) = self.due.pop_first() else { return };
            let Some(executions) = memory.get_mut(&key) else { continue };
            for run in &mut executions.archetype_runs {
                let ended = run.waiting.iter().position(|waiting| waiting.id == id);
                if let Some(WaitingRequest { ask, otherwise, .. }) = ended.map(|index| run.waiting.swap_remove(index)) {
                    ask.reply.send(Ok(Acted(otherwise)));
                }
            }
        }
    }
}
