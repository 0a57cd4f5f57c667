//! The database server's identity: which server it is, when it started and when its tables were created.
//!
//! A failover changes the first part, a restore of the data directory the second, and loading a dump the third. Every
//! leased write checks the first two. The catalog is too slow for that, so only [`adopt`] checks the tables.

use perdure_persistence::{Operation, StoreResult};

use super::{
    error::unreadable,
    pool::{ASSERT, OR_END, Pool},
    read::only,
    script::SqlScript,
};
use crate::{server::RANGE_ID_GAP, visibility::Columns};

/// Caches the server's start time in the session: reading the status is slow, and a restart ends all sessions. Both
/// times refer to the statement's start, so the difference is exact.
pub(super) const NOTE_START: &str = "SET @started = unix_timestamp() - (SELECT CAST(variable_value AS SIGNED) \
     FROM /*!50708 performance_schema.global_status */ /*M! information_schema.global_status */ \
     WHERE variable_name = 'Uptime')";

/// MariaDB has no `server_uuid`, and skips the comment.
const SERVER: &str = "CAST(concat_ws('/', @@server_id, @@port, md5(concat(@@hostname, @@datadir)), hex(database()), @started \
     /*!50708 , @@server_uuid */) AS BINARY)";

/// The 32 characters that precede [`SERVER`] in the identity. Loading a dump replaces tables one by one, and each
/// changes this value, so shards reload once more after the last table.
const TABLES: &str = "(SELECT CAST(md5(concat_ws('/', count(*), sum(unix_timestamp(create_time)))) AS BINARY) \
     FROM information_schema.tables WHERE table_schema = database() AND table_name IN \
     ('current_run', 'execution', 'history', 'immediate', 'item', 'queue', 'queue_task', 'shard', 'timer'))";

/// Asserts that this server issued the leases since it last started. Returns one row.
pub(super) fn assert_known(script: &mut SqlScript) {
    let known = "(SELECT substring(identity, 33) FROM database_server WHERE id = 1)";
    script.add(&format!("{ASSERT}{known} <=> {SERVER}{OR_END}"), &[]);
}

/// Returns the server's identity. If it changed, first revokes all leases: their holders may have cached writes that
/// the server lost.
pub(super) async fn adopt(pool: &Pool) -> StoreResult<String> {
    let operation = Operation::ClusterRecord;
    let identify = format!("{NOTE_START}; SET @identity = concat({TABLES}, {SERVER})");
    let known = "SELECT identity FROM database_server WHERE id = 1 AND identity = @identity";
    let mut rows = pool.read(operation, SqlScript::of(&format!("{identify}; {known}"), &[])).await?;
    if rows.is_empty() {
        let first = format!("{identify}; INSERT IGNORE INTO database_server (id, identity) VALUES (1, @identity)");
        pool.write(operation, SqlScript::of(&first, &[])).await.map_err(|ended| ended.error)?;
        let mut script = SqlScript::transaction();
        script.add("SET @noted = (SELECT identity FROM database_server WHERE id = 1 FOR UPDATE)", &[]);
        script.add(&identify, &[]);
        script.add("UPDATE database_server SET identity = @identity WHERE id = 1", &[]);
        for table in ["shard", "queue"] {
            script.add(
                &format!("UPDATE {table} SET range_id = range_id + ? WHERE @noted <> @identity"),
                &[RANGE_ID_GAP.into()],
            );
        }
        script.add(known, &[]);
        script.commit();
        rows = pool.run_scan(operation, script).await?;
    }
    Ok(only(rows, operation)?.text(0).map_err(unreadable(operation))?.unwrap_or_default())
}
