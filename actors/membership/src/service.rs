//! The handle through which the rest of the node uses membership.

use std::{fmt, pin::Pin, sync::Arc};

use arc_swap::ArcSwap;
use bytes::Bytes;
use perdure_kernel::{ErrorKind, ServiceError, ServiceResult, ShardId};
use perdure_membership::{Member, View};
use perdure_persistence::ClusterStore;
use perdure_rpc::{GossipEvents, GossipWire, Views};
use perdure_runtime::{ActorRef, ActorSystem, Placement, Reply, Supervision};

use crate::{
    ClusterProblem,
    actor::{MemberActor, MemberMsg, Shared},
};

/// Maximum packets in the actor's mailbox. Further packets are dropped.
const PACKETS_MAX: usize = 10_000;

/// Diagnoses a failed connection to an internal address. It returns a reason only if a process listens there and TLS
/// fails. It must enforce its own timeout.
pub type TlsProbe = Arc<dyn Fn(Arc<str>) -> Pin<Box<dyn Future<Output = Option<String>> + Send>> + Send + Sync>;

/// Options for [`Membership`].
pub struct Options {
    /// The cluster id. Nodes of other clusters are ignored.
    pub cluster: Arc<str>,
    /// This node. Its generation is raised if an earlier process at its address had a higher one.
    pub me: Member,
    /// The shards of the shard map.
    pub shards: Vec<ShardId>,
    /// The store that holds the member table.
    pub store: Arc<dyn ClusterStore>,
    /// The transport for gossip packets.
    pub wire: Arc<dyn GossipWire>,
    /// The shutdown stage: see [`Supervision::stage`]. Other actors need the view to route calls, so this one stops
    /// last.
    pub stage: u32,
    /// The random seed. Must differ between processes.
    pub seed: u64,
}

impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Options").field("cluster", &self.cluster).field("me", &self.me).finish_non_exhaustive()
    }
}

/// This node's cluster membership.
pub struct Membership {
    actor: ActorRef<MemberMsg>,
    views: Views,
    problems: Arc<ArcSwap<Vec<ClusterProblem>>>,
}

impl fmt::Debug for Membership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Membership").field("views", &self.views).finish_non_exhaustive()
    }
}

impl Membership {
    /// Creates a node that has not joined yet. Connect [`Membership::gossip_events`] to the transport, then call
    /// [`Membership::join`].
    ///
    /// # Errors
    ///
    /// `INVALID_ARGUMENT` if one of the node's addresses is too long.
    pub fn new(system: &ActorSystem, options: Options) -> ServiceResult<Self> {
        Self::with_tls_probe(system, options, None)
    }

    /// Like [`Membership::new`], with a probe that tells a TLS mismatch from a peer that is down.
    ///
    /// # Errors
    ///
    /// As for [`Membership::new`].
    pub fn with_tls_probe(system: &ActorSystem, options: Options, probe: Option<TlsProbe>) -> ServiceResult<Self> {
        if !options.me.fits() {
            return Err(ServiceError::new(ErrorKind::InvalidArgument, "the node's address is too long"));
        }
        // Nothing has an owner until the members are known.
        let (sender, views) = Views::new(View::new(Arc::clone(&options.me.address), Vec::new(), &[]));
        let problems = Arc::<ArcSwap<Vec<ClusterProblem>>>::default();
        let supervision = Supervision::new("membership", options.stage);
        let shared = Arc::new(Shared::new(options, probe, sender, Arc::clone(&problems)));
        let actor = system.spawn(Placement::Hash(0), supervision, move || MemberActor::new(Arc::clone(&shared)));
        Ok(Self { actor, views, problems })
    }

    /// Writes the node's row to the member table and joins the cluster. Returns once this node knows the owners:
    /// immediately if the table has no other node, otherwise when one has responded or after two seconds (14 if some
    /// run the first release). From then on other nodes route calls to this one.
    ///
    /// # Errors
    ///
    /// The store failed, and the call may be retried. `FAILED_PRECONDITION` if TLS with a running cluster fails.
    pub async fn join(&self) -> ServiceResult<()> {
        let (reply, joined) = Reply::channel();
        let gone = || ServiceError::unavailable("this node's membership has stopped");
        self.actor.tell(MemberMsg::Join(reply)).map_err(|_| gone())?;
        joined.await.map_err(|_| gone())?
    }

    /// Releases everything that the node owns and notifies the other nodes. Returns once the notifications are sent.
    /// The node keeps receiving views, and stays reachable, until its actor is stopped.
    pub async fn leave(&self) {
        let (reply, left) = Reply::channel();
        if self.actor.tell(MemberMsg::Leave(reply)).is_ok() {
            // If the actor panicked, the node still leaves, at the latest when its connections break.
            let _ = left.await;
        }
    }

    /// The membership view: the members and what each owns.
    pub fn views(&self) -> Views {
        self.views.clone()
    }

    /// The sink for incoming packets and broken connections.
    pub fn gossip_events(&self) -> Arc<dyn GossipEvents> {
        Arc::new(GossipReceiver(self.actor.clone()))
    }

    /// The cluster problems as of the last round.
    pub fn problems(&self) -> Vec<ClusterProblem> {
        self.problems.load().to_vec()
    }
}

struct GossipReceiver(ActorRef<MemberMsg>);

impl GossipEvents for GossipReceiver {
    fn packet(&self, packet: Bytes) {
        if self.0.depth() < PACKETS_MAX {
            // Packets may be lost.
            let _ = self.0.tell(MemberMsg::Packet(packet));
        }
    }

    fn connection_lost(&self, address: &Arc<str>) {
        if self.0.depth() < PACKETS_MAX {
            // If this hint is lost, the failure is only detected later.
            let _ = self.0.tell(MemberMsg::ConnectionBroken(Arc::clone(address)));
        }
    }
}
