//! Cluster nodes on an in-memory network. The tests act as the owners of shards and task queues.

use std::{
    future::Future,
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use perdure_execution::archetype::Registry;
use perdure_kernel::{Namespace, NamespaceId, ServiceError, ServiceResult, ShardId, ShardMap, Timestamp};
use perdure_membership::{Member, Services, View};
use perdure_proto::{
    api::{common::WorkflowExecution, workflowservice as ws},
    peer::NodeFacts,
};
use perdure_rpc::{
    Address, Addressed, Assignment, Caller, GossipEvents, HistoryClient, HistoryDirectory, MatchingCall,
    MatchingClient, MatchingDirectory, NamespaceSnapshots, NamespaceSource, PeerClient, QueueName, Route, Views,
    ViewsSender, WorkersCall,
    peer::{Identity, LocalHandlers, Peers},
    routes::{queue_place, shard_place, workers_place},
    transport::{Network, Transport},
};
use perdure_runtime::{ActorRef, ActorSystem, Inbox, Recipient, TokioClock};

/// Virtual time after which a test is considered hung.
const TEST_TIME_MAX: Duration = Duration::from_secs(3600);

const SHARDS: u32 = 64;

pub(crate) const NAMESPACE: &str = "3c0ffee0-0000-4000-8000-000000000001";

/// Runs a test in paused time.
pub(crate) fn run(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    let bounded = async {
        let ended = tokio::time::timeout(TEST_TIME_MAX, Box::pin(test)).await;
        assert!(ended.is_ok(), "the test waits for something that does not come");
    };
    tokio::task::LocalSet::new().block_on(&runtime, bounded);
}

pub(crate) const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// A node: its clients, and the inboxes of its owners.
pub(crate) struct Node {
    pub(crate) address: Arc<str>,
    pub(crate) history: HistoryClient,
    pub(crate) matching: MatchingClient,
    pub(crate) peers: Peers,
    pub(crate) shards: Inbox<Addressed>,
    pub(crate) queues: Inbox<MatchingCall>,
    pub(crate) workers: Inbox<WorkersCall>,
    pub(crate) gossip: Arc<Gossip>,
    pub(crate) namespaces: Arc<Namespaces>,
    pub(crate) system: ActorSystem,
    pub(crate) peer_client: PeerClient,
    views: ViewsSender,
}

fn member(address: &str) -> Arc<Member> {
    Arc::new(Member { address: address.into(), generation: 1, services: Services::all(), public: "".into() })
}

pub(crate) fn view(me: &str, members: &[&str]) -> View {
    let shards: Vec<ShardId> = (1..=SHARDS).map(ShardId).collect();
    View::new(me.into(), members.iter().map(|address| member(address)).collect(), &shards)
}

impl Node {
    /// Starts a node at `address` whose view contains `members`.
    pub(crate) fn start(network: &Network, address: &str, members: &[&str]) -> Self {
        Self::start_in("a cluster", network, address, members)
    }

    /// Starts a node in the named cluster.
    pub(crate) fn start_in(cluster: &str, network: &Network, address: &str, members: &[&str]) -> Self {
        Self::start_over(network.node(address), cluster, address, members)
    }

    /// Starts a node on the given transport.
    pub(crate) fn start_over(transport: Arc<dyn Transport>, cluster: &str, address: &str, members: &[&str]) -> Self {
        // Clocks of nodes differ.
        let skew = secs(address.bytes().map(u64::from).sum::<u64>() * 60);
        let clock = Arc::new(TokioClock::new(Timestamp::from_nanos(1_700_000_000_123_456_789) + skew));
        let system = ActorSystem::local(clock);
        let identity = Identity { cluster_id: cluster.to_owned(), address: address.into() };
        let peers = Peers::start(&system, identity, transport);
        let gossip = Arc::<Gossip>::default();
        peers.give_gossip_to(Arc::clone(&gossip) as _);
        let (sender, views) = Views::new(view(address, members));
        let archetypes = Arc::<Registry>::default();
        let peer_client = PeerClient::new(&system, peers.clone(), views, Arc::clone(&archetypes), 0);

        let (shard, shards) = ActorRef::inbox("shards");
        let (queue, queues) = ActorRef::inbox("queues");
        let (registry, workers) = ActorRef::inbox("workers");
        let directory = Arc::new(Directory {
            shard: shard.recipient(),
            queue: queue.recipient(),
            workers: registry.recipient(),
            peer_client: peer_client.clone(),
        });
        let namespaces = Arc::new(Namespaces::default());
        peers.set_owners(LocalHandlers {
            history: Some(Arc::clone(&directory) as _),
            matching: Some(Arc::clone(&directory) as _),
            namespaces: Arc::clone(&namespaces) as _,
            changes: None,
            archetypes,
            facts: Arc::new(|| NodeFacts { version: "1".to_owned(), ..NodeFacts::default() }),
        });
        Self {
            address: address.into(),
            history: HistoryClient::new(Arc::clone(&directory) as _),
            matching: MatchingClient::new(directory),
            peers,
            shards,
            queues,
            workers,
            gossip,
            namespaces,
            system,
            peer_client,
            views: sender,
        }
    }

    /// Publishes a new view.
    pub(crate) fn sees(&self, members: &[&str]) {
        self.views.send(view(&self.address, members));
    }

    /// Returns true if a view of `members` assigns the task queue to this node.
    pub(crate) fn owns(&self, queue: &QueueName, members: &[&str]) -> bool {
        queue_place(&view(&self.address, members), queue) == Assignment::Here
    }

    /// How often connections to peers have broken.
    pub(crate) fn troubles(&self) -> usize {
        self.gossip.connection_lost.lock().unwrap().len()
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.system.clock().now()
    }

    pub(crate) fn caller(&self) -> Caller {
        let namespace = self.namespaces.by_id(&NamespaceId::from(NAMESPACE)).unwrap();
        Caller { client_name: "temporal-go".into(), ..Caller::server(namespace) }
    }

    pub(crate) fn caller_for(&self, time: Duration) -> Caller {
        Caller { deadline: Some(self.now() + time), ..self.caller() }
    }

    /// Signals a workflow. A non-empty `request_id` makes the signal idempotent.
    pub(crate) fn signal(
        &self,
        id: &str,
        request_id: &str,
        caller: Caller,
    ) -> impl Future<Output = ServiceResult<ws::SignalWorkflowExecutionResponse>> + use<> {
        let request = ws::SignalWorkflowExecutionRequest {
            workflow_execution: Some(WorkflowExecution { workflow_id: id.to_owned(), run_id: String::new() }),
            request_id: request_id.to_owned(),
            ..Default::default()
        };
        let (to, history) = (workflow(id), self.history.clone());
        async move { history.ask(to, caller, Box::new(request), None).await }
    }

    /// The next call to a shard of this node, which must be a signal.
    pub(crate) async fn signalled(&mut self) -> Signal {
        let Addressed { address, call } = self.shards.next().await.unwrap();
        match call {
            perdure_rpc::HistoryCall::Signal(ask) => Signal { address, ask },
            other => panic!("{} came", other.name()),
        }
    }
}

pub(crate) struct Signal {
    pub(crate) address: Address,
    pub(crate) ask: perdure_rpc::Ask<Box<ws::SignalWorkflowExecutionRequest>, ws::SignalWorkflowExecutionResponse>,
}

impl Signal {
    pub(crate) fn accept(self) {
        self.ask.reply.send(Ok(ws::SignalWorkflowExecutionResponse::default()));
    }
}

pub(crate) fn workflow(id: &str) -> Address {
    Address::workflow(&NamespaceId::from(NAMESPACE), id, "")
}

/// A workflow id that a view of `members` assigns to the node at `owner`.
pub(crate) fn id_at(owner: &str, members: &[&str]) -> String {
    let (map, view) = (ShardMap::uniform(SHARDS), view("", members));
    let owned = |id: &String| *view.shard_owner(map.shard_of(&workflow(id).key)).unwrap().address == *owner;
    (0..).map(|number| format!("order-{number}")).find(owned).unwrap()
}

struct Directory {
    shard: Recipient<Addressed>,
    queue: Recipient<MatchingCall>,
    workers: Recipient<WorkersCall>,
    peer_client: PeerClient,
}

impl Directory {
    fn route<M: Send + 'static>(place: Assignment, here: &Recipient<M>) -> Route<M> {
        match place {
            Assignment::Here => Route::Here(here.clone()),
            elsewhere @ (Assignment::There(_) | Assignment::Nowhere) => PeerClient::elsewhere(elsewhere),
        }
    }
}

impl HistoryDirectory for Directory {
    fn shard(&self, shard: ShardId) -> Route<Addressed> {
        Self::route(shard_place(&self.peer_client.views().current(), shard), &self.shard)
    }

    fn shard_map(&self) -> Arc<ShardMap> {
        Arc::new(ShardMap::uniform(SHARDS))
    }

    fn peer_client(&self) -> Option<PeerClient> {
        Some(self.peer_client.clone())
    }
}

impl MatchingDirectory for Directory {
    fn queue(&self, queue: &QueueName) -> Route<MatchingCall> {
        Self::route(queue_place(&self.peer_client.views().current(), queue), &self.queue)
    }

    fn workers(&self, namespace_id: &NamespaceId) -> Route<WorkersCall> {
        Self::route(workers_place(&self.peer_client.views().current(), namespace_id), &self.workers)
    }

    fn peer_client(&self) -> Option<PeerClient> {
        Some(self.peer_client.clone())
    }
}

/// Records the events passed to gossip.
#[derive(Default)]
pub(crate) struct Gossip {
    pub(crate) packets: Mutex<Vec<Bytes>>,
    /// The peer of each broken connection.
    pub(crate) connection_lost: Mutex<Vec<Arc<str>>>,
}

impl GossipEvents for Gossip {
    fn packet(&self, packet: Bytes) {
        self.packets.lock().unwrap().push(packet);
    }

    fn connection_lost(&self, address: &Arc<str>) {
        self.connection_lost.lock().unwrap().push(Arc::clone(address));
    }
}

/// One namespace: its cached and its stored snapshot.
pub(crate) struct Namespaces {
    known: Mutex<Arc<Namespace>>,
    pub(crate) stored: Mutex<Arc<Namespace>>,
}

impl Default for Namespaces {
    fn default() -> Self {
        let namespace = Arc::new(Namespace::new(NamespaceId::from(NAMESPACE), "tests"));
        Self { known: Mutex::new(Arc::clone(&namespace)), stored: Mutex::new(namespace) }
    }
}

impl Namespaces {
    /// Renames the namespace in the store only.
    pub(crate) fn rename(&self, name: &str) {
        let mut stored = self.stored.lock().unwrap();
        *stored =
            Arc::new(Namespace { name: name.to_owned(), version: stored.version + 1, ..Namespace::clone(&stored) });
    }

    /// Refreshes the cache from the store.
    pub(crate) fn read(&self) -> Arc<Namespace> {
        let stored = Arc::clone(&self.stored.lock().unwrap());
        *self.known.lock().unwrap() = Arc::clone(&stored);
        stored
    }
}

impl NamespaceSnapshots for Namespaces {
    fn by_name(&self, name: &str) -> Option<Arc<Namespace>> {
        Some(Arc::clone(&self.known.lock().unwrap())).filter(|known| known.name == name)
    }

    fn by_id(&self, id: &NamespaceId) -> Option<Arc<Namespace>> {
        Some(Arc::clone(&self.known.lock().unwrap())).filter(|known| known.id == *id)
    }
}

#[async_trait]
impl NamespaceSource for Namespaces {
    async fn refreshed(&self, id: &NamespaceId, version: i64) -> ServiceResult<Arc<Namespace>> {
        let stored = self.read();
        assert!(stored.version >= version || version == i64::MAX);
        Some(stored).filter(|stored| stored.id == *id).ok_or_else(|| ServiceError::not_found("no such namespace"))
    }
}
