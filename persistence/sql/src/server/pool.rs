//! The connection pool.
//!
//! When a connection fails, all idle connections are dropped too: after a failover they all point to the old server.
//! Visibility queries use at most half of the connections and are cancelled when the store closes, so they block
//! neither shards nor shutdown.
//!
//! A commit that waits for a synchronous replica has no timeout, and its server session outlives the connection. An
//! unanswered write therefore counts as a connection until the server reports no stuck commit, and no other write is
//! sent until then. Writes never take the last connection, which is reserved for reads and for that check.

use std::{
    fmt,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use perdure_persistence::{Operation, StoreError, StoreErrorKind, StoreResult};
use sqlx::Connection;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, watch},
    time::{Instant, timeout},
};

use super::{ServerOpenError, ServerOptions};

/// Minimum pool size. Reads alone must not be able to block commits.
const CONNECTIONS_MIN: u32 = 2;

/// A connection idle for this long is pinged before use.
const IDLE_CHECK_AFTER: Duration = Duration::from_secs(30);

/// How much longer than the server's timeout the client waits. Within this time the server reports the call's outcome;
/// after it the outcome is unknown.
pub(crate) const GRACE: Duration = Duration::from_secs(2);

/// Opens connections to one database.
pub(crate) trait Connect: fmt::Debug + Send + Sync + 'static {
    type Connection: Connection + fmt::Debug + Send;

    fn options(&self) -> &ServerOptions;

    /// Opens a session that can at least read. The server may have changed, so host names are resolved again.
    fn session_to_read(&self) -> impl Future<Output = Result<Self::Connection, ServerOpenError>> + Send;

    /// Whether a commit in this database has waited for a synchronous replica for more than a second.
    fn is_stalled(conn: &mut Self::Connection) -> impl Future<Output = sqlx::Result<bool>> + Send;
}

/// The connection pool of one store.
#[derive(Debug)]
pub(crate) struct Pool<C: Connect> {
    shared: Arc<Shared<C>>,
}

impl<C: Connect> Clone for Pool<C> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared) }
    }
}

#[derive(Debug)]
struct Shared<C: Connect> {
    connector: C,
    size: u32,
    permits: Arc<Semaphore>,
    /// Extra permits that visibility queries need.
    scan_permits: Semaphore,
    /// Extra permits that writes need.
    writes: Arc<Semaphore>,
    unanswered: StuckWrites,
    /// Idle connections, most recently used last.
    idle_connections: Mutex<Vec<IdleConnection<C::Connection>>>,
    /// The pool's generation. A connection failure increments it, and older connections are not reused.
    generation: AtomicU64,
    closed: watch::Sender<bool>,
}

#[derive(Debug)]
struct IdleConnection<T> {
    conn: T,
    since: Instant,
    life: ConnectionAge,
}

#[derive(Clone, Copy, Debug)]
struct ConnectionAge {
    born: Instant,
    generation: u64,
}

/// A checked-out connection. It is closed unless returned, which cancels an abandoned call.
pub(crate) struct PooledConnection<T> {
    pub(crate) conn: T,
    life: ConnectionAge,
    slot: ConnectionPermits,
}

/// The permits of writes whose sessions may still be on the server.
type StuckWrites = Arc<Mutex<Vec<OwnedSemaphorePermit>>>;

/// The permits of one connection in use.
struct ConnectionPermits {
    permit: Option<OwnedSemaphorePermit>,
    /// For a write: its second permit, and where both permits go if the slot is dropped before the response.
    write: Option<(OwnedSemaphorePermit, StuckWrites)>,
}

impl Drop for ConnectionPermits {
    fn drop(&mut self) {
        if let Some((write, unanswered)) = self.write.take() {
            locked(&unanswered).extend(self.permit.take().into_iter().chain([write]));
        }
    }
}

impl<C: Connect> Pool<C> {
    pub(crate) fn new(connector: C) -> Self {
        let size = connector.options().max_connections.max(CONNECTIONS_MIN);
        let shared = Shared {
            connector,
            size,
            permits: Arc::new(Semaphore::new(size as usize)),
            scan_permits: Semaphore::new(size as usize / 2),
            writes: Arc::new(Semaphore::new(size as usize - 1)),
            unanswered: StuckWrites::default(),
            idle_connections: Mutex::new(Vec::new()),
            generation: AtomicU64::new(0),
            closed: watch::Sender::new(false),
        };
        Self { shared: Arc::new(shared) }
    }

    pub(crate) fn connector(&self) -> &C {
        &self.shared.connector
    }

    pub(crate) async fn check_out(&self, operation: Operation) -> StoreResult<PooledConnection<C::Connection>> {
        self.is_stalled(operation).await?;
        self.connection(operation).await
    }

    /// A connection for a write. Fails while an earlier write is stuck on the server.
    pub(crate) async fn check_out_for_write(
        &self,
        operation: Operation,
    ) -> StoreResult<PooledConnection<C::Connection>> {
        if self.is_stalled(operation).await? {
            return Err(unavailable(operation, "commits wait for a synchronous standby that is not responding"));
        }
        let write = self.permit(operation, &self.shared.writes).await?;
        let mut pooled = self.connection(operation).await?;
        pooled.slot.write = Some((write, Arc::clone(&self.shared.unanswered)));
        Ok(pooled)
    }

    /// Asks the server only after a write that got no answer. Frees the permits of such writes unless it is stalled.
    async fn is_stalled(&self, operation: Operation) -> StoreResult<bool> {
        if locked(&self.shared.unanswered).is_empty() {
            return Ok(false);
        }
        let mut pooled = Box::pin(self.connection(operation)).await?;
        let answer = Box::pin(self.in_time(C::is_stalled(&mut pooled.conn))).await;
        self.settle(pooled, answer.is_ok());
        let is_stalled = answer.map_err(|error| unavailable(operation, error.to_string()))?;
        if !is_stalled {
            locked(&self.shared.unanswered).clear();
        }
        Ok(is_stalled)
    }

    async fn permit(&self, operation: Operation, permits: &Arc<Semaphore>) -> StoreResult<OwnedSemaphorePermit> {
        let closed = || unavailable(operation, "the store is closed");
        if *self.shared.closed.borrow() {
            return Err(closed());
        }
        let permit = timeout(self.shared.connector.options().call_timeout, Arc::clone(permits).acquire_owned());
        permit.await.map_err(|_| busy(operation, self.shared.size))?.map_err(|_| closed())
    }

    async fn connection(&self, operation: Operation) -> StoreResult<PooledConnection<C::Connection>> {
        let slot = ConnectionPermits { permit: Some(self.permit(operation, &self.shared.permits).await?), write: None };
        if let Some(IdleConnection { conn, life, .. }) = self.shared.take_idle().await {
            return Ok(PooledConnection { conn, life, slot });
        }
        let life = ConnectionAge { born: Instant::now(), generation: self.shared.generation.load(Ordering::Acquire) };
        let session = self.shared.connector.session_to_read().await;
        let conn = session.map_err(|error| unavailable(operation, error.to_string()))?;
        Ok(PooledConnection { conn, life, slot })
    }

    /// Returns a connection to the pool. If it failed, discards it and all older connections.
    pub(crate) fn settle(&self, pooled: PooledConnection<C::Connection>, is_reusable: bool) {
        if is_reusable {
            self.shared.check_in(pooled);
        } else {
            self.shared.next_generation(pooled.life.generation);
        }
    }

    /// Waits for a call's response, up to the call timeout plus [`GRACE`].
    pub(crate) async fn in_time<T>(&self, call: impl Future<Output = sqlx::Result<T>>) -> sqlx::Result<T> {
        let limit = self.shared.connector.options().call_timeout.saturating_add(GRACE);
        timeout(limit, call).await.unwrap_or_else(|_| Err(sqlx::Error::Io(std::io::ErrorKind::TimedOut.into())))
    }

    /// Runs a visibility query once it gets a permit. Closing the store cancels it.
    pub(crate) async fn in_turn<T>(
        &self,
        operation: Operation,
        read: impl Future<Output = StoreResult<T>>,
    ) -> StoreResult<T> {
        let in_turn = async {
            let turn = timeout(self.shared.connector.options().call_timeout, self.shared.scan_permits.acquire());
            // The semaphore is never closed.
            let _turn = turn.await.map_err(|_| busy(operation, self.shared.size / 2))?;
            read.await
        };
        let mut closed = self.shared.closed.subscribe();
        tokio::select! {
            biased;
            result = in_turn => result,
            _ = closed.wait_for(|closed| *closed) => Err(unavailable(operation, "the store is closed")),
        }
    }

    /// Waits up to the call timeout for calls in flight, then closes every connection. Later calls fail.
    pub(crate) async fn close(&self) {
        self.shared.closed.send_replace(true);
        let limit = self.shared.connector.options().call_timeout.saturating_add(GRACE);
        locked(&self.shared.unanswered).clear();
        let all = timeout(limit, self.shared.permits.acquire_many(self.shared.size)).await;
        self.shared.permits.close();
        self.shared.writes.close();
        drop(all);
        let idle_connections = std::mem::take(&mut *self.shared.idle_connections());
        for IdleConnection { conn, .. } in idle_connections {
            // The connection is discarded even if closing fails.
            drop(timeout(GRACE, conn.close()).await);
        }
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn unavailable(operation: Operation, words: impl Into<String>) -> StoreError {
    StoreError::new(StoreErrorKind::Unavailable, operation.name(), words)
}

fn busy(operation: Operation, connections: u32) -> StoreError {
    unavailable(operation, format!("all {connections} connections are busy; see maxConns"))
}

impl<C: Connect> Shared<C> {
    fn idle_connections(&self) -> MutexGuard<'_, Vec<IdleConnection<C::Connection>>> {
        locked(&self.idle_connections)
    }

    /// Returns an idle connection that is still alive.
    async fn take_idle(&self) -> Option<IdleConnection<C::Connection>> {
        loop {
            let mut found = self.idle_connections().pop()?;
            if !self.is_reusable(found.life) {
                continue;
            }
            if found.since.elapsed() < IDLE_CHECK_AFTER {
                return Some(found);
            }
            match timeout(GRACE, found.conn.ping()).await {
                Ok(Ok(())) => return Some(found),
                Ok(Err(_)) | Err(_) => self.next_generation(found.life.generation),
            }
        }
    }

    fn check_in(&self, pooled: PooledConnection<C::Connection>) {
        let PooledConnection { conn, life, mut slot } = pooled;
        slot.write = None;
        let mut idle_connections = self.idle_connections();
        if self.is_reusable(life) && idle_connections.len() < self.connector.options().max_idle_connections as usize {
            idle_connections.push(IdleConnection { conn, since: Instant::now(), life });
        }
    }

    fn is_reusable(&self, life: ConnectionAge) -> bool {
        let lifetime = self.connector.options().max_connection_lifetime;
        life.generation == self.generation.load(Ordering::Acquire)
            && lifetime.is_none_or(|lifetime| life.born.elapsed() < lifetime)
    }

    /// Starts a new generation after a connection of generation `failed` broke. Concurrent failures increment it once.
    fn next_generation(&self, failed: u64) {
        if self.generation.compare_exchange(failed, failed + 1, Ordering::AcqRel, Ordering::Acquire).is_ok() {
            self.idle_connections().clear();
        }
    }
}
