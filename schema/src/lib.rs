//! Versioned database schemas, embedded as data. This crate has no drivers: the stores apply the schemas.

/// A schema and its migrations.
#[derive(Clone, Copy, Debug)]
pub struct Schema {
    /// Marks a database file as Perdure's, if the database supports that (SQLite's `application_id`).
    pub application_id: i32,
    /// Every version, ascending from 1 without gaps. The statements of published versions never change.
    pub versions: &'static [SchemaVersion],
}

/// The migration from the previous version to this one.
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

/// The PostgreSQL schema. Each version records itself in `perdure_schema`, with the oldest version whose builds stay
/// compatible. Only that table marks a database as Perdure's.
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

/// The schema of MySQL and MariaDB. Each version records itself, as on PostgreSQL. These databases commit after each
/// DDL statement, so every statement is idempotent and the last one records the version.
pub const MYSQL: Schema = Schema {
    application_id: 0,
    versions: &[
        SchemaVersion { number: 1, sql: include_str!("../mysql/v1.sql") },
        SchemaVersion { number: 2, sql: include_str!("../mysql/v2.sql") },
    ],
};

/// The schema of Cassandra and ScyllaDB. These databases create one table at a time, so every statement is idempotent.
/// The store records the version in the table of [`CASSANDRA_VERSIONS`].
pub const CASSANDRA: Schema =
    Schema { application_id: 0, versions: &[SchemaVersion { number: 1, sql: include_str!("../cassandra/v1.cql") }] };

/// Creates the table that records Cassandra's schema version.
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
