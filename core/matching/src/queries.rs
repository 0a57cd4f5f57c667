//! Queries in flight.

use std::collections::{BTreeMap, BTreeSet};

use perdure_kernel::Timestamp;

use crate::{
    Output, PartitionRole, QueryId, QueryRefusal, QueueMachine,
    settings::{QUERIES_MAX, QUERY_REFUSAL_MARGIN, STICKY_POLLER_WINDOW},
};

#[derive(Debug, Default)]
pub(crate) struct Queries {
    all: BTreeMap<QueryId, PendingQuery>,
    waiting: BTreeSet<QueryId>,
    wakes: BTreeSet<(Timestamp, QueryId)>,
    /// How many wait at the parent partition.
    forwarded: usize,
}

#[derive(Clone, Copy, Debug)]
struct PendingQuery {
    deadline: Timestamp,
    wake: Timestamp,
    forwarded: bool,
}

impl Queries {
    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(crate) fn forwarded(&self) -> usize {
        self.forwarded
    }

    pub(crate) fn next_wake(&self) -> Option<Timestamp> {
        self.wakes.first().map(|(at, _)| *at)
    }

    pub(crate) fn pop_waiting(&mut self) -> Option<QueryId> {
        self.waiting.pop_first()
    }

    /// Requeues a query whose poller disconnected.
    pub(crate) fn wait_again(&mut self, query: QueryId) {
        if self.all.contains_key(&query) {
            self.waiting.insert(query);
        }
    }

    pub(crate) fn pop_to_forward(&mut self) -> Option<QueryId> {
        let query = self.waiting.pop_first()?;
        if let Some(state) = self.all.get_mut(&query) {
            state.forwarded = true;
            self.forwarded += 1;
        }
        Some(query)
    }

    pub(crate) fn remove(&mut self, query: QueryId) -> bool {
        let Some(state) = self.all.remove(&query) else { return false };
        self.waiting.remove(&query);
        self.wakes.remove(&(state.wake, query));
        self.forwarded -= usize::from(state.forwarded);
        true
    }

    pub(crate) fn drain(&mut self) -> impl Iterator<Item = QueryId> + use<> {
        std::mem::take(self).all.into_keys()
    }
}

impl QueueMachine {
    pub(crate) fn query_added(&mut self, now: Timestamp, query: QueryId, deadline: Timestamp, out: &mut Vec<Output>) {
        let refusal = if self.draining {
            Some(QueryRefusal::Stopping)
        } else if self.role == PartitionRole::Sticky && !self.polled_within(now, STICKY_POLLER_WINDOW) {
            Some(QueryRefusal::StickyWorkerUnavailable)
        } else if self.queries.all.len() >= QUERIES_MAX {
            Some(QueryRefusal::Overloaded)
        } else if deadline <= now {
            Some(QueryRefusal::DeadlineExceeded)
        } else {
            None
        };
        if let Some(refusal) = refusal {
            return out.push(Output::FailQuery { query, refusal });
        }
        let wake = match self.role {
            // Only the root sees polls from all partitions, so only it can report that there are none.
            PartitionRole::Root => (deadline - QUERY_REFUSAL_MARGIN).max(now),
            PartitionRole::Child | PartitionRole::Sticky => deadline,
        };
        self.queries.all.insert(query, PendingQuery { deadline, wake, forwarded: false });
        self.queries.wakes.insert((wake, query));
        self.queries.waiting.insert(query);
    }

    /// Fails queries whose deadline has passed or whose queue has no poller.
    pub(crate) fn expire_queries(&mut self, now: Timestamp, out: &mut Vec<Output>) {
        while let Some((wake, query)) = self.queries.wakes.first().copied().filter(|(wake, _)| *wake <= now) {
            self.queries.wakes.remove(&(wake, query));
            let Some(deadline) = self.queries.all.get(&query).map(|state| state.deadline) else { continue };
            let unseen =
                self.queries.waiting.contains(&query) && !self.polled_within(now, self.settings.query_poller_window);
            let refusal = if deadline <= now {
                QueryRefusal::DeadlineExceeded
            } else if unseen {
                QueryRefusal::NoPoller
            } else {
                if let Some(state) = self.queries.all.get_mut(&query) {
                    state.wake = deadline;
                }
                self.queries.wakes.insert((deadline, query));
                continue;
            };
            self.queries.remove(query);
            out.push(Output::FailQuery { query, refusal });
        }
    }
}
