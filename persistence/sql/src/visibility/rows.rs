//! Unfiltered access to rows, for maintenance.

use std::collections::HashMap;

use perdure_kernel::{ExecutionKey, VisibilityRecord};
use perdure_persistence::{Operation, StoreResult};
use perdure_visibility::Scalar;

use super::{
    VisibilityDatabase,
    record::{COLUMNS, decode_any},
    sql::{Bind, Sql},
};

/// Every row, in the order of run ids.
pub(crate) async fn scan<D: VisibilityDatabase>(
    database: &D,
    after: Option<&ExecutionKey>,
    limit: i64,
) -> StoreResult<Vec<VisibilityRecord>> {
    let operation = Operation::ScanVisibility;
    let mut sql = Sql::default();
    sql.push("SELECT ").push(COLUMNS).push(", v.scope FROM visibility AS v");
    D::DIALECT.indexed_by("visibility_by_run", &mut sql);
    if let Some(after) = after {
        sql.push(" WHERE v.run_id > ").text(&after.run_id);
    }
    sql.push(" ORDER BY v.run_id LIMIT ").int(limit);
    let rows = database.read(operation, sql).await?;
    rows.iter().map(|row| decode_any::<D>(operation, row)).collect()
}

/// The rows of these runs, in their order.
pub(crate) async fn load<D: VisibilityDatabase>(
    database: &D,
    runs: &[ExecutionKey],
) -> StoreResult<Vec<Option<VisibilityRecord>>> {
    let operation = Operation::LoadVisibility;
    let mut found: HashMap<ExecutionKey, VisibilityRecord> = HashMap::new();
    for runs in runs.chunks(RUNS_MAX) {
        let mut sql = Sql::default();
        sql.push("SELECT ").push(COLUMNS).push(", v.scope FROM visibility AS v WHERE v.run_id IN ");
        sql.list(runs.iter().map(|run| Bind::Column(Scalar::Keyword(run.run_id.to_string()))));
        for row in &database.read(operation, sql).await? {
            let record = decode_any::<D>(operation, row)?;
            found.insert(record.key.clone(), record);
        }
    }
    Ok(runs.iter().map(|run| found.remove(run)).collect())
}

/// Maximum runs per statement. Databases limit the number of bound values.
const RUNS_MAX: usize = 10_000;
