//! Finds and repairs orphaned or inconsistent rows.

use perdure_persistence::{Operation, StoreResult, maintenance::Remains};
use sqlx::{AssertSqlSafe, Row, SqliteConnection};

use super::{error::read_failed, scans::ScanPool};

/// Maximum lines reported from SQLite's integrity check.
const DAMAGES_MAX: u32 = 20;

/// A kind of inconsistency: rows whose parent row in another table is gone, or wrong totals.
#[derive(Debug)]
pub(super) struct OrphanKind {
    problem: &'static str,
    what: &'static str,
    /// ` FROM .. WHERE ..` of the rows.
    rows: &'static str,
    /// The repair. There is none if a shard's cached state may depend on the rows.
    repair: Repair,
}

#[derive(Debug)]
enum Repair {
    Never,
    /// Deletes the rows.
    Delete,
    /// Runs these statements.
    Run(&'static str),
}

/// Every kind of inconsistency, in the order they are checked.
pub(super) static KINDS: &[OrphanKind] = &[
    OrphanKind {
        problem: "item_without_run",
        what: "stored items of runs that do not exist",
        rows: " FROM item WHERE run NOT IN (SELECT run FROM execution)",
        repair: Repair::Delete,
    },
    OrphanKind {
        problem: "history_without_run",
        what: "history batches of runs that do not exist",
        rows: " FROM history WHERE run NOT IN (SELECT run FROM execution)",
        repair: Repair::Delete,
    },
    OrphanKind {
        problem: "attribute_without_row",
        what: "search attributes of runs that have no visibility record",
        rows: " FROM visibility_attribute WHERE run NOT IN (SELECT run FROM visibility)",
        repair: Repair::Delete,
    },
    OrphanKind {
        problem: "wrong_count",
        what: "counts of a type, task queue and status that differ from the visibility records",
        rows: " FROM (SELECT 1 FROM \
               (SELECT scope, type_name, task_queue, status, 1 AS number FROM visibility UNION ALL \
                SELECT scope, type_name, task_queue, status, -number FROM visibility_count) \
               GROUP BY scope, type_name, task_queue, status HAVING sum(number) <> 0)",
        repair: Repair::Run(
            "DELETE FROM visibility_count; \
             INSERT INTO visibility_count(scope, type_name, task_queue, status, number) \
             SELECT scope, type_name, task_queue, status, count(*) FROM visibility \
             GROUP BY scope, type_name, task_queue, status",
        ),
    },
    OrphanKind {
        problem: "task_without_queue",
        what: "backlog tasks of task queues that do not exist",
        rows: " FROM queue_task WHERE queue NOT IN (SELECT queue FROM queue)",
        repair: Repair::Delete,
    },
    OrphanKind {
        problem: "pointer_to_nothing",
        what: "ids that point to runs that do not exist",
        rows: " FROM current_run WHERE NOT EXISTS \
               (SELECT 1 FROM execution WHERE key = CAST(business || run_id AS BLOB))",
        repair: Repair::Never,
    },
];

/// Counts the inconsistent rows of a kind.
async fn count(scans: &ScanPool, kind: &OrphanKind) -> StoreResult<i64> {
    let count = sqlx::query(AssertSqlSafe(format!("SELECT count(*){}", kind.rows)));
    let rows = scans.read(Operation::Verify, count).await?;
    rows.first().map_or(Ok(0), |row| row.try_get(0)).map_err(read_failed(Operation::Verify))
}

/// Repairs one kind of inconsistency.
pub(super) async fn repair(conn: &mut SqliteConnection, kind: &OrphanKind) -> sqlx::Result<()> {
    let statements = match kind.repair {
        Repair::Never => return Ok(()),
        Repair::Delete => format!("DELETE{}", kind.rows),
        Repair::Run(statements) => statements.to_owned(),
    };
    sqlx::raw_sql(AssertSqlSafe(statements)).execute(conn).await.map(drop)
}

/// Returns all findings with `removed` false. Repairable findings come with their kind.
pub(super) async fn inspect(scans: &ScanPool) -> StoreResult<Vec<(Option<&'static OrphanKind>, Remains)>> {
    let mut found = Vec::new();
    for kind in KINDS {
        let count = count(scans, kind).await?;
        if count > 0 {
            let remains = Remains { problem: kind.problem, text: format!("{count} {}", kind.what), removed: false };
            found.push(((!matches!(kind.repair, Repair::Never)).then_some(kind), remains));
        }
    }
    let check = sqlx::query(AssertSqlSafe(format!("PRAGMA integrity_check({DAMAGES_MAX})")));
    let lines = scans.read(Operation::Verify, check).await?;
    let damages = lines.iter().map(|line| line.try_get(0)).collect::<sqlx::Result<Vec<String>>>();
    let damages = damages.map_err(read_failed(Operation::Verify))?;
    for damage in damages.into_iter().filter(|line| line != "ok") {
        found.push((None, Remains { problem: "damaged", text: format!("SQLite reports: {damage}"), removed: false }));
    }
    Ok(found)
}
