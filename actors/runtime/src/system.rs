//! The actor system, through which all actors and tasks are spawned.

use std::{
    fmt,
    future::Future,
    io,
    sync::{Arc, Mutex},
    time::Duration,
};

use actix_rt::ArbiterHandle;
use perdure_kernel::Clock;
use tokio::{
    sync::mpsc,
    time::{Instant, timeout, timeout_at},
};

use crate::{
    Actor, ActorRef, Supervision, Task, Turns, Violations,
    latch::Latch,
    lock,
    roster::Roster,
    slot::{MailboxSender, Slot},
    supervision::{Supervised, supervise},
    task,
    threads::Threads,
    turns,
};

/// How long a shutdown waits beyond its deadline for killed actors to end.
const GRACE: Duration = Duration::from_secs(1);

/// How long a shutdown waits for tasks after all actors have ended. The tasks may still be sending the last responses.
const TASKS_GRACE: Duration = Duration::from_secs(1);

/// A closure to run on an actor thread. It must only spawn.
pub(crate) type ThreadJob = Box<dyn FnOnce() + Send>;

/// Which thread an actor lives on. It stays there for its life.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    /// Spread by a hash of the actor's key.
    Hash(u64),
    /// A thread by its number, modulo their count.
    Thread(usize),
}

/// Runs actors. Cheap to clone; clones share the system. It uses no globals, so a process may have several.
///
/// A threaded system runs until [`ActorSystem::shutdown`], because its actors keep it alive.
#[derive(Clone)]
pub struct ActorSystem(Arc<SystemInner>);

struct SystemInner {
    clock: Arc<dyn Clock>,
    workers: Vec<ActorThread>,
    roster: Arc<Roster>,
    stopping: Arc<Latch>,
    threads: Mutex<Option<Threads>>,
    turns: Option<Turns>,
    violations: Violations,
}

enum ActorThread {
    Arbiter(ArbiterHandle),
    Local(mpsc::UnboundedSender<ThreadJob>),
}

impl ActorThread {
    /// A job that cannot run is dropped, which marks its actor or task as ended.
    fn run(&self, job: ThreadJob) {
        match self {
            Self::Arbiter(arbiter) => {
                arbiter.spawn_fn(job);
            }
            Self::Local(jobs) => {
                let _ = jobs.send(job);
            }
        }
    }
}

/// The result of a shutdown.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShutdownReport {
    /// Names of the actors that were still running at the deadline and were killed.
    pub abandoned: Vec<String>,
    /// Whether every actor and thread has ended; false when a handler or task does not return.
    pub complete: bool,
}

impl ActorSystem {
    /// For production: `count` OS threads (at least one), each with a current-thread tokio runtime, all of
    /// its drivers enabled, and a `LocalSet`.
    ///
    /// # Errors
    ///
    /// The operating system refuses a thread or a runtime.
    pub fn threads(count: usize, clock: Arc<dyn Clock>) -> io::Result<Self> {
        let (threads, arbiters) = Threads::start(count.max(1))?;
        Ok(Self::new(clock, arbiters.into_iter().map(ActorThread::Arbiter).collect(), Some(threads), None))
    }

    /// For tests: everything on the current `LocalSet`, on which this must be called, in
    /// the runtime's time, which may be paused. `clock` must move with that time: see
    /// [`crate::TokioClock`].
    pub fn local(clock: Arc<dyn Clock>) -> Self {
        Self::here(clock, None)
    }

    /// For simulations: the same, with the order of its tasks drawn from `turns`.
    pub fn simulated(clock: Arc<dyn Clock>, turns: Turns) -> Self {
        Self::here(clock, Some(turns))
    }

    fn here(clock: Arc<dyn Clock>, turns: Option<Turns>) -> Self {
        let (sender, mut jobs) = mpsc::unbounded_channel::<ThreadJob>();
        tokio::task::spawn_local(async move {
            while let Some(job) = jobs.recv().await {
                job();
            }
        });
        Self::new(clock, vec![ActorThread::Local(sender)], None, turns)
    }

    fn new(clock: Arc<dyn Clock>, workers: Vec<ActorThread>, threads: Option<Threads>, turns: Option<Turns>) -> Self {
        let threads = Mutex::new(threads);
        let (roster, stopping, violations) = (Arc::default(), Arc::default(), Violations::default());
        Self(Arc::new(SystemInner { clock, workers, roster, stopping, threads, turns, violations }))
    }

    /// The system's clock.
    pub fn clock(&self) -> &Arc<dyn Clock> {
        &self.0.clock
    }

    /// The invariant violations reported since the system started.
    pub fn violations(&self) -> &Violations {
        &self.0.violations
    }

    /// The scheduler of a simulation; `None` outside one.
    pub(crate) fn turns(&self) -> Option<&Turns> {
        self.0.turns.as_ref()
    }

    /// Number of threads; one for a local system.
    pub fn thread_count(&self) -> usize {
        self.0.workers.len()
    }

    /// Actors that have not ended.
    pub fn actor_count(&self) -> usize {
        self.0.roster.len()
    }

    fn place(&self, placement: Placement) -> usize {
        let count = self.thread_count();
        match placement {
            Placement::Thread(thread) => thread % count,
            // Multiplied by 2^64 / phi so that hashes that share their low bits still spread.
            Placement::Hash(hash) => {
                let mixed = u128::from(hash.wrapping_mul(0x9e37_79b9_7f4a_7c15));
                usize::try_from((mixed * count as u128) >> 64).unwrap_or(0)
            }
        }
    }

    /// Spawns a supervised actor. May be called from any thread. The returned reference accepts messages immediately.
    /// `factory` builds the actor on its own thread, initially and after every panic. It must not rely on the memory of
    /// an earlier incarnation.
    ///
    /// If the actor's stage is being stopped or its thread is gone, the returned reference has already ended.
    pub fn spawn<A, F>(&self, placement: Placement, supervision: Supervision, factory: F) -> ActorRef<A::Msg>
    where
        A: Actor,
        F: FnMut() -> A + Send + 'static,
    {
        let Supervision { name, stage, restart, on_escalate } = supervision;
        let (life, messages) = MailboxSender::new();
        let slot = Arc::new(Slot::<A>::new(name, Arc::clone(&life)));
        let actor = ActorRef::new(Arc::clone(&slot) as _);
        let Some(entry) = self.0.roster.enter(stage, Arc::clone(&slot) as _) else {
            slot.set_ended();
            return actor;
        };
        let thread = self.place(placement);
        metrics::gauge!("actor_count", "kind" => A::KIND).increment(1.0);
        let charge = Supervised { slot, factory, restart, on_escalate, system: self.clone(), thread, entry };
        let turns = self.0.turns.clone();
        self.0.workers[thread].run(Box::new(move || {
            turns::spawn_local(turns.as_ref(), supervise(charge, life, messages));
        }));
        actor
    }

    /// Spawns a task that is not an actor, such as a listener. Inside it `tokio::spawn` and
    /// `tokio::task::spawn_local` both stay on its thread. A panic ends the task alone and is logged. A
    /// task should end by itself after [`ActorSystem::stopping`]; one that has not is aborted a second after
    /// all actors have stopped.
    pub fn spawn_task<F, Fut>(&self, placement: Placement, name: impl Into<String>, make: F) -> Task
    where
        F: FnOnce() -> Fut + Send + 'static,
        Fut: Future<Output = ()> + 'static,
    {
        let (task, job) = task::prepare(&self.0.roster, self.0.turns.clone(), name.into(), make);
        if let Some(job) = job {
            self.0.workers[self.place(placement)].run(job);
        }
        task
    }

    /// Resolves when a shutdown begins.
    pub fn stopping(&self) -> impl Future<Output = ()> + Send + 'static {
        Arc::clone(&self.0.stopping).wait()
    }

    /// Stops everything in order. The actors of the highest stage are asked to drain ([`Actor::drain`]); when they have
    /// ended, the next stage follows. Nothing can be spawned in a stage once it is draining. Actors left at the
    /// deadline are killed before their next message. Tasks then get a grace period and are aborted, and threads are
    /// joined.
    ///
    /// Call it from outside the system's own threads. A second call does nothing.
    pub async fn shutdown(&self, deadline: Duration) -> ShutdownReport {
        let inner = &self.0;
        let until = Instant::now() + deadline;
        inner.stopping.set();
        let mut abandoned = Vec::new();
        while let Some((stage, actors)) = inner.roster.close_highest() {
            for actor in actors {
                actor.drain();
            }
            if timeout_at(until, inner.roster.emptied(Some(stage))).await.is_ok() {
                continue;
            }
            for actor in inner.roster.members(stage) {
                abandoned.push(actor.name().to_owned());
                actor.kill();
            }
            if timeout(GRACE, inner.roster.emptied(Some(stage))).await.is_err() {
                // A stuck handler blocks this stage, and the lower stages cannot wait for it.
                abandoned = self.give_up();
                return ShutdownReport { abandoned, complete: false };
            }
        }
        let _ = timeout_at(until.min(Instant::now() + TASKS_GRACE), inner.roster.tasks_ended()).await;
        inner.roster.abort_tasks();
        let threads = lock(&inner.threads).take();
        let joined = match threads {
            Some(threads) => {
                timeout(until.saturating_duration_since(Instant::now()).max(GRACE), threads.join()).await.is_ok()
            }
            None => true,
        };
        ShutdownReport { abandoned, complete: joined }
    }

    /// Kills all actors and tasks without waiting. Returns the names of the actors that were alive.
    fn give_up(&self) -> Vec<String> {
        let left = self.0.roster.close_all();
        for actor in &left {
            actor.kill();
        }
        self.0.roster.abort_tasks();
        if let Some(threads) = lock(&self.0.threads).take() {
            threads.stop();
        }
        left.iter().map(|actor| actor.name().to_owned()).collect()
    }
}

impl fmt::Debug for ActorSystem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ActorSystem({} threads, {} actors)", self.thread_count(), self.actor_count())
    }
}
