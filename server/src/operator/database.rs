//! Databases that a command opens directly, without a server.

use std::{fmt, path::PathBuf, sync::Arc};

use perdure_persistence::{ClusterStore, MaintenanceStore, SharedStore};
use perdure_persistence_cassandra::{CassandraOptions, CassandraSchema, CassandraStore, Credentials, Replicas};
use perdure_persistence_elastic::{ElasticOptions, ElasticStore};
use perdure_persistence_sql::{ServerOptions, ServerPassword, ServerSchema, SqliteOptions, SqliteSchema, SqliteStore};
use perdure_runtime::SystemClock;

use super::flags::DatabaseSource;
use crate::{
    StartError,
    database::check_database,
    stores::{
        self, cassandra, elastic,
        servers::{self, Product},
    },
};

/// A database that is not open yet. `name` is a short description for messages.
#[derive(Clone, Debug)]
pub(crate) enum DatabaseTarget {
    /// A SQLite file.
    File(PathBuf),
    /// A PostgreSQL or MySQL database.
    Server { product: Product, name: String, options: Box<ServerOptions> },
    /// A keyspace of Cassandra or ScyllaDB.
    Keyspace { name: String, options: Box<CassandraOptions> },
    /// An Elasticsearch or OpenSearch index, for visibility only.
    Index { name: String, options: Box<ElasticOptions> },
}

/// A database's schema, compared with this release's.
pub(super) enum SchemaStatus {
    /// The stored and the expected schema version. `found` is 0 if there are no tables.
    Tables { found: u32, known: u32 },
    /// The fields and settings that the index lacks; `None` if there is no index.
    Documents { lacking: Option<Vec<String>> },
}

impl fmt::Display for DatabaseTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "{}", path.display()),
            Self::Server { name, .. } | Self::Keyspace { name, .. } | Self::Index { name, .. } => f.write_str(name),
        }
    }
}

impl DatabaseTarget {
    /// The main database of the command line. A file given by flag must exist; a configured one need not.
    pub(super) fn named_by(source: &DatabaseSource) -> Result<Self, StartError> {
        Ok(Self::all_named_by(source, None)?.swap_remove(0))
    }

    /// The main database followed by its visibility stores, or only that of `datastore`. Never empty.
    pub(super) fn all_named_by(source: &DatabaseSource, datastore: Option<&str>) -> Result<Vec<Self>, StartError> {
        match source {
            DatabaseSource::File(path) if path.is_file() => Ok(vec![Self::File(path.clone())]),
            DatabaseSource::File(path) => {
                Err(StartError::Database { path: path.clone(), problem: "there is no such file".to_owned() })
            }
            DatabaseSource::Config(source) => {
                let loaded = source.load(&|name| std::env::var(name).ok())?;
                loaded.served(&[])?;
                stores::databases(&loaded.config.persistence, datastore)
            }
        }
    }

    /// The role that servers connect as; `None` if the database has no roles.
    pub(super) fn user(&self) -> Option<&str> {
        match self {
            Self::File(_) | Self::Index { .. } => None,
            Self::Server { options, .. } => Some(&options.user),
            Self::Keyspace { options, .. } => Some(options.credentials.as_ref().map_or("", |known| &known.user)),
        }
    }

    /// The same database with another role, whose password comes from the environment.
    pub(super) fn with_user(self, user: &str) -> Self {
        match self {
            Self::File(_) | Self::Index { .. } => self,
            Self::Server { product, name, options } => {
                let password = match product {
                    // The driver looks for PGPASSWORD.
                    Product::Postgres => ServerPassword::None,
                    Product::Mysql => std::env::var("MYSQL_PWD").map_or(ServerPassword::None, ServerPassword::Text),
                };
                let options = Box::new(ServerOptions { user: user.to_owned(), password, ..*options });
                Self::Server { product, name, options }
            }
            Self::Keyspace { name, mut options } => {
                let authenticators = options.credentials.take().map(|known| known.authenticators).unwrap_or_default();
                let password = std::env::var("CASSANDRA_PASSWORD").unwrap_or_default();
                options.credentials = Some(Credentials { user: user.to_owned(), password, authenticators });
                Self::Keyspace { name, options }
            }
        }
    }

    /// Reads the schema version without changing anything.
    pub(super) async fn schema(&self) -> Result<SchemaStatus, StartError> {
        Ok(match self {
            Self::File(path) if !path.exists() => {
                SchemaStatus::Tables { found: 0, known: perdure_schema::SQLITE.current() }
            }
            Self::File(path) => {
                let schema = SqliteStore::schema(SqliteOptions::file(path)).await;
                let SqliteSchema { found, known } = schema.map_err(|error| stores::refused(path, &error))?;
                SchemaStatus::Tables { found, known }
            }
            Self::Server { product, name, options } => {
                let schema = product.schema((**options).clone()).await;
                let ServerSchema { found, known } = schema.map_err(|error| servers::refused(name, &error))?;
                SchemaStatus::Tables { found, known }
            }
            Self::Keyspace { name, options } => {
                let schema = CassandraStore::schema((**options).clone()).await;
                let CassandraSchema { found, known } = schema.map_err(|error| cassandra::refused(name, &error))?;
                SchemaStatus::Tables { found, known }
            }
            Self::Index { name, options } => {
                let lacking = ElasticStore::lacking((**options).clone(), Arc::new(SystemClock::new())).await;
                SchemaStatus::Documents { lacking: lacking.map_err(|error| elastic::refused(name, &error))? }
            }
        })
    }

    /// Creates or upgrades the schema. A Cassandra keyspace must already exist.
    pub(super) async fn migrate(&self) -> Result<(), StartError> {
        match self {
            Self::File(path) => {
                check_database(path)?;
                // Opening locks servers out of the file during the migration.
                let store = SqliteStore::open(SqliteOptions::file(path)).await;
                store.map_err(|error| stores::refused(path, &error))?.close().await;
                Ok(())
            }
            Self::Server { product, name, options } => {
                let migrated = product.migrate((**options).clone()).await;
                migrated.map(drop).map_err(|error| servers::refused(name, &error))
            }
            Self::Keyspace { name, options } => {
                let migrated = CassandraStore::migrate((**options).clone()).await;
                migrated.map(drop).map_err(|error| cassandra::refused(name, &error))
            }
            Self::Index { .. } => self.open_visibility().await.map(drop),
        }
    }

    /// The replication factors that a missing keyspace would get; `None` if no keyspace needs to be created.
    pub(super) async fn replicas(&self, wanted: &Replicas) -> Result<Option<Replicas>, StartError> {
        match self {
            Self::File(_) | Self::Server { .. } | Self::Index { .. } => Ok(None),
            Self::Keyspace { name, options } => {
                let replicas = CassandraStore::replicas((**options).clone(), wanted.clone()).await;
                replicas.map_err(|error| cassandra::refused(name, &error))
            }
        }
    }

    /// Creates an empty keyspace.
    pub(super) async fn make_keyspace(&self, replicas: Replicas) -> Result<(), StartError> {
        match self {
            Self::File(_) | Self::Server { .. } | Self::Index { .. } => Ok(()),
            Self::Keyspace { name, options } => {
                let made = CassandraStore::create((**options).clone(), replicas).await;
                made.map_err(|error| cassandra::refused(name, &error))
            }
        }
    }

    /// Grants a role the privileges that a server needs.
    pub(super) async fn admit(&self, role: &str) -> Result<(), StartError> {
        match self {
            Self::File(_) | Self::Index { .. } => Ok(()),
            Self::Server { product, name, options } => {
                let admitted = product.admit((**options).clone(), role).await;
                admitted.map_err(|error| servers::refused(name, &error))
            }
            Self::Keyspace { name, options } => {
                let admitted = CassandraStore::admit((**options).clone(), role.to_owned()).await;
                admitted.map_err(|error| cassandra::refused(name, &error))
            }
        }
    }

    /// Opens the store with this release's schema. Servers can keep using it.
    pub(crate) async fn open(&self) -> Result<SharedStore, StartError> {
        match self {
            Self::File(path) => {
                let store = SqliteStore::open(SqliteOptions { alone: false, ..SqliteOptions::file(path) }).await;
                Ok(Arc::new(store.map_err(|error| stores::refused(path, &error))?))
            }
            Self::Server { product, name, options } => {
                let store = product.open((**options).clone()).await;
                store.map_err(|error| servers::refused(name, &error))
            }
            Self::Keyspace { name, options } => {
                let store = CassandraStore::open((**options).clone()).await;
                Ok(Arc::new(store.map_err(|error| cassandra::refused(name, &error))?))
            }
            Self::Index { .. } => {
                Err(self.refuse_schema("an index stores only visibility records; name another defaultStore"))
            }
        }
    }

    /// Opens the database as a visibility store. Also returns the store to close afterwards, if any.
    pub(super) async fn open_visibility(&self) -> Result<(Arc<dyn MaintenanceStore>, Option<SharedStore>), StartError> {
        if let Self::Index { name, options } = self {
            let store = ElasticStore::open((**options).clone(), Arc::new(SystemClock::new())).await;
            return Ok((Arc::new(store.map_err(|error| elastic::refused(name, &error))?), None));
        }
        let store = self.open().await?;
        Ok((Arc::clone(&store) as _, Some(store)))
    }

    /// The error for a database that is unavailable.
    pub(super) fn refuse(&self, problem: &str) -> StartError {
        StartError::Database { path: self.to_string().into(), problem: problem.to_owned() }
    }

    /// The error for a database with the wrong contents.
    pub(super) fn refuse_schema(&self, problem: &str) -> StartError {
        StartError::Schema { path: self.to_string().into(), problem: problem.to_owned() }
    }
}
