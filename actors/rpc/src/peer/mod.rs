//! Connections to the other nodes of the cluster, and what is said over them.
//!
//! A node keeps a few HTTP/2 connections to each peer that it calls. On each there is one stream that carries
//! calls and answers, many at a time: cheaper than a stream for each call, and it is always known whether a call
//! was written. Gossip goes beside it.

mod peer_connection;
mod serve;

use std::{
    collections::BTreeMap,
    fmt, io,
    pin::pin,
    sync::{Arc, OnceLock, PoisonError, RwLock, Weak},
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use futures::{FutureExt, Stream, StreamExt};
use hyper_util::rt::TokioIo;
use perdure_kernel::ServiceError;
use perdure_proto::{
    api::enums::{ResourceExhaustedCause, ResourceExhaustedScope},
    peer::{Call, GossipPacket, Greeting},
    perdure::peer::v1::peer_client::PeerClient,
};
use perdure_runtime::{ActorSystem, Permits, Placement};
use tokio::{sync::mpsc, time::timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{
    Code, Status,
    codegen::{Service, http::Uri},
    transport::{Channel, Endpoint},
};

pub(crate) use self::peer_connection::{End, SentCall};
use self::peer_connection::{Outbound, PeerConnection};
pub use self::serve::Owners;
use crate::{
    GossipInlet, GossipWire,
    transport::{Connection, Transport},
};

/// Connections to one peer. Calls about the same thing go over the same one, so they keep their order.
const CONNECTIONS_PER_PEER_MAX: usize = 4;

/// How long a connection may take to be made.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// How often a connection is pinged, and how long the answer may take: a peer that has gone silent is noticed in
/// their sum.
const PING_INTERVAL: Duration = Duration::from_secs(1);
const PING_TIMEOUT: Duration = Duration::from_secs(3);

/// Bytes of one request or answer: far above what the frontend takes or gives.
const PAYLOAD_SIZE_MAX: usize = 256 * 1024 * 1024;

/// Bytes of one message: a request or an answer in its envelope.
const MESSAGE_SIZE_MAX: usize = PAYLOAD_SIZE_MAX + 1024 * 1024;

/// Bytes that a peer may send before they are read, by stream and by connection.
const STREAM_WINDOW: u32 = 8 * 1024 * 1024;
const CONNECTION_WINDOW: u32 = 16 * 1024 * 1024;

/// Packets of gossip that may wait for a connection; more are dropped, as gossip allows.
const PACKETS_WAITING_MAX: usize = 64;

/// Metadata of an answer to `Call` that says that the node takes packets of gossip as a stream.
const GOSSIP_STREAM: &str = "perdure-gossip-stream";

/// Calls of all other nodes together that may be under way here; more are refused.
const CALLS_MAX: usize = 400_000;

/// Why a peer could not be talked to.
#[derive(Debug)]
enum PeerError {
    /// No connection could be made.
    Unreachable(String),
    /// The connection broke.
    InvariantViolation(String),
    /// Somebody else is there: a node of another cluster, or one with another address.
    Stranger(String),
}

impl PeerError {
    fn log(&self, peer: &str) {
        match self {
            // Nodes come and go: gossip finds out, and says what it comes to.
            Self::Unreachable(why) => tracing::debug!(peer, why, "another node cannot be reached"),
            Self::InvariantViolation(why) => tracing::debug!(peer, why, "the connection to another node broke"),
            Self::Stranger(why) => tracing::warn!(peer, why, "another node's address leads to somebody else"),
        }
    }
}

/// Who a node is among its peers.
#[derive(Clone, Debug)]
pub struct Identity {
    /// The cluster's id. Nodes of other clusters are refused.
    pub cluster_id: String,
    /// This node's internal address, `host:port`, as others have it from its member.
    pub address: Arc<str>,
}

/// The other nodes. Cheap to clone; clones share the connections.
#[derive(Clone)]
pub struct Peers(Arc<Inner>);

struct Inner {
    system: ActorSystem,
    identity: Identity,
    transport: Arc<dyn Transport>,
    peers: RwLock<BTreeMap<Arc<str>, PeerConnections>>,
    /// Takes gossip, once it is there.
    inlet: OnceLock<Arc<dyn GossipInlet>>,
    /// Take calls, once they are there. They lead back here, so the tasks that serve keep them, and not this.
    owners: Weak<OnceLock<Owners>>,
    /// Calls of other nodes that are under way here.
    permits: Permits,
}

type PeerConnections = [Option<Handle>; CONNECTIONS_PER_PEER_MAX];

/// A connection that is there or being made.
#[derive(Clone)]
struct Handle {
    peer_connection: Arc<PeerConnection>,
    packets: mpsc::Sender<Bytes>,
}

impl fmt::Debug for Peers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Peers of {}", self.0.identity.address)
    }
}

impl Peers {
    /// Takes connections from other nodes from now on, until the system stops and what they asked for is answered.
    /// Nobody is connected to before somebody is called.
    pub fn start(system: &ActorSystem, identity: Identity, transport: Arc<dyn Transport>) -> Self {
        let owners = Arc::default();
        let peers = Self(Arc::new(Inner {
            system: system.clone(),
            identity,
            transport,
            peers: RwLock::default(),
            inlet: OnceLock::new(),
            owners: Arc::downgrade(&owners),
            permits: Permits::new("calls from other nodes", CALLS_MAX),
        }));
        serve::start(&peers, &owners);
        peers
    }

    /// Hands packets of gossip, and word of broken connections, to `inlet`. Packets that came before are lost. A
    /// second inlet is ignored.
    pub fn give_gossip_to(&self, inlet: Arc<dyn GossipInlet>) {
        let _ = self.0.inlet.set(inlet);
    }

    /// Hands calls to `owners`. Those that came before were told to come again. Second owners are ignored.
    pub fn give_calls_to(&self, owners: Owners) {
        if let Some(place) = self.0.owners.upgrade() {
            let _ = place.set(owners);
        }
    }

    /// This node's internal address.
    pub fn me(&self) -> &Arc<str> {
        &self.0.identity.address
    }

    /// Lets go of peers that are not wanted any more: their connections end with the last call under way.
    pub fn keep(&self, wanted: impl Fn(&str) -> bool) {
        let mut peers = self.0.peers.write().unwrap_or_else(PoisonError::into_inner);
        peers.retain(|address, peer_connections| {
            let wanted = wanted(address);
            if !wanted {
                peer_connections.iter().flatten().for_each(|handle| handle.peer_connection.retire());
            }
            wanted
        });
    }

    /// Sends a call to the node at `address`. Calls of one `spread` keep their order.
    pub(crate) fn call(&self, address: &Arc<str>, spread: u64, mut call: Call, mut sent_call: Box<dyn SentCall>) {
        if call.request.len() > PAYLOAD_SIZE_MAX {
            return sent_call.end(End::refused(too_large(call.request.len())));
        }
        let peer_connections = self.0.system.thread_count().clamp(1, CONNECTIONS_PER_PEER_MAX) as u64;
        let index = usize::try_from(spread % peer_connections).unwrap_or(0);
        // A connection may end just now; then another is made for this call.
        for _ in 0..2 {
            match self.peer_connection(address, index).peer_connection.push(call, sent_call) {
                None => return,
                Some(back) => (call, sent_call) = back,
            }
        }
        sent_call.end(End::Unreached);
    }

    /// The connection number `index` to a peer; a new one if there is none.
    fn peer_connection(&self, address: &Arc<str>, index: usize) -> Handle {
        let there = |peer_connections: &PeerConnections| {
            peer_connections[index].clone().filter(|handle| !handle.peer_connection.is_closed())
        };
        let peers = self.0.peers.read().unwrap_or_else(PoisonError::into_inner);
        if let Some(handle) = peers.get(address).and_then(there) {
            return handle;
        }
        drop(peers);
        let mut peers = self.0.peers.write().unwrap_or_else(PoisonError::into_inner);
        let peer_connections = peers.entry(Arc::clone(address)).or_default();
        if let Some(handle) = there(peer_connections) {
            return handle;
        }
        let handle = self.connect(address, index);
        peer_connections[index] = Some(handle.clone());
        handle
    }

    fn connect(&self, address: &Arc<str>, index: usize) -> Handle {
        let (peer_connection, words) = PeerConnection::new();
        let (packets, waiting) = mpsc::channel(PACKETS_WAITING_MAX);
        let handle = Handle { peer_connection: Arc::clone(&peer_connection), packets };
        let greeting = Greeting {
            cluster_id: self.0.identity.cluster_id.clone(),
            from: self.0.identity.address.to_string(),
            to: address.to_string(),
        };
        // Ends the calls wherever the task ends, and also when there is none because the system stops.
        let closing = Closing(Arc::clone(&peer_connection));
        let (inner, address) = (Arc::clone(&self.0), Arc::clone(address));
        self.0.system.spawn_task(Placement::Thread(index), format!("connection to {address}"), move || async move {
            let closing = closing;
            let outbound = Outbound { peer_connection, greeting: Some(greeting), words };
            if let Err(trouble) = talk(&*inner.transport, &address, outbound, waiting).await {
                trouble.log(&address);
                // First, so that the calls find a view that knows.
                if let Some(inlet) = inner.inlet.get() {
                    inlet.broken(&address);
                }
            }
            drop(closing);
        });
        handle
    }
}

/// The refusal of a request or an answer that does not fit into a message.
fn too_large(bytes: usize) -> ServiceError {
    let text = format!("{bytes} bytes are too many for the way between two nodes: {PAYLOAD_SIZE_MAX} at most");
    ServiceError::exhausted(ResourceExhaustedCause::Unspecified, ResourceExhaustedScope::System, text)
}

impl GossipWire for Peers {
    fn send(&self, to: &Arc<str>, packet: Bytes) {
        // Waiting for room would not make it fresher.
        let _ = self.peer_connection(to, 0).packets.try_send(packet);
    }
}

struct Closing(Arc<PeerConnection>);

impl Drop for Closing {
    fn drop(&mut self) {
        self.0.close(None);
    }
}

/// Makes a connection and carries what is said over it, until it ends.
async fn talk(
    transport: &dyn Transport,
    address: &str,
    outbound: Outbound,
    packets: mpsc::Receiver<Bytes>,
) -> Result<(), PeerError> {
    let unreachable = |why: &dyn fmt::Display| PeerError::Unreachable(why.to_string());
    let (peer_connection, greeting) =
        (Arc::clone(&outbound.peer_connection), outbound.greeting.clone().unwrap_or_default());
    let connecting = async {
        let connection = transport.connect(address).await.map_err(|error| unreachable(&error))?;
        let endpoint = Endpoint::from_static("http://peer")
            .http2_keep_alive_interval(PING_INTERVAL)
            .keep_alive_timeout(PING_TIMEOUT)
            .keep_alive_while_idle(true)
            // The library would forget the few streams by the machine's own clock, which no simulation sets.
            .http2_reset_stream_duration(Duration::MAX)
            .initial_stream_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW);
        let channel = endpoint.connect_with_connector(Once(Some(connection))).await;
        let client = PeerClient::new(channel.map_err(|error| unreachable(&error))?);
        let mut client = client.max_decoding_message_size(MESSAGE_SIZE_MAX);
        let answers = client.call(outbound).await.map_err(|status| trouble(&status))?;
        Ok((client, answers))
    };
    let connected = timeout(CONNECT_TIMEOUT, Box::pin(connecting)).await;
    let (client, answers) = connected.map_err(|_| unreachable(&"it does not answer"))??;
    peer_connection.open();
    let packets = ReceiverStream::new(packets).map(move |packet| {
        let Greeting { cluster_id, from, .. } = greeting.clone();
        GossipPacket { cluster_id, from, packet }
    });
    let as_stream = answers.metadata().contains_key(GOSSIP_STREAM);
    let mut answers = answers.into_inner();
    let mut gossip = pin!(gossip(client, packets, as_stream).fuse());
    loop {
        tokio::select! {
            biased;
            // Seldom, and nobody hears of a node that cannot gossip for all its calls.
            () = &mut gossip => {}
            heard = answers.message() => match heard {
                Ok(Some(message)) => peer_connection.hear(message),
                Ok(None) => return Ok(()),
                Err(status) => return Err(PeerError::InvariantViolation(status.to_string())),
            },
        }
    }
}

/// Sends packets of gossip. One that is not taken is lost, as packets may be.
async fn gossip(
    mut client: PeerClient<Channel>,
    packets: impl Stream<Item = GossipPacket> + Send + 'static,
    as_stream: bool,
) {
    if as_stream {
        let _ = client.gossip_stream(packets).await;
        return;
    }
    let one_by_one = packets.for_each_concurrent(PACKETS_WAITING_MAX, |packet| {
        let mut client = client.clone();
        async move {
            let _ = client.gossip(packet).await;
        }
    });
    one_by_one.await;
}

/// What it means that a greeting was not taken.
fn trouble(status: &Status) -> PeerError {
    match status.code() {
        Code::FailedPrecondition => PeerError::Stranger(status.message().to_owned()),
        _ => PeerError::Unreachable(status.to_string()),
    }
}

/// Gives the one connection that is there. When it has ended, so has the lane.
struct Once(Option<Connection>);

impl Service<Uri> for Once {
    type Response = TokioIo<Connection>;
    type Error = io::Error;
    type Future = std::future::Ready<io::Result<TokioIo<Connection>>>;

    fn poll_ready(&mut self, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _address: Uri) -> Self::Future {
        std::future::ready(self.0.take().map(TokioIo::new).ok_or_else(|| io::ErrorKind::NotConnected.into()))
    }
}
