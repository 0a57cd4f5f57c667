//! Deterministic simulation of a cluster, on one thread and in virtual time.
//!
//! Nodes run the real server code: all actors, gossip, the hash ring and connections. They share an in-memory store,
//! and an in-memory network connects them to each other and to the [`workload`](crate::workload). The seed determines
//! the faults (`faults`) and the order in which ready tasks run ([`perdure_runtime::Turns`]). Invariants are checked
//! while faults are injected. Then all faults are reverted, and every execution must finish.

mod clock;
mod faults;
mod host;
mod leases;
mod picture;
mod process;
mod seeds;
mod store;
mod trace;
mod traffic;

use std::{
    collections::BTreeMap,
    rc::Rc,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures::future::LocalBoxFuture;
use perdure_kernel::{
    Random, Timestamp,
    invariants::{Invariant, InvariantViolation},
    random::SplitMix,
};
use perdure_persistence::{SharedStore, memory::MemoryStore};
use perdure_proto::api::channel;
use perdure_rpc::transport::{Network, Transport};
use perdure_runtime::{ActorSystem, lock};
use tokio::{
    task::{LocalSet, spawn_local},
    time::{Instant, timeout},
};
use tonic::transport::{Channel, Endpoint};

pub use faults::Profile;
pub use seeds::{Report, Seeds};
pub use trace::{Event, elapsed};

use crate::{
    operators::{agree, check_database},
    page::Transfer,
    workload::{Load, Workload, coverage::Coverage, timers::TimerTolerance},
};
use host::Host;
use leases::LeaseLog;
use store::StoreCondition;
use trace::{Trace, fingerprint};
use traffic::Traffic;

/// The client's address in the network.
const CLIENT: &str = "10.0.1.1:50000";

/// The normal latency between hosts.
const NEAR: Duration = Duration::from_millis(1);

/// The start time of every simulation: 1 January 2026.
const BEGINS: Timestamp = Timestamp::from_nanos(1_767_225_600_000_000_000);

/// The largest clock drift, in nanoseconds per second.
const DRIFT_MAX: u64 = 100_000;

/// Hosts start within this time, in milliseconds.
const STARTS_WITHIN_MS: u64 = 3000;

/// How long the workload may take to finish after the last fault.
const ENDS_WITHIN: Duration = Duration::from_secs(120);

/// How late a timer may fire in a run without faults.
const CALM_TIMERS_WITHIN: Duration = Duration::from_secs(1);

/// Whether a seed reproduces the same run. It does in every build.
pub const REPEATS: bool = true;

/// The namespace of the workload.
pub const NAMESPACE: &str = "default";

/// The server that is simulated.
pub trait Program: Send + Sync {
    /// Starts a node. All its work must run in the slot's actor system, or in tasks on the same thread.
    fn start(&self, slot: NodeSlot) -> LocalBoxFuture<'static, Result<Box<dyn Running>, String>>;

    /// The program's own clients. They run beside the workload, with a channel to each node, and must finish within
    /// the same time after the last fault.
    fn clients(&self, _channels: Vec<Channel>, _seed: u64) -> LocalBoxFuture<'static, Vec<InvariantViolation>> {
        Box::pin(std::future::ready(Vec::new()))
    }
}

/// A node that was started.
pub trait Running {
    /// Hands over its shards and queues, and stops.
    fn stop(self: Box<Self>, limit: Duration) -> LocalBoxFuture<'static, ()>;
}

/// The resources that a simulation gives to a node.
pub struct NodeSlot {
    /// Its actor system.
    pub system: ActorSystem,
    /// The store that all nodes share.
    pub store: SharedStore,
    /// Its address for other nodes.
    pub internal: String,
    /// Its transport to other nodes.
    pub peers: Arc<dyn Transport>,
    /// Its address for clients.
    pub public: String,
    /// The transport on which it accepts clients.
    pub clients: Arc<dyn Transport>,
    /// History shards of a new cluster.
    pub shards: u32,
    /// Seed of its ids.
    pub seed: u64,
}

/// The parameters of a simulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// The faults to inject.
    pub profile: Profile,
    /// The number of nodes.
    pub nodes: usize,
    /// The number of history shards.
    pub shards: u32,
    /// How long faults are injected.
    pub rages: Duration,
    /// The size of the workload.
    pub load: Load,
    /// Whether to record the traffic between nodes. Recording does not change the run.
    pub recorded: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            profile: Profile::All,
            nodes: 3,
            shards: 8,
            rages: Duration::from_secs(117),
            load: Load {
                workflows: 10,
                activities: 6,
                workers: 2,
                within: Duration::from_secs(100),
                calm: false,
                operators: true,
                visibility_lags: false,
            },
            recorded: false,
        }
    }
}

/// The result of one simulation.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// Its seed.
    pub seed: u64,
    /// The invariant violations.
    pub broken: Vec<InvariantViolation>,
    /// The event trace.
    pub events: Vec<Event>,
    /// The duration in virtual time.
    pub lasted: Duration,
    /// How often each RPC was called.
    pub calls: BTreeMap<String, u64>,
    /// Its coverage: faults, history transitions and error codes.
    pub reached: Coverage,
    /// The traffic between nodes, if it was recorded.
    pub messages: Vec<Transfer>,
    /// Equal for equal runs.
    pub fingerprint: u64,
}

/// The state that all parts of a simulation share.
struct World {
    program: Arc<dyn Program>,
    network: Network,
    store: SharedStore,
    store_condition: Arc<Mutex<StoreCondition>>,
    leases: Arc<Mutex<LeaseLog>>,
    hosts: Vec<Rc<Host>>,
    shards: u32,
    trace: Trace,
}

/// Runs the simulation of one seed. Blocks the thread until it ends.
///
/// # Errors
///
/// The Tokio runtime cannot be created.
pub fn simulate(seed: u64, options: &Options, program: Arc<dyn Program>) -> std::io::Result<Outcome> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build()?;
    let outcome = LocalSet::new().block_on(&runtime, run(seed, options, program));
    runtime.shutdown_background();
    Ok(outcome)
}

async fn run(seed: u64, options: &Options, program: Arc<dyn Program>) -> Outcome {
    let (mut random, began) = (SplitMix::new(seed), Instant::now());
    let world = Rc::new(World::new(options, program, &mut random));
    let traffic = options.recorded.then(|| Traffic::watch(&world.network, &world.hosts));
    let hosts: Vec<_> = world
        .hosts
        .iter()
        .map(|host| {
            let (host, world) = (Rc::clone(host), Rc::clone(&world));
            let after = Duration::from_millis(random.below(STARTS_WITHIN_MS));
            spawn_local(async move {
                tokio::time::sleep(after).await;
                host.keep(world).await;
            })
        })
        .collect();
    world.hosts[0].serving().await;
    let load = Load { calm: options.profile == Profile::Calm, ..options.load };
    let channels: Vec<Channel> = world.hosts.iter().map(|host| world.channel(&host.public)).collect();
    let workload = Workload::new(channels.clone(), NAMESPACE, load, random.next_u64());
    if options.profile.is_graceful() {
        workload.expect_planned_moves();
    }
    let mut broken = Vec::new();
    let working = spawn_local({
        let workload = workload.clone();
        async move { workload.run().await }
    });
    let mut clients = spawn_local(world.program.clients(channels.clone(), seed));
    let until = began + options.rages;
    let mut reached = faults::inject(&world, &workload, options.profile, SplitMix::new(random.next_u64()), until).await;
    world.trace.log("all", "faults have ended");
    workload.set_timer_tolerance(if load.calm {
        TimerTolerance { since: BEGINS, within: CALM_TIMERS_WITHIN }
    } else {
        TimerTolerance::after_faults(BEGINS + began.elapsed(), world.hosts.iter().map(|host| host.wall.moved()).sum())
    });
    if timeout(ENDS_WITHIN, working).await.is_err() {
        broken.extend(workload.unfinished());
        world.trace.log("client", "timed out");
    } else {
        world.trace.log("client", "finished");
        agree(&channels, options.nodes).await;
    }
    let failed = |found: String| {
        vec![InvariantViolation {
            invariant: Invariant::EverythingEnds,
            about: "the actors' clients".to_owned(),
            found,
        }]
    };
    broken.extend(match timeout(ENDS_WITHIN, &mut clients).await {
        Ok(finished) => finished.unwrap_or_else(|panic| failed(panic.to_string())),
        Err(_elapsed) => failed("they did not finish".to_owned()),
    });
    clients.abort();
    broken.extend(workload.audit(ENDS_WITHIN).await);
    broken.extend(check_database(channels[0].clone()).await);
    broken.extend(world.hosts.iter().flat_map(|host| host.report_violation()));
    broken.extend(lock(&world.leases).broken());
    world.trace.log("all", "done");
    let (lasted, events, calls) = (began.elapsed(), world.trace.taken(), workload.calls());
    hosts.iter().for_each(tokio::task::JoinHandle::abort);
    let reported = events.iter().map(Event::to_string).chain(broken.iter().map(InvariantViolation::to_string));
    let fingerprint = fingerprint(reported.chain([format!("{calls:?} {lasted:?}")]));
    reached.extend(workload.reached());
    let messages = traffic.map_or_else(Vec::new, |traffic| traffic.taken());
    Outcome { seed, broken, events, lasted, calls, reached, messages, fingerprint }
}

impl World {
    fn new(options: &Options, program: Arc<dyn Program>, random: &mut SplitMix) -> Self {
        let host = |number| {
            let drift = i64::try_from(random.below(2 * DRIFT_MAX)).unwrap_or(0) - i64::try_from(DRIFT_MAX).unwrap_or(0);
            Rc::new(Host::new(number, clock::WallClock::new(BEGINS, drift), random.next_u64()))
        };
        let hosts: Vec<_> = (1..=options.nodes).map(host).collect();
        let network = Network::default();
        for one in &hosts {
            network.delay(CLIENT, &one.public, NEAR);
            hosts.iter().for_each(|other| network.delay(&one.internal, &other.internal, NEAR));
        }
        Self {
            program,
            network,
            store: Arc::new(MemoryStore::new()),
            store_condition: Arc::new(Mutex::new(StoreCondition::FAIR)),
            leases: Arc::default(),
            hosts,
            shards: options.shards,
            trace: Trace::new(),
        }
    }

    /// A channel from the client to a node that connects lazily.
    fn channel(&self, address: &str) -> Channel {
        let (client, address) = (self.network.node(CLIENT), address.to_owned());
        let dialled = move || {
            let (client, address) = (Arc::clone(&client), address.clone());
            async move { client.connect(&address).await }
        };
        // HTTP/2 expires reset streams by the real clock, which would make the handling of their late frames
        // nondeterministic.
        let endpoint = Endpoint::from_static("http://node").http2_reset_stream_duration(Duration::MAX);
        channel::lazy(&endpoint, dialled)
    }
}
