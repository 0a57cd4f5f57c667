//! The transport between nodes: byte streams over TCP or in memory.

mod memory;
mod tcp;

use std::{
    fmt, io,
    pin::Pin,
    task::{Context, Poll},
};

use async_trait::async_trait;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tonic::transport::server::Connected;

pub use memory::{Network, Passage};
pub use tcp::{NodeTls, Tcp};

/// Connects to other nodes and accepts their connections.
#[async_trait]
pub trait Transport: Send + Sync + 'static {
    /// Connects to a node at its internal address, `host:port`.
    ///
    /// # Errors
    ///
    /// The connection is refused or the node is unreachable.
    async fn connect(&self, address: &str) -> io::Result<Connection>;

    /// Starts listening. Called once, on the thread that accepts connections.
    ///
    /// # Errors
    ///
    /// The socket is unusable.
    fn listen(&self) -> io::Result<Box<dyn Incoming>>;
}

/// Incoming connections.
#[async_trait]
pub trait Incoming: Send {
    /// Accepts the next connection.
    ///
    /// # Errors
    ///
    /// This connection could not be accepted. Later ones may succeed.
    async fn accept(&mut self) -> io::Result<Accepted>;
}

/// A connection that was accepted and is opened on the thread that serves it.
pub type Accepted = Box<dyn FnOnce() -> io::Result<Connection> + Send>;

/// A bidirectional byte stream.
pub struct Connection(Box<dyn Io>);

trait Io: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Io for T {}

impl Connection {
    /// Wraps any bidirectional byte stream.
    pub fn new(io: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> Self {
        Self(Box::new(io))
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Connection")
    }
}

impl Connected for Connection {
    type ConnectInfo = ();

    fn connect_info(&self) {}
}

impl AsyncRead for Connection {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }
}
