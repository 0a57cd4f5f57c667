//! One connection, from its first byte to its end.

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
    flushes::{Flushes, Unflushed},
    last_calls::LastCalls,
    leaving::{ConnectionGuard, Leaving},
    memory_budget::{Held, Metered},
    sent::Sent,
};
use crate::{
    ConnectionSettings,
    access::{Access, Peer},
    call, oversize,
};

/// Streams that one connection may have open. SDKs put hundreds of polls on one.
const STREAMS_MAX: u32 = 100_000;

/// Bytes of a request's headers. Tokens of identity providers alone can have a hundred thousand.
pub(super) const HEADERS_SIZE_MAX: u32 = 1024 * 1024;

/// Streams that a client may cancel before they were looked at. A client that gives many calls up at once is no
/// attacker, and ending its connection would end all its other calls.
const CANCELLED_UNSEEN_MAX: usize = 10_000;

/// Streams that may be refused over a connection's life for what a client sent on them, such as data that came
/// after its call was answered.
const REFUSED_MAX: usize = 100_000;

/// A connection without a call is not sent away before this age: its client is about to make one.
const FIRST_CALL_WAIT: Duration = Duration::from_millis(250);

/// What connections are served with.
#[derive(Clone)]
pub(crate) struct Served {
    pub(crate) routes: Routes,
    /// Bytes of requests that may be in memory at a time.
    pub(crate) memory_budget: Permits,
    pub(crate) leaving: Leaving,
    pub(crate) access: Arc<Access>,
}

/// Serves a connection until its client goes, or it is time to part: then the client is told to make its next
/// calls elsewhere, and those under way are answered. `number` spreads the ends of connections that began together.
pub(crate) async fn serve<I>(
    io: I,
    served: Served,
    settings: ConnectionSettings,
    number: u64,
    (peer, connection_guard): (Peer, ConnectionGuard),
) where
    I: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let _connection_guard = connection_guard;
    let Served { routes, memory_budget, leaving, access } = served;
    let peer = Arc::new(peer);
    let (calls, unflushed) = (Arc::new(Calls::new()), Unflushed::default());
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
    let io = TokioIo::new(Flushes::new(LastCalls::new(io, Arc::clone(&parting)), unflushed));
    let mut connection = pin!(builder(&settings).serve_connection(io, service));
    tokio::select! {
        biased;
        result = connection.as_mut() => return ended(result),
        () = calls.time_to_part(&settings, number, &leaving) => {}
    }
    // GOAWAY without a last stream, then a ping; what the client sent before it answers that is still served.
    parting.store(true, Ordering::Relaxed);
    connection.as_mut().graceful_shutdown();
    match timeout(settings.age_grace, connection).await {
        Ok(result) => ended(result),
        Err(_elapsed) => tracing::debug!("connection cut off: its calls took longer than they may"),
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
        // Clients vanish every day.
        tracing::debug!(%error, "connection ended");
    }
}

/// A time up to a tenth more or less, as Temporal spreads them.
fn spread(time: Duration, number: u64) -> Duration {
    // Multiplied by 2^64 / phi: neighbours end far apart.
    let part = (number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as f64 / f64::from(u32::MAX);
    time.mul_f64(0.9 + 0.2 * part)
}

/// Answers one call, within the time that its client gives it.
async fn answer(
    mut routes: Routes,
    memory_budget: Permits,
    (access, peer): (Arc<Access>, Arc<Peer>),
    in_flight: InFlight,
    unflushed: Unflushed,
    request: Request<Incoming>,
) -> Result<Response<Sent>, Infallible> {
    let time = request.headers().get(&call::TIMEOUT).and_then(|value| call::timeout(value.to_str().ok()?));
    let held = Held::new(memory_budget);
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
    response.map(|response| Sent::new(oversize::reword(response), in_flight, held, unflushed))
}

/// Calls of one connection.
#[derive(Debug)]
pub(super) struct Calls {
    since: Instant,
    in_flight: AtomicU32,
    /// When the last one ended, in milliseconds from `since`; 0 before that.
    quiet_since: AtomicU64,
}

impl Calls {
    pub(super) fn new() -> Self {
        Self { since: Instant::now(), in_flight: AtomicU32::new(0), quiet_since: AtomicU64::new(0) }
    }

    /// Resolves when the connection has come of age, is idle, or the server goes away.
    pub(super) async fn time_to_part(&self, settings: &ConnectionSettings, number: u64, leaving: &Leaving) {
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

    /// Resolves when there was no call for so long.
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

/// A call, until its answer is sent.
#[derive(Debug)]
pub(super) struct InFlight(Arc<Calls>);

impl InFlight {
    pub(super) fn begin(calls: &Arc<Calls>) -> Self {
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
