//! Serves one gRPC connection.

use std::{
    convert::Infallible,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering},
    },
    time::Duration,
};

use http::{Request, Response};
use hyper::{body::Incoming, server::conn::http2::Builder, service::service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use perdure_runtime::Permits;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::{Instant, sleep, sleep_until, timeout},
};
use tonic::{Status, service::Routes};
use tower::Service;

use super::{
    drain::{ConnectionGuard, Drain},
    flushes::{Flushes, Unflushed},
    memory_budget::{Metered, Reservation},
    ping_acks::PingAckFilter,
    tracked_body::TrackedBody,
};
use crate::{
    ConnectionSettings,
    access::{AccessControl, RemoteClient},
    call, oversize,
};

/// Streams that one connection may have open. SDKs put hundreds of polls on one.
const STREAMS_MAX: u32 = 100_000;

/// Maximum size of a request's headers in bytes. An identity provider's token alone can be 100 kB.
pub(super) const HEADERS_SIZE_MAX: u32 = 1024 * 1024;

/// Maximum streams that a client may reset before they are accepted. Legitimate clients cancel many calls at once, and
/// closing the connection would fail their other calls.
const CANCELLED_UNSEEN_MAX: usize = 10_000;

/// Maximum streams that the server may reset for client errors over a connection's lifetime, such as data that arrives
/// after the response.
const REFUSED_MAX: usize = 100_000;

/// A connection without a call is not drained before this age, because its client is about to make one.
const FIRST_CALL_WAIT: Duration = Duration::from_millis(250);

/// State shared by all connections.
#[derive(Clone)]
pub(crate) struct ConnectionContext {
    pub(crate) routes: Routes,
    /// Bytes of requests that may be in memory at a time.
    pub(crate) memory_budget: Permits,
    pub(crate) leaving: Drain,
    pub(crate) access: Arc<AccessControl>,
}

/// Serves a connection until the client closes it or it is drained. Draining sends GOAWAY and answers the calls in
/// flight. `number` seeds the jitter, so connections opened together do not close together.
pub(crate) async fn serve<I>(
    io: I,
    served: ConnectionContext,
    settings: ConnectionSettings,
    number: u64,
    (peer, connection_guard): (RemoteClient, ConnectionGuard),
) where
    I: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let _connection_guard = connection_guard;
    let ConnectionContext { routes, memory_budget, leaving, access } = served;
    let peer = Arc::new(peer);
    let (calls, unflushed) = (Arc::new(ConnectionCalls::new()), Unflushed::default());
    let service = {
        let (calls, unflushed) = (Arc::clone(&calls), unflushed.clone());
        service_fn(move |mut request: Request<Incoming>| {
            if access.is_guarded() {
                request.extensions_mut().insert(Arc::clone(&peer));
            }
            let guarded = (Arc::clone(&access), Arc::clone(&peer));
            answer(routes.clone(), memory_budget.clone(), guarded, InFlight::begin(&calls), unflushed.clone(), request)
        })
    };
    let parting = Arc::<AtomicBool>::default();
    let io = TokioIo::new(Flushes::new(PingAckFilter::new(io, Arc::clone(&parting)), unflushed));
    let mut connection = pin!(builder(&settings).serve_connection(io, service));
    tokio::select! {
        biased;
        result = connection.as_mut() => return ended(result),
        () = calls.should_drain(&settings, number, &leaving) => {}
    }
    // Sends GOAWAY without a last stream id, then a ping. Calls that arrive before the ping's ack are still served.
    parting.store(true, Ordering::Relaxed);
    connection.as_mut().graceful_shutdown();
    match timeout(settings.age_grace, connection).await {
        Ok(result) => ended(result),
        Err(_elapsed) => tracing::debug!("connection closed: calls outlasted the grace period"),
    }
}

fn builder(settings: &ConnectionSettings) -> Builder<TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .timer(TokioTimer::new())
        .auto_date_header(false)
        .max_concurrent_streams(STREAMS_MAX)
        .max_header_list_size(HEADERS_SIZE_MAX)
        .max_pending_accept_reset_streams(CANCELLED_UNSEEN_MAX)
        .max_local_error_reset_streams(REFUSED_MAX)
        .keep_alive_interval(settings.ping_interval)
        .keep_alive_timeout(settings.ping_timeout);
    builder
}

fn ended(result: hyper::Result<()>) {
    if let Err(error) = result {
        // Clients routinely drop connections.
        tracing::debug!(%error, "connection ended");
    }
}

/// Adds up to ±10% of jitter, as Temporal does.
fn spread(time: Duration, number: u64) -> Duration {
    // Multiplying by 2^64 / phi spreads consecutive numbers far apart.
    let part = (number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as f64 / f64::from(u32::MAX);
    time.mul_f64(0.9 + 0.2 * part)
}

/// Answers one call within its deadline.
async fn answer(
    mut routes: Routes,
    memory_budget: Permits,
    (access, peer): (Arc<AccessControl>, Arc<RemoteClient>),
    in_flight: InFlight,
    unflushed: Unflushed,
    request: Request<Incoming>,
) -> Result<Response<TrackedBody>, Infallible> {
    let time = request.headers().get(&call::TIMEOUT).and_then(|value| call::timeout(value.to_str().ok()?));
    let held = Reservation::new(memory_budget);
    let request = request.map(|body| Metered::new(body, Arc::clone(&held)));
    let answering = async {
        match access.of_path(request.uri().path(), request.headers(), &peer).await {
            Ok(()) => routes.call(request).await,
            Err(status) => Ok(status.into_http()),
        }
    };
    let response = match time {
        None => answering.await,
        Some(time) => timeout(time, answering)
            .await
            .unwrap_or_else(|_elapsed| Ok(Status::deadline_exceeded("context deadline exceeded").into_http())),
    };
    response.map(|response| TrackedBody::new(oversize::rewrite_error(response), in_flight, held, unflushed))
}

/// Calls of one connection.
#[derive(Debug)]
pub(super) struct ConnectionCalls {
    since: Instant,
    in_flight: AtomicU32,
    /// When the last one ended, in milliseconds from `since`; 0 before that.
    quiet_since: AtomicU64,
}

impl ConnectionCalls {
    pub(super) fn new() -> Self {
        Self { since: Instant::now(), in_flight: AtomicU32::new(0), quiet_since: AtomicU64::new(0) }
    }

    /// Resolves when the connection reaches its maximum age or idle time, or the server starts draining.
    pub(super) async fn should_drain(&self, settings: &ConnectionSettings, number: u64, leaving: &Drain) {
        tokio::select! {
            biased;
            () = sleep(spread(settings.age_max, number)) => {}
            () = self.idle(settings.idle_max) => {}
            () = leaving.begun() => {
                if self.none_yet() {
                    sleep_until(self.since + FIRST_CALL_WAIT).await;
                }
            }
        }
    }

    fn none_yet(&self) -> bool {
        self.in_flight.load(Ordering::Relaxed) == 0 && self.quiet_since.load(Ordering::Relaxed) == 0
    }

    /// Resolves after `idle_max` without a call.
    async fn idle(&self, idle_max: Duration) {
        loop {
            let now = Instant::now();
            let quiet_since = self.since + Duration::from_millis(self.quiet_since.load(Ordering::Relaxed));
            let until = if self.in_flight.load(Ordering::Relaxed) == 0 { quiet_since } else { now } + idle_max;
            if until <= now {
                return;
            }
            sleep_until(until).await;
        }
    }
}

/// Counts a call as in flight until its response is sent.
#[derive(Debug)]
pub(super) struct InFlight(Arc<ConnectionCalls>);

impl InFlight {
    pub(super) fn begin(calls: &Arc<ConnectionCalls>) -> Self {
        calls.in_flight.fetch_add(1, Ordering::Relaxed);
        Self(Arc::clone(calls))
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        if self.0.in_flight.fetch_sub(1, Ordering::Relaxed) == 1 {
            let now = u64::try_from(self.0.since.elapsed().as_millis()).unwrap_or(u64::MAX);
            self.0.quiet_since.store(now.max(1), Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ends_are_spread_by_a_tenth() {
        let ages: Vec<_> = (0..1000).map(|number| spread(Duration::from_secs(300), number).as_secs()).collect();
        assert!(ages.iter().all(|age| (270..=330).contains(age)), "{ages:?}");
        let early = ages.iter().filter(|age| **age < 300).count();
        assert!((400..600).contains(&early), "{early}");
    }
}
