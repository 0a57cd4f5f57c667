//! Plain and grouped counts.

use std::collections::BTreeMap;

use perdure_persistence::{Operation, StoreResult};
use perdure_proto::api::enums::WorkflowExecutionStatus;
use perdure_visibility::{Attribute, GroupBy, Kind, evaluate::status_name};

use super::{Columns, Dialect, VisibilityDatabase, attributes::stored_field, sql::Sql};

/// Runs a statement that returns a single count.
pub(crate) async fn only<D: VisibilityDatabase>(database: &D, operation: Operation, sql: Sql) -> StoreResult<u64> {
    let rows = database.read(operation, sql).await?;
    let count = rows.first().map_or(Ok(0), |row| number(row, 0));
    count.map_err(|error| D::unreadable(operation, error))
}

/// Counts ` FROM .. WHERE ..` by group, ordered by status number or keyword.
pub(crate) async fn groups<D: VisibilityDatabase>(
    database: &D,
    by: &GroupBy,
    selection: Sql,
) -> StoreResult<Vec<(String, u64)>> {
    match by {
        GroupBy::ExecutionStatus => by_status(database, selection).await,
        GroupBy::Keyword(name) => by_keyword(database, name, selection).await,
    }
}

async fn by_status<D: VisibilityDatabase>(database: &D, selection: Sql) -> StoreResult<Vec<(String, u64)>> {
    let operation = Operation::CountVisibilityGroups;
    let unreadable = |error| D::unreadable(operation, error);
    let mut groups: BTreeMap<i32, u64> = BTreeMap::new();
    match D::DIALECT {
        // One pass that sorts nothing: there are few statuses.
        Dialect::Sqlite => {
            let statuses: Vec<i32> = (0..).take_while(|n| WorkflowExecutionStatus::try_from(*n).is_ok()).collect();
            let mut sql = Sql::default();
            sql.push("SELECT ").joined(&statuses, ", ", |sql, status| {
                sql.push(&format!("count(*) FILTER (WHERE v.status = {status})"));
            });
            sql.append(selection);
            let rows = database.read(operation, sql).await?;
            for (column, status) in statuses.into_iter().enumerate() {
                groups.insert(status, rows.first().map_or(Ok(0), |row| number(row, column)).map_err(unreadable)?);
            }
        }
        Dialect::Postgres | Dialect::Mysql => {
            let mut sql = Sql::default();
            sql.push("SELECT v.status, count(*)").append(selection).push(" GROUP BY v.status");
            for row in &database.read(operation, sql).await? {
                let status = row.int(0).map_err(unreadable)?.and_then(|status| i32::try_from(status).ok());
                groups.insert(status.unwrap_or_default(), number(row, 1).map_err(unreadable)?);
            }
        }
    }
    let name = |status| status_name(WorkflowExecutionStatus::try_from(status).unwrap_or_default()).to_owned();
    Ok(groups.into_iter().filter(|(_, count)| *count > 0).map(|(status, count)| (name(status), count)).collect())
}

async fn by_keyword<D: VisibilityDatabase>(
    database: &D,
    name: &str,
    selection: Sql,
) -> StoreResult<Vec<(String, u64)>> {
    let operation = Operation::CountVisibilityGroups;
    let field = stored_field(&Attribute { name: name.to_owned(), kind: Kind::Keyword });
    let mut sql = Sql::default();
    sql.push("SELECT coalesce((SELECT a.value FROM visibility_attribute AS a WHERE a.run = v.run AND a.position = 0 AND a.field = ");
    sql.text(&field).push("), '') AS held, count(*)").append(selection).push(" GROUP BY held ORDER BY held");
    let rows = database.read(operation, sql).await?;
    let group = |row: &D::Row| Ok((row.text(0)?.unwrap_or_default(), number(row, 1)?));
    rows.iter().map(group).collect::<sqlx::Result<_>>().map_err(|error| D::unreadable(operation, error))
}

fn number(row: &impl Columns, column: usize) -> sqlx::Result<u64> {
    Ok(row.int(column)?.and_then(|count| u64::try_from(count).ok()).unwrap_or(0))
}
