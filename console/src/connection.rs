//! One browser's connection: HTTP/1.1, from its first request to its end.

use std::{convert::Infallible, net::SocketAddr, pin::pin, time::Duration};

use http::{Request, Response};
use hyper::{body::Incoming, server::conn::http1::Builder, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use perdure_frontend::InProcessChannel;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::{Console, reply::Body, route};

/// Bytes of a request's line and headers: room for a filter and a token.
const HEAD_SIZE_MAX: usize = 128 * 1024;

/// How long a connection may be without a request, and how long a request's headers may take.
const HEADERS_WAIT: Duration = Duration::from_secs(30);

/// Where browsers come in.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Acceptor {
    /// The address that is listened on.
    pub(crate) address: SocketAddr,
    /// Whether there is TLS.
    pub(crate) secure: bool,
}

/// Serves a connection until its browser goes or `stopping` resolves; what is under way then is answered.
pub(crate) async fn serve<I>(
    io: I,
    console: &Console,
    within: InProcessChannel,
    acceptor: Acceptor,
    stopping: impl Future<Output = ()>,
) where
    I: AsyncRead + AsyncWrite + Unpin + 'static,
{
    let service = service_fn(|request: Request<Incoming>| {
        let within = within.clone();
        async move { Ok::<Response<Body>, Infallible>(route::answer(console, within, acceptor, request).await) }
    });
    let mut builder = Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(HEADERS_WAIT).max_buf_size(HEAD_SIZE_MAX);
    let mut connection = pin!(builder.serve_connection(TokioIo::new(io), service));
    let result = tokio::select! {
        biased;
        result = connection.as_mut() => result,
        () = stopping => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = result {
        // Browsers vanish every day.
        tracing::debug!(%error, "a browser's connection ended");
    }
}
