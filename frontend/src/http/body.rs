//! HTTP request and response bodies.

use std::{
    future::poll_fn,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use bytes::{Bytes, BytesMut};
use hyper::body::{Body, Frame, Incoming, SizeHint};
use tokio::time::timeout;
use tonic::{Code, Status};

use crate::{REQUEST_SIZE_MAX, connections::Reservation};

/// How long a client may take to send its request.
const WAIT: Duration = Duration::from_secs(60);

/// Reads a request body. Reserves memory budget for its declared length, or else for the maximum request size.
pub(super) async fn read(body: Incoming, held: &Reservation) -> Result<Bytes, Status> {
    let length = body.size_hint().exact().map_or(REQUEST_SIZE_MAX, |length| length.try_into().unwrap_or(usize::MAX));
    if length > REQUEST_SIZE_MAX {
        return Err(too_large());
    }
    held.take(length)?;
    let reading = timeout(WAIT, all(body)).await;
    reading.unwrap_or_else(|_elapsed| Err(Status::invalid_argument("the request took too long to arrive")))
}

async fn all(mut body: Incoming) -> Result<Bytes, Status> {
    let mut read = BytesMut::new();
    while let Some(frame) = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {
        let frame =
            frame.map_err(|error| Status::invalid_argument(format!("the request body was interrupted: {error}")))?;
        if let Some(data) = frame.data_ref() {
            if read.len() + data.len() > REQUEST_SIZE_MAX {
                return Err(too_large());
            }
            read.extend_from_slice(data);
        }
    }
    Ok(read.freeze())
}

/// Uses Temporal's error text.
fn too_large() -> Status {
    Status::new(Code::InvalidArgument, "http: request body too large")
}

/// A fully buffered body.
pub(super) struct BufferedBody(Option<Bytes>);

impl BufferedBody {
    pub(super) fn new(bytes: impl Into<Bytes>) -> Self {
        Self(Some(bytes.into()).filter(|bytes: &Bytes| !bytes.is_empty()))
    }
}

impl Body for BufferedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, _cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        Poll::Ready(self.0.take().map(|bytes| Ok(Frame::data(bytes))))
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.0.as_ref().map_or(0, |bytes| bytes.len() as u64))
    }
}
