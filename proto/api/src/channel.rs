//! gRPC channels over connections that the caller opens, so that TLS and simulated networks need nothing from tonic.
//! An endpoint's URI is always `http://`, and only supplies the `:authority`.

use std::{
    future::{Ready, ready},
    io,
    task::{Context, Poll},
};

use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::{
    codegen::http::Uri,
    transport::{Channel, Endpoint, Error},
};
use tower::{Service, service_fn};

/// A channel that calls `dial` on first use, and again whenever its connection has broken.
pub fn lazy<Dial, Dialing, Io>(endpoint: &Endpoint, mut dial: Dial) -> Channel
where
    Dial: FnMut() -> Dialing + Send + 'static,
    Dialing: Future<Output = io::Result<Io>> + Send + 'static,
    Io: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    endpoint.connect_with_connector_lazy(service_fn(move |_: Uri| {
        let dialing = dial();
        async move { dialing.await.map(TokioIo::new) }
    }))
}

/// A channel over one open connection. It never reconnects.
///
/// # Errors
///
/// The HTTP/2 handshake fails.
pub async fn over<Io>(endpoint: &Endpoint, connection: Io) -> Result<Channel, Error>
where
    Io: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    endpoint.connect_with_connector(Once(Some(connection))).await
}

/// A connector that yields one connection.
struct Once<Io>(Option<Io>);

impl<Io> Service<Uri> for Once<Io> {
    type Response = TokioIo<Io>;
    type Error = io::Error;
    type Future = Ready<io::Result<TokioIo<Io>>>;

    fn poll_ready(&mut self, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _address: Uri) -> Self::Future {
        ready(self.0.take().map(TokioIo::new).ok_or_else(|| io::ErrorKind::NotConnected.into()))
    }
}
