//! What in the database belongs to nothing or does not add up, and its mending.

use perdure_persistence::{Operation, StoreResult, maintenance::Remains};
use sqlx::{AssertSqlSafe, Row, SqliteConnection};

use super::{error::read_failed, lists::Lists};

/// Lines of SQLite's own check that are passed on.
const DAMAGES_MAX: u32 = 20;

/// Something that is not as it should be: rows of one table whose owner in another is gone, or sums that are wrong.
#[derive(Debug)]
pub(super) struct Kind {
    problem: &'static str,
    what: &'static str,
    /// ` FROM .. WHERE ..` of the rows.
    rows: &'static str,
    /// What mends it; none where a shard's memory may rest on the rows.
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

/// Every kind, in the order in which they are looked for.
pub(super) static KINDS: &[Kind] = &[
    Kind {
        problem: "item_without_run",
        what: "stored items of runs that do not exist",
        rows: " FROM item WHERE run NOT IN (SELECT run FROM execution)",
        repair: Repair::Delete,
    },
    Kind {
        problem: "history_without_run",
        what: "history batches of runs that do not exist",
        rows: " FROM history WHERE run NOT IN (SELECT run FROM execution)",
        repair: Repair::Delete,
    },
    Kind {
        problem: "attribute_without_row",
        what: "search attributes of runs that lists do not show",
        rows: " FROM visibility_attribute WHERE run NOT IN (SELECT run FROM visibility)",
        repair: Repair::Delete,
    },
    Kind {
        problem: "wrong_count",
        what: "counts of a type, task queue and status that differ from the rows of lists",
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
    Kind {
        problem: "task_without_queue",
        what: "backlog tasks of task queues that do not exist",
        rows: " FROM queue_task WHERE queue NOT IN (SELECT queue FROM queue)",
        repair: Repair::Delete,
    },
    Kind {
        problem: "pointer_to_nothing",
        what: "ids that point to runs that do not exist",
        rows: " FROM current_run WHERE NOT EXISTS \
               (SELECT 1 FROM execution WHERE key = CAST(business || run_id AS BLOB))",
        repair: Repair::Never,
    },
];

/// How many rows there are of a kind.
async fn count(lists: &Lists, kind: &Kind) -> StoreResult<i64> {
    let count = sqlx::query(AssertSqlSafe(format!("SELECT count(*){}", kind.rows)));
    let rows = lists.read(Operation::Verify, count).await?;
    rows.first().map_or(Ok(0), |row| row.try_get(0)).map_err(read_failed(Operation::Verify))
}

/// Mends a kind.
pub(super) async fn repair(conn: &mut SqliteConnection, kind: &Kind) -> sqlx::Result<()> {
    let statements = match kind.repair {
        Repair::Never => return Ok(()),
        Repair::Delete => format!("DELETE{}", kind.rows),
        Repair::Run(statements) => statements.to_owned(),
    };
    sqlx::raw_sql(AssertSqlSafe(statements)).execute(conn).await.map(drop)
}

/// Everything there is, `removed` still false. The kinds that can be mended come with it.
pub(super) async fn look(lists: &Lists) -> StoreResult<Vec<(Option<&'static Kind>, Remains)>> {
    let mut found = Vec::new();
    for kind in KINDS {
        let count = count(lists, kind).await?;
        if count > 0 {
            let remains = Remains { problem: kind.problem, text: format!("{count} {}", kind.what), removed: false };
            found.push(((!matches!(kind.repair, Repair::Never)).then_some(kind), remains));
        }
    }
    let check = sqlx::query(AssertSqlSafe(format!("PRAGMA integrity_check({DAMAGES_MAX})")));
    let lines = lists.read(Operation::Verify, check).await?;
    let damages = lines.iter().map(|line| line.try_get(0)).collect::<sqlx::Result<Vec<String>>>();
    let damages = damages.map_err(read_failed(Operation::Verify))?;
    for damage in damages.into_iter().filter(|line| line != "ok") {
        found.push((None, Remains { problem: "damaged", text: format!("SQLite says: {damage}"), removed: false }));
    }
    Ok(found)
}
