//! The time-skipping clock of a test server.

use std::{
    fmt,
    sync::{
        Arc, Mutex,
        atomic::{AtomicI64, Ordering},
    },
    time::Duration,
};

use perdure_kernel::{
    Clock, Timestamp,
    time_skipping::{NotLocked, Party, Pending, SleeperId, TimeSkipping},
};
use tokio::{sync::Notify, time::sleep};

use crate::lock;

/// The longest uninterrupted wait of a sleeper, as of an actor's timer.
const LONGEST_SLEEP: Duration = Duration::from_secs(600);

/// A clock whose wall-clock time jumps to the next deadline as soon as no work is in flight. Cheap to clone; clones
/// share the clock.
///
/// [`Clock::now`] never jumps, so the server's own polls, leases and timeouts keep their real durations.
#[derive(Clone)]
pub struct TimeSkipper(Arc<SkipperInner>);

struct SkipperInner {
    clock: Arc<dyn Clock>,
    skipped: AtomicI64,
    machine: Mutex<TimeSkipping>,
    /// Callbacks run after every jump.
    followers: Mutex<Vec<Box<dyn Fn() + Send + Sync>>>,
    /// Wakes sleepers to recheck their deadlines.
    woken: Notify,
}

impl TimeSkipper {
    /// Wraps `clock`. Time skipping starts once all `locks` initial locks are released.
    pub fn new(clock: Arc<dyn Clock>, locks: u64) -> Self {
        Self(Arc::new(SkipperInner {
            clock,
            skipped: AtomicI64::new(0),
            machine: Mutex::new(TimeSkipping::new(locks)),
            followers: Mutex::default(),
            woken: Notify::new(),
        }))
    }

    /// Calls `callback` after every jump, so that code waiting for a wall-clock time can recheck the clock.
    pub fn on_jump(&self, callback: impl Fn() + Send + Sync + 'static) {
        lock(&self.0.followers).push(Box::new(callback));
    }

    /// Takes a lock. While any lock is held, time passes normally.
    pub fn lock(&self) {
        lock(&self.0.machine).lock();
    }

    /// Releases a lock.
    ///
    /// # Errors
    ///
    /// No lock is held.
    pub fn unlock(&self) -> Result<(), NotLocked> {
        self.change(TimeSkipping::unlock)
    }

    /// Records the pending work of several parties atomically.
    pub fn note(&self, pending: impl IntoIterator<Item = (Party, Pending)>) {
        self.change(|machine| pending.into_iter().for_each(|(party, pending)| machine.note(party, pending)));
    }

    /// Keeps the clock from jumping until the returned guard is dropped.
    pub fn hold(&self) -> ClockHold {
        lock(&self.0.machine).begin_call();
        ClockHold(self.clone())
    }

    /// Sleeps until a wall-clock time.
    pub async fn sleep_until(&self, until: Timestamp) {
        let id = self.change(|machine| machine.sleep(until, false));
        self.slept(until, id).await;
    }

    /// Releases a lock, sleeps, and retakes the lock at the instant the sleep ends. The lock is also retaken if the
    /// future is dropped.
    ///
    /// # Errors
    ///
    /// No lock is held.
    pub async fn unlock_with_sleep(&self, duration: Duration) -> Result<(), NotLocked> {
        let until = self.time_of_day() + duration;
        let id = self.change(|machine| machine.unlock().map(|()| machine.sleep(until, true)))?;
        self.slept(until, id).await;
        Ok(())
    }

    async fn slept(&self, until: Timestamp, id: SleeperId) {
        let sleeper = Sleeper { time: self, until, id };
        loop {
            let mut woken = std::pin::pin!(self.0.woken.notified());
            // From here on, no notification is missed.
            woken.as_mut().enable();
            self.change(|_| {});
            if !lock(&self.0.machine).sleeps(until, id) {
                break;
            }
            let left = until.since(self.time_of_day()).min(LONGEST_SLEEP);
            tokio::select! {
                biased;
                () = woken => {}
                () = sleep(left) => {}
            }
        }
        drop(sleeper);
    }

    /// Applies `change` to the state machine, then jumps the clock if allowed.
    fn change<T>(&self, change: impl FnOnce(&mut TimeSkipping) -> T) -> T {
        let (mut jumped, mut woke) = (false, false);
        let changed = {
            let mut machine = lock(&self.0.machine);
            let changed = change(&mut machine);
            woke |= machine.wake(self.time_of_day());
            let now = self.time_of_day();
            if let Some(target) = machine.jump(now) {
                self.0.skipped.fetch_add(target.nanos_since(now), Ordering::AcqRel);
                // Sleepers that relock on waking do so here, before the clock can jump again.
                woke |= machine.wake(target);
                jumped = true;
            }
            changed
        };
        // The callbacks may read the clock, so run them outside the lock.
        if jumped {
            lock(&self.0.followers).iter().for_each(|callback| callback());
        }
        if woke {
            self.0.woken.notify_waiters();
        }
        changed
    }
}

impl Clock for TimeSkipper {
    fn now(&self) -> Timestamp {
        self.0.clock.now()
    }

    fn skipped(&self) -> Duration {
        Duration::from_nanos(u64::try_from(self.0.skipped.load(Ordering::Acquire)).unwrap_or(0))
    }
}

impl fmt::Debug for TimeSkipper {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TimeSkipper({:?} skipped)", self.skipped())
    }
}

/// A guard that keeps the clock from jumping. See [`TimeSkipper::hold`].
#[derive(Debug)]
#[must_use = "the clock resumes when it is dropped"]
pub struct ClockHold(TimeSkipper);

impl Drop for ClockHold {
    fn drop(&mut self) {
        self.0.change(TimeSkipping::end_call);
    }
}

/// Deregisters a sleeper on drop, however its sleep ends.
struct Sleeper<'a> {
    time: &'a TimeSkipper,
    until: Timestamp,
    id: SleeperId,
}

impl Drop for Sleeper<'_> {
    fn drop(&mut self) {
        lock(&self.time.0.machine).rouse(self.until, self.id);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::sync::atomic::AtomicUsize;

    use futures::FutureExt;
    use perdure_kernel::{ExecutionKey, NamespaceId};
    use tokio::time::Instant;

    use super::*;
    use crate::TokioClock;

    const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);
    const START: Timestamp = Timestamp::from_nanos(1_700_000_000_000_000_000);

    fn skipper(locks: u64) -> TimeSkipper {
        TimeSkipper::new(Arc::new(TokioClock::new(START)), locks)
    }

    fn run() -> Party {
        Party::Run(ExecutionKey::workflow(&NamespaceId::from("ns"), "order", "run"))
    }

    #[tokio::test(start_paused = true)]
    async fn a_year_takes_no_time_when_idle() {
        let (time, began) = (skipper(0), Instant::now());
        let jumps = Arc::new(AtomicUsize::new(0));
        time.on_jump({
            let jumps = Arc::clone(&jumps);
            move || {
                jumps.fetch_add(1, Ordering::SeqCst);
            }
        });
        time.sleep_until(START + YEAR).await;
        assert_eq!((time.time_of_day(), time.now()), (START + YEAR, START));
        assert_eq!((began.elapsed(), jumps.load(Ordering::SeqCst)), (Duration::ZERO, 1));
        time.sleep_until(START).await;
        assert_eq!(time.time_of_day(), START + YEAR, "it never goes back");
    }

    #[tokio::test(start_paused = true)]
    async fn locked_time_passes_normally() {
        let (time, began) = (skipper(1), Instant::now());
        time.sleep_until(START + Duration::from_secs(5000)).await;
        assert_eq!(began.elapsed(), Duration::from_secs(5000));
        assert_eq!(time.skipped(), Duration::ZERO);
        // Unlock while a sleep is in progress.
        let (slept, ()) = tokio::join!(time.sleep_until(time.time_of_day() + YEAR), async {
            sleep(Duration::from_secs(10)).await;
            time.unlock().unwrap();
        });
        assert_eq!((slept, began.elapsed()), ((), Duration::from_secs(5010)));
    }

    #[tokio::test(start_paused = true)]
    async fn a_sleep_with_a_lock_ends_where_it_should_and_locked() {
        let time = skipper(1);
        time.note([(run(), Pending::Time(START + YEAR * 2))]);
        time.unlock_with_sleep(YEAR).await.unwrap();
        assert_eq!(time.time_of_day(), START + YEAR);
        time.unlock().unwrap();
        assert_eq!(time.time_of_day(), START + YEAR * 2);
        assert_eq!(time.unlock_with_sleep(YEAR).await, Err(NotLocked));

        // With another lock held, the sleep takes real time. A cancelled sleep retakes its lock.
        let (time, began) = (skipper(2), Instant::now());
        time.unlock_with_sleep(Duration::from_secs(60)).await.unwrap();
        assert_eq!(began.elapsed(), Duration::from_secs(60));
        assert!(time.unlock_with_sleep(YEAR).now_or_never().is_none());
        assert_eq!([time.unlock(), time.unlock(), time.unlock()], [Ok(()), Ok(()), Err(NotLocked)]);
    }

    #[tokio::test(start_paused = true)]
    async fn the_clock_waits_for_work_in_flight() {
        let time = skipper(0);
        let hold = time.hold();
        time.note([(run(), Pending::Time(START + YEAR))]);
        assert_eq!(time.time_of_day(), START);
        drop(hold);
        assert_eq!(time.time_of_day(), START + YEAR);
        assert_eq!(time.to_time_of_day(time.at_time_of_day(START)), START);
    }
}
