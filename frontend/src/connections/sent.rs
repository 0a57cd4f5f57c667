//! Answers on their way out.

use std::{
    pin::Pin,
    sync::{Arc, Mutex},
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use http::{Extensions, Response};
use hyper::body::{Body, Frame, SizeHint};
use perdure_runtime::{Delivery, lock};
use tonic::Status;

use super::{connection::InFlight, flushes::Unflushed, memory_budget::Held};

/// The body of an answer. While it lives, its call is under way.
pub(crate) struct Sent {
    body: tonic::body::Body,
    /// Dropped with the body when that has not been sent: the answer got lost.
    delivery: Option<Delivery>,
    /// The last frame of an answer that must arrive.
    trailers: Option<Frame<Bytes>>,
    unflushed: Unflushed,
    _in_flight: InFlight,
    _held: Arc<Held>,
}

/// Care for an answer, as an extension of the response.
#[derive(Clone)]
struct DeliveryTracker(Arc<Mutex<Option<Delivery>>>);

/// Has `delivery` hear of it when the response cannot be sent.
pub(crate) fn hand_over<R>(response: &mut tonic::Response<R>, delivery: Delivery) {
    if delivery.matters() {
        response.extensions_mut().insert(DeliveryTracker(Arc::new(Mutex::new(Some(delivery)))));
    }
}

/// Has whoever cares for an answer hear that it is sent. For answers that go another way than their gRPC response.
pub(crate) fn arrived(extensions: &mut Extensions) {
    let tracker = extensions.remove::<DeliveryTracker>();
    if let Some(delivery) = tracker.and_then(|tracker| lock(&tracker.0).take()) {
        delivery.arrived();
    }
}

impl Sent {
    pub(super) fn new(
        mut response: Response<tonic::body::Body>,
        in_flight: InFlight,
        held: Arc<Held>,
        unflushed: Unflushed,
    ) -> Response<Self> {
        let tracker = response.extensions_mut().remove::<DeliveryTracker>();
        let delivery = tracker.and_then(|tracker| lock(&tracker.0).take());
        response.map(|body| Self { body, delivery, trailers: None, unflushed, _in_flight: in_flight, _held: held })
    }
}

impl Body for Sent {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if let Some(trailers) = self.trailers.take() {
            if let Some(delivery) = self.delivery.take() {
                self.unflushed.push(delivery);
            }
            return Poll::Ready(Some(Ok(trailers)));
        }
        match ready!(Pin::new(&mut self.body).poll_frame(cx)) {
            Some(Ok(trailers)) if trailers.is_trailers() && self.delivery.is_some() => {
                // They are also asked for when the connection broke and threw away all data that waited. Whoever
                // asks a second time has seen that the stream still stands.
                self.trailers = Some(trailers);
                cx.waker().wake_by_ref();
                Poll::Pending
            }
            frame => Poll::Ready(frame),
        }
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
