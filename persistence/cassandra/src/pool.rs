//! The driver's session, shared by all calls until the store closes.

use std::{
    fmt,
    ops::Deref,
    sync::{Arc, PoisonError, RwLock},
    time::Duration,
};

use perdure_persistence::{Operation, StoreError, StoreErrorKind, StoreResult};
use scylla::{client::session::Session, errors::PrepareError};
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    time::timeout,
};

use crate::{CassandraOptions, history, rows};

/// Maximum calls in flight. Admission control keeps the number lower. This limit protects the database if that fails.
const CALLS_MAX: u32 = 8192;

/// How much longer than the write timeout `close` waits for calls in flight.
const GRACE: Duration = Duration::from_secs(2);

/// A session with its statements, prepared once.
pub(crate) struct Connected {
    pub(crate) session: Session,
    pub(crate) statements: Statements,
}

pub(crate) struct Statements {
    pub(crate) state: rows::Statements,
    pub(crate) history: history::Statements,
}

/// The gate for all calls: it holds the session and limits concurrency.
pub(crate) struct Pool {
    connected: RwLock<Option<Arc<Connected>>>,
    calls: Semaphore,
    write_timeout: Duration,
}

impl fmt::Debug for Pool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pool").field("calls", &self.calls).finish_non_exhaustive()
    }
}

/// A call in flight.
pub(crate) struct InFlightCall<'a> {
    connected: Arc<Connected>,
    _permit: SemaphorePermit<'a>,
}

impl Deref for InFlightCall<'_> {
    type Target = Connected;

    fn deref(&self) -> &Connected {
        &self.connected
    }
}

impl Pool {
    pub(crate) async fn new(session: Session, options: &CassandraOptions) -> Result<Self, PrepareError> {
        let keyspace = options.quoted_keyspace();
        let state = rows::Statements::prepare(&session, &keyspace, options.agreement.of_reads()).await?;
        let history = history::Statements::prepare(&session, &keyspace).await?;
        let connected = Connected { session, statements: Statements { state, history } };
        Ok(Self {
            connected: RwLock::new(Some(Arc::new(connected))),
            calls: Semaphore::new(CALLS_MAX as usize),
            write_timeout: options.write_timeout,
        })
    }

    pub(crate) fn write_timeout(&self) -> Duration {
        self.write_timeout
    }

    pub(crate) fn begin(&self, operation: Operation) -> StoreResult<InFlightCall<'_>> {
        let unavailable =
            |reason_text: String| StoreError::new(StoreErrorKind::Unavailable, operation.name(), reason_text);
        let connected = self.connected.read().unwrap_or_else(PoisonError::into_inner).clone();
        let connected = connected.ok_or_else(|| unavailable("the store is closed".to_owned()))?;
        let permit = self.calls.try_acquire();
        let permit = permit.map_err(|_| unavailable(format!("{CALLS_MAX} calls are in flight")))?;
        Ok(InFlightCall { connected, _permit: permit })
    }

    /// Waits up to the write timeout for calls in flight, then closes the connections. Later calls fail.
    pub(crate) async fn close(&self) {
        let connected = self.connected.write().unwrap_or_else(PoisonError::into_inner).take();
        if connected.is_some() {
            let limit = self.write_timeout.saturating_add(GRACE);
            drop(timeout(limit, self.calls.acquire_many(CALLS_MAX)).await);
        }
    }
}
