//! The clock of a test server, which skips the time in which nothing happens.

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

/// A clock whose time of day jumps to whatever is waited for as soon as nothing is under way. Cheap to clone; clones are
/// one clock.
///
/// What [`Clock::now`] shows never jumps: polls, leases and timeouts of the server itself last as long as they do
/// elsewhere.
#[derive(Clone)]
pub struct TimeSkipper(Arc<Inner>);

struct Inner {
    clock: Arc<dyn Clock>,
    skipped: AtomicI64,
    machine: Mutex<TimeSkipping>,
    /// Told whenever the clock has jumped.
    followers: Mutex<Vec<Box<dyn Fn() + Send + Sync>>>,
    /// Sleepers look again.
    woken: Notify,
}

impl TimeSkipper {
    /// Skips time of `clock`, once as many locks were given back as there are.
    pub fn new(clock: Arc<dyn Clock>, locks: u64) -> Self {
        Self(Arc::new(Inner {
            clock,
            skipped: AtomicI64::new(0),
            machine: Mutex::new(TimeSkipping::new(locks)),
            followers: Mutex::default(),
            woken: Notify::new(),
        }))
    }

    /// Has `told` called after every jump. Whoever waits for a time of day has to look at the clock again.
    pub fn on_jump(&self, told: impl Fn() + Send + Sync + 'static) {
        lock(&self.0.followers).push(Box::new(told));
    }

    /// Takes a lock: from now on time goes on as it does.
    pub fn lock(&self) {
        lock(&self.0.machine).lock();
    }

    /// Gives a lock back.
    ///
    /// # Errors
    ///
    /// None is held.
    pub fn unlock(&self) -> Result<(), NotLocked> {
        self.change(TimeSkipping::unlock)
    }

    /// Notes what each of them has pending, all at once.
    pub fn note(&self, pending: impl IntoIterator<Item = (Party, Pending)>) {
        self.change(|machine| pending.into_iter().for_each(|(party, pending)| machine.note(party, pending)));
    }

    /// Keeps the clock from jumping until the errand is dropped.
    pub fn hold(&self) -> ClockHold {
        lock(&self.0.machine).begin_call();
        ClockHold(self.clone())
    }

    /// Sleeps until a time of day.
    pub async fn sleep_until(&self, until: Timestamp) {
        let id = self.change(|machine| machine.sleep(until, false));
        self.slept(until, id).await;
    }

    /// Gives a lock back, sleeps, and has the lock again at that very instant. Who goes away in his sleep has it too.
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
            // From here on no call is missed.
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

    /// Changes what the clock depends on, and lets it jump if it may.
    fn change<T>(&self, change: impl FnOnce(&mut TimeSkipping) -> T) -> T {
        let (mut jumped, mut woke) = (false, false);
        let changed = {
            let mut machine = lock(&self.0.machine);
            let changed = change(&mut machine);
            woke |= machine.wake(self.time_of_day());
            let now = self.time_of_day();
            if let Some(target) = machine.jump(now) {
                self.0.skipped.fetch_add(target.nanos_since(now), Ordering::AcqRel);
                // Whoever locks as he wakes does so before anybody else can move the clock on.
                woke |= machine.wake(target);
                jumped = true;
            }
            changed
        };
        // They may look at the clock: not under the lock.
        if jumped {
            lock(&self.0.followers).iter().for_each(|told| told());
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

/// Something that the clock waits for. See [`TimeSkipper::hold`].
#[derive(Debug)]
#[must_use = "the clock goes on when it is dropped"]
pub struct ClockHold(TimeSkipper);

impl Drop for ClockHold {
    fn drop(&mut self) {
        self.0.change(TimeSkipping::end_call);
    }
}

/// Forgets somebody who sleeps, however his sleep ends.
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
    async fn a_year_takes_no_time_when_nothing_is_under_way() {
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
    async fn locked_time_goes_on_as_it_does() {
        let (time, began) = (skipper(1), Instant::now());
        time.sleep_until(START + Duration::from_secs(5000)).await;
        assert_eq!(began.elapsed(), Duration::from_secs(5000));
        assert_eq!(time.skipped(), Duration::ZERO);
        // Somebody unlocks while another sleeps.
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

        // Another one holds a lock: it takes as long as it takes. Who goes away has his lock back.
        let (time, began) = (skipper(2), Instant::now());
        time.unlock_with_sleep(Duration::from_secs(60)).await.unwrap();
        assert_eq!(began.elapsed(), Duration::from_secs(60));
        assert!(time.unlock_with_sleep(YEAR).now_or_never().is_none());
        assert_eq!([time.unlock(), time.unlock(), time.unlock()], [Ok(()), Ok(()), Err(NotLocked)]);
    }

    #[tokio::test(start_paused = true)]
    async fn the_clock_waits_for_what_is_under_way() {
        let time = skipper(0);
        let hold = time.hold();
        time.note([(run(), Pending::Time(START + YEAR))]);
        assert_eq!(time.time_of_day(), START);
        drop(hold);
        assert_eq!(time.time_of_day(), START + YEAR);
        assert_eq!(time.to_time_of_day(time.at_time_of_day(START)), START);
    }
}
