//! Schema detection, creation and migration. The first node to start creates or migrates the database.

use perdure_schema::POSTGRESQL as SCHEMA;
use sqlx::{AssertSqlSafe, Connection, PgConnection, Row};

use super::{
    connect::Connector,
    error::{DATABASE_EXISTS, FORBIDDEN, code, words},
    visibility,
};
use crate::server::{ServerOpenError, ServerSchema, pool::Connect};

/// The advisory lock held while creating or migrating the database. It spells `PRDR`.
const LOCK: i64 = 0x5052_4452;

/// Databases that every server has, to connect to for `CREATE DATABASE`.
const ALWAYS_THERE: [&str; 2] = ["postgres", "template1"];

/// Byte-order collation, whatever the server's default. It is faster, and stable across operating system upgrades.
const CREATE: &str = "ENCODING 'UTF8' LC_COLLATE 'C' LC_CTYPE 'C' TEMPLATE template0";

/// Finds Perdure's marker table and the name of any existing table, ignoring those of extensions.
const TABLES: &str = "SELECT bool_or(relname = 'perdure_schema'), min(relname)::text FROM pg_class \
     WHERE relkind IN ('r', 'p') AND relnamespace = (SELECT oid FROM pg_namespace WHERE nspname = current_schema()) \
     AND NOT EXISTS (SELECT FROM pg_depend WHERE objid = pg_class.oid AND deptype = 'e')";

/// Generates the statements that grant a role read and write access to everything in the schema.
const RIGHTS: &str = "SELECT format('GRANT USAGE ON SCHEMA %I TO %I; ', current_schema(), $1::text) || string_agg(format( \
     CASE relkind WHEN 'S' THEN 'GRANT USAGE, SELECT, UPDATE ON SEQUENCE %s TO %I' \
     ELSE 'GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE %s TO %I' END, oid::regclass, $1::text), '; ') FROM pg_class \
     WHERE relkind IN ('r', 'p', 'S') AND relnamespace = (SELECT oid FROM pg_namespace WHERE nspname = current_schema()) \
     AND NOT EXISTS (SELECT FROM pg_depend WHERE objid = pg_class.oid AND deptype = 'e')";

/// Returns the database's schema version without changing anything.
pub(super) async fn inspect(connector: &Connector) -> Result<ServerSchema, ServerOpenError> {
    let found = match connector.session().await {
        Ok(mut conn) => {
            let mut transaction = connector.begin(&mut conn).await.map_err(|error| connector.failed(&error))?;
            let found = checked_version(connector, &mut transaction).await?;
            transaction.commit().await.map_err(|error| connector.failed(&error))?;
            found
        }
        Err(ServerOpenError::NoDatabase { .. }) => 0,
        Err(error) => return Err(error),
    };
    Ok(ServerSchema { found, known: SCHEMA.current() })
}

/// Creates or migrates the database and its schema. Returns the schema found before.
pub(super) async fn create_or_migrate(connector: &Connector) -> Result<ServerSchema, ServerOpenError> {
    let mut conn = match connector.session().await {
        Err(ServerOpenError::NoDatabase { .. }) => {
            create_database(connector).await?;
            connector.session().await?
        }
        other => other?,
    };
    let failed = |error: sqlx::Error| connector.failed(&error);
    let mut transaction = connector.begin(&mut conn).await.map_err(failed)?;
    // A migration, and the wait for another node's, have no timeout.
    sqlx::raw_sql("SET LOCAL statement_timeout = 0; SET LOCAL enable_seqscan = on")
        .execute(&mut *transaction)
        .await
        .map_err(failed)?;
    let found = checked_version(connector, &mut transaction).await?;
    if found < SCHEMA.current() {
        upgrade(connector, &mut transaction).await?;
    }
    for repair in [visibility::AT_START, "SELECT perdure_repair_run_number()"] {
        sqlx::raw_sql(repair).execute(&mut *transaction).await.map_err(failed)?;
    }
    transaction.commit().await.map_err(failed)?;
    conn.close().await.map_err(failed)?;
    Ok(ServerSchema { found, known: SCHEMA.current() })
}

/// Grants a role the privileges that a node needs.
pub(super) async fn admit(connector: &Connector, role: &str) -> Result<(), ServerOpenError> {
    let failed = |error: sqlx::Error| connector.failed(&error);
    let mut conn = connector.session().await?;
    let mut transaction = connector.begin(&mut conn).await.map_err(failed)?;
    let rights = sqlx::query_scalar(RIGHTS).bind(role).persistent(false);
    let rights: String = rights.fetch_one(&mut *transaction).await.map_err(failed)?;
    sqlx::raw_sql(AssertSqlSafe(rights)).execute(&mut *transaction).await.map_err(failed)?;
    transaction.commit().await.map_err(failed)?;
    conn.close().await.map_err(failed)
}

/// Returns the schema version, or 0 for an empty database. Rejects a foreign database before anything is changed.
async fn checked_version(connector: &Connector, conn: &mut PgConnection) -> Result<u32, ServerOpenError> {
    // Reads the newest version, and the oldest version whose builds are compatible with it.
    const VERSION: &str = "SELECT version, usable_from FROM perdure_schema ORDER BY version DESC LIMIT 1";
    let failed = |error: sqlx::Error| connector.failed(&error);
    let database = connector.options().database.clone();
    let tables = sqlx::query(TABLES).persistent(false).fetch_one(&mut *conn).await.map_err(failed)?;
    let (ours, any): (Option<bool>, Option<String>) =
        (tables.try_get(0).map_err(failed)?, tables.try_get(1).map_err(failed)?);
    match (ours, any) {
        (Some(true), _) => {}
        (_, Some(table)) => return Err(ServerOpenError::Foreign { database, table }),
        (_, None) => return Ok(0),
    }
    let Some(row) = sqlx::query(VERSION).persistent(false).fetch_optional(conn).await.map_err(failed)? else {
        return Ok(0);
    };
    let (found, usable_from): (i32, i32) = (row.try_get(0).map_err(failed)?, row.try_get(1).map_err(failed)?);
    let (found, usable_from) = (found.unsigned_abs(), usable_from.unsigned_abs());
    if usable_from > SCHEMA.current() {
        return Err(ServerOpenError::TooNew { database, found, known: SCHEMA.current() });
    }
    Ok(found)
}

async fn create_database(connector: &Connector) -> Result<(), ServerOpenError> {
    let options = connector.options();
    let mut last = None;
    for other in ALWAYS_THERE {
        let mut conn = match connector.connect(other).await {
            Ok(conn) => conn,
            Err(error) => {
                last = Some(error);
                continue;
            }
        };
        let name = options.database.replace('"', "\"\"");
        let create = format!("CREATE DATABASE \"{name}\" {CREATE}");
        let created = sqlx::raw_sql(AssertSqlSafe(create)).execute(&mut conn).await;
        return match created {
            Ok(_) => Ok(()),
            Err(error) => match code(&error).as_deref() {
                // Another node created it first. Its row in `pg_database` may not be committed yet.
                Some(DATABASE_EXISTS | super::error::UNIQUE_VIOLATION) => Ok(()),
                _ => Err(ServerOpenError::NoDatabase {
                    database: options.database.clone(),
                    user: options.user.clone(),
                    reason: words(&error),
                }),
            },
        };
    }
    Err(last.unwrap_or_else(|| ServerOpenError::Away { server: connector.server(), reason: String::new() }))
}

async fn upgrade(connector: &Connector, transaction: &mut PgConnection) -> Result<(), ServerOpenError> {
    let failed = |error: sqlx::Error| match code(&error).as_deref() {
        Some(FORBIDDEN) => ServerOpenError::Forbidden {
            database: connector.options().database.clone(),
            user: connector.options().user.clone(),
            reason: words(&error),
        },
        _ => connector.failed(&error),
    };
    let lock = format!("SELECT pg_advisory_xact_lock({LOCK})");
    sqlx::raw_sql(AssertSqlSafe(lock)).execute(&mut *transaction).await.map_err(failed)?;
    // Another node may have done it meanwhile.
    let found = checked_version(connector, transaction).await?;
    for step in SCHEMA.steps_after(found) {
        sqlx::raw_sql(step.sql).execute(&mut *transaction).await.map_err(failed)?;
    }
    Ok(())
}
