//! Tracks responses that need delivery confirmation, from their last frame until the socket is flushed.

use std::{
    io::{self, IoSlice},
    pin::Pin,
    sync::{Arc, Mutex},
    task::{Context, Poll, ready},
};

use perdure_runtime::{Delivery, lock};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A connection's responses whose last frame is queued. The next flush confirms them; if the connection closes first,
/// they count as lost. Bounded by the connection's calls.
#[derive(Clone, Default)]
pub(super) struct Unflushed(Arc<Mutex<Vec<Delivery>>>);

impl Unflushed {
    pub(super) fn push(&self, delivery: Delivery) {
        lock(&self.0).push(delivery);
    }

    fn flushed(&self) {
        let arrived = std::mem::take(&mut *lock(&self.0));
        arrived.into_iter().for_each(Delivery::arrived);
    }
}

/// Wraps a connection to observe its flushes.
pub(super) struct Flushes<I> {
    io: I,
    unflushed: Unflushed,
}

impl<I> Flushes<I> {
    pub(super) fn new(io: I, unflushed: Unflushed) -> Self {
        Self { io, unflushed }
    }
}

impl<I: AsyncRead + Unpin> AsyncRead for Flushes<I> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_read(cx, buffer)
    }
}

impl<I: AsyncWrite + Unpin> AsyncWrite for Flushes<I> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.io).poll_flush(cx))?;
        self.unflushed.flushed();
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}
