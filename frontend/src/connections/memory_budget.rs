//! The memory budget for requests. It bounds their total size; their number is bounded elsewhere.

use std::{
    pin::Pin,
    sync::{Arc, Mutex},
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use perdure_kernel::ServiceError;
use perdure_proto::api::enums::{ResourceExhaustedCause, ResourceExhaustedScope};
use perdure_runtime::{PermitMany, Permits, lock};
use tonic::{Status, codegen::StdError};

use crate::{REQUEST_SIZE_MAX, status};

/// Messages up to this size are not counted: there are many, and together they are small.
const SMALL: usize = 16 * 1024;

/// Length of the gRPC message prefix: the compression flag and the message length.
const PREFIX: usize = 5;

/// A call's share of the budget, held until its response is sent.
#[derive(Debug)]
pub(crate) struct Reservation {
    memory_budget: Permits,
    permits: Mutex<Vec<PermitMany>>,
}

impl Reservation {
    pub(super) fn new(memory_budget: Permits) -> Arc<Self> {
        Arc::new(Self { memory_budget, permits: Mutex::default() })
    }

    pub(crate) fn take(&self, bytes: usize) -> Result<(), Status> {
        // An oversized request is rejected by the size limit instead.
        if bytes <= SMALL || bytes > REQUEST_SIZE_MAX {
            return Ok(());
        }
        let permit = self.memory_budget.try_acquire_many(bytes).ok_or_else(too_many_requests)?;
        lock(&self.permits).push(permit);
        Ok(())
    }
}

fn too_many_requests() -> Status {
    let error = ServiceError::exhausted(
        ResourceExhaustedCause::SystemOverloaded,
        ResourceExhaustedScope::System,
        "the memory budget for in-flight requests on this host is exhausted; try again later",
    );
    status::to_status(error, usize::MAX)
}

/// A request body that reserves budget for its message before reading it, and for the decompressed message before
/// decompressing it.
pub(super) struct Metered {
    body: Incoming,
    held: Arc<Reservation>,
    message: MessageProgress,
}

impl Metered {
    pub(super) fn new(body: Incoming, held: Arc<Reservation>) -> Self {
        Self { body, held, message: MessageProgress::default() }
    }
}

impl Body for Metered {
    type Data = Bytes;
    type Error = StdError;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, StdError>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
        if let Some(Ok(frame)) = &frame
            && let Some(data) = frame.data_ref()
        {
            for bytes in self.message.read(data).into_iter().flatten() {
                if let Err(status) = self.held.take(bytes) {
                    return Poll::Ready(Some(Err(status.into())));
                }
            }
        }
        Poll::Ready(frame.map(|frame| frame.map_err(Into::into)))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// Tracks how much of a call's single message has arrived.
#[derive(Debug, Default)]
struct MessageProgress {
    prefix: [u8; PREFIX],
    /// The last four bytes: gzip ends with the uncompressed size.
    tail: [u8; 4],
    seen: usize,
}

impl MessageProgress {
    /// Consumes data, and returns the sizes that it revealed: the message's, and the uncompressed one.
    fn read(&mut self, data: &[u8]) -> [Option<usize>; 2] {
        let before = self.seen;
        for (slot, byte) in self.prefix.iter_mut().skip(before).zip(data) {
            *slot = *byte;
        }
        let last = &data[data.len().saturating_sub(4)..];
        self.tail.rotate_left(last.len());
        self.tail[4 - last.len()..].copy_from_slice(last);
        self.seen += data.len();
        if self.seen < PREFIX {
            return [None, None];
        }
        let [packed, length @ ..] = self.prefix;
        let length = u32::from_be_bytes(length) as usize;
        let end = PREFIX + length;
        let complete = before < end && end <= self.seen;
        [
            (before < PREFIX).then_some(length),
            (packed == 1 && complete && length >= 4).then(|| u32::from_le_bytes(self.tail) as usize),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_known_however_the_data_is_cut() {
        let mut plain = vec![0, 0, 0, 0, 7];
        plain.extend(*b"message");
        let mut packed = vec![1, 0, 0, 0, 7];
        packed.extend([9, 9, 9, 0x40, 0x42, 0x0f, 0]);
        for (bytes, expected) in [(plain, vec![7]), (packed, vec![7, 1_000_000])] {
            for size in 1..=bytes.len() {
                let mut message = MessageProgress::default();
                let found: Vec<usize> = bytes.chunks(size).flat_map(|data| message.read(data)).flatten().collect();
                assert_eq!(found, expected, "in pieces of {size}");
            }
        }
    }

    #[test]
    fn small_messages_use_no_budget() {
        let memory_budget = Permits::new("test", SMALL + 1);
        let held = Reservation::new(memory_budget.clone());
        held.take(SMALL).unwrap_or_else(|_| panic!("refused"));
        assert_eq!(memory_budget.in_use(), 0);
        held.take(SMALL + 1).unwrap_or_else(|_| panic!("refused"));
        assert_eq!(held.take(SMALL + 1).map_err(|status| status.code()), Err(tonic::Code::ResourceExhausted));
        drop(held);
        assert_eq!(memory_budget.in_use(), 0);
    }
}
