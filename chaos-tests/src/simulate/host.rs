//! A simulated host. It restarts its server process whenever that exits, and applies process faults.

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
    clock::{ProcessClock, WallClock},
    process::{BusyLoop, Liveness, SimulatedProcess},
    store::StoreConnection,
    trace::OpenSpan,
};

/// Timeout of a graceful shutdown.
const STOP_LIMIT: Duration = Duration::from_secs(20);

/// Delay before a failed process is restarted.
const START_PAUSE: Duration = Duration::from_secs(1);

/// One host of the cluster.
pub(super) struct Host {
    pub(super) name: String,
    /// Its address for other nodes.
    pub(super) internal: String,
    /// Its address for clients.
    pub(super) public: String,
    pub(super) wall: Arc<WallClock>,
    liveness: Liveness,
    random: RefCell<SplitMix>,
    /// True if a process should be running.
    wanted: Cell<bool>,
    wants_changed: Notify,
    killed: Notify,
    /// Asks the process to stop.
    asked: RefCell<Option<oneshot::Sender<()>>>,
    turns: RefCell<Option<Turns>>,
    /// The violations that each of its processes detected.
    violations: Rc<RefCell<Vec<Violations>>>,
    /// True if one of its processes has busy-looped.
    spun: Cell<bool>,
    serves: Cell<bool>,
    serves_changed: Notify,
    /// The event at which the current downtime began.
    down: Cell<Option<OpenSpan>>,
    /// True while a process fault is in progress. Only one runs at a time.
    pub(super) busy: Cell<bool>,
}

/// How a process ended.
enum ProcessExit {
    Killed,
    Stopped,
    Spun,
    Failed(String),
}

impl Host {
    pub(super) fn new(number: usize, wall: WallClock, seed: u64) -> Self {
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
            violations: Rc::default(),
            spun: Cell::new(false),
            serves: Cell::new(false),
            serves_changed: Notify::new(),
            down: Cell::new(None),
            busy: Cell::new(false),
        }
    }

    /// Keeps a process running whenever one is wanted.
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
                ProcessExit::Killed => self.down.set(Some(world.trace.begin(&self.name, "killed"))),
                ProcessExit::Stopped => self.down.set(Some(world.trace.begin(&self.name, "stopped"))),
                ProcessExit::Spun => {
                    self.spun.set(true);
                    self.down.set(Some(world.trace.begin(&self.name, "killed for busy-looping")));
                    sleep(START_PAUSE).await;
                }
                ProcessExit::Failed(why) => {
                    world.trace.log(&self.name, format!("did not start: {why}"));
                    sleep(START_PAUSE).await;
                }
            }
        }
    }

    /// Runs one process until it ends. All its tasks are dropped with it.
    async fn live(&self, world: &Rc<World>, alive: &Arc<AtomicBool>) -> ProcessExit {
        let seed = self.random.borrow_mut().next_u64();
        let turns = Turns::new(seed);
        self.turns.replace(Some(turns.clone()));
        let (ask, asked) = oneshot::channel();
        self.asked.replace(Some(ask));
        let (serve, mut serves) = oneshot::channel();
        let (done, mut ended) = oneshot::channel();
        let tasks = LocalSet::new();
        let slot = {
            let link = StoreConnection::new(world, seed.rotate_left(11), alive);
            let clock = Arc::new(ProcessClock::new(&self.wall));
            let (store, network) = (Arc::clone(&world.store), &world.network);
            let (internal, public) = (self.internal.clone(), self.public.clone());
            let (peers, clients) = (network.node(&internal), network.node(&public));
            let shards = world.shards;
            move || NodeSlot {
                system: ActorSystem::simulated(clock, turns),
                store: Arc::new(Decorated::with(store, link)),
                internal,
                peers,
                public,
                clients,
                shards,
                seed,
            }
        };
        let (program, violations) = (Arc::clone(&world.program), Rc::clone(&self.violations));
        tasks.spawn_local(async move {
            let slot = slot();
            violations.borrow_mut().push(slot.system.violations().clone());
            let end = match program.start(slot).await {
                Ok(node) => {
                    let _ = serve.send(());
                    // Dropped when the process is killed.
                    let _ = asked.await;
                    node.stop(STOP_LIMIT).await;
                    ProcessExit::Stopped
                }
                Err(why) => ProcessExit::Failed(why),
            };
            let _ = done.send(end);
        });
        let span = tracing::info_span!("node", name = self.name);
        let mut process = SimulatedProcess::new(tasks, &self.liveness, span);
        loop {
            tokio::select! {
                biased;
                () = self.killed.notified() => return ProcessExit::Killed,
                Ok(()) = &mut serves, if !self.serves.get() => {
                    world.trace.end(self.down.take(), &self.name, "serves");
                    self.set_serves(true);
                }
                end = &mut ended => return end.unwrap_or(ProcessExit::Killed),
                ran = &mut process => if ran == Err(BusyLoop) {
                    return ProcessExit::Spun;
                },
            }
        }
    }

    /// The violations that its processes detected, and one more if a process busy-looped.
    pub(super) fn report_violation(&self) -> Vec<InvariantViolation> {
        let all = self.violations.borrow();
        let last = all.iter().flat_map(Violations::all).map(|violation| violation.last);
        let found =
            last.map(|broken| InvariantViolation { found: format!("{}: {}", self.name, broken.found), ..broken });
        let spun = self.spun.get().then(|| InvariantViolation {
            invariant: Invariant::EverythingEnds,
            about: self.name.clone(),
            found: "it busy-looped without letting time advance".to_owned(),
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

    /// Enables or disables starting a process.
    pub(super) fn want(&self, wanted: bool) {
        self.wanted.set(wanted);
        self.wants_changed.notify_one();
    }

    /// Kills the process immediately.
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

    /// Pauses the process, as SIGSTOP does, or resumes it.
    pub(super) fn hold(&self, held: bool) {
        self.liveness.hold(held);
    }

    /// Makes an actor panic on the next message after `messages` more were handled.
    pub(super) fn panic_after(&self, messages: u64) {
        if let Some(turns) = &*self.turns.borrow() {
            turns.panic_after(messages);
        }
    }
}
