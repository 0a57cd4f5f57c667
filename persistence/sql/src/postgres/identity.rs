//! The database server's identity. See `schema/postgresql/v2.sql`.

use perdure_persistence::{Operation, StoreError, StoreErrorKind, StoreResult};
use sqlx::Row;

use super::{
    error::unreadable,
    pool::{Pool, Statement},
    read::only,
};
use crate::server::RANGE_ID_GAP;

const KNOWN: &str = "SELECT perdure_server_identity() WHERE perdure_server_is_known()";
const ADOPT: &str = "SELECT perdure_adopt_server($1)";

/// Returns the server's identity. If it changed, first revokes all leases.
pub(super) async fn adopt(pool: &Pool) -> StoreResult<String> {
    let operation = Operation::ClusterRecord;
    let row = match pool.read(operation, sqlx::query(KNOWN)).await?.pop() {
        Some(row) => row,
        None => only(pool.run_scan(operation, sqlx::query(ADOPT).bind(RANGE_ID_GAP)).await?, operation)?,
    };
    row.try_get(0).map_err(unreadable(operation))
}

/// Runs a write that ends in `WHERE perdure_server_is_known()` and returns a row if it was executed.
pub(super) async fn write_if_known(pool: &Pool, operation: Operation, statement: Statement) -> StoreResult<()> {
    if pool.write(operation, statement).await?.is_empty() {
        let message = "the database is on another server than the one that issued the lease";
        return Err(StoreError::new(StoreErrorKind::LeaseLost, operation.name(), message));
    }
    Ok(())
}
