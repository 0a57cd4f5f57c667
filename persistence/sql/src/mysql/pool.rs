//! Runs scripts on pooled connections.
//!
//! A transaction is one script. Each precondition is an assertion: a statement that fails if the condition is false.
//! The only other way to abort a script is a stored program, which dumps omit and not every user may create.

use std::sync::Arc;

use futures::TryStreamExt;
use perdure_persistence::{Operation, StoreError, StoreResult};
use sqlx::{AssertSqlSafe, MySqlConnection, mysql::MySqlRow};

use super::{
    connect::Connector,
    error::{DEADLOCK, REFUSED, kind_of_read, kind_of_write, leaves_connection_usable, number, words},
    script::SqlScript,
};
use crate::server::pool;

/// The connection pool of one store.
pub(super) type Pool = pool::Pool<Connector>;

/// Maximum attempts of a transaction that deadlocks.
const TRIES_MAX: usize = 5;

/// The assertion in a [`SqlScript`]. It returns a row if the condition holds, and raises error [`REFUSED`] otherwise: a
/// scalar subquery must not return two rows, and this one is evaluated only if the condition is false.
pub(super) const ASSERT: &str = "SELECT IF(";
pub(super) const OR_END: &str = ", 1, (SELECT 1 UNION ALL SELECT 2))";

/// The failure of a script.
#[derive(Debug)]
pub(super) struct ScriptError {
    pub(super) error: StoreError,
    /// If an assertion failed, the number of rows returned before it.
    pub(super) refused_after: Option<usize>,
}

impl From<StoreError> for ScriptError {
    fn from(error: StoreError) -> Self {
        Self { error, refused_after: None }
    }
}

impl Pool {
    /// Runs read-only statements. A failure changes nothing.
    pub(super) async fn read(&self, operation: Operation, script: SqlScript) -> StoreResult<Vec<MySqlRow>> {
        self.call(operation, script, false).await.map_err(|ended| ended.error)
    }

    /// Runs visibility queries, which may scan many rows.
    pub(super) async fn list(&self, operation: Operation, script: SqlScript) -> StoreResult<Vec<MySqlRow>> {
        self.in_turn(operation, Box::pin(self.read(operation, script))).await
    }

    /// Runs one writing statement, or a transaction. A failure says whether it may have been applied.
    pub(super) async fn write(&self, operation: Operation, script: SqlScript) -> Result<Vec<MySqlRow>, ScriptError> {
        self.call(operation, script, true).await
    }

    async fn call(&self, operation: Operation, script: SqlScript, writes: bool) -> Result<Vec<MySqlRow>, ScriptError> {
        let kind = if writes { kind_of_write } else { kind_of_read };
        let is_transaction = script.is_transaction;
        let packets = script.into_packets();
        let mut tries = 0;
        loop {
            tries += 1;
            let mut pooled =
                if writes { self.check_out_for_write(operation).await? } else { self.check_out(operation).await? };
            let mut rows = Vec::new();
            let answer = self.in_time(run(&mut pooled.conn, &packets, &mut rows)).await;
            let is_reusable = match &answer {
                Err(error) if !leaves_connection_usable(error) => false,
                // Roll back now: the transaction must not hold its locks until the next call.
                Err(_) if is_transaction => self.in_time(undo(&mut pooled.conn)).await.is_ok(),
                Ok(()) | Err(_) => true,
            };
            self.settle(pooled, is_reusable);
            let Err(error) = answer else { return Ok(rows) };
            if number(&error) == Some(DEADLOCK) && tries < TRIES_MAX {
                continue;
            }
            let refused_after = (number(&error) == Some(REFUSED)).then_some(rows.len());
            return Err(ScriptError {
                error: StoreError::new(kind(&error), operation.name(), words(&error)),
                refused_after,
            });
        }
    }

    /// Runs statements that scan whole tables, without a timeout.
    pub(super) async fn run_scan(&self, operation: Operation, script: SqlScript) -> StoreResult<Vec<MySqlRow>> {
        let failed = |error: sqlx::Error| StoreError::new(kind_of_write(&error), operation.name(), words(&error));
        // The connection is not returned to the pool, because its session settings change.
        let mut pooled = self.check_out(operation).await?;
        disable_timeouts(&mut pooled.conn).await.map_err(failed)?;
        let mut rows = Vec::new();
        run(&mut pooled.conn, &script.into_packets(), &mut rows).await.map_err(failed)?;
        Ok(rows)
    }
}

async fn run(conn: &mut MySqlConnection, packets: &[Arc<String>], rows: &mut Vec<MySqlRow>) -> sqlx::Result<()> {
    for packet in packets {
        // The text consists of constants, numbers and hexadecimal digits.
        let mut found = sqlx::raw_sql(AssertSqlSafe(Arc::clone(packet))).fetch(&mut *conn);
        while let Some(row) = found.try_next().await? {
            rows.push(row);
        }
    }
    Ok(())
}

async fn undo(conn: &mut MySqlConnection) -> sqlx::Result<()> {
    sqlx::raw_sql("ROLLBACK; SET wait_timeout = DEFAULT").execute(conn).await.map(drop)
}

/// Removes a session's timeouts.
pub(super) async fn disable_timeouts(conn: &mut MySqlConnection) -> sqlx::Result<()> {
    const NO_TIMEOUTS: &str = "SET innodb_lock_wait_timeout = 86400 /*!50708 , max_execution_time = 0 */ \
         /*M! , max_statement_time = 0 */";
    sqlx::raw_sql(NO_TIMEOUTS).execute(conn).await.map(drop)
}
