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

/// Calls that one connection may have under way; more are refused.
const CALLS_MAX: usize = 100_000;

/// Bytes of requests that may wait to be written; more are refused.
const WAITING_BYTES_MAX: usize = 256 * 1024 * 1024;

/// A call on its way to another node.
pub(crate) trait SentCall: Send {
    /// It has come to an end.
    fn end(self: Box<Self>, end: End);

    /// Has `told` called when nobody waits for the answer any more; at once if that is so.
    fn on_abandoned(&self, told: Box<dyn FnOnce() + Send>);
}

/// How a [`SentCall`] ends.
#[derive(Debug)]
pub(crate) enum End {
    /// The owner has answered. It may want to hear whether the answer arrived.
    Answered(ServiceResult<Bytes>, Delivery),
    /// Nothing was done: the peer is not the owner, or cannot take calls now. With the owner that it knows.
    NotTaken(Option<Arc<str>>),
    /// Nothing was done: the peer was not reached.
    Unreached,
    /// The connection broke after the call was sent: it may have been carried out.
    Unknown,
}

impl End {
    /// This node refuses the call itself.
    pub(super) fn refused(error: ServiceError) -> Self {
        Self::Answered(Err(error), Delivery::careless())
    }
}

/// What the owner is told about a call that it has.
pub(super) enum ControlMessage {
    /// Nobody waits for its answer any more.
    Cancel(u64),
    /// What became of its answer.
    Arrival(u64, DeliveryOutcome),
}

/// A connection as those see it who call over it.
pub(super) struct PeerConnection {
    state: Mutex<State>,
    /// What is to be said beside the calls, at most two words for each. A channel, since whoever gives up holds
    /// locks of his own.
    words: mpsc::UnboundedSender<ControlMessage>,
}

struct State {
    phase: Phase,
    /// The peer has left the view: the connection ends with its last call and its last delivery report.
    retired: bool,
    /// Id of the last call that was accepted here, and of the last one that was written.
    last: u64,
    written: u64,
    waiting: VecDeque<Call>,
    waiting_bytes: usize,
    sent_calls: BTreeMap<u64, Box<dyn SentCall>>,
    /// Answers whose delivery the peer has not been told of yet. If the connection ended, it would send them to other workers.
    unreported: usize,
    writer: Option<Waker>,
}

#[derive(Clone, Copy, PartialEq)]
enum Phase {
    Connecting,
    Open,
    Closed,
}

impl PeerConnection {
    /// A lane whose connection is still to be made, and what is to be written to it beside the calls.
    pub(super) fn new() -> (Arc<Self>, mpsc::UnboundedReceiver<ControlMessage>) {
        let (words, said) = mpsc::unbounded_channel();
        let state = State {
            phase: Phase::Connecting,
            retired: false,
            last: 0,
            written: 0,
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            sent_calls: BTreeMap::new(),
            unreported: 0,
            writer: None,
        };
        (Arc::new(Self { state: Mutex::new(state), words }), said)
    }

    pub(super) fn is_closed(&self) -> bool {
        lock(&self.state).phase == Phase::Closed
    }

    /// Takes a call in. Gives it back when the connection has ended.
    pub(super) fn push(&self, mut call: Call, sent_call: Box<dyn SentCall>) -> Option<(Call, Box<dyn SentCall>)> {
        let mut state = lock(&self.state);
        if state.phase == Phase::Closed {
            return Some((call, sent_call));
        }
        if state.sent_calls.len() >= CALLS_MAX || state.waiting_bytes + call.request.len() > WAITING_BYTES_MAX {
            drop(state);
            sent_call.end(End::refused(ServiceError::exhausted(
                ResourceExhaustedCause::SystemOverloaded,
                ResourceExhaustedScope::System,
                "too many calls to another node are under way; try again later",
            )));
            return None;
        }
        state.last += 1;
        let id = state.last;
        let words = self.words.clone();
        sent_call.on_abandoned(Box::new(move || {
            // Without a connection there is nobody to tell.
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

    /// The peer has taken the greeting: calls may go.
    pub(super) fn open(&self) {
        self.change(|state| {
            if state.phase == Phase::Connecting {
                state.phase = Phase::Open;
            }
        });
    }

    /// Lets the connection end with its last call.
    pub(super) fn retire(&self) {
        self.change(|state| state.retired = true);
    }

    /// Takes what the peer said.
    pub(super) fn hear(&self, message: FromOwner) {
        match message.message {
            Some(from_owner::Message::Answer(Answer { id, outcome, must_arrive })) => {
                // Dropped where nobody waits for the answer any more.
                let delivery = if must_arrive { self.delivery(id) } else { Delivery::careless() };
                let sent_call = self.change(|state| {
                    state.unreported += usize::from(must_arrive);
                    state.sent_calls.remove(&id)
                });
                if let Some(sent_call) = sent_call {
                    sent_call.end(end_of(outcome, delivery));
                }
            }
            Some(from_owner::Message::Leaving(taken)) => self.close(Some(taken)),
            // A later release says something that need not be understood.
            None => {}
        }
    }

    /// Lets the owner know what becomes of an answer. Without the connection it takes the answer for lost.
    fn delivery(&self, id: u64) -> Delivery {
        let words = self.words.clone();
        Delivery::telling(move |delivery_outcome| {
            let _ = words.send(ControlMessage::Arrival(id, delivery_outcome));
        })
    }

    /// Ends every call. Those that were written may have been carried out, unless the peer said how far it has
    /// taken them.
    pub(super) fn close(&self, taken: Option<u64>) {
        let (sent_calls, written) = self.change(|state| {
            state.phase = Phase::Closed;
            state.waiting.clear();
            (std::mem::take(&mut state.sent_calls), state.written)
        });
        let taken = taken.unwrap_or(written);
        // In the order in which they came, so that they are made again in that order.
        for (id, sent_call) in sent_calls {
            sent_call.end(if id > taken { End::Unreached } else { End::Unknown });
        }
    }

    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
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
        if state.phase == Phase::Open {
            while let Some(call) = state.waiting.pop_front() {
                state.waiting_bytes -= call.request.len();
                // Those that were given up meanwhile are not sent at all.
                if state.sent_calls.contains_key(&call.id) {
                    state.written = call.id;
                    return Poll::Ready(Some(call));
                }
            }
        }
        if state.phase == Phase::Closed || (state.retired && state.sent_calls.is_empty() && state.unreported == 0) {
            state.phase = Phase::Closed;
            return Poll::Ready(None);
        }
        state.writer = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Forgets a call. Says whether the peer must hear of it.
    fn cancel(&self, id: u64) -> bool {
        let mut state = lock(&self.state);
        let (sent_call, written) = (state.sent_calls.remove(&id), id <= state.written);
        drop(state);
        sent_call.is_some() && written
    }
}

fn end_of(outcome: Option<Outcome>, delivery: Delivery) -> End {
    match outcome {
        Some(Outcome::Done(answer)) => End::Answered(Ok(answer), delivery),
        Some(Outcome::Refused(refused)) => End::Answered(Err(refusal::from_wire(refused)), delivery),
        Some(Outcome::NotTaken(not_taken)) => {
            End::NotTaken((!not_taken.owner.is_empty()).then(|| not_taken.owner.into()))
        }
        None => End::refused(ServiceError::internal("the owner gave an answer of a later release")),
    }
}

/// What is written to a connection.
pub(super) struct Outbound {
    pub(super) peer_connection: Arc<PeerConnection>,
    /// Said first.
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
