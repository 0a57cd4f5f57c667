//! Creates and migrates a keyspace's tables.
//!
//! Cassandra has no transactional DDL, and two nodes that create a table concurrently may create two with the same
//! name. A node therefore holds a lock row while it creates tables. The table of that row has a deterministic id, and
//! one host coordinates all the DDL.

use std::time::Duration;

use perdure_persistence::key::digest;
use perdure_schema::{CASSANDRA, CASSANDRA_VERSIONS};
use scylla::{
    client::session::Session,
    errors::{DbError, ExecutionError, RequestAttemptError},
    policies::load_balancing::{NodeIdentifier, SingleTargetLoadBalancingPolicy},
    response::query_result::QueryRowsResult,
    serialize::row::SerializeRow,
    statement::Statement,
};
use tokio::time::{Instant, sleep};

use crate::{CassandraOpenError, CassandraOptions, CassandraSchema, connect::cause};

/// TTL of the schema lock in seconds, in case its holder dies.
const CHANGE_SECONDS: i32 = 600;

/// How long to wait for another node's schema change.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// The polling interval during that wait.
const LOOK: Duration = Duration::from_millis(300);

/// The table that records schema versions.
const VERSIONS: &str = "perdure_schema";

/// Timeout for a table change to reach schema agreement on all hosts.
pub(crate) const TABLE_TIMEOUT: Duration = Duration::from_secs(60);

/// ScyllaDB 6.0 to 2025.3 give a keyspace tablets unless it has this option, and reject lightweight transactions on those.
pub(crate) const WITHOUT_TABLETS: &str = "tablets = {'enabled': false}";

/// Part of that rejection. Later versions work with tablets, so the keyspace's options alone do not tell. The first
/// lightweight transaction precedes all tables that hold data.
const TABLETS_REJECTION: &str = "not yet supported with tablets";

/// Schema operations on one keyspace.
struct Keyspace<'a> {
    session: &'a Session,
    options: &'a CassandraOptions,
}

/// Creates or migrates the tables. Returns the schema found before.
pub(crate) async fn create_or_migrate(
    session: &Session,
    options: &CassandraOptions,
) -> Result<CassandraSchema, CassandraOpenError> {
    let keyspace = Keyspace { session, options };
    let found = keyspace.version().await?;
    let known = CASSANDRA.current();
    if found < known {
        keyspace.migrate().await?;
    }
    Ok(CassandraSchema { found, known })
}

/// Returns the keyspace's schema version without changing anything.
pub(crate) async fn inspect(
    session: &Session,
    options: &CassandraOptions,
) -> Result<CassandraSchema, CassandraOpenError> {
    let found = Keyspace { session, options }.version().await?;
    Ok(CassandraSchema { found, known: CASSANDRA.current() })
}

/// Checks that the server is supported, and returns true if the keyspace exists.
pub(crate) async fn keyspace_exists(session: &Session, options: &CassandraOptions) -> Result<bool, CassandraOpenError> {
    let keyspace = Keyspace { session, options };
    keyspace.check_server().await?;
    keyspace.keyspace_exists().await
}

impl Keyspace<'_> {
    /// Returns the schema version, or 0 without tables. Rejects a foreign or incompatible keyspace.
    async fn version(&self) -> Result<u32, CassandraOpenError> {
        self.check_server().await?;
        let name = self.options.keyspace.as_str();
        if !self.keyspace_exists().await? {
            return Err(CassandraOpenError::NoKeyspace { server: self.options.server(), keyspace: name.to_owned() });
        }
        let tables = "SELECT table_name FROM system_schema.tables WHERE keyspace_name = ?";
        let tables = self.texts(tables, (name,)).await?;
        if !tables.iter().any(|table| table == VERSIONS) {
            return match tables.into_iter().next() {
                Some(table) => Err(CassandraOpenError::Foreign { keyspace: name.to_owned(), table }),
                None => Ok(0),
            };
        }
        // A table that is being created is listed before it can be read.
        let since = Instant::now();
        loop {
            match self.noted_version().await {
                Err(error) if is_being_created(&error) && since.elapsed() < TABLE_TIMEOUT / 4 => sleep(LOOK).await,
                version => return version,
            }
        }
    }

    async fn keyspace_exists(&self) -> Result<bool, CassandraOpenError> {
        let keyspaces = "SELECT keyspace_name FROM system_schema.keyspaces WHERE keyspace_name = ?";
        Ok(!self.texts(keyspaces, (self.options.keyspace.as_str(),)).await?.is_empty())
    }

    async fn noted_version(&self) -> Result<u32, CassandraOpenError> {
        let keyspace = self.options.quoted_keyspace();
        let mut noted =
            Statement::new(format!("SELECT version, usable_from FROM {keyspace}.{VERSIONS} WHERE name = 'schema'"));
        noted.set_consistency(self.options.agreement.of_reads());
        let rows = self.rows(noted, ()).await?;
        let noted = rows.maybe_first_row::<(Option<i32>, Option<i32>)>().map_err(|error| self.failed(error))?;
        let Some((Some(found), Some(usable_from))) = noted else { return Ok(0) };
        let (found, usable_from) = (u32::try_from(found).unwrap_or(0), u32::try_from(usable_from).unwrap_or(0));
        let known = CASSANDRA.current();
        if usable_from > known {
            return Err(CassandraOpenError::TooNew { keyspace: self.options.keyspace.clone(), found, known });
        }
        Ok(found)
    }

    async fn check_server(&self) -> Result<(), CassandraOpenError> {
        let version = self.texts("SELECT release_version FROM system.local", ()).await?;
        let version = version.into_iter().next().unwrap_or_default();
        let mut numbers = version.split('.').map(|number| number.parse::<u32>().unwrap_or(0));
        if (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0)) >= (3, 11) {
            return Ok(());
        }
        // ScyllaDB always reports version 3.0.8.
        let of_scylla = "SELECT table_name FROM system_schema.tables WHERE keyspace_name = 'system' AND table_name = 'scylla_local'";
        if self.texts(of_scylla, ()).await?.is_empty() {
            return Err(CassandraOpenError::TooOld { server: self.options.server(), found: version });
        }
        Ok(())
    }

    async fn migrate(&self) -> Result<(), CassandraOpenError> {
        let keyspace = self.session.use_keyspace(&self.options.keyspace, true).await;
        keyspace.map_err(|error| self.failed(error))?;
        self.make(&CASSANDRA_VERSIONS.replace("$id", &table_id(&self.options.keyspace))).await?;
        let holder = self.session.session_id().to_string();
        self.begin_change(&holder).await?;
        let changed = self.change().await;
        let keyspace = self.options.quoted_keyspace();
        let ended = format!("DELETE FROM {keyspace}.{VERSIONS} WHERE name = 'change' IF holder = ?");
        // If this fails, the row expires by its TTL.
        drop(self.rows(Statement::new(ended), (&holder,)).await);
        changed
    }

    /// Takes the schema lock, waiting for any other holder.
    async fn begin_change(&self, holder: &str) -> Result<(), CassandraOpenError> {
        let keyspace = self.options.quoted_keyspace();
        let begin = format!(
            "INSERT INTO {keyspace}.{VERSIONS} (name, holder) VALUES ('change', ?) IF NOT EXISTS USING TTL {CHANGE_SECONDS}"
        );
        let since = Instant::now();
        loop {
            let answer = match self.rows(Statement::new(begin.as_str()), (holder,)).await {
                Err(error) if is_being_created(&error) && since.elapsed() < TABLE_TIMEOUT / 4 => {
                    sleep(LOOK).await;
                    continue;
                }
                answer => answer?,
            };
            let row = answer.first_row::<scylla::value::Row>().map_err(|error| self.failed(error))?;
            let is_ours =
                || row.columns.iter().flatten().any(|value| value.as_text().is_some_and(|text| text == holder));
            // An attempt that was reported as failed may have been applied.
            if matches!(row.columns.first(), Some(Some(scylla::value::CqlValue::Boolean(true)))) || is_ours() {
                return Ok(());
            }
            if since.elapsed() > WAIT_MAX {
                let other =
                    row.columns.iter().flatten().filter_map(|value| value.as_text()).max_by_key(|text| text.len());
                return Err(CassandraOpenError::Changing {
                    keyspace: self.options.keyspace.clone(),
                    holder: format!("node {}", other.map_or("unknown", String::as_str)),
                    minutes: CHANGE_SECONDS / 60,
                });
            }
            sleep(LOOK).await;
        }
    }

    async fn change(&self) -> Result<(), CassandraOpenError> {
        let keyspace = self.options.quoted_keyspace();
        for step in CASSANDRA.steps_after(self.noted_version().await?) {
            self.make(step.sql).await?;
            let number = i32::try_from(step.number).unwrap_or(i32::MAX);
            // A condition that always holds makes it a transaction, as all writes of this table are.
            let note = format!(
                "UPDATE {keyspace}.{VERSIONS} SET version = ?, usable_from = ? WHERE name = 'schema' IF holder = null"
            );
            self.rows(Statement::new(note), (number, number)).await?;
        }
        Ok(())
    }

    /// Runs DDL statements in sequence, waiting for schema agreement after each.
    async fn make(&self, text: &str) -> Result<(), CassandraOpenError> {
        let state = self.session.get_cluster_state();
        let nodes = state.get_nodes_info().iter().filter(|node| node.is_connected());
        let first = nodes.min_by_key(|node| node.host_id).map(|node| NodeIdentifier::HostId(node.host_id));
        let code: Vec<&str> = text.lines().filter(|line| !line.trim_start().starts_with("--")).collect();
        for statement in code.join("\n").split(';').filter(|statement| !statement.trim().is_empty()) {
            let mut statement = Statement::new(statement);
            statement.set_request_timeout(Some(TABLE_TIMEOUT));
            let host = first.clone().map(|first| SingleTargetLoadBalancingPolicy::new(first, None));
            statement.set_load_balancing_policy(host);
            self.session.query_unpaged(statement, ()).await.map_err(|error| self.refused(&error))?;
        }
        Ok(())
    }

    async fn texts(&self, text: &str, values: impl SerializeRow) -> Result<Vec<String>, CassandraOpenError> {
        let rows = self.rows(Statement::new(text), values).await?;
        let rows = rows.rows::<(String,)>().map_err(|error| self.failed(error))?;
        rows.map(|row| row.map(|(text,)| text).map_err(|error| self.failed(error))).collect()
    }

    async fn rows(
        &self,
        statement: Statement,
        values: impl SerializeRow,
    ) -> Result<QueryRowsResult, CassandraOpenError> {
        let answer = self.session.query_unpaged(statement, values).await.map_err(|error| self.refused(&error))?;
        answer.into_rows_result().map_err(|error| self.failed(error))
    }

    fn failed(&self, error: impl std::fmt::Display) -> CassandraOpenError {
        CassandraOpenError::Failed { server: self.options.server(), reason: error.to_string() }
    }

    fn refused(&self, error: &ExecutionError) -> CassandraOpenError {
        refused(self.options, error)
    }
}

/// True if the error is about a table that another node is creating. A host lists a table before it can use it.
fn is_being_created(error: &CassandraOpenError) -> bool {
    match error {
        CassandraOpenError::Failed { reason, .. } => !reason.contains(WITHOUT_TABLETS),
        CassandraOpenError::Away { reason, .. } => reason.contains("Unknown CF"),
        _ => false,
    }
}

/// The deterministic id of a keyspace's version table.
fn table_id(keyspace: &str) -> String {
    let id = digest(keyspace.as_bytes());
    // Set the UUID version and variant bits.
    let id = id & !(0xf << 76) & !(0x3 << 62) | (0x8 << 76) | (0x2 << 62);
    let part = |shift: u32, digits: u32| (id >> shift) & ((1 << (4 * digits)) - 1);
    format!("{:08x}-{:04x}-{:04x}-{:04x}-{:012x}", part(96, 8), part(80, 4), part(64, 4), part(48, 4), part(0, 12))
}

/// Classifies a statement error during opening.
pub(crate) fn refused(options: &CassandraOptions, error: &ExecutionError) -> CassandraOpenError {
    let (server, reason) = (options.server(), cause(&error.to_string()));
    match error {
        ExecutionError::LastAttemptError(RequestAttemptError::DbError(_, reason_text))
            if reason_text.contains(TABLETS_REJECTION) =>
        {
            let reason = format!(
                "keyspace {} has tablets, with which this ScyllaDB rejects lightweight transactions; drop it and run \
                 `perdure db create`, or create it with {WITHOUT_TABLETS}",
                options.keyspace
            );
            CassandraOpenError::Failed { server, reason }
        }
        ExecutionError::LastAttemptError(RequestAttemptError::DbError(DbError::Unauthorized, _)) => {
            let user = options.credentials.as_ref().map_or_else(|| "nobody".to_owned(), |known| known.user.clone());
            CassandraOpenError::Forbidden { keyspace: options.keyspace.clone(), user, reason }
        }
        ExecutionError::BadQuery(_)
        | ExecutionError::LastAttemptError(RequestAttemptError::DbError(
            DbError::SyntaxError | DbError::Invalid | DbError::ConfigError,
            _,
        )) => CassandraOpenError::Failed { server, reason },
        _ => CassandraOpenError::Away { server, reason },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The text is that of ScyllaDB 6.0.
    #[test]
    fn a_keyspace_with_tablets_is_named_and_not_waited_for() {
        let reason_text =
            "Cannot use LightWeight Transactions for table k.perdure_schema: LWT is not yet supported with tablets";
        let error =
            ExecutionError::LastAttemptError(RequestAttemptError::DbError(DbError::Invalid, reason_text.to_owned()));
        let error = refused(&CassandraOptions::new(vec!["db:9042".to_owned()], "k"), &error);
        assert!(error.to_string().contains("keyspace k has tablets"), "{error}");
        assert!(!error.may_pass() && !is_being_created(&error));
    }

    /// Nodes of two releases that create the table at once must agree on its id. The value comes from an independent
    /// implementation.
    #[test]
    fn the_id_of_the_versions_table_never_changes() {
        assert_eq!(table_id("temporal"), "cbdebf6f-1765-8b91-9dc0-1b9aac5ca643");
    }
}
