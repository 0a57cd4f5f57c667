//! Starts shards, routes calls to them and releases them.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, OnceLock},
};

use arc_swap::ArcSwapOption;
use perdure_archive::Archives;
use perdure_execution::archetype::Registry;
use perdure_kernel::{ShardId, ShardMap};
use perdure_membership::View;
use perdure_outbound::CallbackSender;
use perdure_persistence::{SharedStore, VisibilityWriter, visibility::VisibilityStore};
use perdure_rpc::{
    Addressed, Assignment, HistoryClient, HistoryDirectory, MatchingClient, NamespaceSnapshots, PeerClient, Route,
    Views, routes::shard_place,
};
use perdure_runtime::{Actor, ActorRef, ActorSystem, Ctx, Placement, Recipient, Supervision, TimeSkipper, lock};
use tokio::sync::Semaphore;

use crate::{
    HistorySettings,
    budget::Budget,
    destinations::Destinations,
    leases::Leases,
    metrics::WorkflowMetrics,
    outage::Outage,
    shard::{Shard, ShardMsg, ShardParts},
};

/// The shards' shutdown stage. They stop after matching and the frontend, which call them.
const STAGE: u32 = 10;

/// Maximum shards that load their pending work concurrently. A joining node acquires many shards at once.
const STARTS_MAX: usize = 16;

/// The history service's dependencies.
pub struct HistoryParts {
    /// The execution store.
    pub store: SharedStore,
    /// Ranges of the shards.
    pub shard_map: ShardMap,
    /// Snapshots of namespaces.
    pub namespaces: Arc<dyn NamespaceSnapshots>,
    /// The archetypes other than workflows.
    pub archetypes: Arc<Registry>,
    /// Delivers completion callbacks.
    pub callbacks: Arc<dyn CallbackSender>,
    /// Archives for closed workflows.
    pub archives: Arc<Archives>,
    /// Serves the visibility queries that select the targets of batch operations.
    pub visibility_store: Arc<dyn VisibilityStore>,
    /// A separate visibility store, written by a queue after the commits. With `None`, the commits write visibility
    /// records to `store`.
    pub visibility: Option<Arc<dyn VisibilityWriter>>,
    /// The client for other nodes. Its membership views assign shards; with `None`, all shards stay on this node.
    pub peer_client: Option<PeerClient>,
    /// The service's settings.
    pub settings: HistorySettings,
    /// The system's clock, if it skips time.
    pub time: Option<TimeSkipper>,
    /// Seeds each shard's random number generator.
    pub seed: u64,
}

/// The shards of this node, and the directory that finds them.
pub struct History {
    shard_map: Arc<ShardMap>,
    running_shards: OnceLock<RunningShards>,
}

/// Spawns a shard on a thread. A shard's dependencies refer back to [`History`], so storing this there would create a
/// reference cycle.
type Spawn = Arc<dyn Fn(usize, ShardId) -> ActorRef<ShardMsg> + Send + Sync>;

/// The shards that were started, and what they share.
struct RunningShards {
    peer_client: Option<PeerClient>,
    budget: Arc<Budget>,
    leases: Leases,
    slots: BTreeMap<ShardId, ShardSlot>,
}

/// A shard's slot on this node.
#[derive(Default)]
struct ShardSlot {
    /// Receives the shard's calls while the shard runs here and is not leaving.
    open: ArcSwapOption<Recipient<Addressed>>,
    held: Mutex<ShardState>,
}

/// A shard's state on this node.
#[derive(Debug, Default)]
enum ShardState {
    /// The shard is not running here.
    #[default]
    Not,
    /// The shard is running here.
    Here(ActorRef<ShardMsg>),
    /// The shard is being handed over.
    Leaving(ActorRef<ShardMsg>),
}

impl History {
    /// Creates a directory without shards, so that matching and history can be wired to each other. Calls are rejected
    /// until [`History::start`].
    pub fn new(shard_map: ShardMap) -> Arc<Self> {
        Arc::new(Self { shard_map: Arc::new(shard_map), running_shards: OnceLock::new() })
    }

    /// Returns a client for the shards of this node and of any other nodes.
    pub fn client(self: &Arc<Self>) -> HistoryClient {
        HistoryClient::new(Arc::clone(self) as _)
    }

    /// Spawns this node's shards across the system's threads, then starts and releases shards as the membership view
    /// changes. A second call does nothing.
    pub fn start(self: &Arc<Self>, system: &ActorSystem, parts: &HistoryParts, matching: &MatchingClient) {
        let mut began = false;
        let running_shards = self.running_shards.get_or_init(|| {
            began = true;
            RunningShards {
                peer_client: parts.peer_client.clone(),
                budget: Arc::new(Budget::new(parts.settings.cache_bytes)),
                leases: Leases::default(),
                slots: self.shard_map.shards().map(|id| (id, ShardSlot::default())).collect(),
            }
        });
        if !began {
            return;
        }
        let history = Arc::downgrade(self);
        running_shards.budget.on_crowded(move || {
            if let Some(history) = history.upgrade() {
                history.broadcast(|| ShardMsg::Trim);
            }
        });
        if let Some(time) = &parts.time {
            let history = Arc::downgrade(self);
            time.on_jump(move || {
                if let Some(history) = history.upgrade() {
                    history.broadcast(|| ShardMsg::TimeSkipped);
                }
            });
        }
        let spawn = self.spawner(running_shards, system.clone(), parts, matching);
        drop(self.settle(&spawn, true));
        if let Some(peer_client) = &parts.peer_client {
            let (history, views) = (Arc::clone(self), peer_client.views().clone());
            let supervision = Supervision::new("shard keeper", STAGE);
            system.spawn(Placement::Thread(0), supervision, move || ShardController {
                history: Arc::clone(&history),
                spawn: Arc::clone(&spawn),
                views: Some(views.clone()),
                deaths: views.current().deaths(),
            });
        }
    }

    fn spawner(
        self: &Arc<Self>,
        running_shards: &RunningShards,
        system: ActorSystem,
        parts: &HistoryParts,
        matching: &MatchingClient,
    ) -> Spawn {
        let shared = ShardParts {
            id: ShardId(0),
            store: Arc::clone(&parts.store),
            matching: matching.clone(),
            history: self.client(),
            namespaces: Arc::clone(&parts.namespaces),
            archetypes: Arc::clone(&parts.archetypes),
            callbacks: Arc::clone(&parts.callbacks),
            archives: Arc::clone(&parts.archives),
            destinations: Arc::<Destinations>::default(),
            outage: Arc::<Outage>::default(),
            leases: running_shards.leases.clone(),
            metrics: Arc::new(WorkflowMetrics::new()),
            visibility_store: Arc::clone(&parts.visibility_store),
            visibility: parts.visibility.clone(),
            peer_client: parts.peer_client.clone(),
            budget: Arc::clone(&running_shards.budget),
            starts: Arc::new(Semaphore::new(STARTS_MAX)),
            settings: parts.settings.clone(),
            time: parts.time.clone(),
            seed: parts.seed,
        };
        Arc::new(move |thread: usize, id: ShardId| {
            let parts = ShardParts { id, seed: shared.seed ^ (u64::from(id.0) << 32), ..shared.clone() };
            let mut incarnation = 0;
            system.spawn(Placement::Thread(thread), Supervision::new(format!("shard {id}"), STAGE), move || {
                incarnation += 1;
                Shard::new(&parts, incarnation)
            })
        })
    }

    /// Starts the shards assigned to this node and releases the others. Returns the leaving shards to wait for: a shard
    /// that is reassigned here while it leaves restarts only after it has stopped. With `all`, shards returned by
    /// earlier calls are included.
    fn settle(&self, spawn: &Spawn, all: bool) -> Vec<ActorRef<ShardMsg>> {
        let Some(running_shards) = self.running_shards.get() else { return Vec::new() };
        let view = running_shards.view();
        let mut leaving = Vec::new();
        for (thread, (id, slot)) in running_shards.slots.iter().enumerate() {
            let wanted = belongs_here(view.as_deref(), *id);
            let mut held = lock(&slot.held);
            if let ShardState::Leaving(shard) = &*held {
                if !shard.has_ended() {
                    if all {
                        leaving.push(shard.clone());
                    }
                    continue;
                }
                *held = ShardState::Not;
            }
            match (std::mem::take(&mut *held), wanted) {
                (ShardState::Not, true) => {
                    let shard = spawn(thread, *id);
                    slot.open.store(Some(Arc::new(shard.recipient())));
                    *held = ShardState::Here(shard);
                }
                (ShardState::Here(shard), false) => {
                    slot.open.store(None);
                    shard.tell_last(ShardMsg::Release);
                    leaving.push(shard.clone());
                    *held = ShardState::Leaving(shard);
                }
                (as_it_is, _) => *held = as_it_is,
            }
        }
        leaving
    }

    /// Changes [`HistorySettings::cache_bytes`].
    pub fn set_cache_bytes(&self, bytes: usize) {
        if let Some(running_shards) = self.running_shards.get()
            && running_shards.budget.max() != bytes
        {
            running_shards.budget.set_max(bytes);
            self.broadcast(|| ShardMsg::Trim);
        }
    }

    fn broadcast(&self, message: impl Fn() -> ShardMsg) {
        for slot in self.running_shards.get().into_iter().flat_map(|running_shards| running_shards.slots.values()) {
            if let ShardState::Here(shard) = &*lock(&slot.held) {
                // A restarting shard has nothing in memory.
                let _ = shard.tell(message());
            }
        }
    }

    /// Resolves when this node is a cluster member and all its shards hold their lease.
    pub async fn loaded(&self) {
        let Some(running_shards) = self.running_shards.get() else { return };
        let mut views = running_shards.peer_client.as_ref().map(|peer_client| peer_client.views().clone());
        let mut leases = running_shards.leases.changes();
        loop {
            let view = running_shards.view();
            let is_member = view.as_ref().is_none_or(|view| view.member(view.me()).is_some());
            let has_all = running_shards
                .slots
                .keys()
                .all(|id| !belongs_here(view.as_deref(), *id) || running_shards.leases.holds(*id));
            if is_member && has_all {
                return;
            }
            let view_changed = async {
                match &mut views {
                    Some(views) => drop(views.changed().await),
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                () = leases.changed() => {}
                () = view_changed => {}
            }
        }
    }

    /// Resolves when no shard remains on this node. Once a leaving node is out of the views, its shards move to other
    /// nodes together with their waiting requests.
    pub async fn emptied(&self) {
        for slot in self.running_shards.get().into_iter().flat_map(|running_shards| running_shards.slots.values()) {
            let shard = match &*lock(&slot.held) {
                ShardState::Not => None,
                ShardState::Here(shard) | ShardState::Leaving(shard) => Some(shard.clone()),
            };
            if let Some(shard) = shard {
                shard.ended().await;
            }
        }
    }
}

impl RunningShards {
    /// The view that assigns shards; `None` if all shards belong to this node.
    fn view(&self) -> Option<Arc<View>> {
        self.peer_client.as_ref().map(|peer_client| peer_client.views().current())
    }
}

fn belongs_here(view: Option<&View>, shard: ShardId) -> bool {
    view.is_none_or(|view| shard_place(view, shard) == Assignment::Here)
}

impl HistoryDirectory for History {
    fn shard(&self, shard: ShardId) -> Route<Addressed> {
        let Some(running_shards) = self.running_shards.get() else { return Route::Nowhere };
        if let Some(open) = running_shards.slots.get(&shard).and_then(|slot| slot.open.load_full()) {
            return Route::Here(Recipient::clone(&open));
        }
        match &running_shards.peer_client {
            Some(peer_client) => PeerClient::elsewhere(shard_place(&peer_client.views().current(), shard)),
            None => Route::Nowhere,
        }
    }

    fn shard_map(&self) -> Arc<ShardMap> {
        Arc::clone(&self.shard_map)
    }

    fn peer_client(&self) -> Option<PeerClient> {
        self.running_shards.get()?.peer_client.clone()
    }
}

/// Starts and releases shards as the view changes. Its state is in [`History`], so it can be restarted.
struct ShardController {
    history: Arc<History>,
    spawn: Spawn,
    /// Taken while the controller waits for the next view.
    views: Option<Views>,
    /// [`View::deaths`] of the last view.
    deaths: u64,
}

enum ControllerMsg {
    ViewChanged(Views),
    ShardEnded,
}

impl ShardController {
    fn settle(&self, all: bool, ctx: &mut Ctx<Self>) {
        for shard in self.history.settle(&self.spawn, all) {
            ctx.spawn_io(async move { shard.ended().await }, |()| ControllerMsg::ShardEnded);
        }
    }

    fn wait(ctx: &mut Ctx<Self>, mut views: Views) {
        let changed = async move {
            views.changed().await;
            views
        };
        ctx.spawn_io(changed, ControllerMsg::ViewChanged);
    }
}

impl Actor for ShardController {
    type Msg = ControllerMsg;
    const KIND: &'static str = "shard_keeper";

    fn started(&mut self, ctx: &mut Ctx<Self>) {
        if let Some(views) = self.views.take() {
            Self::wait(ctx, views);
        }
        self.settle(true, ctx);
    }

    fn handle(&mut self, msg: ControllerMsg, ctx: &mut Ctx<Self>) {
        if let ControllerMsg::ViewChanged(views) = msg {
            let deaths = views.current().deaths();
            if std::mem::replace(&mut self.deaths, deaths) != deaths {
                self.history.broadcast(|| ShardMsg::CacheIsStale);
            }
            Self::wait(ctx, views);
            self.history.broadcast(|| ShardMsg::CheckLease);
        }
        self.settle(false, ctx);
    }
}
