//! `sql`: an SQL database.

use std::time::Duration;

use super::{
    read::{Item, section},
    scalar::choice,
    stores::{StoreTls, Texts},
};
use crate::problem::{Cause, Problems};

section! {
    /// An SQL database.
    pub struct Sql {
        /// User.
        "user" user: Item<String>,
        /// The user's password.
        "password" password: Item<String>,
        /// A command that prints the password, run for every new connection.
        "passwordCommand" password_command: Option<PasswordCommand>,
        /// The database plugin.
        "pluginName" plugin_name: Item<Option<SqlPlugin>>,
        /// Name of the database; for SQLite its file.
        "databaseName" database_name: Item<String>,
        /// `host:port`, or the path of a socket.
        "connectAddr" connect_addr: Item<String>,
        /// The protocol of `connect_addr`.
        "connectProtocol" connect_protocol: Item<Option<ConnectProtocol>>,
        /// Parameters of the driver.
        "connectAttributes" connect_attributes: Texts,
        /// Maximum number of connections; 0 is no limit.
        "maxConns" max_conns: Item<u32>,
        /// Maximum number of idle connections; 0 is the driver's default.
        "maxIdleConns" max_idle_conns: Item<u32>,
        /// Maximum lifetime of a connection; 0 is no limit.
        "maxConnLifetime" max_conn_lifetime: Item<Duration>,
        /// The number of partitions in which task queues are scanned.
        "taskScanPartitions" task_scan_partitions: Item<u32> = 1,
        /// TLS of the connection.
        "tls" tls: Option<StoreTls>,
    }
    unread {
        "driverName": "pluginName selects the driver; remove it",
        "secretName": "the Helm chart writes it for its own jobs; remove it",
        "secretKey": "the Helm chart writes it for its own jobs; remove it",
        "existingSecret": "the Helm chart writes it for its own jobs; remove it",
    }
}

section! {
    /// A command that prints a password.
    pub struct PasswordCommand {
        /// The program.
        "command" command: Item<String>,
        /// Its arguments.
        "args" args: Vec<Item<String>>,
        /// How long it may take.
        "timeout" timeout: Item<Duration> = Duration::from_secs(30),
    }
}

choice! {
    /// SQL databases.
    pub enum SqlPlugin, any case: false {
        /// MySQL or MariaDB.
        Mysql8 = "mysql8",
        /// PostgreSQL 12 or later.
        Postgres12 = "postgres12",
        /// PostgreSQL 12 or later, under the name of Temporal's pgx plugin.
        Postgres12Pgx = "postgres12_pgx",
        /// SQLite.
        Sqlite = "sqlite",
    }
}

choice! {
    /// The protocol of a database address.
    pub enum ConnectProtocol, any case: false {
        /// `host:port`.
        Tcp = "tcp",
        /// Path of a socket.
        Unix = "unix",
    }
}

impl SqlPlugin {
    pub(super) fn product(self) -> &'static str {
        match self {
            Self::Mysql8 => "MySQL",
            Self::Postgres12 | Self::Postgres12Pgx => "PostgreSQL",
            Self::Sqlite => "SQLite",
        }
    }
}

/// SQLite attributes that control how the file is opened. All others are pragmas.
const FILE_ATTRIBUTES: &[&str] = &["mode", "cache", "setup", "immutable", "nolock", "psow", "vfs", "modeof"];

impl Sql {
    /// True for an in-memory SQLite database.
    pub fn is_in_memory(&self) -> bool {
        let mode = self.connect_attributes.get("mode").map(|mode| mode.as_str());
        mode == Some("memory") || *self.database_name == ":memory:"
    }

    /// SQLite's pragmas, names and values.
    pub fn pragmas(&self) -> Vec<(String, String)> {
        let pragmas = self.connect_attributes.iter().filter(|(name, _)| !FILE_ATTRIBUTES.contains(&name.as_str()));
        pragmas.map(|(name, value)| (name.clone(), value.value.clone())).collect()
    }

    /// Pragmas are interpolated into SQL, so only a plain name and a plain value are allowed.
    fn check_attributes(&self, problems: &mut Problems) {
        let plain = |text: &str, others: &str| {
            !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || others.contains(c))
        };
        for (name, value) in &self.connect_attributes {
            let key = self.origin.key(&format!("connectAttributes.{name}"));
            let at = value.place(&self.origin);
            if name == "mode" && *value.value == *"ro" {
                problems.contradiction(at, format!("{key} is ro, but a server needs write access; write rwc"));
                continue;
            }
            let is_pragma = !FILE_ATTRIBUTES.contains(&name.as_str());
            if is_pragma && (!plain(name, "_") || !plain(value, "_-.")) {
                let takes = "a pragma's value, such as journal_mode: wal".to_owned();
                problems.add(at, Cause::Value { key, takes, given: format!("{:?}", value.value) });
            }
        }
    }

    pub(super) fn is_sqlite(&self) -> bool {
        *self.plugin_name == Some(SqlPlugin::Sqlite)
    }

    pub(super) fn check(&self, problems: &mut Problems) {
        if self.origin.refused {
            return;
        }
        let origin = &self.origin;
        if self.plugin_name.is_none() && !self.plugin_name.is_refused() {
            let write = "mysql8, postgres12, postgres12_pgx or sqlite";
            problems.missing(self.plugin_name.place(origin), origin.key("pluginName"), write);
        }
        self.database_name.require(origin, "databaseName", "the name of the database", problems);
        self.connect_addr.require(origin, "connectAddr", "host:port of the database", problems);
        if self.connect_protocol.is_none() && !self.connect_protocol.is_refused() {
            problems.missing(self.connect_protocol.place(origin), origin.key("connectProtocol"), "tcp or unix");
        }
        if let Some(command) = &self.password_command {
            let write = "the program that prints the password";
            command.command.require(&command.origin, "command", write, problems);
            if self.password.is_given() {
                problems.contradiction(
                    self.password.place(origin),
                    format!(
                        "{} and {} exclude each other; remove one of them",
                        origin.key("password"),
                        origin.key("passwordCommand")
                    ),
                );
            }
        }
        if self.is_sqlite() {
            self.check_attributes(problems);
        }
        if let Some(tls) = &self.tls {
            tls.check(problems);
        }
    }
}
