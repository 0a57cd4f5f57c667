//! Runs single statements on pooled connections.

use perdure_persistence::{Operation, StoreError, StoreErrorKind, StoreResult};
use sqlx::{
    PgConnection, Postgres,
    postgres::{PgArguments, PgRow},
    query::Query,
};

use super::{
    connect::Connector,
    error::{kind_of_read, kind_of_write, leaves_connection_usable, words},
};
use crate::server::pool;

/// The connection pool of one store.
pub(super) type Pool = pool::Pool<Connector>;

/// A statement with its values.
pub(super) type Statement = Query<'static, Postgres, PgArguments>;

impl Pool {
    /// Runs a read-only statement. A failure changes nothing.
    pub(super) async fn read(&self, operation: Operation, statement: Statement) -> StoreResult<Vec<PgRow>> {
        self.call(self.check_out(operation).await?, operation, statement, kind_of_read).await
    }

    /// Runs a visibility query, which may scan many rows.
    pub(super) async fn list(&self, operation: Operation, statement: Statement) -> StoreResult<Vec<PgRow>> {
        self.in_turn(operation, Box::pin(self.read(operation, statement))).await
    }

    /// Runs a writing statement, which is a transaction of its own. A failure says whether it may have been applied.
    pub(super) async fn write(&self, operation: Operation, statement: Statement) -> StoreResult<Vec<PgRow>> {
        self.call(self.check_out_for_write(operation).await?, operation, statement, kind_of_write).await
    }

    async fn call(
        &self,
        mut pooled: pool::PooledConnection<PgConnection>,
        operation: Operation,
        statement: Statement,
        kind: impl Fn(&sqlx::Error) -> StoreErrorKind,
    ) -> StoreResult<Vec<PgRow>> {
        let answer = if self.connector().is_pooled() {
            self.in_time(Box::pin(self.in_transaction(&mut pooled.conn, None, statement))).await
        } else {
            self.in_time(statement.fetch_all(&mut pooled.conn)).await
        };
        self.settle(pooled, answer.as_ref().err().is_none_or(leaves_connection_usable));
        answer.map_err(|error| StoreError::new(kind(&error), operation.name(), words(&error)))
    }

    /// Runs a statement that scans whole tables, without a timeout.
    pub(super) async fn run_scan(&self, operation: Operation, statement: Statement) -> StoreResult<Vec<PgRow>> {
        const NO_TIMEOUTS: &str = "SET LOCAL statement_timeout = 0; SET LOCAL enable_seqscan = on";
        let mut pooled = self.check_out(operation).await?;
        let answer = self.in_transaction(&mut pooled.conn, Some(NO_TIMEOUTS), statement).await;
        self.settle(pooled, answer.as_ref().err().is_none_or(leaves_connection_usable));
        answer.map_err(|error| StoreError::new(kind_of_write(&error), operation.name(), words(&error)))
    }

    /// Runs a statement in a transaction with extra `settings`. It neither depends on nor changes session state.
    async fn in_transaction(
        &self,
        conn: &mut PgConnection,
        settings: Option<&'static str>,
        statement: Statement,
    ) -> sqlx::Result<Vec<PgRow>> {
        let mut transaction = self.connector().begin(conn).await?;
        if let Some(settings) = settings {
            sqlx::raw_sql(settings).execute(&mut *transaction).await?;
        }
        match statement.persistent(false).fetch_all(&mut *transaction).await {
            Ok(rows) => transaction.commit().await.map(|()| rows),
            // A pooler holds the server session, and its locks, until the transaction ends.
            Err(error) => transaction.rollback().await.and(Err(error)),
        }
    }
}
