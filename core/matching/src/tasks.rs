//! Tasks in memory, ordered by priority level and pass.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use perdure_kernel::Timestamp;
use perdure_proto::records::QueuedTask;

use crate::{AskId, Position, settings::LEVELS_MAX};

/// A task in memory.
#[derive(Debug)]
pub(crate) struct TaskEntry {
    pub(crate) task: Arc<QueuedTask>,
    pub(crate) source: TaskOrigin,
    /// Index of its priority level; 0 is served first.
    pub(crate) level: usize,
    /// Its order within the level: see [`crate::fairness`].
    pub(crate) pass: i64,
    /// Hash of its fairness key.
    pub(crate) key: u64,
    /// The request number of its start in history. It is kept until a start succeeds, because a failed attempt may have
    /// been applied.
    pub(crate) request: Option<u64>,
    /// The number of failed start attempts.
    pub(crate) failures: u32,
    pub(crate) since: Timestamp,
}

/// Where a task came from, which determines what happens to it if no poller arrives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TaskOrigin {
    /// Not acknowledged; goes to the backlog at `spill_at`.
    Added { ask: AskId, order: u64, spill_at: Timestamp },
    /// Not acknowledged; goes back to the child partition at `until`.
    FromChild { ask: AskId, order: u64, until: Timestamp },
    /// On a sticky queue: not acknowledged, never stored, and dropped at `expires_at`.
    Sticky { ask: AskId, order: u64, expires_at: Timestamp },
    /// In the backlog.
    Backlog { id: i64 },
}

impl TaskOrigin {
    /// The request that waits for the acknowledgement, if any.
    pub(crate) fn ask(self) -> Option<AskId> {
        match self {
            Self::Added { ask, .. } | Self::FromChild { ask, .. } | Self::Sticky { ask, .. } => Some(ask),
            Self::Backlog { .. } => None,
        }
    }
}

impl TaskEntry {
    /// True if the task was forwarded by a child partition, which still owns it.
    pub(crate) fn is_forwarded(&self) -> bool {
        match self.source {
            TaskOrigin::FromChild { .. } => true,
            TaskOrigin::Added { .. } | TaskOrigin::Sticky { .. } | TaskOrigin::Backlog { .. } => false,
        }
    }

    pub(crate) fn is_expired(&self, now: Timestamp) -> bool {
        self.task.expires_at != 0 && self.task.expires_at <= now.as_nanos()
    }

    pub(crate) fn created(&self) -> Timestamp {
        Timestamp::from_nanos(self.task.created_at)
    }
}

/// The index of a task's priority level among `levels`; 0 is served first. The default is the middle level.
pub(crate) fn level_of(task: &QueuedTask, levels: usize) -> usize {
    let levels = levels.clamp(1, LEVELS_MAX);
    let key = task.priority.as_ref().map_or(0, |priority| priority.priority_key);
    let level = usize::try_from(key).ok().filter(|level| *level > 0).unwrap_or(levels.div_ceil(2));
    level.min(levels) - 1
}

#[derive(Debug, Default)]
struct TaskLevel {
    backlog: BTreeMap<(i64, i64), TaskEntry>,
    fresh: BTreeMap<(i64, u64), TaskEntry>,
    /// The number of `FromChild` tasks, which count towards their own partition's backlog.
    guests: usize,
}

/// Tasks that may be offered to pollers.
#[derive(Debug, Default)]
pub(crate) struct Tasks {
    levels: [TaskLevel; LEVELS_MAX],
    loaded: usize,
    fresh: usize,
    guests: usize,
    /// `Added` tasks by arrival number: spill time, level and pass.
    arrivals: BTreeMap<u64, (Timestamp, usize, i64)>,
    /// `FromChild` and `Sticky` tasks by deadline, with arrival number, level and pass.
    ends: BTreeSet<(Timestamp, u64, usize, i64)>,
}

/// The position of a dispatchable task: level, pass, and task id or arrival number.
#[derive(Clone, Copy, Debug)]
pub(crate) enum TaskKey {
    Backlog(usize, i64, i64),
    Fresh(usize, i64, u64),
}

/// Limits which of a level's tasks may be dispatched.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DispatchLimit {
    /// Tasks with a later pass must wait: earlier ones are not in memory.
    pub(crate) pass_max: i64,
    /// Whether lower priorities must wait too.
    pub(crate) holds_others: bool,
}

impl DispatchLimit {
    pub(crate) const OPEN: Self = Self { pass_max: i64::MAX, holds_others: false };
}

impl Tasks {
    pub(crate) fn insert(&mut self, entry: TaskEntry) {
        let (index, pass) = (entry.level, entry.pass);
        let level = &mut self.levels[index];
        let order = match entry.source {
            TaskOrigin::Backlog { id } => {
                level.backlog.insert((pass, id), entry);
                self.loaded += 1;
                return;
            }
            TaskOrigin::Added { order, spill_at, .. } => {
                self.arrivals.insert(order, (spill_at, index, pass));
                order
            }
            TaskOrigin::FromChild { order, until: end, .. } | TaskOrigin::Sticky { order, expires_at: end, .. } => {
                if end != Timestamp::MAX {
                    self.ends.insert((end, order, index, pass));
                }
                order
            }
        };
        let is_from_child = usize::from(entry.is_forwarded());
        level.guests += is_from_child;
        self.guests += is_from_child;
        level.fresh.insert((pass, order), entry);
        self.fresh += 1;
    }

    /// The next task to dispatch: by priority, then by pass.
    pub(crate) fn first(&self, gate: impl Fn(usize) -> DispatchLimit) -> Option<TaskKey> {
        if self.loaded + self.fresh == 0 {
            return None;
        }
        for (index, level) in self.levels.iter().enumerate() {
            let backlog =
                level.backlog.first_key_value().map(|((pass, id), _)| (*pass, TaskKey::Backlog(index, *pass, *id)));
            let fresh =
                level.fresh.first_key_value().map(|((pass, order), _)| (*pass, TaskKey::Fresh(index, *pass, *order)));
            let first = match (backlog, fresh) {
                (Some(backlog), Some(fresh)) => Some(if fresh.0 < backlog.0 { fresh } else { backlog }),
                (first, None) | (None, first) => first,
            };
            let gate = gate(index);
            match first {
                Some((pass, place)) if pass <= gate.pass_max => return Some(place),
                Some(_) | None if gate.pass_max < i64::MAX && gate.holds_others => return None,
                Some(_) | None => {}
            }
        }
        None
    }

    /// The first `depth` dispatchable tasks of each level, in order. These are the alternatives when the first task is
    /// blocked by its key's rate limit.
    pub(crate) fn heads(&self, gate: impl Fn(usize) -> DispatchLimit, depth: usize) -> Vec<TaskKey> {
        let mut heads = Vec::new();
        for (index, level) in self.levels.iter().enumerate() {
            let backlog =
                level.backlog.keys().take(depth).map(|(pass, id)| (*pass, TaskKey::Backlog(index, *pass, *id)));
            let fresh =
                level.fresh.keys().take(depth).map(|(pass, order)| (*pass, TaskKey::Fresh(index, *pass, *order)));
            let gate = gate(index);
            let mut open: Vec<_> = backlog.chain(fresh).filter(|(pass, _)| *pass <= gate.pass_max).collect();
            if open.is_empty() && gate.pass_max < i64::MAX && gate.holds_others {
                break;
            }
            open.sort_by_key(|(pass, _)| *pass);
            heads.extend(open.into_iter().take(depth).map(|(_, place)| place));
        }
        heads
    }

    pub(crate) fn get(&self, place: TaskKey) -> Option<&TaskEntry> {
        match place {
            TaskKey::Backlog(level, pass, id) => self.levels[level].backlog.get(&(pass, id)),
            TaskKey::Fresh(level, pass, order) => self.levels[level].fresh.get(&(pass, order)),
        }
    }

    pub(crate) fn take(&mut self, place: TaskKey) -> Option<TaskEntry> {
        match place {
            TaskKey::Backlog(level, pass, id) => {
                let entry = self.levels[level].backlog.remove(&(pass, id))?;
                self.loaded -= 1;
                Some(entry)
            }
            TaskKey::Fresh(index, pass, order) => {
                let level = &mut self.levels[index];
                let entry = level.fresh.remove(&(pass, order))?;
                let is_from_child = usize::from(entry.is_forwarded());
                level.guests -= is_from_child;
                self.guests -= is_from_child;
                self.fresh -= 1;
                match entry.source {
                    TaskOrigin::Added { order, .. } => {
                        self.arrivals.remove(&order);
                    }
                    TaskOrigin::FromChild { order, until: end, .. }
                    | TaskOrigin::Sticky { order, expires_at: end, .. } => {
                        self.ends.remove(&(end, order, index, pass));
                    }
                    TaskOrigin::Backlog { .. } => {}
                }
                Some(entry)
            }
        }
    }

    /// Takes a `FromChild` or `Sticky` task whose deadline has passed.
    pub(crate) fn take_ended(&mut self, now: Timestamp) -> Option<TaskEntry> {
        let (end, order, level, pass) = *self.ends.first()?;
        if end > now { None } else { self.take(TaskKey::Fresh(level, pass, order)) }
    }

    /// Arrival number and spill time of the oldest `Added` task.
    pub(crate) fn oldest_arrival(&self) -> Option<(u64, Timestamp)> {
        self.arrivals.first_key_value().map(|(order, (spill_at, ..))| (*order, *spill_at))
    }

    /// Takes the oldest `Added` task.
    pub(crate) fn take_oldest_arrival(&mut self) -> Option<TaskEntry> {
        let (order, (_, level, pass)) = self.arrivals.first_key_value()?;
        let place = TaskKey::Fresh(*level, *pass, *order);
        self.take(place)
    }

    /// Takes every task that is not from the backlog, oldest first.
    pub(crate) fn take_fresh(&mut self) -> Vec<TaskEntry> {
        self.arrivals.clear();
        self.ends.clear();
        (self.fresh, self.guests) = (0, 0);
        let mut taken: BTreeMap<u64, TaskEntry> = BTreeMap::new();
        for level in &mut self.levels {
            level.guests = 0;
            taken.extend(std::mem::take(&mut level.fresh).into_iter().map(|((_, order), entry)| (order, entry)));
        }
        taken.into_values().collect()
    }

    /// True if a loaded backlog task is a duplicate of `entry`.
    pub(crate) fn has_same(&self, entry: &TaskEntry) -> bool {
        let what = |task: &QueuedTask| (task.scheduled_event_id, task.attempt, task.stamp);
        self.levels[entry.level]
            .backlog
            .values()
            .any(|loaded| what(&loaded.task) == what(&entry.task) && loaded.task.execution == entry.task.execution)
    }

    /// The position of a level's last loaded task.
    pub(crate) fn last_loaded(&self, level: usize) -> Option<Position> {
        self.levels[level].backlog.last_key_value().map(|((pass, id), _)| Position { level, pass: *pass, id: *id })
    }

    pub(crate) fn next_end(&self) -> Option<Timestamp> {
        self.ends.first().map(|(end, ..)| *end)
    }

    pub(crate) fn loaded(&self) -> usize {
        self.loaded
    }

    pub(crate) fn loaded_of(&self, level: usize) -> usize {
        self.levels[level].backlog.len()
    }

    pub(crate) fn fresh(&self) -> usize {
        self.fresh
    }

    pub(crate) fn waiting_arrivals(&self) -> usize {
        self.arrivals.len()
    }

    /// The number of tasks in memory, excluding those forwarded by children.
    pub(crate) fn own(&self) -> usize {
        self.loaded + self.fresh - self.guests
    }

    /// The number of a level's tasks in memory, excluding those forwarded by children.
    pub(crate) fn own_of(&self, level: usize) -> usize {
        let level = &self.levels[level];
        level.backlog.len() + level.fresh.len() - level.guests
    }

    /// Creation time of a level's oldest task in memory, excluding those forwarded by children.
    pub(crate) fn oldest_of(&self, level: usize) -> Option<Timestamp> {
        let level = &self.levels[level];
        let fresh = level.fresh.values().filter(|entry| !entry.is_forwarded());
        level.backlog.values().chain(fresh).map(TaskEntry::created).min()
    }
}
