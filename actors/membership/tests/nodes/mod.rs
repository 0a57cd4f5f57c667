//! Nodes that share a database and a network, both in memory.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::Future,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use perdure_kernel::{ServiceResult, ShardId, Timestamp};
use perdure_member::{ClusterProblem, Membership, Options, TlsProbe};
use perdure_membership::{Member, Services, View};
use perdure_persistence::{
    ClusterStore, StoreError, StoreErrorKind, StoreResult, cluster::ClusterRecord, memory::MemoryStore,
};
use perdure_rpc::{GossipEvents, GossipWire};
use perdure_runtime::{ActorSystem, TokioClock};
use tokio::time::{Instant, sleep};

pub(crate) const SHARDS: u32 = 1_024;

/// The reason that the TLS probe returns.
pub(crate) const MISMATCH: &str = "the settings differ";

/// The wall clock when a test begins, in seconds since 1970.
const BEGIN: i64 = 1_700_000_000;

pub(crate) const fn secs(secs: u64) -> Duration {
    Duration::from_secs(secs)
}

pub(crate) fn address(node: usize) -> Arc<str> {
    format!("10.0.0.{node}:6933").into()
}

/// On a `LocalSet`, in paused time.
pub(crate) fn run(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    tokio::task::LocalSet::new().block_on(&runtime, test);
}

/// How a node is partitioned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cut {
    No,
    /// Inbound traffic is blocked.
    In,
    /// Traffic is blocked in both directions.
    Both,
}

#[derive(Default)]
struct Network {
    inlets: Mutex<BTreeMap<Arc<str>, Arc<dyn GossipEvents>>>,
    cuts: Mutex<BTreeMap<Arc<str>, Cut>>,
    /// Nodes whose TLS settings differ from those of the rest.
    other_tls: Mutex<BTreeSet<Arc<str>>>,
}

impl Network {
    fn mismatch(&self, one: &str, other: &str) -> bool {
        let other_tls = self.other_tls.lock().unwrap();
        other_tls.contains(one) != other_tls.contains(other)
    }

    fn cut(&self, address: &str) -> Cut {
        self.cuts.lock().unwrap().get(address).copied().unwrap_or(Cut::No)
    }

    fn gossip_events(&self, address: &str) -> Option<Arc<dyn GossipEvents>> {
        self.inlets.lock().unwrap().get(address).cloned()
    }
}

/// A process's access to the network and the store, until it is killed.
struct Process {
    address: Arc<str>,
    network: Arc<Network>,
    store: Arc<dyn ClusterStore>,
    calls: Arc<AtomicUsize>,
    database_up: Arc<AtomicBool>,
    alive: AtomicBool,
    panics: AtomicBool,
}

impl Process {
    fn store(&self) -> StoreResult<&Arc<dyn ClusterStore>> {
        self.calls.fetch_add(1, Ordering::SeqCst);
        let up = self.database_up.load(Ordering::SeqCst) && self.alive.load(Ordering::SeqCst);
        up.then_some(&self.store).ok_or_else(|| StoreError::new(StoreErrorKind::Unavailable, "any", "not connected"))
    }
}

impl GossipWire for Process {
    fn send(&self, to: &Arc<str>, packet: Bytes) {
        assert!(!self.panics.swap(false, Ordering::SeqCst), "as the test wants it");
        if !self.alive.load(Ordering::SeqCst) {
            return;
        }
        let passes = self.network.cut(&self.address) != Cut::Both && self.network.cut(to) == Cut::No;
        match self.network.gossip_events(to).filter(|_| passes && !self.network.mismatch(&self.address, to)) {
            Some(gossip_events) => gossip_events.packet(packet),
            None => self.network.gossip_events(&self.address).unwrap().connection_lost(to),
        }
    }
}

#[async_trait]
impl ClusterStore for Process {
    async fn cluster_record(&self, name: &str) -> StoreResult<Option<(i64, Bytes)>> {
        self.store()?.cluster_record(name).await
    }

    async fn put_cluster_record(&self, name: &str, expected: Option<i64>, record: Bytes) -> StoreResult<i64> {
        self.store()?.put_cluster_record(name, expected, record).await
    }

    async fn cluster_records(&self, prefix: &str) -> StoreResult<Vec<ClusterRecord>> {
        self.store()?.cluster_records(prefix).await
    }

    async fn delete_cluster_record(&self, name: &str, expected: i64) -> StoreResult<()> {
        self.store()?.delete_cluster_record(name, expected).await
    }

    fn backend(&self) -> &'static str {
        self.store.backend()
    }

    async fn close(&self) {}
}

struct Node {
    process: Arc<Process>,
    system: ActorSystem,
    membership: Membership,
}

pub(crate) struct Cluster {
    began: Instant,
    network: Arc<Network>,
    store: Arc<dyn ClusterStore>,
    calls: Arc<AtomicUsize>,
    database_up: Arc<AtomicBool>,
    nodes: BTreeMap<usize, Node>,
    seed: u64,
}

impl Cluster {
    pub(crate) fn new() -> Self {
        Self::on(Arc::new(MemoryStore::new()))
    }

    pub(crate) fn on(store: Arc<dyn ClusterStore>) -> Self {
        Self {
            began: Instant::now(),
            network: Arc::default(),
            store,
            calls: Arc::default(),
            database_up: Arc::new(true.into()),
            nodes: BTreeMap::new(),
            seed: 0,
        }
    }

    /// Nodes that know each other.
    pub(crate) async fn started(nodes: usize) -> Self {
        let mut cluster = Self::new();
        for node in 0..nodes {
            cluster.start(node).await.unwrap();
        }
        let all: Vec<_> = (0..nodes).collect();
        cluster.until(secs(1), |cluster| cluster.all_see(&all)).await;
        cluster
    }

    /// Starts a node on a copy of the database as it is now, on the same network.
    pub(crate) async fn start_on_a_copy(&mut self, node: usize) {
        let copy = MemoryStore::new();
        for row in self.store.cluster_records("").await.unwrap() {
            copy.put_cluster_record(&row.name, None, row.record).await.unwrap();
        }
        let live = std::mem::replace(&mut self.store, Arc::new(copy));
        self.start(node).await.unwrap();
        self.store = live;
    }

    pub(crate) async fn start(&mut self, node: usize) -> ServiceResult<()> {
        self.start_with_clock(node, 0).await
    }

    /// Starts a node whose clock is `ahead` seconds ahead.
    pub(crate) async fn start_with_clock(&mut self, node: usize, ahead: i64) -> ServiceResult<()> {
        self.launch(node, ahead);
        self.join(node).await
    }

    /// Starts the process of a node, which does not join yet.
    pub(crate) fn launch(&mut self, node: usize, ahead: i64) {
        let now = Timestamp::from_nanos((BEGIN + ahead) * 1_000_000_000) + self.began.elapsed();
        let system = ActorSystem::local(Arc::new(TokioClock::new(now)));
        let address = address(node);
        let process = Arc::new(Process {
            address: Arc::clone(&address),
            network: Arc::clone(&self.network),
            store: Arc::clone(&self.store),
            calls: Arc::clone(&self.calls),
            database_up: Arc::clone(&self.database_up),
            alive: true.into(),
            panics: false.into(),
        });
        self.seed += 1;
        let generation = u64::try_from(now.as_nanos() / 1_000_000).unwrap();
        let options = Options {
            cluster: "one".into(),
            me: Member { address: Arc::clone(&address), generation, services: Services::all(), public: "".into() },
            shards: (1..=SHARDS).map(ShardId).collect(),
            store: Arc::clone(&process) as _,
            wire: Arc::clone(&process) as _,
            stage: 0,
            seed: self.seed,
        };
        let (network, me) = (Arc::clone(&self.network), Arc::clone(&address));
        let probe: TlsProbe = Arc::new(move |other| {
            let fails = network.gossip_events(&other).is_some() && network.mismatch(&me, &other);
            Box::pin(async move {
                sleep(Duration::from_millis(100)).await;
                fails.then(|| MISMATCH.to_owned())
            })
        });
        let membership = Membership::with_tls_probe(&system, options, Some(probe)).unwrap();
        self.network.inlets.lock().unwrap().insert(address, membership.gossip_events());
        self.nodes.insert(node, Node { process, system, membership });
    }

    pub(crate) async fn join(&self, node: usize) -> ServiceResult<()> {
        self.nodes[&node].membership.join().await
    }

    /// Kills the process. Connections to it break.
    pub(crate) fn kill(&mut self, node: usize) {
        self.nodes.remove(&node).unwrap().process.alive.store(false, Ordering::SeqCst);
        self.network.inlets.lock().unwrap().remove(&address(node));
        for other in self.nodes.values() {
            other.membership.gossip_events().connection_lost(&address(node));
        }
    }

    /// Removes a node from the cluster's bookkeeping but keeps it running.
    pub(crate) fn take(&mut self, node: usize) -> Membership {
        self.nodes.remove(&node).unwrap().membership
    }

    pub(crate) async fn leave(&self, node: usize) {
        self.nodes[&node].membership.leave().await;
    }

    pub(crate) async fn stop(&mut self, node: usize) {
        let stopped = self.nodes.remove(&node).unwrap();
        let report = stopped.system.shutdown(secs(5)).await;
        assert!(report.complete && report.abandoned.is_empty(), "{report:?}");
        self.network.inlets.lock().unwrap().remove(&address(node));
    }

    pub(crate) fn panic(&self, node: usize) {
        self.nodes[&node].process.panics.store(true, Ordering::SeqCst);
    }

    pub(crate) fn cut(&self, node: usize, cut: Cut) {
        self.network.cuts.lock().unwrap().insert(address(node), cut);
    }

    pub(crate) fn give_other_tls(&self, node: usize) {
        self.network.other_tls.lock().unwrap().insert(address(node));
    }

    pub(crate) fn database(&self, up: bool) {
        self.database_up.store(up, Ordering::SeqCst);
    }

    /// Calls of the store by all nodes.
    pub(crate) fn calls(&self) -> usize {
        self.calls.load(Ordering::SeqCst)
    }

    /// Addresses in the member table.
    pub(crate) async fn rows(&self) -> Vec<Arc<str>> {
        let rows = self.store.cluster_records("member/").await.unwrap();
        rows.iter().map(|row| row.name.trim_start_matches("member/").into()).collect()
    }

    pub(crate) fn view(&self, node: usize) -> Arc<View> {
        self.nodes[&node].membership.views().current()
    }

    pub(crate) fn problems(&self, node: usize) -> Vec<ClusterProblem> {
        self.nodes[&node].membership.problems()
    }

    pub(crate) fn sees(&self, node: usize, members: &[usize]) -> bool {
        let expected = members.iter().map(|node| address(*node));
        expected.eq(self.view(node).members().iter().map(|member| Arc::clone(&member.address)))
    }

    pub(crate) fn all_see(&self, members: &[usize]) -> bool {
        self.nodes.keys().all(|node| self.sees(*node, members))
    }

    pub(crate) async fn run(&self, time: Duration) {
        sleep(time).await;
    }

    pub(crate) async fn until(&self, limit: Duration, so: impl Fn(&Self) -> bool) {
        let end = Instant::now() + limit;
        while !so(self) {
            let views: Vec<_> = self.nodes.keys().map(|node| (node, self.view(*node).members().to_vec())).collect();
            assert!(Instant::now() < end, "not so within {limit:?}: {views:#?}");
            sleep(Duration::from_millis(10)).await;
        }
    }
}
