//! Dispatch: matches polls with tasks and queries, and handles history's responses.

use std::sync::Arc;

use perdure_kernel::Timestamp;
use perdure_proto::records::QueuedTask;

use crate::{
    AddRefusal, AskId, Output, PartitionRole, PollId, Position, QueryId, QueueMachine, StartId, StartOutcome,
    TaskSource, Work,
    fairness::key_number,
    settings::{
        START_RETRY_FIRST, START_RETRY_MAX, STICKY_POLLER_WINDOW, UNACKNOWLEDGED_TASKS_MAX, WAITING_POLLS_MAX,
        WAITING_TASKS_MAX, doubling,
    },
    tasks::{TaskEntry, TaskKey, TaskOrigin, level_of},
};

/// A poll matched with work, waiting for history to record the start.
#[derive(Debug)]
pub(crate) struct PendingMatch {
    poll: PollId,
    deadline: Timestamp,
    work: MatchedWork,
}

#[derive(Debug)]
enum MatchedWork {
    Task(TaskEntry),
    Query(QueryId),
}

/// The task's expiry time.
fn end_of(task: &QueuedTask) -> Timestamp {
    match task.expires_at {
        0 => Timestamp::MAX,
        at => Timestamp::from_nanos(at),
    }
}

impl QueueMachine {
    pub(crate) fn poll_arrived(&mut self, now: Timestamp, poll: PollId, deadline: Timestamp, out: &mut Vec<Output>) {
        self.last_poll = Some(now);
        if self.draining || deadline <= now {
            out.push(Output::AnswerPollEmpty { poll });
        } else if self.pollers_waiting.len() >= WAITING_POLLS_MAX {
            out.push(Output::RefusePoll { poll });
        } else {
            self.pollers_waiting.insert(poll, deadline);
        }
    }

    /// Accepts or rejects a new task.
    pub(crate) fn task_added(
        &mut self,
        now: Timestamp,
        ask: AskId,
        task: Arc<QueuedTask>,
        until: Option<Timestamp>,
        out: &mut Vec<Output>,
    ) {
        let refusal = if self.draining {
            Some(AddRefusal::Stopping)
        } else if self.role == PartitionRole::Sticky && !self.polled_within(now, STICKY_POLLER_WINDOW) {
            Some(AddRefusal::StickyWorkerUnavailable)
        } else if self.unacknowledged >= UNACKNOWLEDGED_TASKS_MAX
            || (self.role == PartitionRole::Sticky && self.tasks.fresh() >= WAITING_TASKS_MAX)
        {
            Some(AddRefusal::Overloaded)
        } else {
            None
        };
        if let Some(refusal) = refusal {
            return out.push(Output::RefuseAdd { ask, refusal });
        }
        let order = self.number();
        let source = match (self.role, until) {
            (PartitionRole::Sticky, _) => TaskOrigin::Sticky { ask, order, expires_at: end_of(&task) },
            (PartitionRole::Root | PartitionRole::Child, Some(until)) => TaskOrigin::FromChild { ask, order, until },
            (PartitionRole::Root | PartitionRole::Child, None) => {
                TaskOrigin::Added { ask, order, spill_at: now + self.settings.sync_match_wait }
            }
        };
        self.unacknowledged += 1;
        let (level, key) = (level_of(&task, self.settings.priority_levels), key_number(task.priority.as_ref()));
        let pass = self.pass_for(level, key, &task);
        if until.is_none() && !task.offered_before {
            self.added[level].add(now);
        }
        // A task that is queued after unread backlog cannot be sync matched.
        if self.backlog.is_behind(level, pass) {
            self.backlog.spill_through(order);
        }
        self.tasks.insert(TaskEntry { task, source, level, pass, key, request: None, failures: 0, since: now });
    }

    /// Matches waiting polls with work until either runs out.
    pub(crate) fn dispatch(&mut self, now: Timestamp, out: &mut Vec<Output>) {
        while !self.pollers_waiting.is_empty() {
            let work = match self.queries.pop_waiting() {
                Some(query) => MatchedWork::Query(query),
                None => match self.take_next_task(now, out) {
                    Some(entry) => MatchedWork::Task(entry),
                    None => return,
                },
            };
            let Some((poll, deadline)) = self.pollers_waiting.pop() else { return };
            let start = StartId(self.number());
            let (work, shown) = match work {
                MatchedWork::Query(query) => (MatchedWork::Query(query), Work::Query { query }),
                MatchedWork::Task(mut entry) => {
                    let request = *entry.request.get_or_insert(start.0);
                    let source = match entry.source {
                        TaskOrigin::Backlog { .. } => TaskSource::Backlog,
                        TaskOrigin::Added { .. } | TaskOrigin::FromChild { .. } | TaskOrigin::Sticky { .. } => {
                            TaskSource::Memory
                        }
                    };
                    let (task, waited) = (entry.task.clone(), now.since(entry.since));
                    (MatchedWork::Task(entry), Work::Task { task, request, source, waited })
                }
            };
            out.push(Output::Start { start, poll, work: shown });
            self.starts.insert(start, PendingMatch { poll, deadline, work });
        }
    }

    /// Takes the next task that may be dispatched now, dropping expired ones.
    fn take_next_task(&mut self, now: Timestamp, out: &mut Vec<Output>) -> Option<TaskEntry> {
        let first = self.next_task(now, out)?;
        if !self.limiter.is_ready(now) {
            return None;
        }
        let may_go = |(place, key): &(TaskKey, u64)| {
            self.key_limits.is_ready(*key, now) && self.tasks.get(*place).is_some_and(|entry| !entry.is_expired(now))
        };
        // A key at its rate limit does not block other keys, even those of lower priority.
        let first = Some((first, self.tasks.get(first)?.key));
        let (place, key) = first.filter(may_go).or_else(|| self.candidates().find(may_go))?;
        let entry = self.tasks.take(place)?;
        self.limiter.take(now);
        if self.key_limits.any() {
            self.key_limits.take(key, self.weight(key, &entry.task), now);
        }
        self.fairness[entry.level].serve(entry.pass);
        Some(entry)
    }

    /// Finds the next task, ignoring rate limits and dropping expired tasks.
    pub(crate) fn next_task(&mut self, now: Timestamp, out: &mut Vec<Output>) -> Option<TaskKey> {
        loop {
            let place = self.first_task()?;
            if !self.tasks.get(place)?.is_expired(now) {
                return Some(place);
            }
            let entry = self.tasks.take(place)?;
            self.fairness[entry.level].serve(entry.pass);
            self.finish(now, &entry, out);
            out.push(Output::TaskExpired);
        }
    }

    /// Finishes a task: acknowledges it to its sender, or marks it for deletion from the backlog.
    pub(crate) fn finish(&mut self, now: Timestamp, entry: &TaskEntry, out: &mut Vec<Output>) {
        match entry.source {
            TaskOrigin::Added { ask, .. } | TaskOrigin::FromChild { ask, .. } | TaskOrigin::Sticky { ask, .. } => {
                self.unacknowledged -= 1;
                out.push(Output::AckAdd { ask });
            }
            TaskOrigin::Backlog { id } => {
                self.backlog.finish(Position { level: entry.level, pass: entry.pass, id }, now);
            }
        }
    }

    /// Returns a task to its sender.
    pub(crate) fn refuse(&mut self, entry: TaskEntry, refusal: AddRefusal, out: &mut Vec<Output>) {
        let ask = entry.source.ask();
        self.unacknowledged -= usize::from(ask.is_some());
        let is_started = !entry.task.start_request_id.is_empty() && !entry.is_forwarded();
        if is_started && refusal == AddRefusal::Stopping {
            // The sender may be gone, and only this partition knows that no worker has the task.
            out.push(Output::Return { task: entry.task, ask });
        } else if let Some(ask) = ask {
            out.push(Output::RefuseAdd { ask, refusal });
        }
    }

    pub(crate) fn started(&mut self, now: Timestamp, start: StartId, outcome: StartOutcome, out: &mut Vec<Output>) {
        let Some(PendingMatch { poll, deadline, work }) = self.starts.remove(&start) else { return };
        self.last_poll = Some(now);
        match work {
            MatchedWork::Task(mut entry) => match outcome {
                StartOutcome::Delivered => {
                    self.dispatched[entry.level].add(now);
                    self.delivering.insert(start, entry);
                }
                StartOutcome::Dropped => {
                    self.limiter.refund();
                    self.key_limits.refund(entry.key);
                    self.finish(now, &entry, out);
                }
                StartOutcome::Later => {
                    entry.failures += 1;
                    let pause = doubling(START_RETRY_FIRST, START_RETRY_MAX, entry.failures);
                    self.delay_retry(now + pause, entry, out);
                }
                StartOutcome::PollerGone => {
                    self.limiter.refund();
                    self.key_limits.refund(entry.key);
                    self.put_back(now, entry, out);
                }
            },
            MatchedWork::Query(query) => match outcome {
                StartOutcome::Delivered => {}
                // The actor has already sent the caller the error.
                StartOutcome::Dropped | StartOutcome::Later => {
                    self.queries.remove(query);
                }
                StartOutcome::PollerGone if self.draining => self.queries_stop(out),
                StartOutcome::PollerGone => self.queries.wait_again(query),
            },
        }
        match outcome {
            StartOutcome::Delivered | StartOutcome::PollerGone => {}
            StartOutcome::Dropped | StartOutcome::Later => self.poll_returns(now, poll, deadline, out),
        }
    }

    /// The task reached its worker, so the sender is no longer responsible for it.
    pub(crate) fn arrived(&mut self, now: Timestamp, start: StartId, out: &mut Vec<Output>) {
        if let Some(entry) = self.delivering.remove(&start) {
            self.finish(now, &entry, out);
        }
    }

    /// The task did not reach its worker. Requeues it at its original position.
    pub(crate) fn lost(
        &mut self,
        now: Timestamp,
        start: StartId,
        request_id: String,
        ask: AskId,
        out: &mut Vec<Output>,
    ) {
        let Some(mut entry) = self.delivering.remove(&start) else { return };
        Arc::make_mut(&mut entry.task).start_request_id = request_id;
        if let TaskOrigin::FromChild { order, .. } = entry.source {
            self.finish(now, &entry, out);
            self.unacknowledged += 1;
            entry.source = TaskOrigin::Added { ask, order, spill_at: now + self.settings.sync_match_wait };
        }
        self.put_back(now, entry, out);
    }

    /// Requeues a poll that got no work at its original position.
    pub(crate) fn poll_returns(&mut self, now: Timestamp, poll: PollId, deadline: Timestamp, out: &mut Vec<Output>) {
        if self.draining || deadline <= now {
            out.push(Output::AnswerPollEmpty { poll });
        } else {
            self.pollers_waiting.insert(poll, deadline);
        }
    }

    fn delay_retry(&mut self, until: Timestamp, entry: TaskEntry, out: &mut Vec<Output>) {
        if self.draining {
            return self.refuse(entry, AddRefusal::Stopping, out);
        }
        let number = self.number();
        self.delayed.insert((until, number), entry);
    }

    /// Requeues an undelivered task at its original position.
    pub(crate) fn put_back(&mut self, now: Timestamp, entry: TaskEntry, out: &mut Vec<Output>) {
        if self.draining {
            return self.refuse(entry, AddRefusal::Stopping, out);
        }
        match entry.source {
            TaskOrigin::FromChild { until, .. } if until <= now => self.return_to_child(entry, out),
            TaskOrigin::Sticky { expires_at, .. } if expires_at <= now => {
                self.finish(now, &entry, out);
                out.push(Output::TaskExpired);
            }
            TaskOrigin::Added { .. }
            | TaskOrigin::FromChild { .. }
            | TaskOrigin::Sticky { .. }
            | TaskOrigin::Backlog { .. } => {
                self.tasks.insert(entry);
            }
        }
    }

    /// Returns a forwarded task that found no poller to the child, and refunds its pass to its fairness key.
    fn return_to_child(&mut self, entry: TaskEntry, out: &mut Vec<Output>) {
        let weight = self.weight(entry.key, &entry.task);
        self.fairness[entry.level].refund(entry.key, weight, entry.pass);
        self.refuse(entry, AddRefusal::NoPoller, out);
    }

    /// Requeues tasks whose backoff has ended, and removes forwarded and sticky tasks whose deadline has passed.
    pub(crate) fn expire_tasks(&mut self, now: Timestamp, out: &mut Vec<Output>) {
        while let Some(first) = self.delayed.first_entry().filter(|first| first.key().0 <= now) {
            let entry = first.remove();
            self.put_back(now, entry, out);
        }
        while let Some(entry) = self.tasks.take_ended(now) {
            match entry.source {
                TaskOrigin::FromChild { .. } => self.return_to_child(entry, out),
                // The run's own timer reschedules the task on the normal queue.
                TaskOrigin::Sticky { .. } | TaskOrigin::Added { .. } | TaskOrigin::Backlog { .. } => {
                    self.finish(now, &entry, out);
                    out.push(Output::TaskExpired);
                }
            }
        }
    }
}
