//! Flags of the commands for operators.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use perdure_config::Environment;
use perdure_persistence_cassandra::Replicas;

use super::{credentials::Credentials, explain::ExplainOptions, rebuild::RebuildOptions, tls};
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
}

/// What `db check` is told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckOptions {
    pub(crate) of: Checked,
    pub(crate) without_histories: bool,
    pub(crate) rate: u32,
    pub(crate) json: bool,
}

/// Who checks a database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Checked {
    /// This process, whether or not servers use it.
    Here(DatabaseSource),
    /// A server, its own.
    There { server: Server, namespace: String, repair: bool },
}

/// What `db create` and `db migrate` are told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MigrateOptions {
    pub(crate) database: DatabaseSource,
    /// The one datastore of a configuration that is meant.
    pub(crate) datastore: Option<String>,
    /// Whether a keyspace that is missing is made, and with which replicas; none for the usual ones.
    pub(crate) create: Option<Replicas>,
    /// The role that makes the schema, if not the configuration's.
    pub(crate) user: Option<String>,
    pub(crate) dry_run: bool,
}

/// What `db backup` is told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupOptions {
    pub(crate) database: DatabaseSource,
    /// The copy's file.
    pub(crate) target: PathBuf,
}

/// What names a database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DatabaseSource {
    /// The path of its file.
    File(PathBuf),
    /// The configuration of the servers that use it.
    Config(ConfigSource),
}

/// What `describe` is told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribeOptions {
    pub(crate) subject: Subject,
    pub(crate) server: Server,
    pub(crate) json: bool,
}

/// What is described.
#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
pub(crate) enum Subject {
    /// A history shard: its lease, what it has in memory, what it waits for.
    Shard {
        /// Its number.
        #[arg(required_unless_present = "workflow_id", conflicts_with = "workflow_id")]
        number: Option<u32>,
        /// The shard that holds this workflow id.
        #[arg(long, short, value_name = "ID")]
        workflow_id: Option<String>,
        /// Namespace of the workflow id.
        #[arg(long, short, value_name = "NAME", default_value = "default")]
        namespace: String,
    },
    /// A task queue, partition by partition.
    Queue {
        /// Its name.
        name: String,
        /// Its namespace.
        #[arg(long, short, value_name = "NAME", default_value = "default")]
        namespace: String,
    },
    /// A namespace: what is in it, and how far its deletion has come.
    Namespace {
        /// Its name or id.
        name: String,
    },
    /// The server's process.
    Node,
    /// The nodes of its cluster, and what is wrong.
    Cluster {
        /// Exit with 1 if there is a problem.
        #[arg(long)]
        check: bool,
    },
}

/// The address of the server to ask.
#[derive(Clone, Debug, PartialEq, Eq, Args)]
pub(crate) struct Server {
    /// Address of the server.
    #[arg(long, global = true, value_name = "HOST:PORT", env = "TEMPORAL_ADDRESS", default_value = "localhost:7233")]
    pub(crate) address: String,
    #[command(flatten)]
    pub(crate) credentials: Credentials,
}

#[derive(Subcommand)]
pub(crate) enum DbCommand {
    /// Check whether what a database holds agrees with itself: executions, histories, lists, timers.
    #[command(args_override_self = true, after_help = CHECK_HELP)]
    Check(CheckFlags),
    /// Make the databases of a configuration, with this release's schema. What is there already stays.
    #[command(args_override_self = true, after_help = CREATE_HELP)]
    Create(CreateFlags),
    /// Bring databases up to this release's schema. Starting a server does the same.
    #[command(args_override_self = true, after_help = MIGRATE_HELP)]
    Migrate(MigrateFlags),
    /// Copy a database file, as it is at one moment. Servers go on using it.
    #[command(args_override_self = true, after_help = BACKUP_HELP)]
    Backup(BackupFlags),
}

/// The database that a command opens by itself.
#[derive(Args)]
pub(crate) struct DatabaseFlags {
    /// Database file.
    #[arg(long, short = 'f', value_name = "FILE", conflicts_with_all = CONFIG_FLAGS)]
    db_filename: Option<PathBuf>,
    #[command(flatten)]
    config: ConfigFlags,
}

/// Those of [`ConfigFlags`] that name something. `--env` may be one of Temporal's command line.
const CONFIG_FLAGS: [&str; 4] = ["config_file", "root", "config", "zone"];

/// What names a database that is opened here.
const OF_HERE: [&str; 5] = ["db_filename", "config_file", "root", "config", "zone"];

#[derive(Args)]
pub(crate) struct CheckFlags {
    #[command(flatten)]
    database: DatabaseFlags,
    /// Server that checks its own database, while it goes on serving.
    #[arg(long, value_name = "HOST:PORT", conflicts_with_all = OF_HERE)]
    address: Option<String>,
    #[command(flatten)]
    credentials: Credentials,
    /// Check one namespace, by its name. Only with --address.
    #[arg(long, short, value_name = "NAME", requires = "address", conflicts_with_all = OF_HERE)]
    namespace: Option<String>,
    /// Set right what can be. Only with --address: only a server's shards change what they hold.
    #[arg(long, requires = "address", conflicts_with_all = OF_HERE)]
    repair: bool,
    /// Leave histories out: most of the work.
    #[arg(long)]
    without_histories: bool,
    /// Executions looked at each second, at most; 0 for as many as there can be.
    #[arg(long, value_name = "COUNT", default_value_t = 0, hide_default_value = true)]
    rate: u32,
}

#[derive(Args)]
pub(crate) struct MigrateFlags {
    #[command(flatten)]
    database: DatabaseFlags,
    /// Only this datastore of the configuration. Otherwise the main one, and those that keep its lists.
    #[arg(long, value_name = "NAME", conflicts_with = "db_filename")]
    datastore: Option<String>,
    /// Role of the database server that makes the schema, with the password of PGPASSWORD, MYSQL_PWD or
    /// CASSANDRA_PASSWORD. The configuration's role, with which the servers start, gets the right to read and write.
    #[arg(long, value_name = "ROLE", conflicts_with = "db_filename")]
    user: Option<String>,
    /// Only say what would be done.
    #[arg(long)]
    dry_run: bool,
}

#[derive(Args)]
pub(crate) struct CreateFlags {
    #[command(flatten)]
    migrate: MigrateFlags,
    /// Replicas of a new keyspace of Cassandra in each data centre. Unless given: three in that of the configuration, or as
    /// many as it has hosts.
    #[arg(
        long,
        value_name = "DATACENTER=COUNT",
        value_delimiter = ',',
        value_parser = replicas,
        conflicts_with = "db_filename"
    )]
    replicas: Vec<(String, usize)>,
}

/// `dc1=3`.
fn replicas(text: &str) -> Result<(String, usize), String> {
    let pair = text.split_once('=').filter(|(datacenter, _)| !datacenter.is_empty());
    let pair = pair.and_then(|(datacenter, count)| Some((datacenter.to_owned(), count.parse().ok()?)));
    pair.ok_or_else(|| "it takes a data centre and a number: dc1=3".to_owned())
}

#[derive(Args)]
pub(crate) struct BackupFlags {
    #[command(flatten)]
    database: DatabaseFlags,
    /// File that the copy is written to. It must not be there yet.
    #[arg(value_name = "COPY")]
    target: PathBuf,
}

const BACKUP_HELP: &str = "\
Examples:
  A database file, whether or not a server uses it:
      perdure db backup --db-filename perdure.db perdure-$(date +%F).db
  The database of a server's configuration:
      perdure db backup --config-file production.yaml perdure-$(date +%F).db
  Whether a copy is whole:
      perdure db check --db-filename perdure-2026-01-31.db

A copy is a database: a server starts on it. PostgreSQL and MySQL copy their databases themselves, with pg_dump and
mysqldump for example.

Exit codes:
  0  the copy is whole and on the disk
  1  stopped before it was; there is no copy
  2  bad flag or configuration, or a database of PostgreSQL or MySQL
  4  the database cannot be read or the copy cannot be written; there is none
  5  the database is of a newer release or of another program";

const CREATE_HELP: &str = "\
Examples:
  What a server's configuration names: a keyspace of Cassandra, and the database or index of its lists
      perdure db create --config-file production.yaml --replicas dc1=3
  Only say what would be made:
      perdure db create --config-file production.yaml --dry-run
  By a role that may make keyspaces, for servers whose own role may not:
      CASSANDRA_PASSWORD=... perdure db create --config-file production.yaml --datastore main --user cassandra
  A database file:
      perdure db create --db-filename perdure.db

Exit codes:
  0  all is there with this release's schema, or would be made (--dry-run)
  2  bad flag or configuration
  4  a database cannot be reached or made
  5  a database is of a newer release or of another program";

const MIGRATE_HELP: &str = "\
Examples:
  The databases of a server's configuration, that of its lists too:
      perdure db migrate --config-file production.yaml
  The same by a role that may make tables, for servers whose own role may not:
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
  A running server's database, whatever it is, setting right what can be:
      perdure db check --address localhost:7233 --repair
  Findings as JSON, one on a line, and the sum on the last:
      perdure db check --db-filename perdure.db -o json

Exit codes:
  0  nothing is wrong, or all of it was set right
  1  something is wrong
  2  bad flag
  4  the database or the server cannot be reached
  5  the database is of another release or of another program";

#[derive(Args)]
pub(crate) struct DescribeFlags {
    #[command(subcommand)]
    pub(crate) subject: Subject,
    #[command(flatten)]
    pub(crate) server: Server,
}

impl DescribeFlags {
    pub(crate) fn into_command(self, json: bool) -> Operate {
        Operate::Describe(DescribeOptions { subject: self.subject, server: self.server, json })
    }
}

impl DbCommand {
    pub(crate) fn into_command(self, json: bool, environment: Environment<'_>) -> Result<Operate, StartError> {
        Ok(match self {
            Self::Check(CheckFlags { database, address, credentials, namespace, repair, without_histories, rate }) => {
                let of = match address {
                    Some(address) => {
                        let server = Server { address, credentials };
                        Checked::There { server, namespace: namespace.unwrap_or_default(), repair }
                    }
                    None => Checked::Here(database.source(environment, ", --address HOST:PORT for that of a server")?),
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
    /// What names the database; `others` are more flags that could.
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
