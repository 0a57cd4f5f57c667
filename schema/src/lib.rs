//! Versioned database schemas, embedded as data. No drivers: whoever owns a connection applies them.

/// A schema and how it came to be.
#[derive(Clone, Copy, Debug)]
pub struct Schema {
    /// Marks a database file as ours where the database has a place for such a mark (SQLite's
    /// `application_id`).
    pub application_id: i32,
    /// Every version, ascending from 1 without gaps. Published versions never change.
    pub versions: &'static [SchemaVersion],
}

/// The step from the version before to this one.
#[derive(Clone, Copy, Debug)]
pub struct SchemaVersion {
    /// Number of the version.
    pub number: u32,
    /// Statements separated by semicolons, to be run in one transaction where the database can.
    pub sql: &'static str,
}

impl Schema {
    /// The newest version; what this build reads and writes.
    pub fn current(&self) -> u32 {
        self.versions.last().map_or(0, |version| version.number)
    }

    /// The steps that lead from version `from` to [`Schema::current`], in order.
    pub fn steps_after(&self, from: u32) -> impl Iterator<Item = &'static SchemaVersion> {
        self.versions.iter().filter(move |version| version.number > from)
    }
}

/// The SQLite schema. The application id spells `PRDR`.
pub const SQLITE: Schema = Schema {
    application_id: 0x5052_4452,
    versions: &[
        SchemaVersion { number: 1, sql: include_str!("../sqlite/v1.sql") },
        SchemaVersion { number: 2, sql: include_str!("../sqlite/v2.sql") },
        SchemaVersion { number: 3, sql: include_str!("../sqlite/v3.sql") },
        SchemaVersion { number: 4, sql: include_str!("../sqlite/v4.sql") },
        SchemaVersion { number: 5, sql: include_str!("../sqlite/v5.sql") },
    ],
};

/// The PostgreSQL schema. Each version notes itself in `perdure_schema`, with the oldest version whose builds go on
/// working beside it; nothing else marks a database as ours.
pub const POSTGRESQL: Schema = Schema {
    application_id: 0,
    versions: &[
        SchemaVersion {
            number: 1,
            sql: concat!(include_str!("../postgresql/v1.sql"), include_str!("../postgresql/lists_v1.sql")),
        },
        SchemaVersion { number: 2, sql: include_str!("../postgresql/v2.sql") },
    ],
};

/// The schema of MySQL and MariaDB. Each version notes itself as that of PostgreSQL does. These databases commit after each
/// statement that makes a table, so all statements of a version can be run again, and the last one notes it.
pub const MYSQL: Schema = Schema {
    application_id: 0,
    versions: &[
        SchemaVersion { number: 1, sql: include_str!("../mysql/v1.sql") },
        SchemaVersion { number: 2, sql: include_str!("../mysql/v2.sql") },
    ],
};

/// The schema of Cassandra and ScyllaDB. These databases make one table at a time, so all statements of a version can be run
/// again, and whoever runs them notes the version in the table of [`CASSANDRA_VERSIONS`].
pub const CASSANDRA: Schema =
    Schema { application_id: 0, versions: &[SchemaVersion { number: 1, sql: include_str!("../cassandra/v1.cql") }] };

/// Makes the table in which Cassandra's versions are noted.
pub const CASSANDRA_VERSIONS: &str = include_str!("../cassandra/versions.cql");

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_ascend_from_one_without_gaps() {
        for schema in [SQLITE, POSTGRESQL, MYSQL, CASSANDRA] {
            let numbers: Vec<u32> = schema.versions.iter().map(|version| version.number).collect();
            assert_eq!(numbers, (1..=schema.current()).collect::<Vec<_>>());
            assert_eq!(schema.steps_after(0).count(), schema.versions.len());
            assert_eq!(schema.steps_after(schema.current()).count(), 0);
        }
    }
}
