//! Delivers calls whose owner is on another node or is temporarily missing.
//!
//! A call that certainly had no effect is retried transparently, routed by the latest membership view, until the
//! caller's deadline or `HOLD_MAX`. A call with an unknown outcome is retried only if it is idempotent
//! ([`Calls::is_idempotent`]).

use std::{collections::BTreeMap, fmt, sync::Arc, time::Duration};

use perdure_execution::archetype::Registry;
use perdure_kernel::{Archetype, Clock, ServiceError, Timestamp};
use perdure_membership::Member;
use perdure_proto::peer::{Call, call::To};
use perdure_runtime::{Actor, ActorRef, ActorSystem, Ctx, Delivery, Drained, Gone, Placement, Supervision};

use crate::{
    Assignment, Peers, Route, Views,
    meters::Meters,
    peer::{CallEnd, SentCall},
    trace::Recording,
    wire::{Calls, Codec, Packed, Resend},
};

/// How long a call that no owner accepts is retried.
const HOLD_MAX: Duration = Duration::from_secs(10);

/// Maximum redirects of one call. Without a limit, two nodes that redirect to each other would loop forever.
const REDIRECTS_MAX: u32 = 16;

/// Maximum retries of one call after broken connections.
const REPEATS_MAX: u32 = 4;

/// Initial and maximum retry backoff. A new membership view ends every backoff early.
const PAUSE_FIRST: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// Maximum calls waiting for a retry. Further calls are rejected.
const HELD_MAX: usize = 50_000;

/// The span attribute that names the remote node.
const NODE: &str = "server.address";

/// The target of a call: something that has an owner.
pub(crate) trait Destination: Send + Sized + 'static {
    /// The calls that it accepts.
    type Calls: Calls;

    /// Puts a call into its owner's mailbox, or returns it if the owner is not local.
    fn offer(self, call: Self::Calls) -> Option<UnownedCall<Self>>;

    /// The destination's wire format.
    fn to(&self, call: &Self::Calls) -> To;

    /// The target execution's archetype; workflow if the target is not an execution.
    fn archetype(&self) -> Archetype {
        Archetype::WORKFLOW
    }

    /// The ordering key: calls with the same value keep their order.
    fn spread(&self) -> u64;

    /// The error returned if no owner accepted the call in time.
    fn no_owner_error(&self) -> ServiceError;
}

/// A call that no local owner accepted.
pub(crate) struct UnownedCall<D: Destination> {
    /// The destination.
    pub(crate) to: D,
    /// The call.
    pub(crate) call: D::Calls,
    /// The owner; `None` while no owner can accept the call.
    pub(crate) owner: Option<Arc<Member>>,
}

/// Forwards a call that no local owner accepted. Without a peer client this is a single node, and the call fails.
pub(crate) fn forward_unowned<D: Destination>(peer_client: Option<PeerClient>, call: UnownedCall<D>) {
    match peer_client {
        Some(peer_client) => peer_client.forward(call, CallProgress::default()),
        None => call.call.refuse(call.to.no_owner_error()),
    }
}

/// Delivers calls over the cluster. Cheap to clone; clones share everything.
#[derive(Clone)]
pub struct PeerClient(Arc<PeerClientInner>);

struct PeerClientInner {
    peers: Peers,
    views: Views,
    archetypes: Arc<Registry>,
    clock: Arc<dyn Clock>,
    holding: ActorRef<PeerClientMsg>,
    meters: Meters,
}

impl fmt::Debug for PeerClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PeerClient of {}", self.0.peers.me())
    }
}

/// The retry state of a call.
#[derive(Clone, Copy, Debug, Default)]
struct CallProgress {
    /// The retry deadline, set when the call is first held for a retry.
    until: Option<Timestamp>,
    redirects: u32,
    repeats: u32,
    pause: Duration,
}

impl PeerClient {
    /// Creates a client that routes by `views`. `stage` is its shutdown order: it must be lower than the stage of every
    /// actor that uses the client.
    pub fn new(system: &ActorSystem, peers: Peers, views: Views, archetypes: Arc<Registry>, stage: u32) -> Self {
        let holding = system.spawn(Placement::Hash(0), Supervision::new("held calls", stage), RetryQueue::default);
        let (callback, connected) = (holding.clone(), peers.clone());
        views.clone().follow(system, Placement::Thread(0), "views", move |view| {
            connected.keep(|address| view.member(address).is_some());
            // If the retry queue is restarting, it has no calls to resume.
            let _ = callback.tell(PeerClientMsg::ViewChanged);
        });
        let clock = Arc::clone(system.clock());
        Self(Arc::new(PeerClientInner { peers, views, archetypes, clock, holding, meters: Meters::new() }))
    }

    /// The membership view.
    pub fn views(&self) -> &Views {
        &self.0.views
    }

    pub(crate) fn peers(&self) -> &Peers {
        &self.0.peers
    }

    /// The route to an owner that is not loaded on this node. `place` is its assigned location.
    pub fn elsewhere<M>(place: Assignment) -> Route<M> {
        match place {
            Assignment::There(owner) => Route::There(owner),
            // The owner is assigned to this node but has not started yet.
            Assignment::Here | Assignment::Nowhere => Route::Nowhere,
        }
    }

    fn forward<D: Destination>(&self, call: UnownedCall<D>, call_progress: CallProgress) {
        let UnownedCall { to, call, owner } = call;
        match owner {
            Some(owner) => self.send(&owner.address, to, call, call_progress),
            None => self.hold(to, call, call_progress),
        }
    }

    /// Sends a call to another node.
    fn send<D: Destination>(&self, address: &Arc<str>, to: D, call: D::Calls, call_progress: CallProgress) {
        let now = self.0.clock.now();
        let codec = Codec { archetypes: Arc::clone(&self.0.archetypes), archetype: to.archetype(), now };
        let (repeats, target, spread) = (call.is_idempotent(&codec), to.to(&call), to.spread());
        let operation = call.operation();
        let Some(packed) = call.pack(&codec) else { return };
        let caller = &packed.caller;
        let mut asking = caller.trace.asks(operation);
        asking.note(NODE, address);
        let call = Call {
            id: 0,
            to: Some(target),
            number: packed.number,
            request: packed.request.clone(),
            namespace_id: caller.namespace.id.to_string(),
            namespace_version: caller.namespace.version,
            time_left: caller.deadline.map(|at| u64::try_from(at.since(now).as_nanos()).unwrap_or(u64::MAX)),
            client_name: caller.client_name.to_string(),
            trace: asking.trace().to_wire(),
        };
        let pending_call =
            PendingCall { peer_client: self.clone(), to, packed, operation, asking, repeats, call_progress, codec };
        self.0.peers.call(address, spread, call, Box::new(pending_call));
    }

    /// Queues a call for a retry after a backoff.
    fn hold<D: Destination>(&self, to: D, call: D::Calls, mut call_progress: CallProgress) {
        if call.is_abandoned() {
            return;
        }
        let now = self.0.clock.now();
        let deadline = call.caller().deadline.unwrap_or(Timestamp::MAX);
        let until = *call_progress.until.get_or_insert(deadline.min(now + HOLD_MAX));
        if now >= until {
            return call.refuse(to.no_owner_error());
        }
        let at = until.min(now + call_progress.pause.max(PAUSE_FIRST));
        call_progress.pause = (call_progress.pause * 2).clamp(PAUSE_FIRST, PAUSE_MAX);
        let peer_client = self.clone();
        let resume = Box::new(move |resume: Resume| match resume {
            Resume::Again if !call.is_abandoned() => {
                if let Some(not_here) = to.offer(call) {
                    peer_client.forward(not_here, call_progress);
                }
            }
            Resume::Again => {}
            Resume::GiveUp => call.refuse(to.no_owner_error()),
        });
        if let Err(Gone(PeerClientMsg::Hold(held))) =
            self.0.holding.tell(PeerClientMsg::Hold(QueuedRetry { at, resume }))
        {
            (held.resume)(Resume::GiveUp);
        }
    }
}

/// The local state of a call in flight to another node.
struct PendingCall<D: Destination> {
    peer_client: PeerClient,
    to: D,
    packed: Packed<D::Calls>,
    operation: &'static str,
    asking: Recording,
    repeats: bool,
    call_progress: CallProgress,
    /// Its `now` is the time at which the call was sent.
    codec: Codec,
}

impl<D: Destination> SentCall for PendingCall<D> {
    fn end(self: Box<Self>, end: CallEnd) {
        let Self { peer_client, to, packed, operation, mut asking, repeats, mut call_progress, codec } = *self;
        let took = peer_client.0.clock.now().since(codec.now);
        peer_client.0.meters.ended::<D::Calls>(operation, took, !matches!(&end, CallEnd::Answered(Ok(_), _)));
        match &end {
            CallEnd::Answered(Ok(_), _) => {}
            CallEnd::Answered(Err(error), _) => asking.fail(error),
            CallEnd::NotTaken(_) => asking.fail_with("it is not the owner"),
            CallEnd::Unreached => asking.fail_with("it was not reached"),
            CallEnd::Unknown => asking.fail_with("the connection broke"),
        }
        drop(asking);
        let refuse =
            |packed: Packed<D::Calls>, error| packed.remote_caller.answer(Err(error), Delivery::untracked(), &codec);
        let may_have_counted = matches!(end, CallEnd::Unknown);
        let owner = match end {
            CallEnd::Answered(answer, delivery) => return packed.remote_caller.answer(answer, delivery, &codec),
            CallEnd::Unknown if !repeats || call_progress.repeats >= REPEATS_MAX => {
                return refuse(packed, connection_broke());
            }
            CallEnd::Unknown => {
                // Reset the retry deadline, because the call may have been in flight for a long time.
                call_progress = CallProgress { repeats: call_progress.repeats + 1, ..CallProgress::default() };
                None
            }
            CallEnd::Unreached => None,
            CallEnd::NotTaken(_) if call_progress.redirects >= REDIRECTS_MAX => {
                return refuse(packed, to.no_owner_error());
            }
            CallEnd::NotTaken(owner) => {
                call_progress.redirects += 1;
                // Follow the first redirect immediately. Further ones mean that views differ, so back off.
                owner.filter(|owner| call_progress.redirects == 1 && owner != peer_client.0.peers.me())
            }
        };
        let Some(call) = packed.restore(&codec) else { return };
        let call = if may_have_counted { call.repeated(connection_broke) } else { call };
        match owner {
            Some(owner) => peer_client.send(&owner, to, call, call_progress),
            None => peer_client.hold(to, call, call_progress),
        }
    }

    fn on_abandoned(&self, callback: Box<dyn FnOnce() + Send>) {
        self.packed.remote_caller.on_abandoned(callback);
    }
}

fn connection_broke() -> ServiceError {
    ServiceError::unavailable("the connection to the owner broke: the request may or may not have been carried out")
}

enum Resume {
    Again,
    GiveUp,
}

struct QueuedRetry {
    at: Timestamp,
    resume: Box<dyn FnOnce(Resume) + Send>,
}

enum PeerClientMsg {
    Hold(QueuedRetry),
    ViewChanged,
}

/// Holds calls until their backoff ends or the membership view changes.
#[derive(Default)]
struct RetryQueue {
    /// Ordered by retry time, then by arrival.
    held: BTreeMap<(Timestamp, u64), QueuedRetry>,
    count: u64,
}

impl RetryQueue {
    fn resume(&mut self, until: Timestamp) {
        let later = self.held.split_off(&(until, u64::MAX));
        for held in std::mem::replace(&mut self.held, later).into_values() {
            (held.resume)(Resume::Again);
        }
    }

    fn arm(&self, ctx: &mut Ctx<Self>) {
        if let Some(((at, _), _)) = self.held.first_key_value() {
            ctx.set_timer(*at);
        }
    }
}

impl Actor for RetryQueue {
    type Msg = PeerClientMsg;
    const KIND: &'static str = "held_calls";

    fn handle(&mut self, msg: PeerClientMsg, ctx: &mut Ctx<Self>) {
        match msg {
            PeerClientMsg::Hold(held) if self.held.len() >= HELD_MAX => (held.resume)(Resume::GiveUp),
            PeerClientMsg::Hold(held) => {
                self.count += 1;
                self.held.insert((held.at, self.count), held);
            }
            PeerClientMsg::ViewChanged => self.resume(Timestamp::MAX),
        }
        self.arm(ctx);
    }

    fn timer(&mut self, ctx: &mut Ctx<Self>) {
        self.resume(ctx.now());
        self.arm(ctx);
    }

    fn drain(&mut self, _ctx: &mut Ctx<Self>) -> Drained {
        for held in std::mem::take(&mut self.held).into_values() {
            (held.resume)(Resume::GiveUp);
        }
        Drained::Now
    }
}
