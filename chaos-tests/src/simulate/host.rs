//! A host: starts a process of the server again whenever there is none, and does to it what befalls processes.

use std::{
    cell::{Cell, RefCell},
    rc::Rc,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use perdure_kernel::{
    Random,
    invariants::{Invariant, InvariantViolation},
    random::SplitMix,
};
use perdure_persistence::decorator::Decorated;
use perdure_runtime::{ActorSystem, Turns, Violations};
use tokio::{
    sync::{Notify, oneshot},
    task::LocalSet,
    time::sleep,
};

use super::{
    NodeSlot, World,
    clock::{ProcessClock, Wall},
    process::{Liveness, Process, Spins},
    store::Way,
    trace::Began,
};

/// How long a process that is asked to stop may take.
const STOP_LIMIT: Duration = Duration::from_secs(20);

/// A process that ended by itself is started again after this.
const START_PAUSE: Duration = Duration::from_secs(1);

/// One host of the cluster.
pub(super) struct Host {
    pub(super) name: String,
    /// Where other nodes reach it.
    pub(super) internal: String,
    /// Where clients reach it.
    pub(super) public: String,
    pub(super) wall: Arc<Wall>,
    liveness: Liveness,
    random: RefCell<SplitMix>,
    /// Whether a process should be there.
    wanted: Cell<bool>,
    wants_changed: Notify,
    killed: Notify,
    /// Asks the process to stop.
    asked: RefCell<Option<oneshot::Sender<()>>>,
    turns: RefCell<Option<Turns>>,
    /// What each of its processes found broken.
    breaches: Rc<RefCell<Vec<Violations>>>,
    /// Whether one of them has spun.
    spun: Cell<bool>,
    serves: Cell<bool>,
    serves_changed: Notify,
    /// Since when there is no process.
    down: Cell<Option<Began>>,
    /// Whether somebody is at it: one thing at a time.
    pub(super) busy: Cell<bool>,
}

/// How the life of a process ended.
enum End {
    Killed,
    Stopped,
    Spun,
    Failed(String),
}

impl Host {
    pub(super) fn new(number: usize, wall: Wall, seed: u64) -> Self {
        Self {
            name: format!("node-{number}"),
            internal: format!("10.0.0.{number}:6933"),
            public: format!("10.0.0.{number}:7233"),
            wall: Arc::new(wall),
            liveness: Liveness::default(),
            random: RefCell::new(SplitMix::new(seed)),
            wanted: Cell::new(true),
            wants_changed: Notify::new(),
            killed: Notify::new(),
            asked: RefCell::default(),
            turns: RefCell::default(),
            breaches: Rc::default(),
            spun: Cell::new(false),
            serves: Cell::new(false),
            serves_changed: Notify::new(),
            down: Cell::new(None),
            busy: Cell::new(false),
        }
    }

    /// Has a process running whenever one is wanted.
    pub(super) async fn keep(self: Rc<Self>, world: Rc<World>) {
        loop {
            while !self.wanted.get() {
                self.wants_changed.notified().await;
            }
            let alive = Arc::new(AtomicBool::new(true));
            let end = self.live(&world, &alive).await;
            alive.store(false, Ordering::Relaxed);
            self.set_serves(false);
            world.network.kill(&self.internal);
            world.network.kill(&self.public);
            match end {
                End::Killed => self.down.set(Some(world.trace.begin(&self.name, "killed"))),
                End::Stopped => self.down.set(Some(world.trace.begin(&self.name, "stopped"))),
                End::Spun => {
                    self.spun.set(true);
                    self.down.set(Some(world.trace.begin(&self.name, "spins, and is killed")));
                    sleep(START_PAUSE).await;
                }
                End::Failed(why) => {
                    world.trace.say(&self.name, format!("did not start: {why}"));
                    sleep(START_PAUSE).await;
                }
            }
        }
    }

    /// One process, from its start to its end. With it goes all that it has running.
    async fn live(&self, world: &Rc<World>, alive: &Arc<AtomicBool>) -> End {
        let seed = self.random.borrow_mut().next_u64();
        let turns = Turns::new(seed);
        self.turns.replace(Some(turns.clone()));
        let (ask, asked) = oneshot::channel();
        self.asked.replace(Some(ask));
        let (serve, mut serves) = oneshot::channel();
        let (done, mut ended) = oneshot::channel();
        let tasks = LocalSet::new();
        let seat = {
            let way = Way::new(world, seed.rotate_left(11), alive);
            let clock = Arc::new(ProcessClock::new(&self.wall));
            let (store, network) = (Arc::clone(&world.store), &world.network);
            let (internal, public) = (self.internal.clone(), self.public.clone());
            let (peers, clients) = (network.node(&internal), network.node(&public));
            let shards = world.shards;
            move || NodeSlot {
                system: ActorSystem::simulated(clock, turns),
                store: Arc::new(Decorated::with(store, way)),
                internal,
                peers,
                public,
                clients,
                shards,
                seed,
            }
        };
        let (program, breaches) = (Arc::clone(&world.program), Rc::clone(&self.breaches));
        tasks.spawn_local(async move {
            let seat = seat();
            breaches.borrow_mut().push(seat.system.violations().clone());
            let end = match program.start(seat).await {
                Ok(node) => {
                    let _ = serve.send(());
                    // Dropped when the process is killed.
                    let _ = asked.await;
                    node.stop(STOP_LIMIT).await;
                    End::Stopped
                }
                Err(why) => End::Failed(why),
            };
            let _ = done.send(end);
        });
        let span = tracing::info_span!("node", name = self.name);
        let mut process = Process::new(tasks, &self.liveness, span);
        loop {
            tokio::select! {
                biased;
                () = self.killed.notified() => return End::Killed,
                Ok(()) = &mut serves, if !self.serves.get() => {
                    world.trace.end(self.down.take(), &self.name, "serves");
                    self.set_serves(true);
                }
                end = &mut ended => return end.unwrap_or(End::Killed),
                ran = &mut process => if ran == Err(Spins) {
                    return End::Spun;
                },
            }
        }
    }

    /// The promises that its processes found broken themselves, or broke by spinning.
    pub(super) fn report_violation(&self) -> Vec<InvariantViolation> {
        let all = self.breaches.borrow();
        let last = all.iter().flat_map(Violations::all).map(|breach| breach.last);
        let found =
            last.map(|broken| InvariantViolation { found: format!("{}: {}", self.name, broken.found), ..broken });
        let spun = self.spun.get().then(|| InvariantViolation {
            invariant: Invariant::EverythingEnds,
            about: self.name.clone(),
            found: "it worked on and on while no time passed".to_owned(),
        });
        found.chain(spun).collect()
    }

    fn set_serves(&self, serves: bool) {
        self.serves.set(serves);
        self.serves_changed.notify_waiters();
    }

    /// Waits until the process serves.
    pub(super) async fn serving(&self) {
        while !self.serves.get() {
            self.serves_changed.notified().await;
        }
    }

    pub(super) fn serves(&self) -> bool {
        self.serves.get()
    }

    /// Starts no process any more, or does again.
    pub(super) fn want(&self, wanted: bool) {
        self.wanted.set(wanted);
        self.wants_changed.notify_one();
    }

    /// Ends the process in the middle of whatever it does.
    pub(super) fn kill(&self) {
        self.killed.notify_one();
    }

    /// Asks the process to stop, and waits until it has.
    pub(super) async fn stop(&self) {
        if let Some(ask) = self.asked.take() {
            let _ = ask.send(());
        }
        while self.serves.get() {
            self.serves_changed.notified().await;
        }
    }

    /// Has the process stand still, as under SIGSTOP, or go on.
    pub(super) fn hold(&self, held: bool) {
        self.liveness.hold(held);
    }

    /// Has the actor panic that gets the message after so many others.
    pub(super) fn panic_after(&self, messages: u64) {
        if let Some(turns) = &*self.turns.borrow() {
            turns.panic_after(messages);
        }
    }
}
