//! Connections to the other nodes of the cluster, and the protocol on them.
//!
//! A node keeps a few HTTP/2 connections to each peer that it calls. Each connection has one stream that multiplexes
//! calls and responses. This is cheaper than a stream per call, and the sender always knows whether a call was written.
//! Gossip shares the connection, outside that stream.

mod peer_connection;
mod serve;

use std::{
    collections::BTreeMap,
    fmt,
    pin::pin,
    sync::{Arc, OnceLock, PoisonError, RwLock, Weak},
    time::Duration,
};

use bytes::Bytes;
use futures::{FutureExt, Stream, StreamExt};
use perdure_kernel::ServiceError;
use perdure_proto::{
    api::{
        channel,
        enums::{ResourceExhaustedCause, ResourceExhaustedScope},
    },
    peer::{Call, GossipPacket, Greeting},
    perdure::peer::v1::peer_client::PeerClient,
};
use perdure_runtime::{ActorSystem, Permits, Placement};
use tokio::{sync::mpsc, time::timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{
    Code, Status,
    transport::{Channel, Endpoint},
};

pub(crate) use self::peer_connection::{CallEnd, SentCall};
use self::peer_connection::{Outbound, PeerConnection};
pub use self::serve::LocalHandlers;
use crate::{GossipEvents, GossipWire, transport::Transport};

/// Maximum connections to one peer. Calls to the same target use the same connection, which preserves their order.
const CONNECTIONS_PER_PEER_MAX: usize = 4;

/// Timeout for establishing a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Keepalive ping interval and timeout. An unresponsive peer is detected within their sum.
const PING_INTERVAL: Duration = Duration::from_secs(1);
const PING_TIMEOUT: Duration = Duration::from_secs(3);

/// Maximum bytes of one request or response, far above the frontend's limits.
const PAYLOAD_SIZE_MAX: usize = 256 * 1024 * 1024;

/// Maximum bytes of one message: a request or response plus its envelope.
const MESSAGE_SIZE_MAX: usize = PAYLOAD_SIZE_MAX + 1024 * 1024;

/// HTTP/2 flow control windows in bytes, per stream and per connection.
const STREAM_WINDOW: u32 = 8 * 1024 * 1024;
const CONNECTION_WINDOW: u32 = 16 * 1024 * 1024;

/// Maximum gossip packets queued for a connection. Further packets are dropped, which gossip tolerates.
const PACKETS_WAITING_MAX: usize = 64;

/// Metadata key in the response to `Call` that advertises support for streamed gossip.
const GOSSIP_STREAM: &str = "perdure-gossip-stream";

/// Maximum calls in flight on this node from all other nodes. Further calls are rejected.
const CALLS_MAX: usize = 400_000;

/// Why communication with a peer failed.
#[derive(Debug)]
enum PeerError {
    /// No connection could be made.
    Unreachable(String),
    /// The connection broke.
    Broken(String),
    /// The wrong node answered: it belongs to another cluster or has another address.
    Stranger(String),
}

impl PeerError {
    fn log(&self, peer: &str) {
        match self {
            // Unreachable nodes are normal. Gossip detects failures and logs its conclusion.
            Self::Unreachable(why) => tracing::debug!(peer, why, "another node cannot be reached"),
            Self::Broken(why) => tracing::debug!(peer, why, "the connection to another node broke"),
            Self::Stranger(why) => tracing::warn!(peer, why, "a different node responded at a peer's address"),
        }
    }
}

/// The identity that a node presents to its peers.
#[derive(Clone, Debug)]
pub struct Identity {
    /// The cluster id. Nodes of other clusters are rejected.
    pub cluster_id: String,
    /// This node's internal address, `host:port`, as advertised in its member record.
    pub address: Arc<str>,
}

/// The connection pool for other nodes. Cheap to clone; clones share the connections.
#[derive(Clone)]
pub struct Peers(Arc<PeersInner>);

struct PeersInner {
    system: ActorSystem,
    identity: Identity,
    transport: Arc<dyn Transport>,
    peers: RwLock<BTreeMap<Arc<str>, PeerConnections>>,
    /// Receives gossip, once set.
    gossip_events: OnceLock<Arc<dyn GossipEvents>>,
    /// Handle incoming calls, once set. They refer back to this struct, so the server tasks hold the strong reference.
    owners: Weak<OnceLock<LocalHandlers>>,
    /// Admission control for calls from other nodes.
    permits: Permits,
}

type PeerConnections = [Option<ConnectionHandle>; CONNECTIONS_PER_PEER_MAX];

/// A connection that is open or being established.
#[derive(Clone)]
struct ConnectionHandle {
    peer_connection: Arc<PeerConnection>,
    packets: mpsc::Sender<Bytes>,
}

impl fmt::Debug for Peers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Peers of {}", self.0.identity.address)
    }
}

impl Peers {
    /// Starts accepting connections from other nodes. Serves them until the system stops and their calls are answered.
    /// Outbound connections are opened lazily.
    pub fn start(system: &ActorSystem, identity: Identity, transport: Arc<dyn Transport>) -> Self {
        let owners = Arc::default();
        let peers = Self(Arc::new(PeersInner {
            system: system.clone(),
            identity,
            transport,
            peers: RwLock::default(),
            gossip_events: OnceLock::new(),
            owners: Arc::downgrade(&owners),
            permits: Permits::new("calls from other nodes", CALLS_MAX),
        }));
        serve::start(&peers, &owners);
        peers
    }

    /// Routes gossip packets and connection failures to `gossip_events`. Earlier packets are lost. Only the first call has an
    /// effect.
    pub fn give_gossip_to(&self, gossip_events: Arc<dyn GossipEvents>) {
        let _ = self.0.gossip_events.set(gossip_events);
    }

    /// Routes incoming calls to `owners`. Earlier callers were told to retry. Only the first call has an effect.
    pub fn set_owners(&self, owners: LocalHandlers) {
        if let Some(place) = self.0.owners.upgrade() {
            let _ = place.set(owners);
        }
    }

    /// This node's internal address.
    pub fn me(&self) -> &Arc<str> {
        &self.0.identity.address
    }

    /// Drops the peers that `wanted` rejects. Their connections close after the last call in flight.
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

    /// Sends a call to the node at `address`. Calls with the same `spread` keep their order.
    pub(crate) fn call(&self, address: &Arc<str>, spread: u64, mut call: Call, mut sent_call: Box<dyn SentCall>) {
        if call.request.len() > PAYLOAD_SIZE_MAX {
            return sent_call.end(CallEnd::refused(too_large(call.request.len())));
        }
        let peer_connections = self.0.system.thread_count().clamp(1, CONNECTIONS_PER_PEER_MAX) as u64;
        let index = usize::try_from(spread % peer_connections).unwrap_or(0);
        // The connection may close concurrently. In that case a new one is opened for this call.
        for _ in 0..2 {
            match self.peer_connection(address, index).peer_connection.push(call, sent_call) {
                None => return,
                Some(back) => (call, sent_call) = back,
            }
        }
        sent_call.end(CallEnd::Unreached);
    }

    /// Returns connection number `index` to a peer, opening it if necessary.
    fn peer_connection(&self, address: &Arc<str>, index: usize) -> ConnectionHandle {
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

    fn connect(&self, address: &Arc<str>, index: usize) -> ConnectionHandle {
        let (peer_connection, words) = PeerConnection::new();
        let (packets, waiting) = mpsc::channel(PACKETS_WAITING_MAX);
        let handle = ConnectionHandle { peer_connection: Arc::clone(&peer_connection), packets };
        let greeting = Greeting {
            cluster_id: self.0.identity.cluster_id.clone(),
            from: self.0.identity.address.to_string(),
            to: address.to_string(),
        };
        // Fails the pending calls however the task ends, even if it never starts because the system is stopping.
        let closing = CloseOnDrop(Arc::clone(&peer_connection));
        let (inner, address) = (Arc::clone(&self.0), Arc::clone(address));
        self.0.system.spawn_task(Placement::Thread(index), format!("connection to {address}"), move || async move {
            let closing = closing;
            let outbound = Outbound { peer_connection, greeting: Some(greeting), words };
            if let Err(handshake_error) = run_connection(&*inner.transport, &address, outbound, waiting).await {
                handshake_error.log(&address);
                // Notify gossip before failing the calls, so that their retries see an updated view.
                if let Some(gossip_events) = inner.gossip_events.get() {
                    gossip_events.connection_lost(&address);
                }
            }
            drop(closing);
        });
        handle
    }
}

/// The error for a request or response that does not fit into a message.
fn too_large(bytes: usize) -> ServiceError {
    let text = format!("a message of {bytes} bytes exceeds the limit of {PAYLOAD_SIZE_MAX} bytes between nodes");
    ServiceError::exhausted(ResourceExhaustedCause::Unspecified, ResourceExhaustedScope::System, text)
}

impl GossipWire for Peers {
    fn send(&self, to: &Arc<str>, packet: Bytes) {
        // Drop the packet if the queue is full: it would only go stale while waiting.
        let _ = self.peer_connection(to, 0).packets.try_send(packet);
    }
}

struct CloseOnDrop(Arc<PeerConnection>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.close(None);
    }
}

/// Opens a connection and drives its traffic until it closes.
async fn run_connection(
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
            // The library expires the few reset streams by the system clock, which simulations do not control.
            .http2_reset_stream_duration(Duration::MAX)
            .initial_stream_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW);
        let channel = channel::over(&endpoint, connection).await;
        let client = PeerClient::new(channel.map_err(|error| unreachable(&error))?);
        let mut client = client.max_decoding_message_size(MESSAGE_SIZE_MAX);
        let answers = client.call(outbound).await.map_err(|status| handshake_error(&status))?;
        Ok((client, answers))
    };
    let connected = timeout(CONNECT_TIMEOUT, Box::pin(connecting)).await;
    let (client, answers) = connected.map_err(|_| unreachable(&"it is not responding"))??;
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
            // Poll gossip first. It is infrequent, and a node whose calls starve it would appear dead.
            () = &mut gossip => {}
            received = answers.message() => match received {
                Ok(Some(message)) => peer_connection.handle_message(message),
                Ok(None) => return Ok(()),
                Err(status) => return Err(PeerError::Broken(status.to_string())),
            },
        }
    }
}

/// Sends gossip packets. A rejected packet is dropped, which gossip tolerates.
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

/// Classifies the error of a failed handshake.
fn handshake_error(status: &Status) -> PeerError {
    match status.code() {
        Code::FailedPrecondition => PeerError::Stranger(status.message().to_owned()),
        _ => PeerError::Unreachable(status.to_string()),
    }
}
