//! What in the database belongs to nothing or does not add up, and its mending.

use perdure_persistence::{Operation, StoreResult, maintenance::Remains};
use sqlx::{AssertSqlSafe, Row};

use super::{error::unreadable, pool::Pool, read::only, visibility};

/// Something that is not as it should be: rows of one table whose owner in another is gone, or sums that are wrong.
#[derive(Debug)]
pub(super) struct Kind {
    pub(super) problem: &'static str,
    pub(super) what: &'static str,
    /// ` FROM .. WHERE ..` of the rows.
    pub(super) rows: &'static str,
    /// What mends it; none where a shard's memory may rest on the rows.
    pub(super) repair: Repair,
}

/// How something is mended: in one statement, so that nobody sees it half done.
#[derive(Debug)]
pub(super) enum Repair {
    Never,
    /// Deletes the rows.
    Delete,
}

/// Every kind in the tables of this folder, in the order in which they are looked for.
static KINDS: &[Kind] = &[
    Kind {
        problem: "item_without_run",
        what: "stored items of runs that do not exist",
        rows: " FROM item WHERE NOT EXISTS (SELECT FROM execution WHERE execution.run = item.run)",
        repair: Repair::Delete,
    },
    Kind {
        problem: "history_without_run",
        what: "history batches of runs that do not exist",
        rows: " FROM history WHERE NOT EXISTS (SELECT FROM execution WHERE execution.run = history.run)",
        repair: Repair::Delete,
    },
    Kind {
        problem: "task_without_queue",
        what: "backlog tasks of task queues that do not exist",
        rows: " FROM queue_task WHERE NOT EXISTS (SELECT FROM queue WHERE queue.queue = queue_task.queue)",
        repair: Repair::Delete,
    },
    Kind {
        problem: "pointer_to_nothing",
        what: "ids that point to runs that do not exist",
        rows: " FROM current_run WHERE NOT EXISTS (SELECT FROM execution WHERE key = business || run_id)",
        repair: Repair::Never,
    },
    Kind {
        problem: "shared_run_number",
        what: "run numbers that several runs share, each of which may have overwritten the other's history",
        rows: " FROM (SELECT FROM execution GROUP BY run HAVING count(*) > 1) AS shared",
        repair: Repair::Never,
    },
];

/// Looks for everything and, if `remove`, mends what can be mended.
pub(super) async fn verify(pool: &Pool, remove: bool) -> StoreResult<Vec<Remains>> {
    let operation = Operation::Verify;
    let mut found = Vec::new();
    for kind in KINDS.iter().chain(visibility::KINDS) {
        let count = sqlx::query(AssertSqlSafe(format!("SELECT count(*){}", kind.rows)));
        let row = only(pool.look_through(operation, count).await?, operation)?;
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
            pool.look_through(operation, sqlx::query(AssertSqlSafe(repair))).await?;
        }
        found.push(Remains { problem: kind.problem, text: format!("{count} {}", kind.what), removed });
    }
    Ok(found)
}
