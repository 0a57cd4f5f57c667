//! Time that is skipped: when the clock of a test server may jump, and where to.
//!
//! Executions say what they wait for ([`Pending`]). A lock is never taken and given back for a piece of their work: what
//! holds the clock follows from their state, so nothing is left of it when they close, time out or lose their worker.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::{ExecutionKey, ShardId, Timestamp};

/// What an execution waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pending {
    /// Somebody is at work for it, or is to be: a worker, another execution, the store. Time goes on as it does.
    Work,
    /// Activities that workers have or are to get, and nothing else. Each holds the clock like a lock, which a test can
    /// release from inside the activity.
    Activities {
        /// How many.
        count: usize,
        /// The next instant that the execution waits for.
        next: Option<Timestamp>,
    },
    /// This instant, if nothing happens before.
    Time(Timestamp),
    /// Nothing that time brings.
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

/// Who has something pending.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Party {
    /// A run.
    Run(ExecutionKey),
    /// What the runs of a shard have to say to others.
    InternalTasks(ShardId),
}

/// More was unlocked than was locked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("time skipping is not locked: there is nothing to unlock")]
pub struct NotLocked;

/// Names somebody who sleeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SleeperId(u64);

/// Decides when the clock jumps.
///
/// As large as what it is told of: one entry for each run that waits, one for each call under way.
#[derive(Debug, Default)]
pub struct TimeSkipping {
    /// Locks of clients. Negative while they have released those of activities.
    locks: i64,
    activities: i64,
    /// Calls of clients that are being worked on.
    calls: u64,
    /// All that have something pending.
    pending: BTreeMap<Party, Pending>,
    /// How many of them wait for work.
    at_work: usize,
    /// Those that wait for an instant.
    due: BTreeSet<(Timestamp, Party)>,
    /// Whether a sleeper locks again when he wakes.
    sleepers: BTreeMap<(Timestamp, SleeperId), bool>,
    last_sleeper: u64,
}

impl TimeSkipping {
    /// With so many locks held.
    pub fn new(locks: u64) -> Self {
        Self { locks: i64::try_from(locks).unwrap_or(i64::MAX), ..Self::default() }
    }

    /// Takes a lock.
    pub fn lock(&mut self) {
        self.locks = self.locks.saturating_add(1);
    }

    /// Gives a lock back.
    ///
    /// # Errors
    ///
    /// None is held. Nothing changed.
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

    /// A client's call begins that time has to wait for.
    pub fn begin_call(&mut self) {
        self.calls = self.calls.saturating_add(1);
    }

    /// Such a call has ended.
    pub fn end_call(&mut self) {
        self.calls = self.calls.saturating_sub(1);
    }

    /// Notes what somebody has pending, in place of what he had before.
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

    /// Somebody sleeps until an instant. If he `locks`, he takes a lock as he wakes: time does not go beyond.
    pub fn sleep(&mut self, until: Timestamp, locks: bool) -> SleeperId {
        self.last_sleeper += 1;
        let id = SleeperId(self.last_sleeper);
        self.sleepers.insert((until, id), locks);
        id
    }

    /// Whether somebody still sleeps.
    pub fn sleeps(&self, until: Timestamp, id: SleeperId) -> bool {
        self.sleepers.contains_key(&(until, id))
    }

    /// Somebody does not wait for his instant any more. If he was to take a lock he takes it now.
    pub fn rouse(&mut self, until: Timestamp, id: SleeperId) {
        if self.sleepers.remove(&(until, id)) == Some(true) {
            self.lock();
        }
    }

    /// Wakes those who have slept until `now`. Says whether there were any.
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

    /// Where the clock, which shows `now`, may jump to. Not while somebody is due who has not been heard of since.
    pub fn jump(&self, now: Timestamp) -> Option<Timestamp> {
        if self.is_locked() || self.calls > 0 || self.at_work > 0 {
            return None;
        }
        let due = self.due.first().map(|(at, _)| *at);
        let sleeper = self.sleepers.first_key_value().map(|((at, _), _)| *at);
        // What lies beyond the end of time stays there.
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
    fn jumps_to_the_earliest_instant_that_somebody_waits_for() {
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
    fn waits_while_anything_is_under_way() {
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
    fn locks_are_counted_and_never_below_none() {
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
    fn who_locks_as_he_wakes_stops_the_clock_where_he_is() {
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
    fn who_goes_away_in_his_sleep_leaves_the_locks_as_they_were() {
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
