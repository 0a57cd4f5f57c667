//! The write batcher: group commit for a shard, and tracking of the rows that it still needs.
//!
//! Decisions made while one commit is in flight go into the next one, up to [`COMMIT_BYTES_MAX`]. A decision can add
//! rows for immediate tasks and timers. A later commit deletes such a row by range once it and all rows before it are
//! finished.
//!
//! The batcher's inputs are decisions, finished work and commit results. It depends on neither the actor nor the store.
//! `A` is the action to run when a decision's commit has ended.

pub(super) mod immediate;
mod lease;
mod spans;
pub(super) mod timers;
pub(super) mod visibility;

use std::time::Duration;

use metrics::Counter;
use perdure_execution::workflow::NewTask;
use perdure_kernel::{BusinessKey, ExecutionKey, ShardId, Timestamp};
use perdure_persistence::shard::{ExecutionWrite, ImmediateBatch, ShardCommit, ShardLease, TimerRow};
use perdure_proto::records;
use perdure_rpc::{Trace, trace::Recording};
use prost::Message;

use self::{
    immediate::{Immediate, execution_ref, stored_task},
    lease::Lease,
    timers::TimerQueue,
    visibility::VisibilityQueue,
};

/// The number of finished task rows that triggers a range delete.
const FINISHED_ROWS_TO_ACK: usize = 256;

/// Maximum total bytes of the decisions in one commit; a larger decision is committed alone. By default Cassandra
/// accepts 16 MiB in a transaction, and MySQL 5.7 accepts 4 MiB in a value, such as the row of a commit's tasks.
const COMMIT_BYTES_MAX: usize = 2 << 20;

/// A shard's pending writes, tasks and timers.
pub(super) struct WriteBatcher<A> {
    shard: ShardId,
    /// Fences writes and allocates ids; `None` until the lease is acquired.
    lease: Option<Lease>,
    open: Batch<A>,
    in_flight: Option<Vec<Staged<A>>>,
    /// When the commit in flight was sent.
    sent: Timestamp,
    /// True if another node may have taken the lease. The next commit checks it.
    lease_check_due: bool,
    /// The trace that new decisions belong to.
    pub(super) trace: Trace,
    pub(super) immediate: Immediate,
    pub(super) timers: TimerQueue,
    pub(super) visibility: VisibilityQueue,
}

/// Decisions to write together.
struct Batch<A> {
    executions: Vec<ExecutionWrite>,
    tasks: Vec<records::ImmediateTask>,
    timers: Vec<TimerRow>,
    staged: Vec<Staged<A>>,
}

impl<A> Default for Batch<A> {
    fn default() -> Self {
        Self { executions: Vec::new(), tasks: Vec::new(), timers: Vec::new(), staged: Vec::new() }
    }
}

impl<A> Batch<A> {
    /// Takes the oldest decisions that fit into one commit, and at least one. Consecutive decisions about one business id
    /// stay together: a run must not close without its successor.
    fn take_commit(&mut self) -> Self {
        let (mut decisions, mut bytes) = (0, 0);
        for group in self.staged.chunk_by(|one, next| one.key == next.key) {
            bytes += group.iter().map(|staged| staged.bytes).sum::<usize>();
            if decisions > 0 && bytes > COMMIT_BYTES_MAX {
                break;
            }
            decisions += group.len();
        }
        if decisions == self.staged.len() {
            return std::mem::take(self);
        }
        let staged: Vec<_> = self.staged.drain(..decisions).collect();
        Self {
            executions: self.executions.drain(..staged.iter().filter(|staged| staged.key.is_some()).count()).collect(),
            tasks: self.tasks.drain(..staged.iter().map(|staged| staged.tasks.len()).sum::<usize>()).collect(),
            timers: self.timers.drain(..staged.iter().map(|staged| staged.wakes.len()).sum::<usize>()).collect(),
            staged,
        }
    }
}

/// A decision that waits for its commit.
pub(super) struct Staged<A> {
    /// `None` for a lease check, which writes nothing.
    key: Option<BusinessKey>,
    /// Approximate size of its write, tasks and timers.
    bytes: usize,
    tasks: Vec<i64>,
    wakes: Vec<(Timestamp, i64, ExecutionKey)>,
    /// The run's previous timer, if this decision replaces it. The run need not be loaded when that timer fires.
    void_wake: Option<(Timestamp, i64)>,
    /// A finished task's row that is kept until this decision is stored.
    kept_row: Option<i64>,
    /// The completion counter, if this decision closes a run.
    pub(super) ends: Option<Counter>,
    recording: Recording,
    after: A,
}

impl<A> Staged<A> {
    /// A decision about `key` without tasks or timers.
    pub(super) fn new(key: &BusinessKey, after: A) -> Self {
        Self { key: Some(key.clone()), ..Self::nothing(after) }
    }

    fn nothing(after: A) -> Self {
        let (tasks, wakes, recording) = (Vec::new(), Vec::new(), Recording::default());
        Self { key: None, bytes: 0, tasks, wakes, void_wake: None, kept_row: None, ends: None, recording, after }
    }

    /// Adds a finished task's row that is kept until this decision is stored.
    pub(super) fn releasing(self, kept_row: Option<i64>) -> Self {
        Self { kept_row, ..self }
    }
}

/// A decision whose commit is durable.
pub(super) struct Stored<A> {
    /// The business id of the decision, if it has one.
    pub(super) key: Option<BusinessKey>,
    /// Tasks that may now start.
    pub(super) tasks: Vec<i64>,
    /// The trace that follow-up work belongs to.
    pub(super) trace: Trace,
    /// The action to run now.
    pub(super) after: A,
}

/// The after-commit actions of aborted decisions.
pub(super) struct AbortedWrites<A> {
    /// Decisions that were in flight.
    pub(super) sent: Vec<A>,
    /// Later decisions, which were never sent.
    pub(super) unsent: Vec<A>,
}

impl<A> WriteBatcher<A> {
    /// Creates the batcher of a shard that has no lease yet.
    pub(super) fn new(shard: ShardId, visibility: VisibilityQueue) -> Self {
        Self {
            shard,
            lease: None,
            open: Batch::default(),
            in_flight: None,
            sent: Timestamp::EPOCH,
            lease_check_due: false,
            trace: Trace::default(),
            immediate: Immediate::default(),
            timers: TimerQueue::default(),
            visibility,
        }
    }

    /// Returns an empty batcher with the same configuration.
    pub(super) fn emptied(&self) -> Self {
        Self::new(self.shard, self.visibility.emptied())
    }

    /// Starts writing under a lease.
    pub(super) fn open(&mut self, lease: &ShardLease) {
        self.lease = Some(Lease::new(lease));
    }

    /// Whether the batcher holds a lease.
    pub(super) fn is_open(&self) -> bool {
        self.lease.is_some()
    }

    /// Forces a commit, even an empty one, because another node may have taken the lease.
    pub(super) fn request_lease_check(&mut self) {
        self.lease_check_due = self.is_open();
    }

    /// The range id of the lease.
    pub(super) fn range_id(&self) -> Option<i64> {
        self.lease.as_ref().map(|lease| lease.range_id)
    }

    /// Whether a new lease is needed because this one's ids are nearly exhausted.
    pub(super) fn is_used_up(&self) -> bool {
        self.lease.as_ref().is_some_and(Lease::is_used_up)
    }

    /// Whether a task was created under an earlier lease, and so may already have been started.
    pub(super) fn has_inherited(&self, id: i64) -> bool {
        self.lease.as_ref().is_some_and(|lease| !lease.gave(id))
    }

    /// Allocates a unique task or timer id; `None` without a lease.
    pub(super) fn take_id(&mut self) -> Option<i64> {
        self.lease.as_mut().map(Lease::take_id)
    }

    /// Adds a timer row for a run's next wake-up to the open batch, replacing `before`. Returns its id.
    pub(super) fn add_wake(
        &mut self,
        key: &ExecutionKey,
        fire_at: Timestamp,
        before: (Timestamp, i64),
        staged: &mut Staged<A>,
    ) -> Option<i64> {
        let id = self.take_id()?;
        staged.void_wake = (!before.0.is_unset()).then_some(before);
        let task = records::WakeTask { execution: Some(execution_ref(key)) };
        staged.bytes += task.encoded_len();
        self.open.timers.push(TimerRow { fire_at, id, task: task.encode_to_vec().into() });
        self.timers.stage((fire_at, id));
        staged.wakes.push((fire_at, id, key.clone()));
        Some(id)
    }

    /// Adds a task to the open batch and returns its id. The task may start once the batch is durable.
    pub(super) fn add_task(&mut self, key: &ExecutionKey, task: NewTask, staged: &mut Staged<A>) -> Option<i64> {
        let id = self.take_id()?;
        self.put_task(stored_task(id, key, task), staged);
        Some(id)
    }

    /// Adds a task to the open batch that updates a run's record in a separate visibility store. Does nothing if
    /// visibility records are written with the commit, or if the run already has such a task waiting.
    pub(super) fn add_visibility(&mut self, key: &ExecutionKey, staged: &mut Staged<A>) {
        if !self.visibility.wants_task(key) {
            return;
        }
        let Some(id) = self.take_id() else { return };
        let task = records::immediate_task::Task::Visibility(records::UpdateVisibility {});
        self.put_task(records::ImmediateTask { id, execution: Some(execution_ref(key)), task: Some(task) }, staged);
    }

    fn put_task(&mut self, task: records::ImmediateTask, staged: &mut Staged<A>) {
        staged.tasks.push(task.id);
        staged.bytes += task.encoded_len();
        self.immediate.stage(task.clone());
        self.open.tasks.push(task);
    }

    /// Adds a decision's write to the open batch.
    pub(super) fn push(&mut self, write: ExecutionWrite, mut staged: Staged<A>) {
        staged.recording = spans::commit(&self.trace, &write.key);
        staged.bytes += write.size();
        self.open.executions.push(write);
        self.open.staged.push(staged);
    }

    /// Schedules `after` for when a commit that starts after this call is durable. That commit may be empty.
    pub(super) fn push_nothing(&mut self, after: A) {
        self.open.staged.push(Staged::nothing(after));
    }

    /// Sets the after-commit action of the last decision pushed.
    pub(super) fn after_last(&mut self, after: A) {
        if let Some(staged) = self.open.staged.last_mut() {
            staged.after = after;
        }
    }

    /// How long the current commit has been in flight; `None` if there is none.
    pub(super) fn commit_age(&self, now: Timestamp) -> Option<Duration> {
        self.in_flight.as_ref().map(|_| now.since(self.sent))
    }

    /// Whether all decisions are durable.
    pub(super) fn is_settled(&self) -> bool {
        self.in_flight.is_none() && self.open.staged.is_empty()
    }

    /// Takes as much of the open batch as fits into a commit and marks it as in flight. Returns `None` if a commit is
    /// already in flight, or if the batch is empty and no lease check is due.
    pub(super) fn next_commit(&mut self, now: Timestamp) -> Option<ShardCommit> {
        let due = self.in_flight.is_none() && (self.lease_check_due || !self.open.staged.is_empty());
        if due { self.send(FINISHED_ROWS_TO_ACK, now) } else { None }
    }

    /// Returns a commit that deletes the rows of all finished tasks and timers, however few; `None` if there are none.
    pub(super) fn last_commit(&mut self, now: Timestamp) -> Option<ShardCommit> {
        let finished = self.immediate.has_finished() || self.timers.has_finished();
        if finished { self.send(1, now) } else { None }
    }

    /// Builds a commit. It also deletes the rows of finished tasks if there are at least `worth` of them.
    fn send(&mut self, worth: usize, now: Timestamp) -> Option<ShardCommit> {
        let lease = self.lease.as_ref()?;
        let batch = self.open.take_commit();
        let immediate = batch.tasks.first().map(|task| task.id).zip(batch.tasks.last().map(|task| task.id));
        let immediate = immediate.map(|(first_id, last_id)| {
            let tasks = records::ImmediateTasks { tasks: batch.tasks }.encode_to_vec().into();
            ImmediateBatch { first_id, last_id, tasks }
        });
        self.in_flight = Some(batch.staged);
        self.sent = now;
        self.lease_check_due = false;
        Some(ShardCommit {
            shard: self.shard,
            range_id: lease.range_id,
            executions: batch.executions,
            immediate,
            timers: batch.timers,
            immediate_ack: self.immediate.take_ack(worth, self.visibility.left(), lease.next_id()),
            timer_ack: self.timers.take_ack(worth, now),
        })
    }

    /// Marks the commit in flight as durable and returns its decisions.
    pub(super) fn committed(&mut self) -> impl Iterator<Item = Stored<A>> + use<A> {
        let staged = self.in_flight.take().unwrap_or_default();
        for decision in &staged {
            for (fire_at, id, run) in &decision.wakes {
                self.timers.insert_stored(*fire_at, *id, run.clone());
            }
            if let Some(wake) = decision.void_wake {
                self.timers.supersede(wake);
            }
            if let Some(id) = decision.kept_row {
                self.immediate.release(id);
            }
            if let Some(counter) = &decision.ends {
                counter.increment(1);
            }
        }
        let stored =
            |Staged { key, tasks, recording, after, .. }| Stored { key, tasks, trace: recording.trace(), after };
        staged.into_iter().map(stored)
    }

    /// Aborts the commit in flight, which failed or has an unknown outcome. Later decisions depend on it and are
    /// aborted too.
    pub(super) fn give_up(&mut self) -> AbortedWrites<A> {
        let given_up = |mut staged: Staged<A>| {
            staged.recording.fail_with("the commit failed");
            staged.after
        };
        let after = |staged: Vec<Staged<A>>| staged.into_iter().map(given_up).collect();
        let open = std::mem::take(&mut self.open);
        AbortedWrites { sent: after(self.in_flight.take().unwrap_or_default()), unsent: after(open.staged) }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use perdure_kernel::{NamespaceId, Random, random::SplitMix};
    use perdure_persistence::shard::ExecutionOp;

    use super::*;

    const START: Timestamp = Timestamp::from_nanos(1_700_000_000_000_000_000);

    fn lease() -> ShardLease {
        ShardLease { range_id: 7, immediate_ack: 0, timer_ack: Timestamp::EPOCH }
    }

    fn run(number: u64) -> ExecutionKey {
        ExecutionKey::workflow(&NamespaceId::from("ns"), &number.to_string(), "run")
    }

    /// A model of the store's rows.
    #[derive(Default)]
    struct Rows {
        tasks: BTreeMap<(i64, i64), Vec<i64>>,
        timers: BTreeSet<(Timestamp, i64)>,
    }

    impl Rows {
        fn apply(&mut self, commit: ShardCommit) {
            if let Some(row) = commit.immediate {
                let tasks = records::ImmediateTasks::decode(row.tasks).map(|row| row.tasks).unwrap_or_default();
                self.tasks.insert((row.first_id, row.last_id), tasks.iter().map(|task| task.id).collect());
            }
            self.timers.extend(commit.timers.iter().map(|row| (row.fire_at, row.id)));
            if let Some(ack) = commit.immediate_ack {
                self.tasks.retain(|(_, last), _| *last >= ack);
            }
            if let Some(ack) = commit.timer_ack {
                self.timers.retain(|(at, _)| *at >= ack);
            }
        }

        fn has_task(&self, id: i64) -> bool {
            self.tasks.values().flatten().any(|stored| *stored == id)
        }
    }

    /// For any order of decisions, commits and completions, pending work always has its row, and no row is left at the
    /// end.
    #[test]
    fn a_row_stays_until_its_work_is_finished() {
        for seed in 0..200 {
            let mut random = SplitMix::new(seed);
            let mut batcher = WriteBatcher::new(ShardId(1), VisibilityQueue::new(None, 1));
            batcher.open(&lease());
            let (mut rows, mut now) = (Rows::default(), START);
            let mut sent: Option<ShardCommit> = None;
            let (mut to_do, mut firing) = (BTreeSet::new(), BTreeSet::new());
            let mut before = (Timestamp::EPOCH, 0);
            for step in 0..300 {
                now = now + Duration::from_millis(random.below(200));
                match random.below(5) {
                    0 | 1 => {
                        let key = run(step);
                        let mut staged = Staged::new(&key.business, ());
                        let task = NewTask::SignalExternal(records::SignalExternal { initiated_event_id: 1 });
                        assert!(batcher.add_task(&key, task, &mut staged).is_some());
                        let at = now + Duration::from_millis(random.below(1_000));
                        // Sometimes replace the previous timer.
                        before = if random.below(2) == 0 { before } else { (Timestamp::EPOCH, 0) };
                        let id = batcher.add_wake(&key, at, before, &mut staged);
                        before = (at, id.expect("there is a lease"));
                        batcher.push(ExecutionWrite { key, op: ExecutionOp::Delete, current: None }, staged);
                        sent = sent.or_else(|| batcher.next_commit(now));
                    }
                    2 => {
                        let Some(commit) = sent.take() else { continue };
                        rows.apply(commit);
                        to_do.extend(batcher.committed().flat_map(|stored| stored.tasks));
                        sent = batcher.next_commit(now);
                    }
                    3 => {
                        if let Some(id) = to_do.pop_first() {
                            batcher.immediate.finish(id);
                        }
                    }
                    _ => {
                        firing.extend(batcher.timers.pop_due(now).map(|(entry, _)| entry));
                        if random.below(2) == 0
                            && let Some(entry) = firing.pop_last()
                        {
                            batcher.timers.finish(entry);
                        }
                    }
                }
                assert!(to_do.iter().all(|id| rows.has_task(*id)), "seed {seed}, step {step}");
                assert!(firing.iter().all(|entry| rows.timers.contains(entry)), "seed {seed}, step {step}");
            }
            while let Some(commit) = sent.take().or_else(|| batcher.next_commit(now)) {
                rows.apply(commit);
                to_do.extend(batcher.committed().flat_map(|stored| stored.tasks));
            }
            to_do.into_iter().for_each(|id| batcher.immediate.finish(id));
            now = now + Duration::from_secs(10);
            firing.extend(std::iter::from_fn(|| batcher.timers.pop_due(now)).map(|(entry, _)| entry));
            firing.into_iter().for_each(|entry| batcher.timers.finish(entry));
            if let Some(commit) = batcher.last_commit(now) {
                rows.apply(commit);
            }
            assert!(rows.tasks.is_empty() && rows.timers.is_empty(), "seed {seed}");
        }
    }

    #[test]
    fn a_large_batch_is_split_between_business_ids() {
        let mut batcher = WriteBatcher::new(ShardId(1), VisibilityQueue::new(None, 1));
        batcher.open(&lease());
        let third = COMMIT_BYTES_MAX / 3;
        for (number, bytes) in [(1, third), (2, third), (3, 0), (3, third), (4, 9 * third), (5, 0), (6, 0)] {
            let key = run(number);
            let mut staged = Staged::new(&key.business, number);
            batcher.add_task(&key, NewTask::AskParent, &mut staged);
            batcher.add_wake(&key, START, (Timestamp::EPOCH, 0), &mut staged);
            let op = ExecutionOp::Put {
                expected_version: None,
                version: 1,
                record: vec![0; bytes].into(),
                items_put: Vec::new(),
                items_deleted: Vec::new(),
                history: Vec::new(),
                visibility: None,
            };
            batcher.push(ExecutionWrite { key, op, current: None }, staged);
            if number == 1 {
                batcher.push_nothing(0);
            }
        }
        for expected in [&[1, 2][..], &[3, 3], &[4], &[5, 6]] {
            let commit = batcher.next_commit(START).expect("decisions are left");
            let runs: Vec<_> = expected.iter().copied().map(run).collect();
            assert_eq!(commit.executions.iter().map(|write| write.key.clone()).collect::<Vec<_>>(), runs);
            let mut rows = Rows::default();
            rows.apply(commit);
            let stored: Vec<_> = batcher.committed().filter(|stored| stored.key.is_some()).collect();
            assert_eq!(stored.iter().map(|stored| stored.after).collect::<Vec<_>>(), expected);
            let tasks: Vec<_> = stored.into_iter().flat_map(|stored| stored.tasks).collect();
            // Each timer took the id after its decision's task.
            assert_eq!(rows.timers, tasks.iter().map(|id| (START, id + 1)).collect());
            assert_eq!(rows.tasks.into_values().flatten().collect::<Vec<_>>(), tasks);
        }
        assert!(batcher.is_settled());
    }

    #[test]
    fn decisions_after_a_failed_commit_are_aborted_with_it() {
        let mut batcher = WriteBatcher::new(ShardId(1), VisibilityQueue::new(None, 1));
        let decide = |batcher: &mut WriteBatcher<u64>, number| {
            let key = run(number);
            let staged = Staged::new(&key.business, number);
            batcher.push(ExecutionWrite { key, op: ExecutionOp::Delete, current: None }, staged);
        };
        decide(&mut batcher, 1);
        assert!(batcher.next_commit(START).is_none(), "nothing is written without a lease");
        batcher.open(&lease());
        assert_eq!(batcher.next_commit(START).map(|commit| commit.range_id), Some(7));
        decide(&mut batcher, 2);
        assert!(batcher.next_commit(START).is_none() && !batcher.is_settled(), "one commit at a time");
        let AbortedWrites { sent, unsent } = batcher.give_up();
        assert_eq!((sent, unsent, batcher.is_settled()), (vec![1], vec![2], true));
    }

    #[test]
    fn a_lease_check_needs_a_commit_that_starts_after_the_request() {
        let mut batcher = WriteBatcher::<()>::new(ShardId(1), VisibilityQueue::new(None, 1));
        batcher.request_lease_check();
        assert!(batcher.next_commit(START).is_none(), "there is no lease to check");
        batcher.open(&lease());
        assert!(batcher.next_commit(START).is_none(), "nothing to write, and no lease check");
        batcher.request_lease_check();
        assert_eq!(batcher.next_commit(START).map(|commit| (commit.range_id, commit.executions.len())), Some((7, 0)));
        batcher.request_lease_check();
        assert!(batcher.next_commit(START).is_none(), "one commit at a time");
        assert_eq!(batcher.committed().count(), 0);
        assert!(batcher.next_commit(START).is_some(), "the one before may have been written before the lease went");
        assert_eq!(batcher.committed().count(), 0);
        assert!(batcher.next_commit(START).is_none());
    }
}
