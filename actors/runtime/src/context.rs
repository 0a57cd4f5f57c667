//! The context passed to an actor's handlers.

use std::{future::Future, panic::AssertUnwindSafe, rc::Rc, sync::Arc, time::Duration};

use futures::FutureExt;
use perdure_kernel::Timestamp;
use tokio::time::Instant;

use crate::{
    Actor, ActorRef, ActorSystem, Placement, Recipient, Reply,
    host::Envelope,
    io::IoScope,
    panic_text,
    slot::{MailboxSender, Slot},
    timer::Timer,
    turns,
};

/// Gives the handlers of one incarnation access to the clock, the timer, IO and the actor system.
pub struct Ctx<A: Actor> {
    pub(crate) slot: Arc<Slot<A>>,
    pub(crate) life: Arc<MailboxSender<A>>,
    /// Messages counted by the gate that are being handled now: one inside `handle`, none elsewhere.
    pub(crate) handling: usize,
    system: ActorSystem,
    thread: usize,
    timer: Option<Timer>,
    io: Rc<IoScope>,
}

impl<A: Actor> std::fmt::Debug for Ctx<A> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Ctx({})", A::KIND)
    }
}

impl<A: Actor> Ctx<A> {
    pub(crate) fn new(slot: Arc<Slot<A>>, life: Arc<MailboxSender<A>>, system: ActorSystem, thread: usize) -> Self {
        Self { slot, life, handling: 0, system, thread, timer: None, io: Rc::default() }
    }

    /// A reference to this actor; stays valid across restarts.
    pub fn myself(&self) -> ActorRef<A::Msg> {
        ActorRef::new(Arc::clone(&self.slot) as _)
    }

    /// A reference to this incarnation only, for responses to its requests. The next incarnation restarts its counters
    /// and would mistake those responses for its own.
    pub fn incarnation(&self) -> Recipient<A::Msg> {
        Recipient::new(Arc::clone(&self.life) as _)
    }

    /// The current time on the system's monotonic clock.
    pub fn now(&self) -> Timestamp {
        self.system.clock().now()
    }

    /// The wall-clock time, which goes back if the machine's clock is set back.
    pub fn time_of_day(&self) -> Timestamp {
        self.system.clock().time_of_day()
    }

    /// The later of the monotonic and the wall-clock time. No timer due after it has fired.
    pub fn latest(&self) -> Timestamp {
        let now = self.now();
        now.max(self.to_time_of_day(now))
    }

    /// Converts an instant of [`Self::now`] to wall-clock time.
    pub fn to_time_of_day(&self, at: Timestamp) -> Timestamp {
        self.system.clock().to_time_of_day(at)
    }

    /// Converts a wall-clock time to an instant of [`Self::now`].
    pub fn at_time_of_day(&self, time_of_day: Timestamp) -> Timestamp {
        self.system.clock().at_time_of_day(time_of_day)
    }

    /// How far [`Self::now`] is ahead of the wall clock.
    pub fn ahead(&self) -> Duration {
        self.system.clock().ahead()
    }

    /// The current instant of tokio's clock, for measuring durations.
    pub fn instant(&self) -> Instant {
        Instant::now()
    }

    /// The system this actor lives in, to spawn others.
    pub fn system(&self) -> &ActorSystem {
        &self.system
    }

    /// This actor's placement. Children spawned with it share the thread.
    pub fn placement(&self) -> Placement {
        Placement::Thread(self.thread)
    }

    /// Messages accepted and not yet handled, the present one included.
    pub fn depth(&self) -> usize {
        self.life.gate.depth()
    }

    /// Schedules [`Actor::timer`] for `at`, or as soon as possible after it. The resolution is one millisecond.
    ///
    /// An actor has one timer. If it is set several times it keeps the earliest instant, so a handler can set it
    /// without knowing the other deadlines; `timer` then sets the next one. To postpone it, clear it first.
    pub fn set_timer(&mut self, at: Timestamp) {
        let (life, clock) = (&self.life, self.system.clock());
        self.timer
            .get_or_insert_with(|| {
                let life = Arc::clone(life);
                Timer::new(self.system.turns(), Arc::clone(clock), move || life.order(Envelope::Timer))
            })
            .set(at);
    }

    /// Disarms the timer; a timer that is due but was not yet handled does not fire either.
    pub fn clear_timer(&mut self) {
        if let Some(timer) = &self.timer {
            timer.clear();
        }
    }

    /// When the timer fires, if it is armed.
    pub fn timer_due(&self) -> Option<Timestamp> {
        self.timer.as_ref().and_then(Timer::due)
    }

    /// Runs a future on the actor's thread and delivers its output as a message. The message is delivered even after
    /// [`Ctx::stop`], as long as the actor has others to handle.
    ///
    /// The future is dropped when this incarnation ends. If it panics, the actor fails as if its own handler had
    /// panicked.
    pub fn spawn_io<F>(&mut self, future: F, message: impl FnOnce(F::Output) -> A::Msg + 'static)
    where
        F: Future + 'static,
    {
        let (life, io) = (Arc::clone(&self.life), Rc::clone(&self.io));
        let key = io.reserve();
        let task = turns::spawn_local(self.system.turns(), async move {
            let output = AssertUnwindSafe(future.map(message)).catch_unwind().await;
            io.done(key);
            match output {
                Ok(msg) => life.deliver_from_inside(msg),
                Err(panic) => life.order(Envelope::IoPanicked(panic_text(panic.as_ref()))),
            }
        });
        self.io.hold(key, task);
    }

    /// Futures of [`Ctx::spawn_io`] that have not finished.
    pub fn io_in_flight(&self) -> usize {
        self.io.in_flight()
    }

    /// Creates a reply for a request to another actor. The response arrives as a message, with `None` if the request
    /// was dropped. It is delivered even after a restart; use [`Ctx::incarnation`] if it must not be.
    pub fn reply<T: Send + 'static>(&self, message: impl FnOnce(Option<T>) -> A::Msg + Send + 'static) -> Reply<T> {
        let myself = self.myself();
        Reply::callback(move |answer| {
            // An actor that is gone no longer wants the answer.
            let _ = myself.tell(message(answer));
        })
    }

    /// Stops the actor permanently. New messages are rejected and accepted ones are still handled. Then the state and
    /// any IO in flight are dropped. The actor is not restarted.
    pub fn stop(&mut self) {
        self.life.gate.close();
    }

    /// Stops the actor only if its mailbox is empty; otherwise returns false and changes nothing. After `true` no
    /// further message arrives. For actors that stop when idle.
    pub fn try_passivate(&mut self) -> bool {
        self.life.gate.close_at(self.handling)
    }

    pub(crate) fn take_fired(&self) -> bool {
        self.timer.as_ref().is_some_and(Timer::take_fired)
    }

    /// Closes the mailbox and cancels the incarnation's timer and IO.
    pub(crate) fn close(&mut self) {
        self.life.gate.close();
        self.timer = None;
        self.io.abort_all();
    }
}
