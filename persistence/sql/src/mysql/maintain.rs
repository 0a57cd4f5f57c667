//! Finds and repairs orphaned or inconsistent rows.

use perdure_persistence::{Operation, StoreResult, maintenance::Remains};

use super::{error::unreadable, pool::Pool, read::only, script::SqlScript, visibility};
use crate::rows::int;

/// A kind of inconsistency: rows whose parent row in another table is gone.
#[derive(Debug)]
pub(super) struct OrphanKind {
    pub(super) problem: &'static str,
    pub(super) what: &'static str,
    pub(super) table: &'static str,
    /// The condition that selects the rows. The table alias is `t`.
    pub(super) condition: &'static str,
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
        table: "item",
        condition: "NOT EXISTS (SELECT 1 FROM execution AS e WHERE e.run = t.run)",
        repair: Repair::Delete,
    },
    OrphanKind {
        problem: "history_without_run",
        what: "history batches of runs that do not exist",
        table: "history",
        condition: "NOT EXISTS (SELECT 1 FROM execution AS e WHERE e.run = t.run)",
        repair: Repair::Delete,
    },
    OrphanKind {
        problem: "task_without_queue",
        what: "backlog tasks of task queues that do not exist",
        table: "queue_task",
        condition: "NOT EXISTS (SELECT 1 FROM queue AS q WHERE q.queue = t.queue)",
        repair: Repair::Delete,
    },
    OrphanKind {
        problem: "pointer_to_nothing",
        what: "ids that point to runs that do not exist",
        table: "current_run",
        condition: "NOT EXISTS (SELECT 1 FROM execution AS e WHERE e.identity = concat(t.business, t.run_id))",
        repair: Repair::Never,
    },
];

/// Runs every check and, if `remove` is set, repairs what it can.
pub(super) async fn verify(pool: &Pool, remove: bool) -> StoreResult<Vec<Remains>> {
    let operation = Operation::Verify;
    let mut found = Vec::new();
    for &OrphanKind { problem, what, table, condition, ref repair } in KINDS.iter().chain(visibility::KINDS) {
        let count = SqlScript::of(&format!("SELECT count(*) FROM {table} AS t WHERE {condition}"), &[]);
        let row = only(pool.run_scan(operation, count).await?, operation)?;
        let count = int(&row, 0).map_err(unreadable(operation))?;
        if count == 0 {
            continue;
        }
        let removed = match repair {
            Repair::Delete => remove,
            Repair::Never => false,
        };
        if removed {
            let delete = SqlScript::of(&format!("DELETE t FROM {table} AS t WHERE {condition}"), &[]);
            pool.run_scan(operation, delete).await?;
        }
        found.push(Remains { problem, text: format!("{count} {what}"), removed });
    }
    Ok(found)
}
