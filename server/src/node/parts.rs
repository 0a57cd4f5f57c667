//! What a node is made of, whoever says so.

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

/// What a node is made of.
pub(crate) struct Parts {
    /// Where state lives.
    pub(crate) stores: Stores,
    /// Where clients connect.
    pub(crate) entry: Entry,
    /// Where the cluster's own connect, who may do everything: a listening socket.
    pub(crate) internal: Option<TcpListener>,
    /// Who is let in.
    pub(crate) security: Security,
    /// How other nodes reach this one; `None`: there are no others.
    pub(crate) peers: Option<PeerParts>,
    /// Where closed workflows go.
    pub(crate) archives: Arc<Archives>,
    /// What the cluster is.
    pub(crate) cluster: ClusterParts,
    /// Dynamic configuration, followed live.
    pub(crate) config: DynamicConfig,
    /// Namespaces that exist once the node is up, with their retention if it is not the usual one.
    pub(crate) namespaces: Vec<(String, Option<std::time::Duration>)>,
    /// Search attributes registered in each of them.
    pub(crate) search_attributes: Vec<(String, IndexedValueType)>,
    /// Where actors and connections live.
    pub(crate) machine: Machine,
    /// Kinds of durable actors beside the server's own.
    pub(crate) archetypes: Registry,
    /// Whether time is skipped in which nothing happens, and how. Not in a simulation, whose time is its own.
    pub(crate) time_skipping: Option<TimeSkipping>,
    /// Seed of ids and jitter.
    pub(crate) seed: u64,
}

impl Parts {
    /// Where the node is reached: by clients, else by other nodes.
    pub(super) fn address(&self) -> io::Result<SocketAddr> {
        if let (Entry::InProcess, Some(internal)) = (&self.entry, &self.internal) {
            return internal.local_addr();
        }
        match (&self.entry, &self.peers) {
            (Entry::Socket(listener), _) => listener.local_addr(),
            (Entry::None | Entry::InProcess, Some(peers)) => {
                peers.address.parse().map_err(|_| io::ErrorKind::AddrNotAvailable.into())
            }
            (Entry::None | Entry::InProcess, None) => Err(io::ErrorKind::AddrNotAvailable.into()),
        }
    }
}

/// Where clients connect.
pub(crate) enum Entry {
    /// Nowhere: this node has no frontend.
    None,
    /// A listening socket.
    Socket(TcpListener),
    /// Their connections are made within the process, and handed to the frontend.
    InProcess,
}

/// What a node runs on.
pub(crate) enum Machine {
    /// So many threads of its own.
    Threads(usize),
    /// The thread of a simulation.
    Simulated(ActorSystem),
}

/// Where state lives.
#[derive(Clone)]
pub(crate) struct Stores {
    /// Everything, lists too unless they have a store of their own.
    pub(crate) main: SharedStore,
    /// Where lists are kept, if not in `main`.
    pub(crate) lists: Option<Arc<dyn SeparateVisibility>>,
}

/// What a cluster is told to be. What its store says of name and shards holds.
#[derive(Clone, Debug)]
pub(crate) struct ClusterParts {
    /// Its name.
    pub(crate) name: String,
    /// History shards of a new cluster.
    pub(crate) shards: u32,
    /// Where clients reach the cluster, as it tells them; without it the address of this node.
    pub(crate) address: Option<String>,
    /// First version of its failovers.
    pub(crate) failover_version: i64,
    /// How far versions of failovers are apart.
    pub(crate) failover_increment: i64,
}

impl ClusterParts {
    /// A cluster that is alone in the world.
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
            lists: self.lists.clone().map(|lists| Arc::new(Decorated::with(lists, limits())) as _),
        }
    }

    /// Answers lists and counts.
    pub(super) fn listing(&self) -> Arc<dyn VisibilityStore> {
        match &self.lists {
            Some(separate) => Arc::clone(separate) as _,
            None => Arc::clone(&self.main) as _,
        }
    }

    /// What kind of store answers them.
    pub(super) fn listing_backend(&self) -> &'static str {
        self.lists.as_ref().map_or_else(|| self.main.backend(), |separate| separate.visibility_backend())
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
            stores: Stores { main: store, lists: visibility },
            entry: Entry::Socket(listener),
            internal: None,
            security: Security::default(),
            peers: None,
            archives: Arc::new(Archives::none()),
            cluster: ClusterParts::alone(shards),
            config,
            namespaces: namespaces.into_iter().map(|name| (name, None)).collect(),
            search_attributes,
            machine: Machine::Threads(threads),
            archetypes,
            time_skipping: None,
            seed,
        }
    }
}
