//! What all services of a node stand on: threads, stores, the cluster, namespaces.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use perdure_archive::Archives;
use perdure_config::DynamicConfig;
use perdure_execution::archetype::Registry;
use perdure_kernel::{Clock, ErrorKind, Limits, ServiceError};
use perdure_membership::Service;
use perdure_namespace::Namespaces;
use perdure_runtime::{ActorSystem, Placement, SystemClock, TimeSkipper};

use super::{
    ClusterParts, Machine, Parts, Stores, failed,
    links::{Links, PeerParts},
    settings,
};
use crate::{
    StartError,
    cluster::{self, Cluster},
};

/// How long a first namespace keeps closed workflows.
const FIRST_RETENTION: Duration = Duration::from_secs(24 * 3600);

/// The same where time is skipped: a test wants to see how a workflow ended that closed years ago by the server's clock.
pub(super) const TEST_RETENTION: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// Stage of the namespaces in the order of stopping: last, since everything reads them.
const NAMESPACE_STAGE: u32 = 0;

/// What all services of a node stand on.
pub(super) struct Ground {
    /// Where actors live.
    pub(super) system: ActorSystem,
    pub(super) clock: Arc<dyn Clock>,
    /// The same, where it skips time.
    pub(super) time: Option<TimeSkipper>,
    /// Whether a namespace is there as soon as somebody names it.
    pub(super) any_namespace: bool,
    pub(super) stores: Stores,
    pub(super) archives: Arc<Archives>,
    /// What the store says of the cluster.
    pub(super) cluster: Cluster,
    /// What this node was told of it.
    pub(super) told: ClusterParts,
    pub(super) config: DynamicConfig,
    pub(super) namespaces: Arc<Namespaces>,
    /// The way to other nodes; `None` where there can be none.
    pub(super) links: Option<Arc<Links>>,
    pub(super) archetypes: Arc<Registry>,
    /// Where clients connect to this node.
    pub(super) address: SocketAddr,
    pub(super) seed: u64,
}

impl Ground {
    /// Starts threads, reads the cluster or founds it, and makes the first namespaces.
    pub(super) async fn lay(address: SocketAddr, peers: Option<PeerParts>, parts: &Parts) -> Result<Self, StartError> {
        let mut time = None;
        let system = match &parts.machine {
            Machine::Threads(count) => {
                let mut clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
                if let Some(skipping) = parts.time_skipping {
                    let skipper = TimeSkipper::new(clock, u64::from(skipping.locked));
                    clock = Arc::new(skipper.clone());
                    time = Some(skipper);
                }
                ActorSystem::threads(*count, clock)
                    .map_err(|error| failed("actor threads cannot be started", &error))?
            }
            Machine::Simulated(system) => system.clone(),
        };
        let cluster = {
            let told = &parts.cluster;
            cluster::open(&parts.stores.main, &told.name, told.shards, parts.seed).await?
        };
        let archetypes = Arc::new(parts.archetypes.clone());
        let join = |peers| {
            let tls = parts.security.nodes.clone();
            Links::new(&system, &cluster, &parts.stores.main, &archetypes, (peers, tls), parts.seed)
        };
        let links = peers.map(join).transpose()?.map(Arc::new);
        let frontends = Arc::new(AtomicUsize::new(1));
        let namespaces = Arc::new(namespaces(&system, parts, &frontends, links.as_deref()).await?);
        let limited = Arc::downgrade(&namespaces);
        parts.config.on_change(move |_| limited.upgrade().map(|namespaces| namespaces.refresh_limits()).is_some());
        if let Some(links) = &links {
            let told = Arc::clone(&namespaces);
            links.views().follow(&system, Placement::Thread(0), "namespaces' nodes", move |view| {
                told.set_nodes(view.members().len());
                let count = view.members().iter().filter(|member| member.runs(Service::Frontend)).count();
                if frontends.swap(count, Ordering::Relaxed) != count {
                    told.refresh_limits();
                }
            });
        }
        Ok(Self {
            namespaces,
            links,
            clock: Arc::clone(system.clock()),
            time,
            any_namespace: parts.time_skipping.is_some_and(|skipping| skipping.any_namespace),
            system,
            stores: parts.stores.clone(),
            archives: Arc::clone(&parts.archives),
            cluster,
            told: parts.cluster.clone(),
            config: parts.config.clone(),
            archetypes,
            address,
            seed: parts.seed,
        })
    }
}

async fn namespaces(
    system: &ActorSystem,
    parts: &Parts,
    frontends: &Arc<AtomicUsize>,
    links: Option<&Links>,
) -> Result<Namespaces, StartError> {
    let config = &parts.config;
    let limits = {
        let (config, frontends) = (config.clone(), Arc::clone(frontends));
        Arc::new(move |namespace: &str| {
            let settings = config.settings();
            let requests = settings.request_limits(namespace, frontends.load(Ordering::Relaxed));
            Limits { requests, ..settings.limits(namespace) }
        })
    };
    let options = perdure_namespace::Options {
        store: Arc::clone(&parts.stores.main),
        settings: perdure_namespace::Settings::default(),
        limits,
        new_id: cluster::ids(parts.seed.rotate_left(49)),
        deletions: settings::source(config),
        archives: Arc::clone(&parts.archives),
        courier: links.map(|links| links.courier.clone()),
        stage: NAMESPACE_STAGE,
    };
    let namespaces =
        Namespaces::start(system, options).await.map_err(|error| failed("namespaces cannot be read", &error))?;
    let config = config.clone();
    let namespaces = namespaces.with_retries(move |name| config.settings().read(perdure_config::At::Namespace(name)));
    let usual = parts.time_skipping.map_or(FIRST_RETENTION, |_| TEST_RETENTION);
    for (name, retention) in &parts.namespaces {
        namespaces.ensure(name, retention.unwrap_or(usual)).await.map_err(|error| refused(name, &error))?;
        if !parts.search_attributes.is_empty() {
            let attributes = &parts.search_attributes;
            namespaces.add_search_attributes(name, attributes).await.map_err(|error| refused(name, &error))?;
        }
    }
    Ok(namespaces)
}

fn refused(name: &str, error: &ServiceError) -> StartError {
    match error.kind {
        ErrorKind::InvalidArgument => StartError::Usage(format!("namespace {name}: {error}")),
        _ => failed(&format!("namespace {name} cannot be made"), error),
    }
}
