//! The databases that a command works on by itself, without a server.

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

/// A database, named and not yet opened. Those of servers have their names in a few words.
#[derive(Clone, Debug)]
pub(crate) enum Database {
    /// A file of SQLite.
    File(PathBuf),
    /// One of an SQL server's.
    Server { product: Product, name: String, options: Box<ServerOptions> },
    /// A keyspace of Cassandra or ScyllaDB.
    Keyspace { name: String, options: Box<CassandraOptions> },
    /// An index of Elasticsearch or OpenSearch: lists alone.
    Index { name: String, options: Box<ElasticOptions> },
}

/// Which schema a database has, beside that of this release.
pub(super) enum Schema {
    /// Tables, by their version; 0 without any.
    Tables { found: u32, known: u32 },
    /// Documents: which fields and settings their index lacks; `None` without an index.
    Documents { lacking: Option<Vec<String>> },
}

impl fmt::Display for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "{}", path.display()),
            Self::Server { name, .. } | Self::Keyspace { name, .. } | Self::Index { name, .. } => f.write_str(name),
        }
    }
}

impl Database {
    /// The main database that the command line names. A file must be there; the one of a configuration may still be made.
    pub(super) fn named_by(source: &DatabaseSource) -> Result<Self, StartError> {
        Ok(Self::all_named_by(source, None)?.swap_remove(0))
    }

    /// The main database, and those that keep its lists; or that of one datastore. There is at least one.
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

    /// The role that servers have there, if it knows any.
    pub(super) fn user(&self) -> Option<&str> {
        match self {
            Self::File(_) | Self::Index { .. } => None,
            Self::Server { options, .. } => Some(&options.user),
            Self::Keyspace { options, .. } => Some(options.credentials.as_ref().map_or("", |known| &known.user)),
        }
    }

    /// The same for another role, whose password is that of the environment.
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

    /// Changes nothing.
    pub(super) async fn schema(&self) -> Result<Schema, StartError> {
        Ok(match self {
            Self::File(path) if !path.exists() => Schema::Tables { found: 0, known: perdure_schema::SQLITE.current() },
            Self::File(path) => {
                let schema = SqliteStore::schema(SqliteOptions::file(path)).await;
                let SqliteSchema { found, known } = schema.map_err(|error| stores::refused(path, &error))?;
                Schema::Tables { found, known }
            }
            Self::Server { product, name, options } => {
                let schema = product.schema((**options).clone()).await;
                let ServerSchema { found, known } = schema.map_err(|error| servers::refused(name, &error))?;
                Schema::Tables { found, known }
            }
            Self::Keyspace { name, options } => {
                let schema = CassandraStore::schema((**options).clone()).await;
                let CassandraSchema { found, known } = schema.map_err(|error| cassandra::refused(name, &error))?;
                Schema::Tables { found, known }
            }
            Self::Index { name, options } => {
                let lacking = ElasticStore::lacking((**options).clone(), Arc::new(SystemClock::new())).await;
                Schema::Documents { lacking: lacking.map_err(|error| elastic::refused(name, &error))? }
            }
        })
    }

    /// Makes it, or brings it up to date. A keyspace must be there.
    pub(super) async fn migrate(&self) -> Result<(), StartError> {
        match self {
            Self::File(path) => {
                check_database(path)?;
                // Servers are kept off the file meanwhile.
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

    /// The replicas that a keyspace would get which is not there yet; `None` for what needs none made.
    pub(super) async fn replicas(&self, wanted: &Replicas) -> Result<Option<Replicas>, StartError> {
        match self {
            Self::File(_) | Self::Server { .. } | Self::Index { .. } => Ok(None),
            Self::Keyspace { name, options } => {
                let replicas = CassandraStore::replicas((**options).clone(), wanted.clone()).await;
                replicas.map_err(|error| cassandra::refused(name, &error))
            }
        }
    }

    /// Makes an empty keyspace.
    pub(super) async fn make_keyspace(&self, replicas: Replicas) -> Result<(), StartError> {
        match self {
            Self::File(_) | Self::Server { .. } | Self::Index { .. } => Ok(()),
            Self::Keyspace { name, options } => {
                let made = CassandraStore::create((**options).clone(), replicas).await;
                made.map_err(|error| cassandra::refused(name, &error))
            }
        }
    }

    /// Lets a role do what a server must.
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

    /// A store of this release's schema. Servers may go on using it.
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
            Self::Index { .. } => Err(self.refuse_schema("an index keeps lists alone; name another defaultStore")),
        }
    }

    /// The lists in it, and the store to close behind them if there is one.
    pub(super) async fn open_visibility(&self) -> Result<(Arc<dyn MaintenanceStore>, Option<SharedStore>), StartError> {
        if let Self::Index { name, options } = self {
            let store = ElasticStore::open((**options).clone(), Arc::new(SystemClock::new())).await;
            return Ok((Arc::new(store.map_err(|error| elastic::refused(name, &error))?), None));
        }
        let store = self.open().await?;
        Ok((Arc::clone(&store) as _, Some(store)))
    }

    /// It cannot be used now.
    pub(super) fn refuse(&self, problem: &str) -> StartError {
        StartError::Database { path: self.to_string().into(), problem: problem.to_owned() }
    }

    /// It holds something else than is needed.
    pub(super) fn refuse_schema(&self, problem: &str) -> StartError {
        StartError::Schema { path: self.to_string().into(), problem: problem.to_owned() }
    }
}
