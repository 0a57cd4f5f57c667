//! TCP, with TLS where the configuration asks for it.

use std::{
    io,
    net::{SocketAddr, TcpListener},
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use perdure_runtime::lock;
use perdure_tls::{ClientSide, Opening, Refusal, ServerSide, dial, reason, speaks_no_tls};
use tokio::{net::TcpStream, time::Instant};

use super::{Accepted, Connection, Incoming, Transport};

/// Delay before retrying after `accept` fails, for example for lack of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);

/// Minimum interval between warnings about failed TLS handshakes.
const REFUSALS_INTERVAL: Duration = Duration::from_secs(60);

/// TLS settings for connections between nodes.
#[derive(Clone, Debug, Default)]
pub struct NodeTls {
    /// For incoming connections.
    pub server: Option<Arc<ServerSide>>,
    /// For outgoing connections.
    pub client: Option<Arc<ClientSide>>,
    /// Fall back to plaintext for nodes that do not use TLS yet.
    pub plain_too: bool,
}

/// The TCP transport. Host names are resolved for every connection.
#[derive(Debug)]
pub struct Tcp {
    /// Held until `listen` takes it. The socket must close with the accept loop, so that connections to a stopping node
    /// are refused instead of hanging.
    listener: Mutex<Option<TcpListener>>,
    tls: NodeTls,
}

impl Tcp {
    /// Accepts connections from `listener`.
    pub fn new(listener: TcpListener, tls: NodeTls) -> Self {
        Self { listener: Mutex::new(Some(listener)), tls }
    }
}

#[async_trait]
impl Transport for Tcp {
    async fn connect(&self, address: &str) -> io::Result<Connection> {
        let stream = match dial(address, self.tls.client.as_deref()).await {
            Err(error) if self.tls.plain_too && speaks_no_tls(&error) => dial(address, None).await,
            stream => stream,
        };
        stream.map(Connection::new).map_err(|error| io::Error::new(error.kind(), reason(&error)))
    }

    fn listen(&self) -> io::Result<Box<dyn Incoming>> {
        let listener = lock(&self.listener).take().ok_or(io::ErrorKind::AddrInUse)?;
        listener.set_nonblocking(true)?;
        let listener = tokio::net::TcpListener::from_std(listener)?;
        Ok(Box::new(Listener { listener, tls: self.tls.server.clone(), last_logged: Arc::default() }))
    }
}

struct Listener {
    listener: tokio::net::TcpListener,
    tls: Option<Arc<ServerSide>>,
    last_logged: LastLogged,
}

/// When a failed handshake was last logged.
type LastLogged = Arc<Mutex<Option<Instant>>>;

#[async_trait]
impl Incoming for Listener {
    async fn accept(&mut self) -> io::Result<Accepted> {
        match self.listener.accept().await {
            Ok((stream, address)) => {
                let stream = stream.into_std()?;
                let (tls, last_logged) = (self.tls.clone(), Arc::clone(&self.last_logged));
                Ok(Box::new(move || {
                    stream.set_nodelay(true)?;
                    let stream = TcpStream::from_std(stream)?;
                    Ok(match tls {
                        Some(tls) => Connection::new(Opening::new(handshake(tls, stream, address, last_logged))),
                        None => Connection::new(stream),
                    })
                }))
            }
            Err(error) => {
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                Err(error)
            }
        }
    }
}

async fn handshake(
    tls: Arc<ServerSide>,
    stream: TcpStream,
    address: SocketAddr,
    last_logged: LastLogged,
) -> io::Result<perdure_tls::Stream> {
    tls.accept(stream).await.map(|secured| secured.io).map_err(|Refusal { reason, has_sent_data, .. }| {
        let mut last_logged = lock(&last_logged);
        if has_sent_data && last_logged.is_none_or(|at| at.elapsed() >= REFUSALS_INTERVAL) {
            *last_logged = Some(Instant::now());
            tracing::warn!(peer = %address.ip(), reason, "rejected a peer: not a cluster node, or TLS mismatch");
        }
        io::Error::new(io::ErrorKind::ConnectionAborted, reason)
    })
}
