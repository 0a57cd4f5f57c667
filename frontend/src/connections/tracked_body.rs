//! Tracks responses while they are sent.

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

use super::{connection::InFlight, flushes::Unflushed, memory_budget::Reservation};

/// A response body. Its call counts as in flight until it is dropped.
pub(crate) struct TrackedBody {
    body: tonic::body::Body,
    /// If the body is dropped unsent, dropping this reports the response as lost.
    delivery: Option<Delivery>,
    /// The last frame of a response that needs delivery confirmation.
    trailers: Option<Frame<Bytes>>,
    unflushed: Unflushed,
    _in_flight: InFlight,
    _held: Arc<Reservation>,
}

/// A response extension that carries its `Delivery`.
#[derive(Clone)]
struct DeliveryTracker(Arc<Mutex<Option<Delivery>>>);

/// Attaches `delivery` to a response, to be notified if the response cannot be sent.
pub(crate) fn hand_over<R>(response: &mut tonic::Response<R>, delivery: Delivery) {
    if delivery.matters() {
        response.extensions_mut().insert(DeliveryTracker(Arc::new(Mutex::new(Some(delivery)))));
    }
}

/// Confirms delivery of a response that is not sent as gRPC.
pub(crate) fn arrived(extensions: &mut Extensions) {
    let tracker = extensions.remove::<DeliveryTracker>();
    if let Some(delivery) = tracker.and_then(|tracker| lock(&tracker.0).take()) {
        delivery.arrived();
    }
}

impl TrackedBody {
    pub(super) fn new(
        mut response: Response<tonic::body::Body>,
        in_flight: InFlight,
        held: Arc<Reservation>,
        unflushed: Unflushed,
    ) -> Response<Self> {
        let tracker = response.extensions_mut().remove::<DeliveryTracker>();
        let delivery = tracker.and_then(|tracker| lock(&tracker.0).take());
        response.map(|body| Self { body, delivery, trailers: None, unflushed, _in_flight: in_flight, _held: held })
    }
}

impl Body for TrackedBody {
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
                // Trailers are also polled after a broken connection has discarded the buffered data. A second poll
                // shows that the stream is still open.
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
