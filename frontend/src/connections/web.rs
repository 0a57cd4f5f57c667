//! Serves one HTTP API connection, over HTTP/1.1 or HTTP/2.

use std::{convert::Infallible, pin::pin, sync::Arc};

use http::Request;
use hyper::{body::Incoming, service::service_fn};
use hyper_util::{
    rt::{TokioExecutor, TokioIo, TokioTimer},
    server::conn::auto::Builder,
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::timeout,
};

use super::{
    connection::{ConnectionCalls, ConnectionContext, HEADERS_SIZE_MAX, InFlight},
    drain::ConnectionGuard,
    flushes::Unflushed,
    memory_budget::Reservation,
    tracked_body::TrackedBody,
};
use crate::{
    ConnectionSettings,
    access::RemoteClient,
    http::{HttpApi, RequestContext},
};

/// Maximum requests in flight per connection. A client that needs more opens another connection.
const STREAMS_MAX: u32 = 1000;

/// Serves a connection until the client closes it or it is drained, as [`super::serve`] does for gRPC.
pub(crate) async fn serve<I>(
    io: I,
    (api, served): (HttpApi, ConnectionContext),
    settings: ConnectionSettings,
    number: u64,
    (peer, connection_guard): (RemoteClient, ConnectionGuard),
) where
    I: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let _connection_guard = connection_guard;
    let ConnectionContext { routes, memory_budget, leaving, access: _ } = served;
    let (peer, calls) = (Arc::new(peer), Arc::new(ConnectionCalls::new()));
    let service = {
        let calls = Arc::clone(&calls);
        service_fn(move |request: Request<Incoming>| {
            let (api, in_flight, held) =
                (api.clone(), InFlight::begin(&calls), Reservation::new(memory_budget.clone()));
            let request_context =
                RequestContext { services: routes.clone(), held: Arc::clone(&held), peer: Arc::clone(&peer) };
            async move {
                let response = api.answer(request, request_context).await;
                Ok::<_, Infallible>(TrackedBody::new(response, in_flight, held, Unflushed::default()))
            }
        })
    };
    let builder = builder(&settings);
    let mut connection = pin!(builder.serve_connection(TokioIo::new(io), service));
    tokio::select! {
        biased;
        result = connection.as_mut() => return ended(result),
        () = calls.should_drain(&settings, number, &leaving) => {}
    }
    connection.as_mut().graceful_shutdown();
    match timeout(settings.age_grace, connection).await {
        Ok(result) => ended(result),
        Err(_elapsed) => tracing::debug!("HTTP connection closed: calls outlasted the grace period"),
    }
}

fn builder(settings: &ConnectionSettings) -> Builder<TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new());
    builder.http1().timer(TokioTimer::new()).header_read_timeout(settings.idle_max);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(STREAMS_MAX)
        .max_header_list_size(HEADERS_SIZE_MAX)
        .keep_alive_interval(settings.ping_interval)
        .keep_alive_timeout(settings.ping_timeout);
    builder
}

fn ended<E: std::fmt::Display>(result: Result<(), E>) {
    if let Err(error) = result {
        // Clients routinely drop connections.
        tracing::debug!(%error, "HTTP connection ended");
    }
}
