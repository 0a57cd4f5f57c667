//! Delivers calls whose owner is not on this node, or nowhere for the moment.
//!
//! A call that certainly changed nothing is nobody's business but ours: it is held and made again, by the newest
//! view, until its caller's deadline or `HOLD_MAX`. One whose outcome is not known is made again only when its
//! receiver would recognise it ([`crate::wire::Idempotency`]).

use std::{collections::BTreeMap, fmt, sync::Arc, time::Duration};

use perdure_execution::archetype::Registry;
use perdure_kernel::{Archetype, Clock, ServiceError, Timestamp};
use perdure_membership::Member;
use perdure_proto::peer::{Call, call::To};
use perdure_runtime::{Actor, ActorRef, ActorSystem, Ctx, Delivery, Drained, Gone, Placement, Supervision};

use crate::{
    Peers, Place, Route, Views,
    meters::Meters,
    peer::{End, SentCall},
    trace::Recording,
    wire::{Calls, Codec, Idempotency, Packed},
};

/// How long a call is held that nobody takes.
const HOLD_MAX: Duration = Duration::from_secs(10);

/// Answers "not mine" that one call may get: two nodes that name each other would go on for ever.
const REDIRECTS_MAX: u32 = 16;

/// How often one call is made again after connections that broke.
const REPEATS_MAX: u32 = 4;

/// First and longest pause before a held call is tried again without news; a new view ends every pause.
const PAUSE_FIRST: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// Calls that may be held at a time; more are refused.
const HELD_MAX: usize = 50_000;

/// What spans call the node that is asked.
const NODE: &str = "server.address";

/// Something that has an owner, which can be asked.
pub(crate) trait Destination: Send + Sized + 'static {
    /// What can be asked.
    type Calls: Calls;

    /// Puts a call into its owner's mailbox, or gives it back when that is not here.
    fn offer(self, call: Self::Calls) -> Option<NotHere<Self>>;

    /// The destination as other nodes know it.
    fn to(&self, call: &Self::Calls) -> To;

    /// The archetype of the execution that is asked; a workflow's for whatever is none.
    fn archetype(&self) -> Archetype {
        Archetype::WORKFLOW
    }

    /// Calls with the same number keep their order.
    fn spread(&self) -> u64;

    /// What the caller is told when nobody took the call in time.
    fn nobody(&self) -> ServiceError;
}

/// A call that was not taken on this node.
pub(crate) struct NotHere<D: Destination> {
    /// Whom it is for.
    pub(crate) to: D,
    /// The call.
    pub(crate) call: D::Calls,
    /// The owner; `None` while there is none that could take it.
    pub(crate) owner: Option<Arc<Member>>,
}

/// Takes on a call that was not taken on this node. Without a courier this node is all there is.
pub(crate) fn carry<D: Destination>(peer_client: Option<PeerClient>, call: NotHere<D>) {
    match peer_client {
        Some(peer_client) => peer_client.forward(call, CallProgress::default()),
        None => call.call.refuse(call.to.nobody()),
    }
}

/// Delivers calls over the cluster. Cheap to clone; clones share everything.
#[derive(Clone)]
pub struct PeerClient(Arc<Inner>);

struct Inner {
    peers: Peers,
    views: Views,
    archetypes: Arc<Registry>,
    clock: Arc<dyn Clock>,
    holding: ActorRef<Msg>,
    meters: Meters,
}

impl fmt::Debug for PeerClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Courier of {}", self.0.peers.me())
    }
}

/// How far a call has come.
#[derive(Clone, Copy, Debug, Default)]
struct CallProgress {
    /// When it ends, once it has been held.
    until: Option<Timestamp>,
    redirects: u32,
    repeats: u32,
    pause: Duration,
}

impl PeerClient {
    /// A courier who follows `views`. `stage` is his place in the order of stopping: below all whose calls he carries.
    pub fn new(system: &ActorSystem, peers: Peers, views: Views, archetypes: Arc<Registry>, stage: u32) -> Self {
        let holding = system.spawn(Placement::Hash(0), Supervision::new("held calls", stage), RetryQueue::default);
        let (told, connected) = (holding.clone(), peers.clone());
        views.clone().follow(system, Placement::Thread(0), "views", move |view| {
            connected.keep(|address| view.member(address).is_some());
            // Being restarted it has lost what it held.
            let _ = told.tell(Msg::ViewChanged);
        });
        let clock = Arc::clone(system.clock());
        Self(Arc::new(Inner { peers, views, archetypes, clock, holding, meters: Meters::new() }))
    }

    /// The view in force.
    pub fn views(&self) -> &Views {
        &self.0.views
    }

    pub(crate) fn peers(&self) -> &Peers {
        &self.0.peers
    }

    /// The way to something that is not in memory here: `place` says where it belongs.
    pub fn elsewhere<M>(place: Place) -> Route<M> {
        match place {
            Place::There(owner) => Route::There(owner),
            // It belongs here and has not started yet.
            Place::Here | Place::Nowhere => Route::Nowhere,
        }
    }

    fn forward<D: Destination>(&self, call: NotHere<D>, call_progress: CallProgress) {
        let NotHere { to, call, owner } = call;
        match owner {
            Some(owner) => self.send(&owner.address, to, call, call_progress),
            None => self.hold(to, call, call_progress),
        }
    }

    /// Sends a call to another node.
    fn send<D: Destination>(&self, address: &Arc<str>, to: D, call: D::Calls, call_progress: CallProgress) {
        let now = self.0.clock.now();
        let codec = Codec { archetypes: Arc::clone(&self.0.archetypes), archetype: to.archetype(), now };
        let (repeats, target, spread) = (call.repeats(&codec), to.to(&call), to.spread());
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

    /// Keeps a call until it is worth another try.
    fn hold<D: Destination>(&self, to: D, call: D::Calls, mut call_progress: CallProgress) {
        if call.is_abandoned() {
            return;
        }
        let now = self.0.clock.now();
        let deadline = call.caller().deadline.unwrap_or(Timestamp::MAX);
        let until = *call_progress.until.get_or_insert(deadline.min(now + HOLD_MAX));
        if now >= until {
            return call.refuse(to.nobody());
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
            Resume::GiveUp => call.refuse(to.nobody()),
        });
        if let Err(Gone(Msg::Hold(held))) = self.0.holding.tell(Msg::Hold(Held { at, resume })) {
            (held.resume)(Resume::GiveUp);
        }
    }
}

/// A call on its way to another node, as it waits here.
struct PendingCall<D: Destination> {
    peer_client: PeerClient,
    to: D,
    packed: Packed<D::Calls>,
    operation: &'static str,
    asking: Recording,
    repeats: bool,
    call_progress: CallProgress,
    /// With the instant at which it was sent.
    codec: Codec,
}

impl<D: Destination> SentCall for PendingCall<D> {
    fn end(self: Box<Self>, end: End) {
        let Self { peer_client, to, packed, operation, mut asking, repeats, mut call_progress, codec } = *self;
        let took = peer_client.0.clock.now().since(codec.now);
        peer_client.0.meters.ended::<D::Calls>(operation, took, !matches!(&end, End::Answered(Ok(_), _)));
        match &end {
            End::Answered(Ok(_), _) => {}
            End::Answered(Err(error), _) => asking.fail(error),
            End::NotTaken(_) => asking.fail_with("it is not the owner"),
            End::Unreached => asking.fail_with("it was not reached"),
            End::Unknown => asking.fail_with("the connection broke"),
        }
        drop(asking);
        let refuse =
            |packed: Packed<D::Calls>, error| packed.remote_caller.answer(Err(error), Delivery::careless(), &codec);
        let may_have_counted = matches!(end, End::Unknown);
        let owner = match end {
            End::Answered(answer, delivery) => return packed.remote_caller.answer(answer, delivery, &codec),
            End::Unknown if !repeats || call_progress.repeats >= REPEATS_MAX => {
                return refuse(packed, connection_broke());
            }
            End::Unknown => {
                // What was under way for long has all its time again.
                call_progress = CallProgress { repeats: call_progress.repeats + 1, ..CallProgress::default() };
                None
            }
            End::Unreached => None,
            End::NotTaken(_) if call_progress.redirects >= REDIRECTS_MAX => return refuse(packed, to.nobody()),
            End::NotTaken(owner) => {
                call_progress.redirects += 1;
                // The first is followed at once. Further ones mean that views differ: they need a moment.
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

    fn on_abandoned(&self, told: Box<dyn FnOnce() + Send>) {
        self.packed.remote_caller.on_abandoned(told);
    }
}

fn connection_broke() -> ServiceError {
    ServiceError::unavailable("the connection to the owner broke: the request may or may not have been carried out")
}

enum Resume {
    Again,
    GiveUp,
}

struct Held {
    at: Timestamp,
    resume: Box<dyn FnOnce(Resume) + Send>,
}

enum Msg {
    Hold(Held),
    ViewChanged,
}

/// Holds calls until their time or a new view has come.
#[derive(Default)]
struct RetryQueue {
    /// By the instant of the next try, and in the order in which they came.
    held: BTreeMap<(Timestamp, u64), Held>,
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
    type Msg = Msg;
    const KIND: &'static str = "held_calls";

    fn handle(&mut self, msg: Msg, ctx: &mut Ctx<Self>) {
        match msg {
            Msg::Hold(held) if self.held.len() >= HELD_MAX => (held.resume)(Resume::GiveUp),
            Msg::Hold(held) => {
                self.count += 1;
                self.held.insert((held.at, self.count), held);
            }
            Msg::ViewChanged => self.resume(Timestamp::MAX),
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
