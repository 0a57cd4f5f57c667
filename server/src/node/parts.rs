//! The inputs that a node is built from, however it was configured.

use std::{
    io,
    net::{SocketAddr, TcpListener},
    sync::Arc,
};

use perdure_archive::Archives;
use perdure_config::DynamicConfig;
use perdure_execution::archetype::Registry;
use perdure_persistence::{
    SeparateVisibility, SharedStore, VisibilityStore,
    decorator::{Decorated, RateLimits, RateSource},
};
use perdure_proto::api::enums::IndexedValueType;
use perdure_runtime::ActorSystem;

use super::{NodeOptions, Security, links::PeerParts};
use crate::{TimeSkipping, cluster::DEFAULT_NAME};

/// The inputs that a node is built from.
pub(crate) struct Parts {
    /// The main store and the visibility store.
    pub(crate) stores: Stores,
    /// Where clients connect.
    pub(crate) entry: ClientEndpoint,
    /// The internal frontend's listener, which skips authorization.
    pub(crate) internal: Option<TcpListener>,
    /// TLS and authorization.
    pub(crate) security: Security,
    /// How other nodes reach this one; `None`: there are no others.
    pub(crate) peers: Option<PeerParts>,
    /// Archives for closed workflows.
    pub(crate) archives: Arc<Archives>,
    /// The configured cluster metadata.
    pub(crate) cluster: ClusterParts,
    /// Dynamic configuration. Changes apply at run time.
    pub(crate) config: DynamicConfig,
    /// Namespaces to create at startup, each with an optional retention.
    pub(crate) namespaces: Vec<(String, Option<std::time::Duration>)>,
    /// Search attributes registered in each of them.
    pub(crate) search_attributes: Vec<(String, IndexedValueType)>,
    /// The threads that run actors and connections.
    pub(crate) machine: Platform,
    /// Archetypes in addition to the built-in ones.
    pub(crate) archetypes: Registry,
    /// Time-skipping options. Not used in simulations, which have their own clock.
    pub(crate) time_skipping: Option<TimeSkipping>,
    /// Seed of ids and jitter.
    pub(crate) seed: u64,
}

impl Parts {
    /// The node's address for clients, or else its peer address.
    pub(super) fn address(&self) -> io::Result<SocketAddr> {
        if let (ClientEndpoint::InProcess, Some(internal)) = (&self.entry, &self.internal) {
            return internal.local_addr();
        }
        match (&self.entry, &self.peers) {
            (ClientEndpoint::Socket(listener), _) => listener.local_addr(),
            (ClientEndpoint::None | ClientEndpoint::InProcess, Some(peers)) => {
                peers.address.parse().map_err(|_| io::ErrorKind::AddrNotAvailable.into())
            }
            (ClientEndpoint::None | ClientEndpoint::InProcess, None) => Err(io::ErrorKind::AddrNotAvailable.into()),
        }
    }
}

/// Where clients connect.
pub(crate) enum ClientEndpoint {
    /// Nowhere: this node has no frontend.
    None,
    /// A listening socket.
    Socket(TcpListener),
    /// No public socket: in-process connections are handed to the frontend.
    InProcess,
}

/// What a node runs on.
pub(crate) enum Platform {
    /// This many dedicated threads.
    Threads(usize),
    /// The thread of a simulation.
    Simulated(ActorSystem),
}

/// A node's stores.
#[derive(Clone)]
pub(crate) struct Stores {
    /// All state, including visibility unless that has a separate store.
    pub(crate) main: SharedStore,
    /// The separate visibility store, if any.
    pub(crate) visibility_store: Option<Arc<dyn SeparateVisibility>>,
}

/// Configured cluster metadata. A stored name and shard count take precedence.
#[derive(Clone, Debug)]
pub(crate) struct ClusterParts {
    /// The cluster's name.
    pub(crate) name: String,
    /// History shards of a new cluster.
    pub(crate) shards: u32,
    /// The cluster address advertised to clients; defaults to this node's address.
    pub(crate) address: Option<String>,
    /// The initial failover version.
    pub(crate) failover_version: i64,
    /// The failover version increment.
    pub(crate) failover_increment: i64,
}

impl ClusterParts {
    /// Defaults for a cluster without replication.
    pub(crate) fn alone(shards: u32) -> Self {
        Self { name: DEFAULT_NAME.to_owned(), shards, address: None, failover_version: 1, failover_increment: 10 }
    }
}

impl Stores {
    /// The same stores behind rate limits.
    pub(super) fn limited(&self, rates: &RateSource) -> Self {
        let limits = || RateLimits::new(Arc::clone(rates));
        Self {
            main: Arc::new(Decorated::with(Arc::clone(&self.main), limits())),
            visibility_store: self
                .visibility_store
                .clone()
                .map(|visibility_store| Arc::new(Decorated::with(visibility_store, limits())) as _),
        }
    }

    /// The store that serves visibility queries.
    pub(super) fn listing(&self) -> Arc<dyn VisibilityStore> {
        match &self.visibility_store {
            Some(separate) => Arc::clone(separate) as _,
            None => Arc::clone(&self.main) as _,
        }
    }

    /// The backend name of the store that serves visibility queries.
    pub(super) fn listing_backend(&self) -> &'static str {
        self.visibility_store.as_ref().map_or_else(|| self.main.backend(), |separate| separate.visibility_backend())
    }
}

impl From<NodeOptions> for Parts {
    fn from(options: NodeOptions) -> Self {
        let NodeOptions {
            store,
            visibility,
            listener,
            config,
            namespaces,
            search_attributes,
            shards,
            threads,
            archetypes,
            seed,
        } = options;
        Self {
            stores: Stores { main: store, visibility_store: visibility },
            entry: ClientEndpoint::Socket(listener),
            internal: None,
            security: Security::default(),
            peers: None,
            archives: Arc::new(Archives::none()),
            cluster: ClusterParts::alone(shards),
            config,
            namespaces: namespaces.into_iter().map(|name| (name, None)).collect(),
            search_attributes,
            machine: Platform::Threads(threads),
            archetypes,
            time_skipping: None,
            seed,
        }
    }
}
