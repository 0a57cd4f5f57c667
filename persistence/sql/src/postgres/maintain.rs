//! Finds and repairs orphaned or inconsistent rows.

use perdure_persistence::{Operation, StoreResult, maintenance::Remains};
use sqlx::{AssertSqlSafe, Row};

use super::{error::unreadable, pool::Pool, read::only, visibility};

/// A kind of inconsistency: rows whose parent row in another table is gone, or wrong totals.
#[derive(Debug)]
pub(super) struct OrphanKind {
    pub(super) problem: &'static str,
    pub(super) what: &'static str,
    /// ` FROM .. WHERE ..` of the rows.
    pub(super) rows: &'static str,
    /// The repair. There is none if a shard's cached state may depend on the rows.
    pub(super) repair: Repair,
}

/// A repair. It is one statement, so it is atomic.
#[derive(Debug)]
pub(super) enum Repair {
    Never,
    /// Deletes the rows.
    Delete,
}

/// Every kind of inconsistency in the core tables, in the order they are checked.
static KINDS: &[OrphanKind] = &[
    OrphanKind {
        problem: "item_without_run",
        what: "stored items of runs that do not exist",
        rows: " FROM item WHERE NOT EXISTS (SELECT FROM execution WHERE execution.run = item.run)",
        repair: Repair::Delete,
    },
    OrphanKind {
        problem: "history_without_run",
        what: "history batches of runs that do not exist",
        rows: " FROM history WHERE NOT EXISTS (SELECT FROM execution WHERE execution.run = history.run)",
        repair: Repair::Delete,
    },
    OrphanKind {
        problem: "task_without_queue",
        what: "backlog tasks of task queues that do not exist",
        rows: " FROM queue_task WHERE NOT EXISTS (SELECT FROM queue WHERE queue.queue = queue_task.queue)",
        repair: Repair::Delete,
    },
    OrphanKind {
        problem: "pointer_to_nothing",
        what: "ids that point to runs that do not exist",
        rows: " FROM current_run WHERE NOT EXISTS (SELECT FROM execution WHERE key = business || run_id)",
        repair: Repair::Never,
    },
    OrphanKind {
        problem: "shared_run_number",
        what: "run numbers that several runs share, each of which may have overwritten the other's history",
        rows: " FROM (SELECT FROM execution GROUP BY run HAVING count(*) > 1) AS shared",
        repair: Repair::Never,
    },
];

/// Runs every check and, if `remove` is set, repairs what it can.
pub(super) async fn verify(pool: &Pool, remove: bool) -> StoreResult<Vec<Remains>> {
    let operation = Operation::Verify;
    let mut found = Vec::new();
    for kind in KINDS.iter().chain(visibility::KINDS) {
        let count = sqlx::query(AssertSqlSafe(format!("SELECT count(*){}", kind.rows)));
        let row = only(pool.run_scan(operation, count).await?, operation)?;
        let count: i64 = row.try_get(0).map_err(unreadable(operation))?;
        if count == 0 {
            continue;
        }
        let repair = match kind.repair {
            Repair::Delete if remove => Some(format!("DELETE{}", kind.rows)),
            Repair::Delete | Repair::Never => None,
        };
        let removed = repair.is_some();
        if let Some(repair) = repair {
            pool.run_scan(operation, sqlx::query(AssertSqlSafe(repair))).await?;
        }
        found.push(Remains { problem: kind.problem, text: format!("{count} {}", kind.what), removed });
    }
    Ok(found)
}
