//! Schema detection, creation and migration. The first node to start creates or migrates the database.

use perdure_schema::MYSQL as SCHEMA;
use sqlx::{AssertSqlSafe, Connection, MySqlConnection, Row, mysql::MySqlRow};

use super::{
    connect::Connector,
    error::{DATABASE_EXISTS, FORBIDDEN, number, words},
    pool::disable_timeouts,
    script::SqlScript,
};
use crate::server::{ServerOpenError, ServerSchema, pool::Connect};

/// The advisory lock held while creating or migrating a database's tables. Lock names are server-wide.
const LOCK: &str = "SELECT get_lock(concat('perdure ', left(sha2(database(), 256), 40)), 86400)";

/// The character set is only for inspection tools. Perdure stores bytes.
const CREATE: &str = "CHARACTER SET utf8mb4 COLLATE utf8mb4_bin";

/// Finds Perdure's marker table and the name of any existing table.
const TABLES: &str = "SELECT max(table_name = 'perdure_schema'), min(table_name) FROM information_schema.tables \
     WHERE table_schema = database() AND table_type = 'BASE TABLE'";

/// Returns the database's schema version without changing anything.
pub(super) async fn inspect(connector: &Connector) -> Result<ServerSchema, ServerOpenError> {
    let found = match connector.session().await {
        Ok(mut conn) => checked_version(connector, &mut conn).await?,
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
    let found = checked_version(connector, &mut conn).await?;
    if found < SCHEMA.current() {
        upgrade(connector, conn).await?;
    }
    Ok(ServerSchema { found, known: SCHEMA.current() })
}

/// Grants a user the privileges that a node needs, from any host.
pub(super) async fn admit(connector: &Connector, user: &str) -> Result<(), ServerOpenError> {
    let failed = |error: sqlx::Error| connector.failed(&error);
    let mut conn = connector.session().await?;
    let mut hosts = Vec::new();
    for packet in SqlScript::of("SELECT host FROM mysql.user WHERE user = ?", &[user.into()]).into_packets() {
        hosts.append(&mut sqlx::raw_sql(AssertSqlSafe(packet)).fetch_all(&mut conn).await.map_err(failed)?);
    }
    if hosts.is_empty() {
        let reason = format!("user {user} does not exist");
        return Err(ServerOpenError::Failed { server: connector.server(), reason });
    }
    for host in &hosts {
        let host = text(host, 0).map_err(failed)?.unwrap_or_default();
        let grant = format!(
            "GRANT SELECT, INSERT, UPDATE, DELETE ON {}.* TO {}@{}",
            quoted(&connector.options().database.replace('_', "\\_").replace('%', "\\%")),
            quoted(user),
            quoted(&host)
        );
        sqlx::raw_sql(AssertSqlSafe(grant)).execute(&mut conn).await.map_err(failed)?;
    }
    conn.close().await.map_err(failed)
}

/// Returns the schema version, or 0 for an empty database. Rejects a foreign database before anything is changed.
async fn checked_version(connector: &Connector, conn: &mut MySqlConnection) -> Result<u32, ServerOpenError> {
    // Reads the newest version, and the oldest version whose builds are compatible with it.
    const VERSION: &str = "SELECT version, usable_from FROM perdure_schema ORDER BY version DESC LIMIT 1";
    let failed = |error: sqlx::Error| connector.failed(&error);
    let database = connector.options().database.clone();
    let tables = sqlx::raw_sql(TABLES).fetch_all(&mut *conn).await.map_err(failed)?;
    let Some(tables) = tables.first() else { return Ok(0) };
    let is_ours = tables.try_get_unchecked::<Option<i64>, _>(0).map_err(failed)? == Some(1);
    match text(tables, 1).map_err(failed)? {
        _ if is_ours => {}
        Some(table) => return Err(ServerOpenError::Foreign { database, table }),
        None => return Ok(0),
    }
    let versions = sqlx::raw_sql(VERSION).fetch_all(&mut *conn).await.map_err(failed)?;
    let Some(row) = versions.first() else { return Ok(0) };
    let (found, usable_from): (u32, u32) =
        (row.try_get_unchecked(0).map_err(failed)?, row.try_get_unchecked(1).map_err(failed)?);
    if usable_from > SCHEMA.current() {
        return Err(ServerOpenError::TooNew { database, found, known: SCHEMA.current() });
    }
    Ok(found)
}

async fn create_database(connector: &Connector) -> Result<(), ServerOpenError> {
    let options = connector.options();
    let mut conn = connector.connect(None).await?;
    let create = format!("CREATE DATABASE {} {CREATE}", quoted(&options.database));
    match sqlx::raw_sql(AssertSqlSafe(create)).execute(&mut conn).await {
        Ok(_) => Ok(()),
        // Another node created it first.
        Err(error) if number(&error) == Some(DATABASE_EXISTS) => Ok(()),
        Err(error) => Err(ServerOpenError::NoDatabase {
            database: options.database.clone(),
            user: options.user.clone(),
            reason: words(&error),
        }),
    }
}

async fn upgrade(connector: &Connector, mut conn: MySqlConnection) -> Result<(), ServerOpenError> {
    let failed = |error: sqlx::Error| match number(&error) {
        Some(number) if FORBIDDEN.contains(&number) => ServerOpenError::Forbidden {
            database: connector.options().database.clone(),
            user: connector.options().user.clone(),
            reason: words(&error),
        },
        Some(_) | None => connector.failed(&error),
    };
    // Other nodes wait here without a timeout.
    disable_timeouts(&mut conn).await.map_err(failed)?;
    sqlx::raw_sql(LOCK).execute(&mut conn).await.map_err(failed)?;
    let found = checked_version(connector, &mut conn).await?;
    for step in SCHEMA.steps_after(found) {
        sqlx::raw_sql(step.sql).execute(&mut conn).await.map_err(failed)?;
    }
    // Closing the connection releases the lock.
    conn.close().await.map_err(failed)
}

fn text(row: &MySqlRow, column: usize) -> sqlx::Result<Option<String>> {
    let text: Option<&[u8]> = row.try_get_unchecked(column)?;
    Ok(text.map(|text| String::from_utf8_lossy(text).into_owned()))
}

/// Quotes an SQL identifier.
fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}
