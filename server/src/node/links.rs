//! What links a node with the others of its cluster: who is there, and the way to them.

use std::{net::TcpListener, sync::Arc, time::Duration};

use perdure_execution::archetype::Registry;
use perdure_history::History;
use perdure_member::{Membership, Options, Problem};
use perdure_membership::{Member, Services};
use perdure_persistence::SharedStore;
use perdure_rpc::{
    PeerClient, Peers, Views,
    peer::{Identity, Owners},
    transport::{NodeTls, Tcp, Transport},
};
use perdure_runtime::ActorSystem;
use tokio::time::timeout;

use super::{failed, tls_probe};
use crate::{StartError, cluster::Cluster};

/// Stage of what carries calls to other nodes in the order of stopping: after all services, which call them.
const PEER_CLIENT_STAGE: u32 = 1;

/// Stage of the membership: last, since the others are told by it who owns what.
const MEMBERSHIP_STAGE: u32 = 0;

/// How other nodes reach this one.
pub(crate) struct PeerParts {
    /// What is between them.
    pub(crate) network: Between,
    /// The address that they are told, `host:port`.
    pub(crate) address: String,
    /// Where clients connect, as they are told.
    pub(crate) public: String,
    /// What this node runs.
    pub(crate) services: Services,
}

/// What is between nodes.
pub(crate) enum Between {
    /// TCP. They connect to this listening socket.
    Tcp(TcpListener),
    /// The network of a simulation.
    Simulated(Arc<dyn Transport>),
}

/// A node's links with others.
pub(super) struct Links {
    pub(super) peer_client: PeerClient,
    peers: Peers,
    membership: Membership,
}

impl Links {
    /// Listens to other nodes. None of them counts on this one before [`Links::join`].
    pub(super) fn new(
        system: &ActorSystem,
        cluster: &Cluster,
        store: &SharedStore,
        archetypes: &Arc<Registry>,
        (parts, tls): (PeerParts, NodeTls),
        seed: u64,
    ) -> Result<Self, StartError> {
        let PeerParts { network, address, public, services } = parts;
        let address: Arc<str> = address.into();
        let identity = Identity { cluster_id: cluster.id.clone(), address: Arc::clone(&address) };
        let (transport, probe): (Arc<dyn Transport>, _) = match network {
            Between::Tcp(listener) => (Arc::new(Tcp::new(listener, tls.clone())), Some(tls_probe::new(tls))),
            Between::Simulated(transport) => (transport, None),
        };
        let peers = Peers::start(system, identity, transport);
        let generation = u64::try_from(system.clock().now().as_nanos() / 1_000_000).unwrap_or(0);
        let options = Options {
            cluster: cluster.id.as_str().into(),
            me: Member { address, generation, services, public: public.into() },
            shards: cluster.shard_map.shards().collect(),
            store: Arc::clone(store) as _,
            wire: Arc::new(peers.clone()),
            stage: MEMBERSHIP_STAGE,
            seed: seed.rotate_left(23),
        };
        let membership = Membership::with_tls_probe(system, options, probe)
            .map_err(|error| failed("this node cannot join others", &error))?;
        peers.give_gossip_to(membership.inlet());
        let peer_client =
            PeerClient::new(system, peers.clone(), membership.views(), Arc::clone(archetypes), PEER_CLIENT_STAGE);
        Ok(Self { peer_client, peers, membership })
    }

    /// Who is there, and who owns what.
    pub(super) fn views(&self) -> Views {
        self.membership.views()
    }

    /// Takes calls of other nodes, and joins them.
    pub(super) async fn join(&self, owners: Owners) -> Result<(), StartError> {
        self.peers.set_owners(owners);
        self.membership.join().await.map_err(|error| failed("this node cannot join others", &error))
    }

    /// What is not as it should be in the cluster.
    pub(super) fn problems(&self) -> Vec<Problem> {
        self.membership.problems()
    }

    /// Gives up what this node owns, and waits for its shards to go. It can still be reached, and reaches others.
    pub(super) async fn hand_over(&self, history: &History, limit: Duration) {
        let gone = async {
            self.membership.leave().await;
            history.emptied().await;
        };
        if timeout(limit, gone).await.is_err() {
            tracing::warn!("not everything was handed over to other nodes: they take it when this one has stopped");
        }
    }
}
