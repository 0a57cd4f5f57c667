//! The embedding API for programs that start a node from Temporal's static configuration.

use std::{
    net::{SocketAddr, TcpListener},
    num::NonZeroUsize,
    path::PathBuf,
    sync::Arc,
    thread,
    time::Duration,
};

use perdure_auth::{Authorizer, ClaimMapper, Own};
use perdure_config::{
    DynamicConfig,
    static_config::{CONSOLE, ClusterMetadata, StaticConfig},
};
use perdure_execution::archetype::Registry;
use perdure_membership::{Service, Services};
use perdure_persistence::{SeparateVisibility, SharedStore};
use tracing::{info, warn};

use crate::{
    ConfigSource, DynamicConfigOptions, Node, StartError, archives, bind, cluster,
    config_source::refuse,
    dynamic::{self, Follower},
    http_port::HttpPort,
    internode,
    listen::listen,
    node::{ClientEndpoint, ClusterParts, Parts, Platform, Security},
    probes::HealthPort,
    services::{Frontends, INTERNAL_FRONTEND},
    stores::{self, Opened, OwnStores},
};

/// The key of the port that clients connect to.
const PORT: &str = "services.frontend.rpc.grpcPort";

/// The key of the internal frontend's port.
const INTERNAL_PORT: &str = "services.internal-frontend.rpc.grpcPort";

/// The dynamic config file in Temporal's container image. This one path may be missing.
const IMAGE_DYNAMIC_CONFIG: &str = "/etc/temporal/config/dynamicconfig/docker.yaml";

/// Builds a node from a static configuration and the embedding program's extensions.
///
/// Logs, metrics and traces are process-wide: see [`crate::logging::start_configured`], [`crate::metrics`] and
/// [`crate::traces`].
pub struct ConfiguredNode {
    config: StaticConfig,
    stores: OwnStores,
    archetypes: Registry,
    services: Services,
    frontends: Frontends,
    namespaces: Vec<(String, Option<Duration>)>,
    own: Own,
}

impl ConfiguredNode {
    /// Uses a configuration that the program has read or built.
    pub fn new(config: StaticConfig) -> Self {
        Self {
            config,
            stores: OwnStores::default(),
            archetypes: Registry::default(),
            services: Services::all(),
            frontends: Frontends::Both,
            namespaces: Vec::new(),
            own: Own::default(),
        }
    }

    /// Loads the configuration from `source`. Templates are rendered with this process's environment.
    ///
    /// # Errors
    ///
    /// The configuration cannot be read or is invalid.
    pub fn load(source: &ConfigSource) -> Result<Self, StartError> {
        let loaded = source.load(&|name| std::env::var(name).ok())?;
        loaded.warnings.iter().for_each(|line| warn!("{line}"));
        Ok(Self::new(loaded.config))
    }

    /// Registers the store that the configuration calls `customDatastore: {name: NAME}`.
    #[must_use]
    pub fn datastore(mut self, name: impl Into<String>, store: SharedStore) -> Self {
        self.stores.main.insert(name.into(), store);
        self
    }

    /// Registers a custom store for `persistence.visibilityStore`. It is written asynchronously. The node does not
    /// close it.
    #[must_use]
    pub fn visibility(mut self, name: impl Into<String>, store: Arc<dyn SeparateVisibility>) -> Self {
        self.stores.visibility.insert(name.into(), store);
        self
    }

    /// Registers archetypes (kinds of durable actors) in addition to the built-in ones.
    #[must_use]
    pub fn archetypes(mut self, archetypes: Registry) -> Self {
        self.archetypes = archetypes;
        self
    }

    /// Selects the services of this node; the default is all. Other nodes must run the rest.
    #[must_use]
    pub fn services(mut self, services: Services) -> Self {
        self.services = services;
        self
    }

    /// Selects which frontend ports are opened; the default is all that are configured.
    #[must_use]
    pub fn frontends(mut self, frontends: Frontends) -> Self {
        self.frontends = frontends;
        self
    }

    /// Creates a namespace at startup if it does not exist.
    #[must_use]
    pub fn namespace(mut self, name: impl Into<String>) -> Self {
        self.namespaces.push((name.into(), None));
        self
    }

    /// Like [`Self::namespace`], with a retention that applies even if the name was already added.
    #[must_use]
    pub(crate) fn namespace_with_retention(mut self, asked: Option<(String, Duration)>) -> Self {
        self.namespaces.splice(..0, asked.map(|(name, retention)| (name, Some(retention))));
        self
    }

    /// Authenticates callers with `mapper` instead of `global.authorization.claimMapper`.
    #[must_use]
    pub fn claim_mapper(mut self, mapper: impl ClaimMapper) -> Self {
        self.own.claim_mapper = Some(Arc::new(mapper));
        self
    }

    /// Authorizes calls with `authorizer` instead of `global.authorization.authorizer`.
    #[must_use]
    pub fn authorizer(mut self, authorizer: impl Authorizer) -> Self {
        self.own.authorizer = Some(Arc::new(authorizer));
        self
    }

    /// Starts the node. Requests are served once this returns.
    ///
    /// # Errors
    ///
    /// The configuration is invalid or needs an unsupported feature, a port is in use, or the database cannot be used.
    pub async fn start(self) -> Result<Node, StartError> {
        let Self { config, stores: own, archetypes, services, frontends, namespaces, own: brought } = self;
        let config = checked(config, &own)?;
        let security = Security::new(&config, brought)?;
        let (dynamic, follower) = dynamic_config(&config)?;
        // Bind the ports first, so that a duplicate server fails before it opens the database.
        let opens = |section| services.contains(Service::Frontend) && frontends.opens(section);
        let listener = opens("frontend").then(|| frontend(&config)).transpose()?;
        let internal = if opens(INTERNAL_FRONTEND) { internal_frontend(&config)? } else { None };
        let console = if opens(CONSOLE) { console(&config)? } else { None };
        let http = HttpPort::listen(&config, opens)?;
        let peers = internode::listen(&config, (services, frontends), listener.as_ref())?;
        let entry = match listener {
            Some(listener) => ClientEndpoint::Socket(listener),
            None if internal.is_some() => ClientEndpoint::InProcess,
            None if services == Services::from_iter([Service::Frontend]) => {
                return Err(StartError::Usage(format!("{INTERNAL_PORT} is missing, so there is nothing to serve")));
            }
            None if services.contains(Service::Frontend) => ClientEndpoint::InProcess,
            None => ClientEndpoint::None,
        };
        let probes = HealthPort::listen(&config, services)?;
        let Opened { stores, name, remarks } = stores::open(&config.persistence, &own, &dynamic).await?;
        remarks.iter().for_each(|line| warn!("{line}"));
        let archives = archives::open(&config, &dynamic).await?;
        let configured_cluster = cluster_parts(&config);
        check_cluster_identity(&stores.main, &name, &configured_cluster).await?;
        info!(database = name, "database opened");
        let mut node = Node::assemble(Parts {
            stores,
            entry,
            internal,
            security,
            peers,
            archives,
            cluster: configured_cluster,
            config: dynamic,
            namespaces,
            search_attributes: Vec::new(),
            machine: Platform::Threads(thread::available_parallelism().map_or(1, NonZeroUsize::get)),
            archetypes,
            time_skipping: None,
            seed: rand::random(),
        })
        .await?;
        if let Some((follower, interval)) = follower {
            node.follow(follower, interval);
        }
        node.answer(probes).await;
        if let Some(console) = console {
            let address = node.serve_console(console)?;
            info!(%address, "the console is served");
        }
        http.into_iter().try_for_each(|port| port.serve(&node))?;
        Ok(node)
    }
}

/// Rejects a configuration that is invalid or unsupported.
fn checked(config: StaticConfig, own: &OwnStores) -> Result<StaticConfig, StartError> {
    let (config, problems) = config.checked();
    let errors = problems.into_iter().filter(|problem| problem.severity() == perdure_config::Severity::Error);
    refuse("the configuration has errors", errors.map(|problem| problem.cause.to_string()).collect())?;
    let brought: Vec<&str> = own.main.keys().chain(own.visibility.keys()).map(String::as_str).collect();
    let unserved = config.unserved(&brought).into_iter();
    let refused = unserved.filter(|problem| matches!(problem.cause, perdure_config::Cause::NotServed(_)));
    let lines = refused.map(|problem| problem.cause.to_string()).collect();
    refuse("the configuration needs unsupported features", lines)?;
    Ok(config)
}

type ConfigWatch = Option<(Follower, Duration)>;

fn dynamic_config(config: &StaticConfig) -> Result<(DynamicConfig, ConfigWatch), StartError> {
    let client = config.dynamic_config_client.as_ref();
    let file = client.map(|client| PathBuf::from(client.filepath.as_str()));
    let file = file.filter(|path| path.as_os_str() != IMAGE_DYNAMIC_CONFIG || path.exists());
    let (dynamic, follower) = dynamic::load(&DynamicConfigOptions { file, values: Vec::new() }, &[])?;
    Ok((dynamic, follower.zip(client.map(|client| *client.poll_interval))))
}

fn frontend(config: &StaticConfig) -> Result<TcpListener, StartError> {
    let Some(service) = config.services.get("frontend") else {
        return Err(StartError::Usage(format!("services.frontend is missing; write it with {PORT}")));
    };
    listen("gRPC", PORT, SocketAddr::new(bind::address(&service.rpc)?, *service.rpc.grpc_port))
}

/// The port of `services.internal-frontend`, if there is one.
fn internal_frontend(config: &StaticConfig) -> Result<Option<TcpListener>, StartError> {
    let Some(service) = config.services.get(INTERNAL_FRONTEND).filter(|service| *service.rpc.grpc_port != 0) else {
        return Ok(None);
    };
    let address = SocketAddr::new(bind::address(&service.rpc)?, *service.rpc.grpc_port);
    listen("internal gRPC", INTERNAL_PORT, address).map(Some)
}

/// The port of `services.console`, if there is one.
fn console(config: &StaticConfig) -> Result<Option<TcpListener>, StartError> {
    let Some(service) = config.services.get(CONSOLE).filter(|service| *service.rpc.http_port != 0) else {
        return Ok(None);
    };
    let address = SocketAddr::new(bind::address(&service.rpc)?, *service.rpc.http_port);
    listen("console", "services.console.rpc.httpPort", address).map(Some)
}

fn cluster_parts(config: &StaticConfig) -> ClusterParts {
    let alone = ClusterParts::alone(*config.persistence.num_history_shards);
    let Some(metadata) = &config.cluster_metadata else { return alone };
    let ClusterMetadata { current_cluster_name: name, failover_version_increment, cluster_information, .. } = metadata;
    let own = cluster_information.get(name.as_str());
    ClusterParts {
        name: name.value.clone(),
        address: own.map(|own| own.rpc_address.value.clone()).filter(|address| !address.is_empty()),
        failover_version: own.map_or(alone.failover_version, |own| *own.initial_failover_version),
        failover_increment: **failover_version_increment,
        ..alone
    }
}

/// Rejects the database of another cluster. If the shard counts differ, the stored one wins.
async fn check_cluster_identity(
    store: &SharedStore,
    name: &str,
    configured_cluster: &ClusterParts,
) -> Result<(), StartError> {
    let Some(stored) = cluster::load(store).await? else { return Ok(()) };
    if stored.name != configured_cluster.name {
        return Err(StartError::Schema {
            path: name.into(),
            problem: format!(
                "it belongs to the cluster {}, and clusterMetadata.currentClusterName is {}; name another database, or \
                 that cluster",
                stored.name, configured_cluster.name
            ),
        });
    }
    let shards = stored.shard_map.shards().count();
    if shards != configured_cluster.shards as usize {
        warn!(
            "persistence.numHistoryShards is {}, and the database was created with {shards}, which stays in effect; write {shards}",
            configured_cluster.shards
        );
    }
    Ok(())
}
