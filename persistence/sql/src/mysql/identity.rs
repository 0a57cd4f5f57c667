//! Which server the database is on. A restart, or a restore into the same server, leaves its identity as it is.

use perdure_persistence::{Operation, StoreResult};

use super::{
    error::unreadable,
    pool::{DEMAND, OR_END, Pool},
    read::only,
    script::Script,
};
use crate::{server::RANGE_ID_GAP, visibility::Columns};

/// MariaDB has no `server_uuid`, and skips the comment.
const IDENTITY: &str = "CAST(concat_ws('/', @@server_id, @@port, md5(concat(@@hostname, @@datadir)), hex(database()) \
     /*!50708 , @@server_uuid */) AS BINARY)";

/// Demands that the leases were given out by this server. Gives a row.
pub(super) fn demand_known(script: &mut Script) {
    script.add(&format!("{DEMAND}(SELECT identity FROM database_server WHERE id = 1) <=> {IDENTITY}{OR_END}"), &[]);
}

/// The server's identity. If it is new, all leases are revoked first: their holders may remember writes that it lacks.
pub(super) async fn adopt(pool: &Pool) -> StoreResult<String> {
    let operation = Operation::ClusterRecord;
    let known = format!("SELECT identity FROM database_server WHERE id = 1 AND identity = {IDENTITY}");
    let mut rows = pool.read(operation, Script::of(&known, &[])).await?;
    if rows.is_empty() {
        let first = format!("INSERT IGNORE INTO database_server (id, identity) VALUES (1, {IDENTITY})");
        pool.write(operation, Script::of(&first, &[])).await.map_err(|ended| ended.error)?;
        let mut script = Script::transaction();
        script.add(
            &format!("SET @changed = (SELECT identity <> {IDENTITY} FROM database_server WHERE id = 1 FOR UPDATE)"),
            &[],
        );
        script.add(&format!("UPDATE database_server SET identity = {IDENTITY} WHERE id = 1"), &[]);
        for table in ["shard", "queue"] {
            script.add(&format!("UPDATE {table} SET range_id = range_id + ? WHERE @changed"), &[RANGE_ID_GAP.into()]);
        }
        script.add(&known, &[]);
        script.commit();
        rows = pool.look_through(operation, script).await?;
    }
    Ok(only(rows, operation)?.text(0).map_err(unreadable(operation))?.unwrap_or_default())
}
