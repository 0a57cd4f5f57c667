//! The state that all services of a node share: threads, stores, cluster metadata and namespaces.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use perdure_archive::Archives;
use perdure_config::{At, DynamicConfig};
use perdure_execution::archetype::Registry;
use perdure_kernel::{Clock, ErrorKind, Limits, ServiceError, settings::NamespaceSettings};
use perdure_membership::Service;
use perdure_namespace::Namespaces;
use perdure_persistence::{
    SharedStore,
    decorator::{CallClass, Decorated, RateLimits},
};
use perdure_runtime::{ActorSystem, Placement, SystemClock, TimeSkipper};

use super::{
    ClusterParts, Parts, Platform, Stores, failed,
    links::{Links, PeerParts},
    member_counts::MemberCounts,
    settings,
};
use crate::{
    StartError,
    cluster::{self, Cluster},
};

/// Default retention of the namespaces that are created at startup.
const FIRST_RETENTION: Duration = Duration::from_secs(24 * 3600);

/// Their retention with time skipping: tests read the results of workflows that closed years ago by the server's clock.
pub(super) const TEST_RETENTION: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// Shutdown stage of the namespace registry: last, because everything reads it.
const NAMESPACE_STAGE: u32 = 0;

/// The state that all services of a node share.
pub(super) struct NodeContext {
    /// The actor runtime.
    pub(super) system: ActorSystem,
    pub(super) clock: Arc<dyn Clock>,
    /// The same clock, if it skips time.
    pub(super) time: Option<TimeSkipper>,
    /// True if namespaces are created on first use.
    pub(super) any_namespace: bool,
    /// The stores, behind the configured rate limits.
    pub(super) stores: Stores,
    /// The main store behind the rate limit of background jobs.
    pub(super) jobs_store: SharedStore,
    pub(super) census: Arc<MemberCounts>,
    pub(super) archives: Arc<Archives>,
    /// The stored cluster metadata.
    pub(super) cluster: Cluster,
    /// The configured cluster metadata.
    pub(super) configured_cluster: ClusterParts,
    pub(super) config: DynamicConfig,
    pub(super) namespaces: Arc<Namespaces>,
    /// Membership and peer connections; `None` for a standalone node.
    pub(super) links: Option<Arc<Links>>,
    pub(super) archetypes: Arc<Registry>,
    /// Where clients connect to this node.
    pub(super) address: SocketAddr,
    pub(super) seed: u64,
}

impl NodeContext {
    /// Starts the threads, loads or creates the cluster metadata, and creates the initial namespaces.
    pub(super) async fn create(
        address: SocketAddr,
        peers: Option<PeerParts>,
        parts: &Parts,
    ) -> Result<Self, StartError> {
        let mut time = None;
        let system = match &parts.machine {
            Platform::Threads(count) => {
                let mut clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
                if let Some(skipping) = parts.time_skipping {
                    let skipper = TimeSkipper::new(clock, u64::from(skipping.locked));
                    clock = Arc::new(skipper.clone());
                    time = Some(skipper);
                }
                ActorSystem::threads(*count, clock)
                    .map_err(|error| failed("actor threads cannot be started", &error))?
            }
            Platform::Simulated(system) => system.clone(),
        };
        let cluster = {
            let configured_cluster = &parts.cluster;
            cluster::open(&parts.stores.main, &configured_cluster.name, configured_cluster.shards, parts.seed).await?
        };
        let archetypes = Arc::new(parts.archetypes.clone());
        let join = |peers| {
            let tls = parts.security.nodes.clone();
            Links::new(&system, &cluster, &parts.stores.main, &archetypes, (peers, tls), parts.seed)
        };
        let links = peers.map(join).transpose()?.map(Arc::new);
        let census = Arc::<MemberCounts>::default();
        let rates = settings::store_rates(&parts.config, &census);
        let stores = parts.stores.limited(&rates);
        let jobs_store = Decorated::with(Arc::clone(&parts.stores.main), RateLimits::of_class(rates, CallClass::Jobs));
        let namespaces = Arc::new(namespaces(&system, parts, &stores.main, &census, links.as_deref()).await?);
        let limited = Arc::downgrade(&namespaces);
        parts.config.on_change(move |_| limited.upgrade().map(|namespaces| namespaces.refresh_limits()).is_some());
        if let Some(links) = &links {
            let (configured_cluster, census) = (Arc::clone(&namespaces), Arc::clone(&census));
            links.views().follow(&system, Placement::Thread(0), "namespaces' nodes", move |view| {
                configured_cluster.set_nodes(view.members().len());
                let frontends = census.count(Service::Frontend);
                census.update(view);
                if census.count(Service::Frontend) != frontends {
                    configured_cluster.refresh_limits();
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
            stores,
            jobs_store: Arc::new(jobs_store),
            census,
            archives: Arc::clone(&parts.archives),
            cluster,
            configured_cluster: parts.cluster.clone(),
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
    store: &SharedStore,
    census: &Arc<MemberCounts>,
    links: Option<&Links>,
) -> Result<Namespaces, StartError> {
    let config = &parts.config;
    let limits = {
        let (config, census) = (config.clone(), Arc::clone(census));
        Arc::new(move |namespace: &str| {
            let settings = config.settings();
            let requests = settings.request_limits(namespace, census.count(Service::Frontend));
            Limits { requests, ..settings.limits(namespace) }
        })
    };
    let options = perdure_namespace::Options {
        store: Arc::clone(store),
        settings: perdure_namespace::Settings::default(),
        limits,
        new_id: cluster::ids(parts.seed.rotate_left(49)),
        deletions: settings::source(config),
        archives: Arc::clone(&parts.archives),
        peer_client: links.map(|links| links.peer_client.clone()),
        stage: NAMESPACE_STAGE,
    };
    let namespaces =
        Namespaces::start(system, options).await.map_err(|error| failed("namespaces cannot be read", &error))?;
    let (of_queues, config, census) = (config.clone(), config.clone(), Arc::clone(census));
    let namespaces = namespaces
        .with_settings(move |name| {
            let settings: NamespaceSettings = config.settings().read(At::Namespace(name));
            settings.for_one_of(census.count(Service::Frontend))
        })
        .with_queue_limits(move |namespace, name, kind| {
            of_queues.settings().read(At::TaskQueue { namespace, name, kind })
        });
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
        _ => failed(&format!("namespace {name} cannot be created"), error),
    }
}
