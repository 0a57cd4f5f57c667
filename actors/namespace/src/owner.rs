//! The actor that owns one namespace and serializes its changes.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex},
    time::Duration,
};

use perdure_kernel::{ServiceError, shard_map::Fnv};
use perdure_rpc::{Assignment, NamespaceCall, NamespaceDirectory, PeerClient, Route, routes::namespace_place};
use perdure_runtime::{Actor, ActorSystem, Ctx, Drained, Placement, Registry, Supervision, lock};

use crate::changes::ChangeExecutor;

/// Maximum namespace owners on one node.
const OWNERS_MAX: usize = 10_000;

/// Maximum queued changes of one namespace. Further changes are rejected.
const WAITING_MAX: usize = 1_000;

/// How long an idle owner stays in memory.
const IDLE_MAX: Duration = Duration::from_secs(60);

pub(crate) enum OwnerMsg {
    Call(NamespaceCall),
    /// The change in flight has finished.
    Answered,
}

impl From<NamespaceCall> for OwnerMsg {
    fn from(call: NamespaceCall) -> Self {
        Self::Call(call)
    }
}

struct Owner {
    changes: Arc<ChangeExecutor>,
    waiting: VecDeque<NamespaceCall>,
    busy: bool,
    stopping: bool,
}

impl Owner {
    fn run_next(&mut self, ctx: &mut Ctx<Self>) {
        if self.busy {
            return;
        }
        ctx.clear_timer();
        match self.waiting.pop_front() {
            Some(call) => {
                self.busy = true;
                let changes = Arc::clone(&self.changes);
                ctx.spawn_io(async move { changes.execute(call).await }, |()| OwnerMsg::Answered);
            }
            None if self.stopping => ctx.stop(),
            None => ctx.set_timer(ctx.now() + IDLE_MAX),
        }
    }
}

impl Actor for Owner {
    type Msg = OwnerMsg;
    const KIND: &'static str = "namespace";

    fn handle(&mut self, msg: OwnerMsg, ctx: &mut Ctx<Self>) {
        match msg {
            OwnerMsg::Call(call) if self.waiting.len() >= WAITING_MAX => {
                call.refuse(ServiceError::unavailable("too many changes to the namespace are pending; try again"));
            }
            OwnerMsg::Call(call) => self.waiting.push_back(call),
            OwnerMsg::Answered => self.busy = false,
        }
        self.run_next(ctx);
    }

    fn timer(&mut self, ctx: &mut Ctx<Self>) {
        if !self.busy && !ctx.try_passivate() {
            ctx.set_timer(ctx.now() + IDLE_MAX);
        }
    }

    fn drain(&mut self, ctx: &mut Ctx<Self>) -> Drained {
        self.stopping = true;
        self.run_next(ctx);
        Drained::Later
    }
}

/// The owners on this node, and the routes to owners on other nodes.
pub(crate) struct NamespaceOwners {
    system: ActorSystem,
    stage: u32,
    changes: Arc<ChangeExecutor>,
    actors: Mutex<Registry<String, OwnerMsg>>,
}

impl NamespaceOwners {
    pub(crate) fn new(system: ActorSystem, stage: u32, changes: Arc<ChangeExecutor>) -> Self {
        Self { system, stage, changes, actors: Mutex::new(Registry::new(OWNERS_MAX)) }
    }
}

impl NamespaceDirectory for NamespaceOwners {
    fn owner(&self, name: &str) -> Route<NamespaceCall> {
        if let Some(peer_client) = &self.changes.peer_client {
            match namespace_place(&peer_client.views().current(), name) {
                Assignment::Here => {}
                elsewhere @ (Assignment::There(_) | Assignment::Nowhere) => return PeerClient::elsewhere(elsewhere),
            }
        }
        let mut hash = Fnv::default();
        hash.write(name.as_bytes());
        let owner = lock(&self.actors).get_or_spawn(&name.to_owned(), || {
            let changes = Arc::clone(&self.changes);
            let supervision = Supervision::new(format!("namespace {name}"), self.stage);
            self.system.spawn(Placement::Hash(hash.finish64()), supervision, move || Owner {
                changes: Arc::clone(&changes),
                waiting: VecDeque::new(),
                busy: false,
                stopping: false,
            })
        });
        owner.ok().map(|owner| owner.recipient()).into()
    }

    fn peer_client(&self) -> Option<PeerClient> {
        self.changes.peer_client.clone()
    }
}
