//! Time skipping: decides when a test server's clock may jump, and to what time.
//!
//! Executions report what they are waiting for ([`Pending`]) instead of taking and releasing locks. Whether they block
//! the clock is derived from their state, so no lock leaks when they close, time out or lose their worker.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::{ExecutionKey, ShardId, Timestamp};

/// What an execution waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pending {
    /// Work by a worker, another execution or the store is in flight or queued. Time passes normally.
    Work,
    /// Only activities, scheduled or running. Each blocks the clock like a lock, which a test can release from inside
    /// the activity.
    Activities {
        /// The number of activities.
        count: usize,
        /// The next instant that the execution waits for.
        next: Option<Timestamp>,
    },
    /// This instant, unless something else happens first.
    Time(Timestamp),
    /// Nothing that depends on time.
    Nothing,
}

impl Pending {
    /// The instant that is waited for.
    fn instant(self) -> Option<Timestamp> {
        match self {
            Self::Time(at) => Some(at),
            Self::Activities { next, .. } => next,
            Self::Work | Self::Nothing => None,
        }
    }

    fn activities(self) -> i64 {
        match self {
            Self::Activities { count, .. } => i64::try_from(count).unwrap_or(0),
            Self::Work | Self::Time(_) | Self::Nothing => 0,
        }
    }
}

/// The execution timeout that Temporal's test server gives a workflow without one.
pub const TEST_EXECUTION_TIMEOUT: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// The owner of a [`Pending`] entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Party {
    /// A run.
    Run(ExecutionKey),
    /// A shard's internal tasks: messages from its runs to other executions.
    InternalTasks(ShardId),
}

/// An unlock without a matching lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("time skipping is not locked: there is nothing to unlock")]
pub struct NotLocked;

/// Identifies a sleeping call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SleeperId(u64);

/// Decides when the clock jumps.
///
/// Memory use is one entry per waiting run and one per call in flight.
#[derive(Debug, Default)]
pub struct TimeSkipping {
    /// Locks held by clients. Negative while clients have released the locks of activities.
    locks: i64,
    activities: i64,
    /// Client calls in flight.
    calls: u64,
    /// What each party is waiting for.
    pending: BTreeMap<Party, Pending>,
    /// The number of parties in [`Pending::Work`].
    at_work: usize,
    /// The parties that wait for an instant, earliest first.
    due: BTreeSet<(Timestamp, Party)>,
    /// Sleepers by deadline. The value is true if the sleeper takes a lock on waking.
    sleepers: BTreeMap<(Timestamp, SleeperId), bool>,
    last_sleeper: u64,
}

impl TimeSkipping {
    /// Creates a state with `locks` locks held.
    pub fn new(locks: u64) -> Self {
        Self { locks: i64::try_from(locks).unwrap_or(i64::MAX), ..Self::default() }
    }

    /// Takes a lock.
    pub fn lock(&mut self) {
        self.locks = self.locks.saturating_add(1);
    }

    /// Releases a lock.
    ///
    /// # Errors
    ///
    /// No lock is held. Nothing changed.
    pub fn unlock(&mut self) -> Result<(), NotLocked> {
        if !self.is_locked() {
            return Err(NotLocked);
        }
        self.locks -= 1;
        Ok(())
    }

    fn is_locked(&self) -> bool {
        self.locks.saturating_add(self.activities) > 0
    }

    /// Records the start of a client call that blocks time skipping.
    pub fn begin_call(&mut self) {
        self.calls = self.calls.saturating_add(1);
    }

    /// Records the end of such a call.
    pub fn end_call(&mut self) {
        self.calls = self.calls.saturating_sub(1);
    }

    /// Replaces what `party` is waiting for.
    pub fn note(&mut self, party: Party, pending: Pending) {
        let before = if pending == Pending::Nothing {
            self.pending.remove(&party)
        } else {
            self.pending.insert(party.clone(), pending)
        };
        let before = before.unwrap_or(Pending::Nothing);
        self.at_work = self.at_work + usize::from(pending == Pending::Work) - usize::from(before == Pending::Work);
        self.activities += pending.activities() - before.activities();
        if let Some(at) = before.instant() {
            self.due.remove(&(at, party.clone()));
        }
        self.due.extend(pending.instant().map(|at| (at, party)));
    }

    /// Registers a sleeper. If `locks` is true, it takes a lock on waking, so the clock does not skip past `until`.
    pub fn sleep(&mut self, until: Timestamp, locks: bool) -> SleeperId {
        self.last_sleeper += 1;
        let id = SleeperId(self.last_sleeper);
        self.sleepers.insert((until, id), locks);
        id
    }

    /// True if the sleeper has not woken yet.
    pub fn sleeps(&self, until: Timestamp, id: SleeperId) -> bool {
        self.sleepers.contains_key(&(until, id))
    }

    /// Cancels a sleeper. If it would have taken a lock on waking, it takes the lock now.
    pub fn rouse(&mut self, until: Timestamp, id: SleeperId) {
        if self.sleepers.remove(&(until, id)) == Some(true) {
            self.lock();
        }
    }

    /// Wakes the sleepers that are due at `now`. Returns true if there were any.
    pub fn wake(&mut self, now: Timestamp) -> bool {
        let mut woke = false;
        while let Some(((until, _), _)) = self.sleepers.first_key_value()
            && *until <= now
            && let Some((_, locks)) = self.sleepers.pop_first()
        {
            self.locks = self.locks.saturating_add(i64::from(locks));
            woke = true;
        }
        woke
    }

    /// Returns the time that the clock may jump to from `now`. Returns `None` while it is blocked, or while a party is
    /// due and has not reported its new state.
    pub fn jump(&self, now: Timestamp) -> Option<Timestamp> {
        if self.is_locked() || self.calls > 0 || self.at_work > 0 {
            return None;
        }
        let due = self.due.first().map(|(at, _)| *at);
        let sleeper = self.sleepers.first_key_value().map(|((at, _), _)| *at);
        // Never jump to `Timestamp::MAX`, which means "never".
        [due, sleeper].into_iter().flatten().min().filter(|at| *at > now && *at < Timestamp::MAX)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::NamespaceId;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_nanos(second * 1_000_000_000)
    }

    fn run(id: &str) -> Party {
        Party::Run(ExecutionKey::workflow(&NamespaceId::from("ns"), id, "run"))
    }

    #[test]
    fn an_activity_can_release_its_own_hold_on_the_clock() {
        let mut time = TimeSkipping::new(0);
        time.note(run("a"), Pending::Activities { count: 1, next: Some(at(20)) });
        assert_eq!(time.jump(at(1)), None);
        time.unlock().unwrap();
        time.sleep(at(50), true);
        assert_eq!((time.unlock(), time.jump(at(1))), (Err(NotLocked), Some(at(20))));
        time.note(run("a"), Pending::Activities { count: 2, next: Some(at(90)) });
        assert_eq!(time.jump(at(20)), None, "the second does not sleep");
        time.note(run("a"), Pending::Activities { count: 1, next: Some(at(90)) });
        assert_eq!(time.jump(at(20)), Some(at(50)));
        assert!(time.wake(at(50)));
        assert_eq!(time.jump(at(50)), None);
    }

    #[test]
    fn jumps_to_the_earliest_deadline() {
        let mut time = TimeSkipping::new(0);
        assert_eq!(time.jump(at(1)), None, "nobody waits");
        time.note(run("a"), Pending::Time(at(100)));
        time.note(run("b"), Pending::Time(at(50)));
        assert_eq!(time.jump(at(1)), Some(at(50)));
        assert_eq!(time.jump(at(50)), None, "b is due and has not moved yet");
        time.note(run("b"), Pending::Nothing);
        assert_eq!(time.jump(at(50)), Some(at(100)));
        time.note(run("a"), Pending::Time(Timestamp::MAX));
        assert_eq!(time.jump(at(50)), None, "beyond the end of time");
    }

    #[test]
    fn waits_while_anything_is_in_flight() {
        let mut time = TimeSkipping::new(0);
        time.note(run("sleeps"), Pending::Time(at(100)));
        time.note(run("works"), Pending::Work);
        time.note(run("works"), Pending::Work);
        assert_eq!(time.jump(at(1)), None);
        time.note(run("works"), Pending::Time(at(200)));
        assert_eq!(time.jump(at(1)), Some(at(100)));
        time.note(Party::InternalTasks(ShardId(1)), Pending::Work);
        assert_eq!(time.jump(at(1)), None);
        time.note(Party::InternalTasks(ShardId(1)), Pending::Nothing);
        time.begin_call();
        assert_eq!(time.jump(at(1)), None);
        time.end_call();
        assert_eq!(time.jump(at(1)), Some(at(100)));
    }

    #[test]
    fn unlock_without_a_lock_fails() {
        let mut time = TimeSkipping::new(1);
        time.note(run("a"), Pending::Time(at(100)));
        time.lock();
        time.unlock().unwrap();
        assert_eq!(time.jump(at(1)), None);
        time.unlock().unwrap();
        assert_eq!(time.jump(at(1)), Some(at(100)));
        assert_eq!(time.unlock(), Err(NotLocked));
        time.lock();
        assert_eq!(time.jump(at(1)), None);
    }

    #[test]
    fn a_locking_sleeper_stops_the_clock_at_its_deadline() {
        let mut time = TimeSkipping::new(0);
        time.note(run("a"), Pending::Time(at(100)));
        let id = time.sleep(at(60), true);
        assert_eq!(time.jump(at(1)), Some(at(60)));
        assert!(time.sleeps(at(60), id));
        assert!(time.wake(at(60)) && !time.wake(at(60)));
        assert!(!time.sleeps(at(60), id));
        assert_eq!(time.jump(at(60)), None, "he has locked");
        time.unlock().unwrap();
        assert_eq!(time.jump(at(60)), Some(at(100)));
    }

    #[test]
    fn a_canceled_sleeper_restores_the_lock_count() {
        let mut time = TimeSkipping::new(1);
        time.unlock().unwrap();
        let id = time.sleep(at(60), true);
        time.rouse(at(60), id);
        time.rouse(at(60), id);
        time.unlock().unwrap();
        assert_eq!(time.unlock(), Err(NotLocked));
        assert_eq!(time.jump(at(1)), None, "nobody sleeps any more");
    }
}
