//! Long polls on a run: for its events, and for the end of its fast-forward.

use std::collections::{BTreeMap, BTreeSet};

use perdure_kernel::{BusinessKey, Timestamp};
use perdure_rpc::HistoryCall;

use super::{
    reads::{HistoryAsk, answer_nothing, answer_watch},
    time_skipping::FastForwardWait,
};
use crate::shard::memory::{Memory, executions::Executions, run::Run};

/// What a long poll waits for.
#[expect(clippy::large_enum_variant, reason = "nearly all are of the large kind")]
pub(in crate::shard) enum PollCondition {
    /// Events.
    History(HistoryAsk),
    /// The end of a fast-forward.
    FastForward(Box<FastForwardWait>),
}

impl PollCondition {
    /// Whether the poll moves on to this run's successor.
    fn follows_successor(&self, run: &Run) -> bool {
        match self {
            Self::History(_) => false,
            Self::FastForward(_) => run.state.is_continued(),
        }
    }

    /// Responds if the wait is over or has `expired`. Otherwise returns the poll.
    fn answer(self, run: &Run, expired: bool) -> Option<Self> {
        match self {
            Self::History(ask) => answer_watch(run, ask, expired).map(Self::History),
            Self::FastForward(wait) => wait.answer(run, expired).map(Self::FastForward),
        }
    }

    /// Ends the poll with an empty response.
    fn answer_nothing(self, run: &Run) {
        match self {
            Self::History(ask) => answer_nothing(run, ask),
            Self::FastForward(wait) => wait.answer_nothing(),
        }
    }

    fn into_call(self) -> HistoryCall {
        match self {
            Self::History(ask) => HistoryCall::ReadHistory(ask),
            Self::FastForward(wait) => HistoryCall::PollTimeSkipping(wait.ask),
        }
    }
}

/// Pending long polls.
#[derive(Default)]
pub(in crate::shard) struct Watchers {
    next: u64,
    waiting: BTreeMap<u64, Watcher>,
    due: BTreeSet<(Timestamp, u64)>,
}

struct Watcher {
    key: BusinessKey,
    until: Timestamp,
    ask: PollCondition,
}

impl Watchers {
    /// Parks a long poll on a run in `executions` until `until`.
    pub(in crate::shard) fn add(
        &mut self,
        key: &BusinessKey,
        executions: &mut Executions,
        index: usize,
        until: Timestamp,
        ask: PollCondition,
    ) {
        self.next += 1;
        executions.runs[index].watchers.push(self.next);
        self.due.insert((until, self.next));
        self.waiting.insert(self.next, Watcher { key: key.clone(), until, ask });
    }

    /// The number of pending polls.
    pub(in crate::shard) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// The earliest poll deadline.
    pub(in crate::shard) fn next_due(&self) -> Option<Timestamp> {
        self.due.first().map(|(at, _)| *at)
    }

    /// Responds to polls whose wait is over, after a change to this business id became durable.
    pub(in crate::shard) fn notify(&mut self, executions: &mut Executions) {
        let mut moved = Vec::new();
        for run in &mut executions.runs {
            for id in std::mem::take(&mut run.watchers) {
                let Some(watcher) = self.take(id) else { continue };
                if watcher.ask.follows_successor(run) {
                    moved.push((id, watcher));
                } else {
                    self.evaluate(run, id, watcher);
                }
            }
        }
        if moved.is_empty() {
            return;
        }
        // The successor run was put into memory when its predecessor closed.
        let Some(next) = executions.current_position().and_then(|index| executions.runs.get_mut(index)) else { return };
        for (id, watcher) in moved {
            self.evaluate(next, id, watcher);
        }
    }

    /// Responds to a poll if its wait is over, and otherwise parks it again.
    fn evaluate(&mut self, run: &mut Run, id: u64, Watcher { key, until, ask }: Watcher) {
        if let Some(ask) = ask.answer(run, false) {
            run.watchers.push(id);
            self.due.insert((until, id));
            self.waiting.insert(id, Watcher { key, until, ask });
        }
    }

    /// Ends expired polls with an empty response and a token for the next poll.
    pub(in crate::shard) fn expire(&mut self, now: Timestamp, memory: &mut Memory) {
        while let Some((_, id)) = self.due.first().copied().filter(|(at, _)| *at <= now) {
            self.give_up(id, memory);
        }
    }

    /// Ends all polls, because the shard is stopping.
    pub(in crate::shard) fn release_all(&mut self, memory: &mut Memory) {
        while let Some((_, id)) = self.due.first().copied() {
            self.give_up(id, memory);
        }
    }

    fn give_up(&mut self, id: u64, memory: &mut Memory) {
        let Some(watcher) = self.take(id) else { return };
        let Some(executions) = memory.get_mut(&watcher.key) else { return };
        let Some(run) = executions.runs.iter_mut().find(|run| run.watchers.contains(&id)) else { return };
        run.watchers.retain(|watching| *watching != id);
        if executions.uncommitted {
            // The state in memory is not durable.
            watcher.ask.answer_nothing(run);
        } else {
            watcher.ask.answer(run, true);
        }
    }

    /// Removes and returns a run's pending polls.
    pub(in crate::shard) fn take_all(&mut self, run: &mut Run) -> Vec<HistoryCall> {
        let ids = std::mem::take(&mut run.watchers);
        ids.into_iter().filter_map(|id| self.take(id)).map(|watcher| watcher.ask.into_call()).collect()
    }

    fn take(&mut self, id: u64) -> Option<Watcher> {
        let watcher = self.waiting.remove(&id)?;
        self.due.remove(&(watcher.until, id));
        Some(watcher)
    }
}
