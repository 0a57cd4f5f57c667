//! What the rest of the node holds.

use std::{fmt, pin::Pin, sync::Arc};

use arc_swap::ArcSwap;
use bytes::Bytes;
use perdure_kernel::{ErrorKind, ServiceError, ServiceResult, ShardId};
use perdure_membership::{Member, View};
use perdure_persistence::ClusterStore;
use perdure_rpc::{GossipInlet, GossipWire, Views};
use perdure_runtime::{ActorRef, ActorSystem, Placement, Reply, Supervision};

use crate::{
    Problem,
    actor::{MemberActor, Msg, Shared},
};

/// Packets that wait to be read; more are lost.
const PACKETS_MAX: usize = 10_000;

/// Finds out why a connection to an internal address has failed. It gives a reason only if a process listens there and TLS
/// keeps the two apart, and it must bound its own time.
pub type TlsProbe = Arc<dyn Fn(Arc<str>) -> Pin<Box<dyn Future<Output = Option<String>> + Send>> + Send + Sync>;

/// What [`Membership`] is made of.
pub struct Options {
    /// The cluster's id. Nodes of others are not listened to.
    pub cluster: Arc<str>,
    /// This node. Its generation is raised if an earlier one at its address had a newer one.
    pub me: Member,
    /// The shards of the shard map.
    pub shards: Vec<ShardId>,
    /// Where the table of members is.
    pub store: Arc<dyn ClusterStore>,
    /// How packets get to other nodes.
    pub wire: Arc<dyn GossipWire>,
    /// When the actor is stopped: see [`Supervision::stage`]. Others need it to know whom to call, so it stops last.
    pub stage: u32,
    /// Differs between processes.
    pub seed: u64,
}

impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Options").field("cluster", &self.cluster).field("me", &self.me).finish_non_exhaustive()
    }
}

/// This node's part in the cluster.
pub struct Membership {
    actor: ActorRef<Msg>,
    views: Views,
    problems: Arc<ArcSwap<Vec<Problem>>>,
}

impl fmt::Debug for Membership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Membership").field("views", &self.views).finish_non_exhaustive()
    }
}

impl Membership {
    /// A node that takes no part yet. Connect [`Membership::inlet`] with the wire, and then [`Membership::join`].
    ///
    /// # Errors
    ///
    /// `INVALID_ARGUMENT`: the node's addresses cannot be addresses.
    pub fn new(system: &ActorSystem, options: Options) -> ServiceResult<Self> {
        Self::with_tls_probe(system, options, None)
    }

    /// The same for a node that can tell a TLS mismatch from a peer that is down.
    ///
    /// # Errors
    ///
    /// As for [`Membership::new`].
    pub fn with_tls_probe(system: &ActorSystem, options: Options, probe: Option<TlsProbe>) -> ServiceResult<Self> {
        if !options.me.fits() {
            return Err(ServiceError::new(ErrorKind::InvalidArgument, "the node's address is too long to be one"));
        }
        // Nobody owns anything until it is known who is there.
        let (sender, views) = Views::new(View::new(Arc::clone(&options.me.address), Vec::new(), &[]));
        let problems = Arc::<ArcSwap<Vec<Problem>>>::default();
        let supervision = Supervision::new("membership", options.stage);
        let shared = Arc::new(Shared::new(options, probe, sender, Arc::clone(&problems)));
        let actor = system.spawn(Placement::Hash(0), supervision, move || MemberActor::new(Arc::clone(&shared)));
        Ok(Self { actor, views, problems })
    }

    /// Enters the node into the table of members and joins those that are there. Returns when this node knows who owns
    /// what: at once when nobody else is in the table, else when one of them has answered, or after two seconds (14 beside
    /// nodes of the first release). From
    /// then on others count on it.
    ///
    /// # Errors
    ///
    /// The store fails; it may be tried again. `FAILED_PRECONDITION`: TLS keeps this node from a cluster that is running.
    pub async fn join(&self) -> ServiceResult<()> {
        let (reply, joined) = Reply::channel();
        let gone = || ServiceError::unavailable("this node's membership has stopped");
        self.actor.tell(Msg::Join(reply)).map_err(|_| gone())?;
        joined.await.map_err(|_| gone())?
    }

    /// Gives up everything that the node owns, and tells the others. It goes on to see who owns what, and can still be
    /// reached, until its actor is stopped. Returns when all were told.
    pub async fn leave(&self) {
        let (reply, left) = Reply::channel();
        if self.actor.tell(Msg::Leave(reply)).is_ok() {
            // An actor that panicked is out as well, when its connections break at the latest.
            let _ = left.await;
        }
    }

    /// Who is there, and who owns what.
    pub fn views(&self) -> Views {
        self.views.clone()
    }

    /// Where connections tell of packets that came in, and of peers that went.
    pub fn inlet(&self) -> Arc<dyn GossipInlet> {
        Arc::new(Inlet(self.actor.clone()))
    }

    /// What is not as it should be, as of the last round.
    pub fn problems(&self) -> Vec<Problem> {
        self.problems.load().to_vec()
    }
}

struct Inlet(ActorRef<Msg>);

impl GossipInlet for Inlet {
    fn packet(&self, packet: Bytes) {
        if self.0.depth() < PACKETS_MAX {
            // Packets may be lost.
            let _ = self.0.tell(Msg::Packet(packet));
        }
    }

    fn broken(&self, address: &Arc<str>) {
        if self.0.depth() < PACKETS_MAX {
            // Without it the loss is noticed later.
            let _ = self.0.tell(Msg::InvariantViolation(Arc::clone(address)));
        }
    }
}
