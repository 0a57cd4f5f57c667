//! A node's connection to its cluster: membership and the peer transport.

use std::{net::TcpListener, sync::Arc, time::Duration};

use perdure_execution::archetype::Registry;
use perdure_history::History;
use perdure_member::{ClusterProblem, Membership, Options};
use perdure_membership::{Member, Services};
use perdure_persistence::SharedStore;
use perdure_rpc::{
    PeerClient, Peers, Views,
    peer::{Identity, LocalHandlers},
    transport::{NodeTls, Tcp, Transport},
};
use perdure_runtime::ActorSystem;
use tokio::time::timeout;

use super::{failed, tls_probe};
use crate::{StartError, cluster::Cluster};

/// Shutdown stage of the peer client: after all services, which use it.
const PEER_CLIENT_STAGE: u32 = 1;

/// Shutdown stage of membership: last, because everything else gets ownership from it.
const MEMBERSHIP_STAGE: u32 = 0;

/// How other nodes reach this one.
pub(crate) struct PeerParts {
    /// The transport between nodes.
    pub(crate) network: PeerTransport,
    /// The `host:port` advertised to peers.
    pub(crate) address: String,
    /// The address advertised for clients.
    pub(crate) public: String,
    /// The services of this node.
    pub(crate) services: Services,
}

/// The transport between nodes.
pub(crate) enum PeerTransport {
    /// TCP, with the listener that peers connect to.
    Tcp(TcpListener),
    /// The network of a simulation.
    Simulated(Arc<dyn Transport>),
}

/// A node's membership and peer connections.
pub(super) struct Links {
    pub(super) peer_client: PeerClient,
    peers: Peers,
    membership: Membership,
}

impl Links {
    /// Starts listening for peers. They route nothing to this node before [`Links::join`].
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
            PeerTransport::Tcp(listener) => (Arc::new(Tcp::new(listener, tls.clone())), Some(tls_probe::new(tls))),
            PeerTransport::Simulated(transport) => (transport, None),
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
        peers.give_gossip_to(membership.gossip_events());
        let peer_client =
            PeerClient::new(system, peers.clone(), membership.views(), Arc::clone(archetypes), PEER_CLIENT_STAGE);
        Ok(Self { peer_client, peers, membership })
    }

    /// The membership views: live nodes and what they own.
    pub(super) fn views(&self) -> Views {
        self.membership.views()
    }

    /// Starts accepting calls from peers, and joins the cluster.
    pub(super) async fn join(&self, owners: LocalHandlers) -> Result<(), StartError> {
        self.peers.set_owners(owners);
        self.membership.join().await.map_err(|error| failed("this node cannot join others", &error))
    }

    /// The problems that membership has detected.
    pub(super) fn problems(&self) -> Vec<ClusterProblem> {
        self.membership.problems()
    }

    /// Leaves the cluster and waits up to `limit` for the shards to unload. Peer connections stay open.
    pub(super) async fn hand_over(&self, history: &History, limit: Duration) {
        let gone = async {
            self.membership.leave().await;
            history.emptied().await;
        };
        if timeout(limit, gone).await.is_err() {
            tracing::warn!("the handover timed out; other nodes take over the rest when this one has stopped");
        }
    }
}
