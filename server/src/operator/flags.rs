//! Flags of the commands for operators.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use perdure_config::Environment;
use perdure_persistence_cassandra::Replicas;

use super::{actor::ActorOptions, credentials::Credentials, explain::ExplainOptions, rebuild::RebuildOptions, tls};
use crate::{ConfigSource, StartError, config_flags::ConfigFlags};

/// A command for operators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operate {
    /// `db check`
    Check(CheckOptions),
    /// `db create` and `db migrate`
    Migrate(MigrateOptions),
    /// `db backup`
    Backup(BackupOptions),
    /// `visibility rebuild`
    Rebuild(RebuildOptions),
    /// `describe`
    Describe(DescribeOptions),
    /// `tls init`
    TlsInit(tls::InitOptions),
    /// `tls check`
    TlsCheck(tls::CheckOptions),
    /// `auth explain`
    Explain(ExplainOptions),
    /// `actor`
    Actor(ActorOptions),
}

/// Options of `db check`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckOptions {
    pub(crate) of: CheckTarget,
    pub(crate) without_histories: bool,
    pub(crate) rate: u32,
    pub(crate) json: bool,
}

/// Where a check runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CheckTarget {
    /// In this process, whether or not servers use the database.
    Here(DatabaseSource),
    /// In a running server, on its own database.
    There { server: Server, namespace: String, repair: bool },
}

/// Options of `db create` and `db migrate`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MigrateOptions {
    pub(crate) database: DatabaseSource,
    /// Restricts the command to this datastore.
    pub(crate) datastore: Option<String>,
    /// `Some` creates a missing keyspace with these replication factors, or with the defaults if empty.
    pub(crate) create: Option<Replicas>,
    /// The role that changes the schema, instead of the configured one.
    pub(crate) user: Option<String>,
    pub(crate) dry_run: bool,
}

/// Options of `db backup`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupOptions {
    pub(crate) database: DatabaseSource,
    /// The backup file.
    pub(crate) target: PathBuf,
}

/// How a database is specified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DatabaseSource {
    /// The path of its file.
    File(PathBuf),
    /// The configuration of the servers that use it.
    Config(ConfigSource),
}

/// Options of `describe`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribeOptions {
    pub(crate) subject: DescribeTarget,
    pub(crate) server: Server,
    pub(crate) json: bool,
}

/// What is described.
#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
pub(crate) enum DescribeTarget {
    /// Show a history shard: its lease, its cache and its pending work.
    Shard {
        /// Shard number.
        #[arg(required_unless_present = "workflow_id", conflicts_with = "workflow_id")]
        number: Option<u32>,
        /// The shard that holds this workflow id.
        #[arg(long, short, value_name = "ID")]
        workflow_id: Option<String>,
        /// Namespace of the workflow id.
        #[arg(long, short, value_name = "NAME", default_value = "default")]
        namespace: String,
    },
    /// Show a task queue's partitions and pollers.
    Queue {
        /// Task queue name.
        name: String,
        /// Namespace of the task queue.
        #[arg(long, short, value_name = "NAME", default_value = "default")]
        namespace: String,
    },
    /// Show a namespace: its contents and the progress of its deletion.
    Namespace {
        /// Namespace name or id.
        name: String,
    },
    /// Show the process of the server at --address.
    Node,
    /// Show the cluster's nodes and problems.
    Cluster {
        /// Exit with 1 if there is a problem.
        #[arg(long)]
        check: bool,
    },
}

/// The server that a command calls.
#[derive(Clone, Debug, PartialEq, Eq, Args)]
pub(crate) struct Server {
    /// Address of the server: HOST:PORT, http://HOST:PORT, or https://HOST:PORT for TLS.
    #[arg(
        long,
        global = true,
        value_name = "HOST:PORT",
        env = "TEMPORAL_ADDRESS",
        hide_env_values = true,
        default_value = "localhost:7233"
    )]
    pub(crate) address: String,
    #[command(flatten)]
    pub(crate) credentials: Credentials,
}

impl Server {
    /// `address` may have a scheme.
    pub(super) fn new(address: String, mut credentials: Credentials) -> Result<Self, StartError> {
        Ok(Self { address: credentials.apply_scheme(address)?, credentials })
    }
}

#[derive(Subcommand)]
pub(crate) enum DbCommand {
    /// Check the consistency of executions, histories, visibility records and timers.
    #[command(args_override_self = true, after_help = CHECK_HELP)]
    Check(CheckFlags),
    /// Create the configured databases with this release's schema. Existing data is kept.
    #[command(args_override_self = true, after_help = CREATE_HELP)]
    Create(CreateFlags),
    /// Migrate databases to this release's schema. A server also does this at startup.
    #[command(args_override_self = true, after_help = MIGRATE_HELP)]
    Migrate(MigrateFlags),
    /// Write a consistent backup of a SQLite file, also while a server uses it.
    #[command(args_override_self = true, after_help = BACKUP_HELP)]
    Backup(BackupFlags),
}

/// The database that a command opens directly.
#[derive(Args)]
pub(crate) struct DatabaseFlags {
    /// SQLite database file.
    #[arg(long, short = 'f', value_name = "FILE", conflicts_with_all = CONFIG_FLAGS)]
    db_filename: Option<PathBuf>,
    #[command(flatten)]
    config: ConfigFlags,
}

/// The [`ConfigFlags`] that select a configuration. `--env` is omitted: it may be the `temporal` CLI's flag.
const CONFIG_FLAGS: [&str; 4] = ["config_file", "root", "config", "zone"];

/// The flags that select a database to open directly.
const OF_HERE: [&str; 5] = ["db_filename", "config_file", "root", "config", "zone"];

#[derive(Args)]
pub(crate) struct CheckFlags {
    #[command(flatten)]
    database: DatabaseFlags,
    /// Have this running server check its own database. Also takes http://HOST:PORT and https://HOST:PORT.
    #[arg(long, value_name = "HOST:PORT", conflicts_with_all = OF_HERE)]
    address: Option<String>,
    #[command(flatten)]
    credentials: Credentials,
    /// Check only this namespace. Requires --address.
    #[arg(long, short, value_name = "NAME", requires = "address", conflicts_with_all = OF_HERE)]
    namespace: Option<String>,
    /// Repair what can be repaired. Requires --address, because only the owning shard may write.
    #[arg(long, requires = "address", conflicts_with_all = OF_HERE)]
    repair: bool,
    /// Skip histories, which are most of the work.
    #[arg(long = "skip-histories", visible_alias = "without-histories")]
    without_histories: bool,
    /// Maximum executions checked per second. [default: 0, unlimited]
    #[arg(long, value_name = "COUNT", default_value_t = 0, hide_default_value = true)]
    rate: u32,
}

#[derive(Args)]
pub(crate) struct MigrateFlags {
    #[command(flatten)]
    database: DatabaseFlags,
    /// Only this datastore of the configuration. [default: the main store and its visibility stores]
    #[arg(long, value_name = "NAME", conflicts_with = "db_filename")]
    datastore: Option<String>,
    /// Database role that changes the schema, with its password in PGPASSWORD, MYSQL_PWD or CASSANDRA_PASSWORD. The
    /// configured role, which servers use, is granted read and write access.
    #[arg(long, value_name = "ROLE", conflicts_with = "db_filename")]
    user: Option<String>,
    /// Only print what would be done.
    #[arg(long)]
    dry_run: bool,
}

#[derive(Args)]
pub(crate) struct CreateFlags {
    #[command(flatten)]
    migrate: MigrateFlags,
    /// Replication factor of a new Cassandra keyspace, per data centre. [default: 3 in the configured data centre, or
    /// its number of hosts if fewer]
    #[arg(
        long = "replication-factor",
        visible_alias = "replicas",
        value_name = "DATACENTER=COUNT",
        value_delimiter = ',',
        value_parser = replicas,
        conflicts_with = "db_filename"
    )]
    replicas: Vec<(String, usize)>,
}

/// Parses `dc1=3`.
fn replicas(text: &str) -> Result<(String, usize), String> {
    let pair = text.split_once('=').filter(|(datacenter, _)| !datacenter.is_empty());
    let pair = pair.and_then(|(datacenter, count)| Some((datacenter.to_owned(), count.parse().ok()?)));
    pair.ok_or_else(|| "it takes a data centre and a number: dc1=3".to_owned())
}

#[derive(Args)]
pub(crate) struct BackupFlags {
    #[command(flatten)]
    database: DatabaseFlags,
    /// Backup file to write. It must not exist.
    #[arg(value_name = "COPY")]
    target: PathBuf,
}

const BACKUP_HELP: &str = "\
Examples:
  A database file, whether or not a server uses it:
      perdure db backup --db-filename perdure.db perdure-$(date +%F).db
  The database of a server's configuration:
      perdure db backup --config-file production.yaml perdure-$(date +%F).db
  Verify a backup:
      perdure db check --db-filename perdure-2026-01-31.db

A backup is a database that a server can start on. For PostgreSQL and MySQL, use their own tools, such as pg_dump and
mysqldump.

Exit codes:
  0  the backup is complete and synced to disk
  1  interrupted; there is no backup
  2  bad flag or configuration, or a database of PostgreSQL or MySQL
  4  the database cannot be read or the backup cannot be written; there is no backup
  5  the database is of a newer release or of another program";

const CREATE_HELP: &str = "\
Examples:
  A configuration's Cassandra keyspace and its visibility store:
      perdure db create --config-file production.yaml --replication-factor dc1=3
  Only print what would be created:
      perdure db create --config-file production.yaml --dry-run
  As an administrator, if the servers' role may not create keyspaces:
      CASSANDRA_PASSWORD=... perdure db create --config-file production.yaml --datastore main --user cassandra
  A database file:
      perdure db create --db-filename perdure.db

Exit codes:
  0  everything exists with this release's schema, or would be created (--dry-run)
  2  bad flag or configuration
  4  a database cannot be reached or created
  5  a database is of a newer release or of another program";

const MIGRATE_HELP: &str = "\
Examples:
  The databases of a server's configuration, including its visibility store:
      perdure db migrate --config-file production.yaml
  As an administrator, if the servers' role may not create tables:
      PGPASSWORD=... perdure db migrate --config-file production.yaml --user postgres
  Variables of Temporal's container image, without a file:
      DB=postgres12 POSTGRES_SEEDS=db.example.com POSTGRES_USER=perdure POSTGRES_PWD=... perdure db migrate
  A database file:
      perdure db migrate --db-filename perdure.db --dry-run

Exit codes:
  0  it has this release's schema, or would get it (--dry-run)
  2  bad flag or configuration
  4  the database cannot be reached or changed
  5  the database is of a newer release or of another program";

const CHECK_HELP: &str = "\
Examples:
  A file, whether or not a server uses it:
      perdure db check --db-filename perdure.db
  The database of a server's configuration:
      perdure db check --config-file production.yaml
  Check and repair a running server's database:
      perdure db check --address localhost:7233 --repair
  Findings as JSON, one per line, followed by a summary:
      perdure db check --db-filename perdure.db -o json

Exit codes:
  0  nothing is wrong, or everything was repaired
  1  something is wrong
  2  bad flag
  4  the database or the server cannot be reached
  5  the database is of another release or of another program";

#[derive(Args)]
pub(crate) struct DescribeFlags {
    #[command(subcommand)]
    pub(crate) subject: DescribeTarget,
    #[command(flatten)]
    pub(crate) server: Server,
}

impl DescribeFlags {
    pub(crate) fn into_command(self, json: bool) -> Result<Operate, StartError> {
        let server = Server::new(self.server.address, self.server.credentials)?;
        Ok(Operate::Describe(DescribeOptions { subject: self.subject, server, json }))
    }
}

impl DbCommand {
    pub(crate) fn into_command(self, json: bool, environment: Environment<'_>) -> Result<Operate, StartError> {
        Ok(match self {
            Self::Check(CheckFlags { database, address, credentials, namespace, repair, without_histories, rate }) => {
                let of = match address {
                    Some(address) => {
                        let server = Server::new(address, credentials)?;
                        CheckTarget::There { server, namespace: namespace.unwrap_or_default(), repair }
                    }
                    None => {
                        CheckTarget::Here(database.source(environment, ", --address HOST:PORT for that of a server")?)
                    }
                };
                Operate::Check(CheckOptions { of, without_histories, rate, json })
            }
            Self::Backup(BackupFlags { database, target }) => {
                Operate::Backup(BackupOptions { database: database.source(environment, "")?, target })
            }
            Self::Create(CreateFlags { migrate, replicas }) => {
                migrate.into_command(Some(replicas.into_iter().collect()), environment)?
            }
            Self::Migrate(flags) => flags.into_command(None, environment)?,
        })
    }
}

impl MigrateFlags {
    fn into_command(self, create: Option<Replicas>, environment: Environment<'_>) -> Result<Operate, StartError> {
        let Self { database, datastore, user, dry_run } = self;
        let database = database.source(environment, "")?;
        Ok(Operate::Migrate(MigrateOptions { database, datastore, create, user, dry_run }))
    }
}

impl DatabaseFlags {
    /// Resolves the database. `others` lists further flags for the error message.
    fn source(self, environment: Environment<'_>, others: &str) -> Result<DatabaseSource, StartError> {
        if let Some(path) = self.db_filename {
            return Ok(DatabaseSource::File(path));
        }
        match self.config.source(environment)? {
            ConfigSource::Environment if environment("DB").is_none_or(|name| name.is_empty()) => {
                Err(StartError::Usage(format!(
                    "name a database: --db-filename FILE for a file, --config-file FILE for that of a configuration{others}"
                )))
            }
            source => Ok(DatabaseSource::Config(source)),
        }
    }
}
