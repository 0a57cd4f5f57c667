//! The connection pool for long scans: visibility queries and database checks.
//!
//! Such a read can outlast its caller. Shards and task queues therefore use other connections, and a read is
//! interrupted when its caller is dropped or the store closes.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use perdure_persistence::{Operation, StoreError, StoreErrorKind, StoreResult};
use sqlx::{
    Sqlite, SqlitePool,
    query::Query,
    sqlite::{SqliteArguments, SqliteRow},
};

use super::error::read_failed;

/// SQLite VM steps between cancellation checks: less than a millisecond.
const STEPS_PER_CHECK: i32 = 10_000;

#[derive(Clone, Debug)]
pub(super) struct ScanPool {
    connections: SqlitePool,
    closing: Arc<AtomicBool>,
}

/// A guard held by a read's caller. Dropping it cancels the read.
#[derive(Default)]
struct ReadGuard {
    gone: Arc<AtomicBool>,
}

impl Drop for ReadGuard {
    fn drop(&mut self) {
        self.gone.store(true, Ordering::Relaxed);
    }
}

impl ScanPool {
    pub(super) fn new(connections: SqlitePool) -> Self {
        Self { connections, closing: Arc::default() }
    }

    /// Runs a statement and returns its rows.
    pub(super) async fn read(
        &self,
        operation: Operation,
        statement: Query<'_, Sqlite, SqliteArguments>,
    ) -> StoreResult<Vec<SqliteRow>> {
        let failed = |error| match error {
            sqlx::Error::PoolTimedOut => {
                let busy = "all visibility connections are busy; retry, or narrow the query";
                StoreError::new(StoreErrorKind::Unavailable, operation.name(), busy)
            }
            error => read_failed(operation)(error),
        };
        let mut connection = self.connections.acquire().await.map_err(failed)?;
        let caller = ReadGuard::default();
        let (gone, closing) = (Arc::clone(&caller.gone), Arc::clone(&self.closing));
        let is_wanted = move || !gone.load(Ordering::Relaxed) && !closing.load(Ordering::Relaxed);
        connection.lock_handle().await.map_err(failed)?.set_progress_handler(STEPS_PER_CHECK, is_wanted);
        statement.fetch_all(&mut *connection).await.map_err(failed)
    }

    /// Interrupts every read. Later ones fail.
    pub(super) async fn close(&self) {
        self.closing.store(true, Ordering::Relaxed);
        self.connections.close().await;
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::time::Duration;

    use sqlx::Row;
    use tokio::time::timeout;

    use super::*;
    use crate::{SqliteOptions, sqlite::open::Connector};

    const ENDLESS: &str = "WITH RECURSIVE number(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM number) \
         SELECT count(*) FROM number";

    /// Long enough for any finite read to start.
    const BEGINNING: Duration = Duration::from_millis(100);

    /// The timeout after which the test assumes a hang.
    const WAIT_MAX: Duration = Duration::from_secs(60);

    const OPERATION: Operation = Operation::CountVisibility;

    #[tokio::test]
    async fn a_read_ends_with_its_caller_and_with_the_store() {
        let connector = Connector::new(SqliteOptions { readers: 1, ..SqliteOptions::memory() }).unwrap();
        let _database = connector.writer().await.unwrap();
        let scans = ScanPool::new(connector.readers());
        for _ in 0..3 {
            timeout(BEGINNING, scans.read(OPERATION, sqlx::query(ENDLESS))).await.unwrap_err();
        }
        let next = timeout(WAIT_MAX, scans.read(OPERATION, sqlx::query("SELECT 7"))).await.expect("one is still read");
        assert_eq!(next.unwrap()[0].get::<i64, _>(0), 7);

        let mut read = Box::pin(scans.read(OPERATION, sqlx::query(ENDLESS)));
        timeout(BEGINNING, read.as_mut()).await.unwrap_err();
        let closed = async {
            let (read, ()) = tokio::join!(read, scans.close());
            read
        };
        let ended = timeout(WAIT_MAX, closed).await.expect("the store waits for a list");
        assert_eq!(ended.unwrap_err().kind, StoreErrorKind::Unavailable);
    }
}
