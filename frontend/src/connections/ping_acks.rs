//! Protects the calls that a client starts while its connection is being drained.
//!
//! Draining begins with GOAWAY and a ping, and the ping's ack determines the last accepted stream. gRPC's C core writes
//! the ack ahead of calls that it has already started. `h2` then treats the WINDOW_UPDATE after such a call as a
//! protocol error, and closes the connection with all its other calls. This module delays the ack briefly, so those
//! calls arrive first.

use std::{
    future::Future,
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::{Sleep, sleep},
};

/// How long the ack is delayed: enough for the frames written with it to arrive.
const HELD_FOR: Duration = Duration::from_millis(50);

/// What a client sends before its first frame.
const PREFACE: usize = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".len();

/// Length, type, flags and stream of a frame.
const HEAD: usize = 9;
const PING: u8 = 6;
const ACK: u8 = 1;
const PING_FRAME: usize = HEAD + 8;

/// Wraps a connection to filter its incoming frames.
pub(super) struct PingAckFilter<I> {
    io: I,
    parting: Arc<AtomicBool>,
    /// Bytes until the next frame header.
    rest: usize,
    /// The received part of a split frame header.
    head: Vec<u8>,
    /// Delayed ping acks, and the timer that releases them.
    held: Option<(Vec<u8>, Pin<Box<Sleep>>)>,
}

impl<I> PingAckFilter<I> {
    /// Delays nothing until `parting` is set.
    pub(super) fn new(io: I, parting: Arc<AtomicBool>) -> Self {
        Self { io, parting, rest: PREFACE, head: Vec::with_capacity(HEAD), held: None }
    }

    fn is_between_frames(&self) -> bool {
        self.rest == 0 && self.head.is_empty()
    }

    /// Scans the frames in `bytes` and removes ping acks. Returns the remaining length.
    fn strip_ping_acks(&mut self, bytes: &mut [u8]) -> usize {
        let (mut at, mut end) = (0, bytes.len());
        while at < end {
            if self.rest > 0 {
                let passed = self.rest.min(end - at);
                self.rest -= passed;
                at += passed;
                continue;
            }
            let whole = self.head.is_empty();
            let taken = (HEAD - self.head.len()).min(end - at);
            self.head.extend_from_slice(&bytes[at..at + taken]);
            let [a, b, c, kind, flags, ..] = *self.head.as_slice() else { break };
            if self.head.len() < HEAD {
                break;
            }
            self.head.clear();
            // An ack split across reads is not delayed: it did not arrive together with calls.
            let hold = whole && kind == PING && flags & ACK != 0 && self.parting.load(Ordering::Relaxed);
            if hold && end - at >= PING_FRAME {
                let (held, _) = self.held.get_or_insert_with(|| (Vec::new(), Box::pin(sleep(HELD_FOR))));
                held.extend_from_slice(&bytes[at..at + PING_FRAME]);
                bytes.copy_within(at + PING_FRAME..end, at);
                end -= PING_FRAME;
            } else {
                self.rest = usize::from(a) << 16 | usize::from(b) << 8 | usize::from(c);
                at += taken;
            }
        }
        end
    }
}

impl<I: AsyncRead + Unpin> AsyncRead for PingAckFilter<I> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = &mut *self;
        loop {
            if this.is_between_frames()
                && let Some((held, until)) = &mut this.held
                && until.as_mut().poll(cx).is_ready()
            {
                let passed = held.len().min(buffer.remaining());
                buffer.put_slice(&held[..passed]);
                held.drain(..passed);
                if held.is_empty() {
                    this.held = None;
                }
                return Poll::Ready(Ok(()));
            }
            let before = buffer.filled().len();
            ready!(Pin::new(&mut this.io).poll_read(cx, buffer))?;
            if buffer.filled().len() == before {
                return Poll::Ready(Ok(()));
            }
            let left = this.strip_ping_acks(&mut buffer.filled_mut()[before..]);
            buffer.set_filled(before + left);
            // An empty read would be taken for EOF.
            if left > 0 {
                return Poll::Ready(Ok(()));
            }
        }
    }
}

impl<I: AsyncWrite + Unpin> AsyncWrite for PingAckFilter<I> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
        let length = u8::try_from(payload.len()).unwrap();
        [&[0, 0, length, kind, flags, 0, 0, 0, 1], payload].concat()
    }

    /// The output for these pieces, each delivered by a separate read.
    async fn passed(parting: bool, pieces: &[&[u8]]) -> Vec<u8> {
        let (mut client, server) = duplex(1024);
        let mut server = PingAckFilter::new(server, Arc::new(AtomicBool::new(parting)));
        let reading = async {
            let mut all = Vec::new();
            let mut part = [0; 1024];
            loop {
                match server.read(&mut part).await.unwrap() {
                    0 => return all,
                    count => all.extend_from_slice(&part[..count]),
                }
            }
        };
        let writing = async {
            for piece in pieces {
                client.write_all(piece).await.unwrap();
                tokio::task::yield_now().await;
            }
            sleep(HELD_FOR * 2).await;
            drop(client);
        };
        tokio::join!(reading, writing).0
    }

    #[tokio::test(start_paused = true)]
    async fn calls_that_were_begun_come_before_the_answer() {
        let preface = [0; PREFACE];
        let (answer, call, window) = (frame(PING, ACK, &[7; 8]), frame(1, 4, &[1; 20]), frame(8, 0, &[0, 0, 1, 0]));
        let sent = [preface.as_slice(), &window, &answer, &call, &window].concat();
        let expected = [preface.as_slice(), &window, &call, &window, &answer].concat();
        assert_eq!(passed(true, &[&sent]).await, expected);
        assert_eq!(passed(false, &[&sent]).await, sent);
        // A lone ack, and frames split at any length.
        let alone = [preface.as_slice(), &answer].concat();
        assert_eq!(passed(true, &[&preface, &answer]).await, alone);
        for length in 1..sent.len() {
            let pieces: Vec<&[u8]> = sent.chunks(length).collect();
            let got = passed(true, &pieces).await;
            assert!(got == expected || got == sent, "{length}: {got:?}");
        }
    }
}
