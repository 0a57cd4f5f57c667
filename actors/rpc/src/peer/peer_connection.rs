//! One connection to a peer, and the calls that go over it.

use std::{
    collections::{BTreeMap, VecDeque},
    pin::Pin,
    sync::{Arc, Mutex},
    task::{Context, Poll, Waker},
};

use bytes::Bytes;
use futures::Stream;
use perdure_kernel::{ServiceError, ServiceResult};
use perdure_proto::{
    api::enums::{ResourceExhaustedCause, ResourceExhaustedScope},
    peer::{Answer, Arrival, Call, FromCaller, FromOwner, Greeting, answer::Outcome, from_caller, from_owner},
};
use perdure_runtime::{Delivery, DeliveryOutcome, lock};
use tokio::sync::mpsc;

use crate::wire::refusal;

/// Maximum calls in flight on one connection. Further calls are rejected.
const CALLS_MAX: usize = 100_000;

/// Maximum bytes of requests queued for writing. Further calls are rejected.
const WAITING_BYTES_MAX: usize = 256 * 1024 * 1024;

/// A call in flight to another node.
pub(crate) trait SentCall: Send {
    /// Completes the call.
    fn end(self: Box<Self>, end: CallEnd);

    /// Calls `callback` when the caller stops waiting for the response, or immediately if it already has.
    fn on_abandoned(&self, callback: Box<dyn FnOnce() + Send>);
}

/// How a [`SentCall`] ends.
#[derive(Debug)]
pub(crate) enum CallEnd {
    /// The owner responded. It may require a delivery report.
    Answered(ServiceResult<Bytes>, Delivery),
    /// No effect: the peer is not the owner or cannot accept calls now. Holds the owner that the peer knows, if any.
    NotTaken(Option<Arc<str>>),
    /// No effect: the peer was not reached.
    Unreached,
    /// The connection broke after the call was sent, so the call may have been applied.
    Unknown,
}

impl CallEnd {
    /// A rejection by the local node.
    pub(super) fn refused(error: ServiceError) -> Self {
        Self::Answered(Err(error), Delivery::untracked())
    }
}

/// A message to the owner about a call that it has received.
pub(super) enum ControlMessage {
    /// The caller no longer waits for the response.
    Cancel(u64),
    /// The delivery outcome of the response.
    Arrival(u64, DeliveryOutcome),
}

/// The client side of a connection.
pub(super) struct PeerConnection {
    state: Mutex<ConnectionState>,
    /// Control messages to send, at most two per call. This is a channel because cancellation happens while the caller
    /// holds its own locks.
    words: mpsc::UnboundedSender<ControlMessage>,
}

struct ConnectionState {
    phase: ConnectionPhase,
    /// The peer has left the view: the connection ends with its last call and its last delivery report.
    retired: bool,
    /// Ids of the last call queued and of the last call written.
    last: u64,
    written: u64,
    waiting: VecDeque<Call>,
    waiting_bytes: usize,
    sent_calls: BTreeMap<u64, Box<dyn SentCall>>,
    /// Responses whose delivery has not been reported to the peer. If the connection closed now, the peer would
    /// redeliver them to other workers.
    unreported: usize,
    writer: Option<Waker>,
}

#[derive(Clone, Copy, PartialEq)]
enum ConnectionPhase {
    Connecting,
    Open,
    Closed,
}

impl PeerConnection {
    /// Creates a connection in the connecting phase, and the receiver of its control messages.
    pub(super) fn new() -> (Arc<Self>, mpsc::UnboundedReceiver<ControlMessage>) {
        let (words, last_logged) = mpsc::unbounded_channel();
        let state = ConnectionState {
            phase: ConnectionPhase::Connecting,
            retired: false,
            last: 0,
            written: 0,
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            sent_calls: BTreeMap::new(),
            unreported: 0,
            writer: None,
        };
        (Arc::new(Self { state: Mutex::new(state), words }), last_logged)
    }

    pub(super) fn is_closed(&self) -> bool {
        lock(&self.state).phase == ConnectionPhase::Closed
    }

    /// Queues a call. Returns it if the connection is closed.
    pub(super) fn push(&self, mut call: Call, sent_call: Box<dyn SentCall>) -> Option<(Call, Box<dyn SentCall>)> {
        let mut state = lock(&self.state);
        if state.phase == ConnectionPhase::Closed {
            return Some((call, sent_call));
        }
        if state.sent_calls.len() >= CALLS_MAX || state.waiting_bytes + call.request.len() > WAITING_BYTES_MAX {
            drop(state);
            sent_call.end(CallEnd::refused(ServiceError::exhausted(
                ResourceExhaustedCause::SystemOverloaded,
                ResourceExhaustedScope::System,
                "too many calls to another node are in flight; try again later",
            )));
            return None;
        }
        state.last += 1;
        let id = state.last;
        let words = self.words.clone();
        sent_call.on_abandoned(Box::new(move || {
            // If the connection has closed, there is nothing to cancel.
            let _ = words.send(ControlMessage::Cancel(id));
        }));
        call.id = id;
        state.waiting_bytes += call.request.len();
        state.waiting.push_back(call);
        state.sent_calls.insert(id, sent_call);
        let writer = state.writer.take();
        drop(state);
        if let Some(writer) = writer {
            writer.wake();
        }
        None
    }

    /// The peer accepted the handshake, so calls may be written.
    pub(super) fn open(&self) {
        self.change(|state| {
            if state.phase == ConnectionPhase::Connecting {
                state.phase = ConnectionPhase::Open;
            }
        });
    }

    /// Closes the connection after its last call.
    pub(super) fn retire(&self) {
        self.change(|state| state.retired = true);
    }

    /// Handles a message from the peer.
    pub(super) fn handle_message(&self, message: FromOwner) {
        match message.message {
            Some(from_owner::Message::Answer(Answer { id, outcome, must_arrive })) => {
                // Dropped, and so reported as lost, if the caller no longer waits for the response.
                let delivery = if must_arrive { self.delivery(id) } else { Delivery::untracked() };
                let sent_call = self.change(|state| {
                    state.unreported += usize::from(must_arrive);
                    state.sent_calls.remove(&id)
                });
                if let Some(sent_call) = sent_call {
                    sent_call.end(end_of(outcome, delivery));
                }
            }
            Some(from_owner::Message::Leaving(taken)) => self.close(Some(taken)),
            // Ignore message types from later releases.
            None => {}
        }
    }

    /// Reports a response's delivery outcome to the owner. If the connection breaks, the owner assumes it was lost.
    fn delivery(&self, id: u64) -> Delivery {
        let words = self.words.clone();
        Delivery::with_callback(move |delivery_outcome| {
            let _ = words.send(ControlMessage::Arrival(id, delivery_outcome));
        })
    }

    /// Fails every pending call. A written call may have been applied, unless its id is above `taken`, the last id that
    /// the peer reported accepting.
    pub(super) fn close(&self, taken: Option<u64>) {
        let (sent_calls, written) = self.change(|state| {
            state.phase = ConnectionPhase::Closed;
            state.waiting.clear();
            (std::mem::take(&mut state.sent_calls), state.written)
        });
        let taken = taken.unwrap_or(written);
        // Fail them in submission order, so that they are retried in that order.
        for (id, sent_call) in sent_calls {
            sent_call.end(if id > taken { CallEnd::Unreached } else { CallEnd::Unknown });
        }
    }

    fn change<T>(&self, change: impl FnOnce(&mut ConnectionState) -> T) -> T {
        let mut state = lock(&self.state);
        let result = change(&mut state);
        let writer = state.writer.take();
        drop(state);
        if let Some(writer) = writer {
            writer.wake();
        }
        result
    }

    /// The next call to write; `None` when there will be none.
    fn poll_call(&self, cx: &Context<'_>) -> Poll<Option<Call>> {
        let mut state = lock(&self.state);
        if state.phase == ConnectionPhase::Open {
            while let Some(call) = state.waiting.pop_front() {
                state.waiting_bytes -= call.request.len();
                // Skip calls that were cancelled while queued.
                if state.sent_calls.contains_key(&call.id) {
                    state.written = call.id;
                    return Poll::Ready(Some(call));
                }
            }
        }
        if state.phase == ConnectionPhase::Closed
            || (state.retired && state.sent_calls.is_empty() && state.unreported == 0)
        {
            state.phase = ConnectionPhase::Closed;
            return Poll::Ready(None);
        }
        state.writer = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Removes a pending call. Returns true if the peer must be sent a cancellation.
    fn cancel(&self, id: u64) -> bool {
        let mut state = lock(&self.state);
        let (sent_call, written) = (state.sent_calls.remove(&id), id <= state.written);
        drop(state);
        sent_call.is_some() && written
    }
}

fn end_of(outcome: Option<Outcome>, delivery: Delivery) -> CallEnd {
    match outcome {
        Some(Outcome::Done(answer)) => CallEnd::Answered(Ok(answer), delivery),
        Some(Outcome::Refused(refused)) => CallEnd::Answered(Err(refusal::from_wire(refused)), delivery),
        Some(Outcome::NotTaken(not_taken)) => {
            CallEnd::NotTaken((!not_taken.owner.is_empty()).then(|| not_taken.owner.into()))
        }
        None => CallEnd::refused(ServiceError::internal("the owner's response requires a later release")),
    }
}

/// The outbound message stream of a connection.
pub(super) struct Outbound {
    pub(super) peer_connection: Arc<PeerConnection>,
    /// The handshake, sent first.
    pub(super) greeting: Option<Greeting>,
    pub(super) words: mpsc::UnboundedReceiver<ControlMessage>,
}

impl Stream for Outbound {
    type Item = FromCaller;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<FromCaller>> {
        let say = |message| Poll::Ready(Some(FromCaller { message: Some(message) }));
        if let Some(greeting) = self.greeting.take() {
            return say(from_caller::Message::Greeting(greeting));
        }
        while let Poll::Ready(Some(word)) = self.words.poll_recv(cx) {
            match word {
                ControlMessage::Cancel(id) if self.peer_connection.cancel(id) => {
                    return say(from_caller::Message::Cancel(id));
                }
                ControlMessage::Cancel(_) => {}
                ControlMessage::Arrival(id, delivery_outcome) => {
                    lock(&self.peer_connection.state).unreported -= 1;
                    return say(from_caller::Message::Arrival(Arrival {
                        id,
                        lost: delivery_outcome == DeliveryOutcome::Lost,
                    }));
                }
            }
        }
        self.peer_connection
            .poll_call(cx)
            .map(|call| call.map(|call| FromCaller { message: Some(from_caller::Message::Call(call)) }))
    }
}
