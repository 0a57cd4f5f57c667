//! The state machine of one task queue partition.

use std::{collections::BTreeMap, time::Duration};

use perdure_kernel::Timestamp;
use perdure_proto::records::QueuedTask;

use crate::{
    AddRefusal, Input, Output, PollerNote, QueryRefusal, Settings, StartId,
    backlog::Backlog,
    dispatch::PendingMatch,
    fairness::{Fairness, clamp, weight_of},
    forward::Forwards,
    poller_history::PollerHistory,
    poller_queue::PollerQueue,
    queries::Queries,
    rate::{KeyLimits, Limiter, RateMeter},
    settings::{DELIVERY_MAX, LEVELS_MAX},
    tasks::{TaskEntry, TaskKey, Tasks},
};

/// What kind of partition this is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartitionRole {
    /// The only partition of a worker's sticky queue. It stores nothing, and its tasks are short-lived.
    Sticky,
    /// The root of a normal queue.
    Root,
    /// Any other partition of a normal queue. It forwards unmatched polls and tasks to its parent.
    Child,
}

/// One partition of one task queue. The crate documentation lists its invariants.
#[derive(Debug)]
pub struct QueueMachine {
    pub(crate) role: PartitionRole,
    pub(crate) settings: Settings,
    pub(crate) draining: bool,
    pub(crate) pollers_waiting: PollerQueue,
    pub(crate) tasks: Tasks,
    /// Tasks whose start failed, keyed by the end of their backoff.
    pub(crate) delayed: BTreeMap<(Timestamp, u64), TaskEntry>,
    pub(crate) backlog: Backlog,
    pub(crate) queries: Queries,
    pub(crate) starts: BTreeMap<StartId, PendingMatch>,
    /// Tasks in flight to their workers.
    pub(crate) delivering: BTreeMap<StartId, TaskEntry>,
    /// The deadline until which a draining partition waits for those deliveries.
    deliver_until: Timestamp,
    pub(crate) forwards: Forwards,
    pub(crate) limiter: Limiter,
    pub(crate) rate: Option<f64>,
    pub(crate) key_limits: KeyLimits,
    pub(crate) fairness: [Fairness; LEVELS_MAX],
    /// The operator's weight overrides, by fairness key hash.
    pub(crate) weights: BTreeMap<u64, f32>,
    /// Limits how often workers are advised to add pollers.
    pub(crate) scaling: Limiter,
    pub(crate) seen: PollerHistory,
    pub(crate) added: [RateMeter; LEVELS_MAX],
    pub(crate) dispatched: [RateMeter; LEVELS_MAX],
    /// The number of tasks in memory whose sender waits for the acknowledgement.
    pub(crate) unacknowledged: usize,
    pub(crate) last_poll: Option<Timestamp>,
    last_use: Timestamp,
    numbers: u64,
}

impl QueueMachine {
    /// Creates a newly loaded partition.
    pub fn new(role: PartitionRole, settings: Settings, now: Timestamp) -> Self {
        Self {
            role,
            settings,
            draining: false,
            pollers_waiting: PollerQueue::default(),
            tasks: Tasks::default(),
            delayed: BTreeMap::new(),
            backlog: Backlog::new(role != PartitionRole::Sticky),
            queries: Queries::default(),
            starts: BTreeMap::new(),
            delivering: BTreeMap::new(),
            deliver_until: Timestamp::MAX,
            forwards: Forwards::default(),
            limiter: Limiter::default(),
            rate: None,
            key_limits: KeyLimits::default(),
            fairness: Default::default(),
            weights: BTreeMap::new(),
            scaling: Limiter::default(),
            seen: PollerHistory::default(),
            added: Default::default(),
            dispatched: Default::default(),
            unacknowledged: 0,
            last_poll: None,
            last_use: now,
            numbers: 0,
        }
    }

    /// Applies new settings. Waiting polls and tasks keep their deadlines.
    pub fn set_settings(&mut self, settings: Settings) {
        self.settings = settings;
    }

    /// Records a poller in the poller history.
    pub fn note_poller(&mut self, now: Timestamp, note: PollerNote<'_>) {
        self.seen.note(now, note);
    }

    /// Removes a poller that shut down from the poller history.
    pub fn forget_poller(&mut self, identity: &str) {
        self.seen.forget(identity);
    }

    /// Handles an input, and appends the resulting effects to `out`.
    pub fn handle(&mut self, now: Timestamp, input: Input, out: &mut Vec<Output>) {
        let mut may_idle = false;
        match input {
            Input::Opened => {}
            Input::PollArrived { poll, deadline } => {
                self.last_use = now;
                self.poll_arrived(now, poll, deadline, out);
            }
            Input::PollGone { poll } => {
                self.pollers_waiting.remove(poll);
                self.forwards.poll_gone(poll);
            }
            Input::TaskAdded { ask, task, until } => {
                self.last_use = now;
                self.task_added(now, ask, task, until, out);
            }
            Input::Arrived { start } => self.arrived(now, start, out),
            Input::Lost { start, request_id, ask } => self.lost(now, start, request_id, ask, out),
            Input::QueryAdded { query, deadline } => {
                self.last_use = now;
                self.query_added(now, query, deadline, out);
            }
            Input::QueryAnswered { query } => {
                self.queries.remove(query);
            }
            Input::Started { start, outcome } => self.started(now, start, outcome, out),
            Input::LeaseAcquired { range_id } => self.lease_acquired(range_id),
            Input::Surveyed(survey) => self.surveyed(survey),
            Input::LeaseFailed => self.lease_failed(now, out),
            Input::Appended => self.appended(out),
            Input::AppendFailed => self.append_failed(now, out),
            Input::PageRead { tasks, last, full } => self.page_read(now, tasks, last, full),
            Input::ReadFailed => self.read_failed(now),
            Input::FoundDone(places) => self.found_done(now, places, out),
            Input::Acked => self.acked(),
            Input::AckFailed => self.ack_failed(now),
            Input::PollForwarded { poll, outcome } => self.poll_forwarded(now, poll, outcome, out),
            Input::TaskForwarded { forward, outcome } => self.task_forwarded(now, forward, outcome, out),
            Input::RateSet(rate) => {
                self.rate = rate;
                self.limiter.set(rate, now);
            }
            Input::Configured(config) => {
                self.key_limits.set(config.key_rate);
                self.weights = config.weights;
            }
            Input::Tick => may_idle = true,
            Input::Drain => self.drain(now, out),
        }
        self.expire(now, out);
        self.dispatch(now, out);
        self.forward(now, out);
        self.maintain_backlog(now, out);
        if may_idle && self.is_quiet() && self.last_use + self.settings.idle_max <= now {
            out.push(Output::GoIdle);
        }
    }

    fn expire(&mut self, now: Timestamp, out: &mut Vec<Output>) {
        while let Some(poll) = self.pollers_waiting.pop_due(now) {
            self.last_poll = Some(now);
            out.push(Output::AnswerPollEmpty { poll });
        }
        self.expire_queries(now, out);
        self.expire_tasks(now, out);
        self.give_up_deliveries(now, out);
    }

    /// When to send [`Input::Tick`] if nothing else happens before.
    pub fn next_wake(&self, now: Timestamp) -> Option<Timestamp> {
        let tasks_wait = !self.pollers_waiting.is_empty() && self.tasks.loaded() + self.tasks.fresh() > 0;
        let limited = if tasks_wait { self.limited_until(now) } else { None };
        let idle = self.is_quiet().then(|| self.last_use + self.settings.idle_max);
        [
            self.pollers_waiting.next_deadline(),
            self.queries.next_wake(),
            self.tasks.next_end(),
            self.delayed.first_key_value().map(|((at, _), _)| *at),
            limited,
            self.forward_wake(now),
            self.backlog_wake(),
            (self.draining && self.is_delivering()).then_some(self.deliver_until),
            idle,
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// When rate limits next allow a dispatch, if that is in the future.
    fn limited_until(&self, now: Timestamp) -> Option<Timestamp> {
        let key_ready_at = if self.key_limits.any() {
            self.candidates().filter_map(|(_, key)| self.key_limits.ready_at(key)).min()?
        } else {
            Timestamp::EPOCH
        };
        let at = self.limiter.ready_at()?.max(key_ready_at);
        (at > now).then_some(at)
    }

    /// The tasks that may go next under per-key rate limits, in dispatch order, with their keys.
    pub(crate) fn candidates(&self) -> impl Iterator<Item = (TaskKey, u64)> {
        let heads = self.tasks.heads(|level| self.backlog.gate(level), crate::settings::LIMITED_TASKS_PASSED_MAX);
        heads.into_iter().filter_map(|place| Some((place, self.tasks.get(place)?.key)))
    }

    /// The position of the next task, ignoring rate limits.
    pub(crate) fn first_task(&self) -> Option<TaskKey> {
        self.tasks.first(|level| self.backlog.gate(level))
    }

    /// The weight of a task of this key.
    pub(crate) fn weight(&self, key: u64, task: &QueuedTask) -> f32 {
        // Few queues have overrides.
        let set = if self.weights.is_empty() { None } else { self.weights.get(&key) };
        set.map_or_else(|| weight_of(task.priority.as_ref()), |weight| clamp(*weight))
    }

    /// Assigns the pass of a newly arrived task.
    pub(crate) fn pass_for(&mut self, level: usize, key: u64, task: &QueuedTask) -> i64 {
        let weight = self.weight(key, task);
        self.fairness[level].assign(key, weight)
    }

    /// True if nothing is waiting or in flight, so the partition can be unloaded without loss.
    fn is_quiet(&self) -> bool {
        self.pollers_waiting.is_empty()
            && self.queries.is_empty()
            && self.starts.is_empty()
            && self.delivering.is_empty()
            && self.delayed.is_empty()
            && self.unacknowledged == 0
            && self.tasks.fresh() == 0
            && !self.forwards.has_polls()
            && !self.backlog.is_writing()
            && !self.has_garbage()
    }

    /// Starts draining: ends all unmatched polls and queries, and returns unmatched tasks to their senders.
    fn drain(&mut self, now: Timestamp, out: &mut Vec<Output>) {
        self.draining = true;
        self.deliver_until = now + DELIVERY_MAX;
        while let Some((poll, _)) = self.pollers_waiting.pop() {
            out.push(Output::AnswerPollEmpty { poll });
        }
        self.recall(out);
        for entry in self.tasks.take_fresh().into_iter().chain(std::mem::take(&mut self.delayed).into_values()) {
            self.refuse(entry, AddRefusal::Stopping, out);
        }
        self.queries_stop(out);
    }

    pub(crate) fn queries_stop(&mut self, out: &mut Vec<Output>) {
        for query in self.queries.drain() {
            out.push(Output::FailQuery { query, refusal: QueryRefusal::Stopping });
        }
    }

    /// Once the drain deadline passes, returns tasks that are still in flight to workers to their senders.
    fn give_up_deliveries(&mut self, now: Timestamp, out: &mut Vec<Output>) {
        if self.draining && self.deliver_until <= now {
            let forwarded = self.forwards.take_tasks().into_values();
            for entry in std::mem::take(&mut self.delivering).into_values().chain(forwarded) {
                self.refuse(entry, AddRefusal::Stopping, out);
            }
        }
    }

    /// Whether a task is on its way to a worker, from here or through the parent.
    fn is_delivering(&self) -> bool {
        !self.delivering.is_empty() || self.forwards.tasks().next().is_some()
    }

    /// True after [`Input::Drain`], once nothing is in flight.
    pub fn is_drained(&self) -> bool {
        self.draining && self.starts.is_empty() && !self.is_delivering() && !self.backlog.is_writing()
    }

    /// True once the partition has acquired its lease and surveyed its backlog.
    pub fn is_loaded(&self) -> bool {
        self.backlog.is_loaded()
    }

    /// Polls that wait for a task here.
    pub fn waiting_polls(&self) -> usize {
        self.pollers_waiting.len()
    }

    /// The number of tasks that wait for a poller, including stored ones. Tasks left by a previous owner count once the
    /// backlog is surveyed.
    pub fn backlog_count(&self) -> i64 {
        let away = self.delayed.values().chain(self.forwards.tasks()).filter(|entry| !entry.is_forwarded()).count();
        let count = self.backlog.elsewhere() + (self.tasks.own() + away) as u64;
        i64::try_from(count).unwrap_or(i64::MAX)
    }

    /// Whether a poller waits, is being served, or was seen within `window`.
    pub(crate) fn polled_within(&self, now: Timestamp, window: Duration) -> bool {
        !self.pollers_waiting.is_empty()
            || !self.starts.is_empty()
            || self.forwards.has_polls()
            || self.last_poll.is_some_and(|at| now.since(at) < window)
    }

    pub(crate) fn number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }
}
