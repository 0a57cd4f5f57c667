//! Pending writes to a visibility store that is separate from the main database.
//!
//! An entry refers to a run. The run's visibility record is built when the entry is processed, so many changes to one
//! run coalesce into one write. The entry's task stays in the main database until the record is written.

use std::{
    collections::{BTreeSet, HashMap, HashSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use perdure_kernel::{ExecutionKey, Random, Timestamp, backoff};
use perdure_persistence::{VisibilityChange, VisibilityWriter};
use perdure_runtime::StopSignal;

/// Maximum records per write.
const BATCH_MAX: usize = 256;

/// Spilled tasks are reloaded when the queue is down to its capacity divided by this.
const LOW_PART: usize = 5;

/// Backoff after a failed write. It doubles with every consecutive failure.
const RETRY_INITIAL: Duration = Duration::from_millis(100);

/// Maximum backoff.
const RETRY_MAX: Duration = Duration::from_secs(10);

/// Fraction of the backoff that jitter may subtract.
const RETRY_JITTER: f64 = 0.2;

/// A shard's visibility queue. Without a writer it is always empty, because records are written with the commits.
pub(in crate::shard) struct VisibilityQueue {
    pub(in crate::shard) writer: Option<Arc<dyn VisibilityWriter>>,
    /// Tasks in memory whose commits are durable.
    held: HashMap<i64, QueuedChange>,
    /// The capacity. Further tasks are spilled: they stay only in the store and are reloaded when there is space.
    held_max: usize,
    /// Tasks that wait to be processed, in order.
    waiting: VecDeque<i64>,
    /// The runs of the waiting tasks. Further changes to these runs need no new task.
    expected: HashSet<ExecutionKey>,
    /// Tasks whose visibility record has been requested from the run.
    asked: BTreeSet<i64>,
    /// Records that are ready for the next write.
    ready: Vec<(i64, VisibilityChange)>,
    /// The tasks of the write in flight; empty if there is none.
    writing: Vec<i64>,
    /// Maximum records in the next write. A failed write halves it. This isolates a record that the store rejects, so
    /// that it does not block the others for long.
    batch: usize,
    failures: i32,
    /// The end of the current backoff.
    pause: Option<Timestamp>,
    /// The first spilled task. Some later tasks may also be in memory.
    left: Option<i64>,
    reading: bool,
    /// Signals that the shard is stopping.
    pub(in crate::shard) stopping: StopSignal,
}

struct QueuedChange {
    key: ExecutionKey,
    /// When the task's commit became durable, or when this shard owner loaded the task.
    since: Timestamp,
}

/// The result of enqueuing a due task.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::shard) enum Enqueued {
    /// The task was queued.
    Held,
    /// The task is unnecessary: an earlier task of its run is waiting, or there is no separate store.
    Needless,
    /// The queue is full. The task was spilled and must be reloaded.
    Left,
}

impl VisibilityQueue {
    pub(in crate::shard) fn new(writer: Option<Arc<dyn VisibilityWriter>>, held_max: usize) -> Self {
        Self {
            writer,
            held: HashMap::new(),
            held_max,
            waiting: VecDeque::new(),
            expected: HashSet::new(),
            asked: BTreeSet::new(),
            ready: Vec::new(),
            writing: Vec::new(),
            batch: BATCH_MAX,
            failures: 0,
            pause: None,
            left: None,
            reading: false,
            stopping: StopSignal::default(),
        }
    }

    /// Returns an empty queue with the same configuration.
    pub(in crate::shard) fn emptied(&self) -> Self {
        Self::new(self.writer.clone(), self.held_max)
    }

    /// Whether visibility records are written by this queue instead of by the commits.
    pub(in crate::shard) fn is_separate(&self) -> bool {
        self.writer.is_some()
    }

    /// Whether a change to a run's visibility record needs a task.
    pub(in crate::shard) fn wants_task(&self, key: &ExecutionKey) -> bool {
        self.is_separate() && !self.expected.contains(key)
    }

    /// The first spilled task. Rows from this id on must not be deleted.
    pub(in crate::shard) fn left(&self) -> Option<i64> {
        self.left
    }

    /// Starts no more writes, and gives the write in flight a short grace period. Unwritten tasks stay in the store.
    pub(in crate::shard) fn stop(&self) {
        self.stopping.raise();
    }

    /// When the next attempt is due, if it needs a timer. The end of a write arrives as a message and needs none.
    pub(in crate::shard) fn next_try(&self) -> Option<Timestamp> {
        self.pause.filter(|_| self.writing.is_empty() && !self.is_empty() && !self.stopping.is_raised())
    }

    /// Enqueues a task whose commit is durable, or a task that is being retried.
    pub(in crate::shard) fn due(&mut self, id: i64, key: ExecutionKey, now: Timestamp) -> Enqueued {
        if !self.wants_task(&key) {
            self.held.remove(&id);
            return Enqueued::Needless;
        }
        // A page read in flight may miss this task.
        if !self.held.contains_key(&id) && !self.reading && (self.left.is_some() || !self.has_capacity()) {
            self.left = Some(self.left.map_or(id, |left| left.min(id)));
            return Enqueued::Left;
        }
        self.held.entry(id).or_insert_with(|| QueuedChange { key: key.clone(), since: now });
        self.waiting.push_back(id);
        self.expected.insert(key);
        Enqueued::Held
    }

    pub(in crate::shard) fn has_capacity(&self) -> bool {
        self.held.len() < self.held_max
    }

    /// Whether no tasks remain, in memory or spilled.
    pub(in crate::shard) fn is_empty(&self) -> bool {
        self.held.is_empty() && self.left.is_none()
    }

    /// Whether the queue can make progress now.
    pub(in crate::shard) fn can_progress(&mut self, now: Timestamp) -> bool {
        if !self.writing.is_empty() || self.stopping.is_raised() {
            return false;
        }
        if self.pause.is_some_and(|until| until > now) {
            return false;
        }
        self.pause = None;
        true
    }

    /// Pops the next task whose visibility record should be requested.
    pub(in crate::shard) fn ask_next(&mut self) -> Option<(i64, ExecutionKey)> {
        if self.asked.len() + self.ready.len() >= self.batch {
            return None;
        }
        let id = self.waiting.pop_front()?;
        let key = self.held.get(&id)?.key.clone();
        self.expected.remove(&key);
        self.asked.insert(id);
        Some((id, key))
    }

    /// Supplies a requested visibility record.
    pub(in crate::shard) fn answer(&mut self, id: i64, change: VisibilityChange) {
        if self.asked.remove(&id) {
            self.ready.push((id, change));
        }
    }

    /// Cancels the request for a record that is not available. The caller retries the task.
    pub(in crate::shard) fn no_answer(&mut self, id: i64) {
        self.asked.remove(&id);
    }

    /// Drops a task that has nothing to write.
    pub(in crate::shard) fn forget(&mut self, id: i64) {
        self.asked.remove(&id);
        self.held.remove(&id);
    }

    /// Returns the changes for the next write and marks that write as in flight.
    pub(in crate::shard) fn take_ready(&mut self) -> Option<Vec<VisibilityChange>> {
        let count = self.ready.len().min(self.batch);
        let (ids, changes): (Vec<i64>, Vec<VisibilityChange>) = self.ready.drain(..count).unzip();
        self.writing = ids;
        (count > 0).then_some(changes)
    }

    /// Records a successful write. Returns its finished tasks, each with the time when it became due.
    pub(in crate::shard) fn written(&mut self) -> Vec<(i64, Timestamp)> {
        self.failures = 0;
        self.batch = (self.batch * 2).min(BATCH_MAX);
        let ids = std::mem::take(&mut self.writing);
        ids.into_iter().filter_map(|id| self.held.remove(&id).map(|held| (id, held.since))).collect()
    }

    /// Records a failed write and moves its tasks to the back of the queue. Returns those that are no longer needed.
    pub(in crate::shard) fn failed(&mut self, now: Timestamp, random: &mut dyn Random) -> Vec<i64> {
        self.failures = self.failures.saturating_add(1);
        let wait = backoff::exponential(RETRY_INITIAL, 2.0, RETRY_MAX, self.failures);
        self.pause_until(now + backoff::jitter_down(wait, RETRY_JITTER, random));
        let ids = std::mem::take(&mut self.writing);
        self.batch = (ids.len() / 2).max(1);
        let mut needless = Vec::new();
        for id in ids {
            let Some(held) = self.held.get(&id) else { continue };
            if self.expected.insert(held.key.clone()) {
                self.waiting.push_back(id);
            } else {
                self.held.remove(&id);
                needless.push(id);
            }
        }
        needless
    }

    pub(in crate::shard) fn pause_until(&mut self, until: Timestamp) {
        self.pause = Some(until);
    }

    /// Starts to reload spilled tasks if there is space for them. Returns the first id to read.
    pub(in crate::shard) fn begin_reading(&mut self) -> Option<i64> {
        let from = self.left.filter(|_| !self.reading && self.held.len() <= self.held_max / LOW_PART)?;
        self.reading = true;
        Some(from)
    }

    /// Ends a reload. Tasks from `left` on remain spilled.
    pub(in crate::shard) fn end_reading(&mut self, left: Option<i64>) {
        self.reading = false;
        self.left = left;
    }

    /// Tasks in memory.
    pub(in crate::shard) fn len(&self) -> usize {
        self.held.len()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use async_trait::async_trait;
    use perdure_kernel::{NamespaceId, random::SplitMix};
    use perdure_persistence::StoreResult;

    use super::*;

    struct Nowhere;

    #[async_trait]
    impl VisibilityWriter for Nowhere {
        async fn write_visibility(&self, _: Vec<VisibilityChange>) -> StoreResult<()> {
            Ok(())
        }

        fn visibility_backend(&self) -> &'static str {
            "nowhere"
        }
    }

    const NOW: Timestamp = Timestamp::from_nanos(1_700_000_000_000_000_000);

    fn key(run: &str) -> ExecutionKey {
        ExecutionKey::workflow(&NamespaceId::from("ns"), "order", run)
    }

    fn queue(max: usize) -> VisibilityQueue {
        VisibilityQueue::new(Some(Arc::new(Nowhere)), max)
    }

    /// Requests and supplies as many records as possible. Returns the tasks of the write that starts, if one is due.
    fn turn(queue: &mut VisibilityQueue, now: Timestamp) -> Option<Vec<i64>> {
        if queue.is_empty() || !queue.can_progress(now) {
            return None;
        }
        while let Some((id, key)) = queue.ask_next() {
            queue.answer(id, VisibilityChange::Remove { key });
        }
        queue.take_ready();
        Some(queue.writing.clone())
    }

    fn queue_with_pause(now: Timestamp) -> VisibilityQueue {
        let mut queue = queue(10);
        queue.due(1, key("a"), now);
        queue.pause_until(now + RETRY_INITIAL);
        assert!(queue.next_try().is_some());
        queue
    }

    #[test]
    fn a_waiting_task_covers_later_changes_to_its_run() {
        let mut queue = queue(10);
        assert!(queue.wants_task(&key("a")));
        assert_eq!(queue.due(1, key("a"), NOW), Enqueued::Held);
        assert!(!queue.wants_task(&key("a")) && queue.wants_task(&key("b")));
        assert_eq!(queue.due(2, key("a"), NOW), Enqueued::Needless);
        // Once the record was requested, a later change needs a new task.
        assert_eq!(turn(&mut queue, NOW), Some(vec![1]));
        assert!(queue.wants_task(&key("a")));
        assert_eq!(queue.due(3, key("a"), NOW), Enqueued::Held);
        // The later task of the run covers the write that failed.
        assert_eq!(queue.failed(NOW, &mut SplitMix::new(1)), [1]);
        assert_eq!(turn(&mut queue, NOW + RETRY_MAX), Some(vec![3]));
        assert_eq!(queue.written(), [(3, NOW)]);
        assert_eq!(queue.len(), 0);
    }

    #[test]
    fn writes_are_serial_and_back_off_after_a_failure() {
        let mut queue = queue(10);
        queue.due(1, key("a"), NOW);
        assert_eq!(turn(&mut queue, NOW), Some(vec![1]));
        queue.due(2, key("b"), NOW);
        assert_eq!((turn(&mut queue, NOW), queue.next_try()), (None, None));
        queue.pause_until(NOW + RETRY_INITIAL);
        assert_eq!(queue.next_try(), None, "the end of the write comes first");
        let mut random = SplitMix::new(1);
        let mut now = NOW;
        let mut waits = Vec::new();
        for _ in 0..12 {
            assert_eq!(queue.failed(now, &mut random), [0; 0]);
            let next = queue.next_try().unwrap();
            waits.push(next.since(now));
            now = next;
            assert_eq!(turn(&mut queue, now - Duration::from_nanos(1)), None);
            assert!(turn(&mut queue, now).is_some());
        }
        assert!(waits[0] <= RETRY_INITIAL && waits.iter().all(|wait| *wait <= RETRY_MAX));
        assert!(*waits.last().unwrap() >= RETRY_MAX.mul_f64(1.0 - RETRY_JITTER));
        // An empty queue has no attempt due.
        let mut emptied = queue_with_pause(now);
        emptied.forget(1);
        assert_eq!(emptied.next_try(), None);
        queue.stop();
        queue.failed(now, &mut random);
        assert_eq!((queue.next_try(), turn(&mut queue, now + RETRY_MAX)), (None, None));
    }

    /// If the store rejects one record of many, the others are written within a few attempts.
    #[test]
    fn a_rejected_record_is_isolated() {
        const ROWS: i64 = 1000;
        let mut queue = queue(2000);
        (0..ROWS).for_each(|id| assert_eq!(queue.due(id, key(&id.to_string()), NOW), Enqueued::Held));
        let (mut now, mut writes) = (NOW, 0);
        while queue.len() > 1 {
            let Some(ids) = turn(&mut queue, now) else { panic!("the queue makes no progress") };
            assert!(!ids.is_empty() && ids.len() <= BATCH_MAX);
            writes += 1;
            if ids.contains(&7) {
                queue.failed(now, &mut SplitMix::new(1));
                now = queue.next_try().unwrap();
            } else {
                queue.written();
            }
        }
        assert!(writes < 60, "{writes} writes");
        assert!(now.since(NOW) < Duration::from_secs(60), "{:?}", now.since(NOW));
    }

    #[test]
    fn tasks_beyond_the_capacity_are_spilled_until_there_is_space() {
        let mut queue = queue(2);
        let due = |queue: &mut VisibilityQueue, id: i64| queue.due(id, key(&id.to_string()), NOW);
        let outcomes: Vec<Enqueued> = (1..=4).map(|id| due(&mut queue, id)).collect();
        assert_eq!(outcomes, [Enqueued::Held, Enqueued::Held, Enqueued::Left, Enqueued::Left]);
        assert_eq!((queue.left(), queue.begin_reading()), (Some(3), None));
        turn(&mut queue, NOW);
        queue.written();
        // Free space is not enough: spilled tasks come first.
        assert_eq!(due(&mut queue, 5), Enqueued::Left);
        assert_eq!((queue.begin_reading(), queue.begin_reading()), (Some(3), None));
        // A page read in flight may miss this task.
        assert_eq!(due(&mut queue, 6), Enqueued::Held);
        assert_eq!(due(&mut queue, 3), Enqueued::Held);
        queue.end_reading(Some(4));
        assert_eq!(due(&mut queue, 7), Enqueued::Left);
        assert_eq!(queue.left(), Some(4));
        // A retried task is not spilled.
        turn(&mut queue, NOW);
        queue.failed(NOW, &mut SplitMix::new(1));
        assert!(queue.can_progress(NOW + RETRY_MAX));
        let (id, _) = queue.ask_next().unwrap();
        queue.no_answer(id);
        assert_eq!(due(&mut queue, id), Enqueued::Held);
    }
}
