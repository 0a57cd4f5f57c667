//! The server side of calls from other nodes.

use std::{
    collections::BTreeMap,
    future::Future,
    pin::Pin,
    sync::{Arc, LazyLock, OnceLock},
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use futures::{
    FutureExt, Stream, StreamExt,
    future::{AbortHandle, Abortable},
    stream::FuturesUnordered,
};
use perdure_execution::archetype::Registry;
use perdure_kernel::{Archetype, Namespace, NamespaceId, ServiceError, ServiceResult, ShardId};
use perdure_membership::Member;
use perdure_proto::{
    api::enums::{NamespaceState, ResourceExhaustedCause, ResourceExhaustedScope},
    peer::{
        Answer, Arrival, Call, FromCaller, FromOwner, GossipPacket, GossipTaken, Greeting, NodeFacts, NotTaken,
        answer::Outcome, call::To, from_caller, from_owner,
    },
    perdure::peer::v1::peer_server,
};
use perdure_runtime::{Delivery, Permit, Placement};
use prost::Message;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming, metadata::MetadataValue, transport::Server};

use super::{
    CONNECTION_WINDOW, GOSSIP_STREAM, Identity, MESSAGE_SIZE_MAX, PAYLOAD_SIZE_MAX, PING_INTERVAL, PING_TIMEOUT, Peers,
    STREAM_WINDOW, too_large,
};
use crate::{
    Address, Addressed, Caller, HistoryDirectory, MatchingCall, MatchingDirectory, NamespaceCall, NamespaceDirectory,
    NamespaceSource, Route, Trace, WorkersCall,
    transport::{Accepted, Incoming},
    wire::{Calls, Codec, address, refusal},
};

/// Maximum accepted connections queued for one thread.
const CONNECTIONS_WAITING_MAX: usize = 64;

/// Maximum responses per connection that await a delivery report. Further responses are assumed to be delivered.
const ARRIVALS_AWAITED_MAX: usize = 100_000;

/// The local handlers of calls from other nodes.
pub struct LocalHandlers {
    /// Shards of this node; `None` when it does not run history.
    pub history: Option<Arc<dyn HistoryDirectory>>,
    /// Task queues of this node; `None` when it does not run matching.
    pub matching: Option<Arc<dyn MatchingDirectory>>,
    /// Settings of namespaces.
    pub namespaces: Arc<dyn NamespaceSource>,
    /// Namespace owners of this node; `None` when it owns no namespaces.
    pub changes: Option<Arc<dyn NamespaceDirectory>>,
    /// The archetypes other than workflow.
    pub archetypes: Arc<Registry>,
    /// Describes this node.
    pub facts: Arc<dyn Fn() -> NodeFacts + Send + Sync>,
}

/// Accepts connections, and serves each on one of the system's threads.
pub(super) fn start(peers: &Peers, owners: &Arc<OnceLock<LocalHandlers>>) {
    let (system, transport) = (&peers.0.system, Arc::clone(&peers.0.transport));
    let mut threads = Vec::with_capacity(system.thread_count());
    for thread in 0..system.thread_count() {
        let (connections, accepted) = mpsc::channel::<Accepted>(CONNECTIONS_WAITING_MAX);
        threads.push(connections);
        let (peers, owners) = (peers.clone(), Arc::clone(owners));
        system.spawn_task(Placement::Thread(thread), format!("peers {thread}"), move || async move {
            serve(peers, accepted).await;
            drop(owners);
        });
    }
    let stopping = system.stopping();
    system.spawn_task(Placement::Thread(0), "peers' listener", move || async move {
        match transport.listen() {
            Ok(incoming) => tokio::select! {
                biased;
                () = accept(incoming, threads) => {}
                () = stopping => {}
            },
            Err(error) => tracing::error!(%error, "cannot listen for other nodes"),
        }
    });
}

async fn serve(peers: Peers, accepted: mpsc::Receiver<Accepted>) {
    let stopping = peers.0.system.stopping();
    let service = peer_server::PeerServer::new(peers).max_decoding_message_size(MESSAGE_SIZE_MAX);
    let served = Server::builder()
        .http2_keepalive_interval(Some(PING_INTERVAL))
        .http2_keepalive_timeout(Some(PING_TIMEOUT))
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .add_service(service)
        .serve_with_incoming_shutdown(ReceiverStream::new(accepted).map(|open| open()), stopping);
    if let Err(error) = served.await {
        tracing::error!(%error, "the server for other nodes failed");
    }
}

fn check_cluster(identity: &Identity, cluster_id: &str, from: &str) -> Result<(), Status> {
    if cluster_id == identity.cluster_id {
        return Ok(());
    }
    // Do not reveal this cluster's id: without mutual TLS it is the only thing that keeps other nodes out.
    Err(Status::failed_precondition(format!("{from} is in cluster {cluster_id}, {} is in another", identity.address)))
}

/// Distributes connections to the threads round-robin.
async fn accept(mut incoming: Box<dyn Incoming>, threads: Vec<mpsc::Sender<Accepted>>) {
    for thread in threads.iter().cycle() {
        let connection = loop {
            match incoming.accept().await {
                Ok(connection) => break connection,
                Err(error) => tracing::warn!(%error, "failed to accept a connection from another node"),
            }
        };
        if thread.send(connection).await.is_err() {
            return;
        }
    }
}

#[tonic::async_trait]
impl peer_server::Peer for Peers {
    type CallStream = Pin<Box<dyn Stream<Item = Result<FromOwner, Status>> + Send>>;

    async fn call(&self, request: Request<Streaming<FromCaller>>) -> Result<Response<Self::CallStream>, Status> {
        let mut calls = request.into_inner();
        let Some(FromCaller { message: Some(from_caller::Message::Greeting(greeting)) }) = calls.message().await?
        else {
            return Err(Status::invalid_argument("the first message must be a greeting"));
        };
        let Greeting { cluster_id, from, to } = greeting;
        check_cluster(&self.0.identity, &cluster_id, &from)?;
        let address = &self.0.identity.address;
        if to != **address {
            return Err(Status::failed_precondition(format!("{from} dialled {to} but reached {address}")));
        }
        tracing::debug!(peer = from, "another node has connected");
        let mut answers: Response<Self::CallStream> = Response::new(Box::pin(ResponseStream {
            stopping: Box::pin(self.0.system.stopping()),
            node: self.clone(),
            calls,
            in_flight: FuturesUnordered::new(),
            cancels: BTreeMap::new(),
            awaited: BTreeMap::new(),
            taken: 0,
            left: false,
        }));
        answers.metadata_mut().insert(GOSSIP_STREAM, MetadataValue::from_static("1"));
        Ok(answers)
    }

    async fn gossip(&self, request: Request<GossipPacket>) -> Result<Response<GossipTaken>, Status> {
        self.take_packet(request.into_inner())?;
        Ok(Response::new(GossipTaken {}))
    }

    async fn gossip_stream(&self, request: Request<Streaming<GossipPacket>>) -> Result<Response<GossipTaken>, Status> {
        let (mut packets, stopping) = (request.into_inner(), self.0.system.stopping());
        let received = async {
            while let Some(packet) = packets.message().await? {
                self.take_packet(packet)?;
            }
            Ok(())
        };
        tokio::select! {
            biased;
            ended = received => ended.map(|()| Response::new(GossipTaken {})),
            () = stopping => Ok(Response::new(GossipTaken {})),
        }
    }
}

type ResponseFuture = Pin<Box<dyn Future<Output = (Answer, Delivery)> + Send>>;

/// The response stream of one connection. It applies backpressure: calls are read only as fast as responses are sent.
struct ResponseStream {
    node: Peers,
    calls: Streaming<FromCaller>,
    in_flight: FuturesUnordered<Abortable<ResponseFuture>>,
    /// Abort handles of the calls in flight, by call id.
    cancels: BTreeMap<u64, AbortHandle>,
    /// Responses that await a delivery report. They count as lost if the connection closes.
    awaited: BTreeMap<u64, Delivery>,
    /// Id of the last call accepted.
    taken: u64,
    stopping: Pin<Box<dyn Future<Output = ()> + Send>>,
    /// True once the caller has been told that no more calls are accepted.
    left: bool,
}

impl ResponseStream {
    fn handle_message(&mut self, message: FromCaller) {
        match message.message {
            Some(from_caller::Message::Call(call)) => {
                let id = call.id;
                self.taken = id;
                let node = self.node.clone();
                let answering: ResponseFuture = Box::pin(async move {
                    let (outcome, delivery) = node.answer(call).await;
                    (Answer { id, outcome: Some(outcome), must_arrive: delivery.matters() }, delivery)
                });
                let (cancel, registration) = AbortHandle::new_pair();
                self.cancels.insert(id, cancel);
                self.in_flight.push(Abortable::new(answering, registration));
            }
            // Dropping the response future notifies the owner of the cancellation.
            Some(from_caller::Message::Cancel(id)) => {
                if let Some(cancel) = self.cancels.remove(&id) {
                    cancel.abort();
                }
                self.awaited.remove(&id);
            }
            Some(from_caller::Message::Arrival(Arrival { id, lost })) => {
                if let Some(delivery) = self.awaited.remove(&id).filter(|_| !lost) {
                    delivery.arrived();
                }
            }
            Some(from_caller::Message::Greeting(_)) | None => {}
        }
    }
}

impl Stream for ResponseStream {
    type Item = Result<FromOwner, Status>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let say = |message| Poll::Ready(Some(Ok(FromOwner { message: Some(message) })));
        loop {
            match self.in_flight.poll_next_unpin(cx) {
                Poll::Ready(Some(Ok((answer, delivery)))) => {
                    self.cancels.remove(&answer.id);
                    if !answer.must_arrive || self.awaited.len() >= ARRIVALS_AWAITED_MAX {
                        delivery.arrived();
                    } else {
                        self.awaited.insert(answer.id, delivery);
                    }
                    return say(from_owner::Message::Answer(answer));
                }
                Poll::Ready(Some(Err(_cancelled))) => continue,
                Poll::Ready(None) | Poll::Pending => {}
            }
            if self.left {
                return Poll::Ready(None);
            }
            if self.in_flight.is_empty() && self.awaited.is_empty() && self.stopping.poll_unpin(cx).is_ready() {
                self.left = true;
                return say(from_owner::Message::Leaving(self.taken));
            }
            match self.calls.poll_next_unpin(cx) {
                Poll::Ready(Some(Ok(message))) => self.handle_message(message),
                // The calling node is gone, so no response can be delivered.
                Poll::Ready(Some(Err(_)) | None) => return Poll::Ready(None),
                Poll::Pending => return Poll::Pending,
            }
        }
    }
}

/// Placeholder namespace for cluster-level calls.
static NO_NAMESPACE: LazyLock<Arc<Namespace>> = LazyLock::new(|| {
    let namespace = Namespace::new(NamespaceId::from(""), "");
    Arc::new(Namespace { state: NamespaceState::Unspecified, ..namespace })
});

/// The result of a call that did not fail.
enum CallSuccess {
    Answered(Bytes, Delivery),
    /// The call had no effect. Holds the owner, if known.
    NotTaken(Option<Arc<Member>>),
}

/// A received call that has not been routed yet.
struct IncomingCall {
    number: u32,
    request: Bytes,
    caller: Caller,
    permit: Permit,
    codec: Codec,
}

impl Peers {
    fn take_packet(&self, packet: GossipPacket) -> Result<(), Status> {
        let GossipPacket { cluster_id, from, packet } = packet;
        check_cluster(&self.0.identity, &cluster_id, &from)?;
        if let Some(gossip_events) = self.0.gossip_events.get() {
            gossip_events.packet(packet);
        }
        Ok(())
    }

    /// This node's description of itself; `None` until it has started.
    pub(crate) fn own_facts(&self) -> Option<NodeFacts> {
        self.0.owners.upgrade()?.get().map(|owners| (owners.facts)())
    }

    async fn answer(&self, call: Call) -> (Outcome, Delivery) {
        let outcome = match self.execute(call).await {
            Ok(CallSuccess::Answered(answer, delivery)) if answer.len() <= PAYLOAD_SIZE_MAX => {
                return (Outcome::Done(answer), delivery);
            }
            Ok(CallSuccess::Answered(answer, _lost)) => Outcome::Refused(refusal::to_wire(too_large(answer.len()))),
            Ok(CallSuccess::NotTaken(owner)) => {
                let owner = owner.map(|owner| owner.address.to_string()).unwrap_or_default();
                Outcome::NotTaken(NotTaken { owner })
            }
            Err(error) => Outcome::Refused(refusal::to_wire(error)),
        };
        (outcome, Delivery::untracked())
    }

    async fn execute(&self, call: Call) -> ServiceResult<CallSuccess> {
        let Call { to, number, request, namespace_id, namespace_version, time_left, client_name, trace, .. } = call;
        // A starting node receives calls before it can handle them.
        let owners = self.0.owners.upgrade();
        let Some(owners) = owners.as_deref().and_then(OnceLock::get) else { return Ok(CallSuccess::NotTaken(None)) };
        let permit = self.0.permits.try_acquire().ok_or_else(too_many_calls)?;
        let namespace = owners.namespace(namespace_id, namespace_version).await?;
        let now = self.0.system.clock().now();
        let deadline = time_left.map(|left| now + Duration::from_nanos(left));
        let caller = Caller { namespace, deadline, client_name: client_name.into(), trace: Trace::from_wire(trace) };
        let codec = Codec { archetypes: Arc::clone(&owners.archetypes), archetype: Archetype::WORKFLOW, now };
        let mut asked = IncomingCall { number, request, caller, permit, codec };
        let LocalHandlers { history, matching, .. } = owners;
        match to {
            Some(To::Execution(execution)) => {
                let address = address::execution(execution)?;
                asked.codec.archetype = address.key.archetype;
                let route = history.as_ref().map_or(Route::Nowhere, |history| {
                    let shard = history.shard_map().shard_of(&address.key);
                    history.shard(shard)
                });
                hand_over(route, asked, |call| Addressed { address, call }).await
            }
            Some(To::Shard(shard)) => {
                let address = Address::workflow(&asked.caller.namespace.id, "", "");
                let route = history.as_ref().map_or(Route::Nowhere, |history| history.shard(ShardId(shard)));
                hand_over(route, asked, |call| Addressed { address, call }).await
            }
            Some(To::Queue(queue)) => {
                let queue = address::queue(Some(queue))?;
                let route = matching.as_ref().map_or(Route::Nowhere, |matching| matching.queue(&queue));
                hand_over(route, asked, |call: MatchingCall| call).await
            }
            Some(To::Workers(namespace_id)) => {
                let namespace_id = NamespaceId(namespace_id.into());
                let route = matching.as_ref().map_or(Route::Nowhere, |matching| matching.workers(&namespace_id));
                hand_over(route, asked, |call: WorkersCall| call).await
            }
            Some(To::Namespace(name)) => {
                let route = owners.changes.as_ref().map_or(Route::Nowhere, |changes| changes.owner(&name));
                hand_over(route, asked, |call: NamespaceCall| call).await
            }
            Some(To::Facts(_)) => {
                Ok(CallSuccess::Answered((owners.facts)().encode_to_vec().into(), Delivery::untracked()))
            }
            // The namespace was refreshed above.
            Some(To::NamespaceChanged(_)) => Ok(CallSuccess::Answered(Bytes::new(), Delivery::untracked())),
            None => Err(ServiceError::unimplemented("The call's target requires a later release")),
        }
    }
}

impl LocalHandlers {
    /// This node's snapshot of a namespace, reloaded if it is older than the caller's.
    async fn namespace(&self, id: String, version: i64) -> ServiceResult<Arc<Namespace>> {
        if id.is_empty() {
            return Ok(Arc::clone(&NO_NAMESPACE));
        }
        let (id, namespaces) = (NamespaceId(id.into()), &self.namespaces);
        match namespaces.by_id(&id).filter(|known| known.version >= version) {
            Some(known) => Ok(known),
            None => namespaces.refreshed(&id, version).await,
        }
    }
}

/// Delivers a call to its local owner and waits for the response, or returns the remote owner.
async fn hand_over<S, M>(route: Route<M>, asked: IncomingCall, wrap: impl FnOnce(S) -> M) -> ServiceResult<CallSuccess>
where
    S: Calls,
    M: Send + 'static,
{
    let owner = match route {
        Route::Here(owner) => owner,
        Route::There(owner) => return Ok(CallSuccess::NotTaken(Some(owner))),
        Route::Nowhere => return Ok(CallSuccess::NotTaken(None)),
    };
    let IncomingCall { number, request, caller, permit, codec } = asked;
    let (call, answer) = S::unpack(number, request, caller, Some(permit), codec)?;
    match owner.tell(wrap(call)) {
        Ok(()) => {
            let (answer, delivery) = answer.await;
            answer.map(|answer| CallSuccess::Answered(answer, delivery))
        }
        // The owner is restarting or has just stopped. The calling node retries.
        Err(_gone) => Ok(CallSuccess::NotTaken(None)),
    }
}

fn too_many_calls() -> ServiceError {
    ServiceError::exhausted(
        ResourceExhaustedCause::ConcurrentLimit,
        ResourceExhaustedScope::System,
        "too many calls from other nodes are in flight on this host; try again later",
    )
}
