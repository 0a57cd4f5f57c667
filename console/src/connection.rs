//! Serves one HTTP/1.1 connection from a browser.

use std::{convert::Infallible, net::SocketAddr, pin::pin, time::Duration};

use http::{Request, Response};
use hyper::{body::Incoming, server::conn::http1::Builder, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use perdure_frontend::InProcessChannel;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::{Console, reply::ResponseBody, route};

/// Maximum size of the request line and headers in bytes: enough for a filter and a token.
const HEAD_SIZE_MAX: usize = 128 * 1024;

/// Timeout for an idle connection, and for reading a request's headers.
const HEADERS_WAIT: Duration = Duration::from_secs(30);

/// The listener that accepted a connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ListenerContext {
    /// The local address.
    pub(crate) address: SocketAddr,
    /// Whether it uses TLS.
    pub(crate) secure: bool,
}

/// Serves a connection until the browser closes it or `stopping` resolves. A request in flight is still answered.
pub(crate) async fn serve<I>(
    io: I,
    console: &Console,
    channel: InProcessChannel,
    acceptor: ListenerContext,
    stopping: impl Future<Output = ()>,
) where
    I: AsyncRead + AsyncWrite + Unpin + 'static,
{
    let service = service_fn(|request: Request<Incoming>| {
        let channel = channel.clone();
        async move { Ok::<Response<ResponseBody>, Infallible>(route::answer(console, channel, acceptor, request).await) }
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
        // Browsers routinely drop connections.
        tracing::debug!(%error, "console connection closed with an error");
    }
}
