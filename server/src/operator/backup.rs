//! `perdure db backup`: an online backup of a SQLite file.

use std::{
    ffi::OsString,
    fs::{self, File, OpenOptions},
    io,
    path::{Path, PathBuf},
};

use perdure_persistence_sql::{SqliteOptions, SqliteStore};

use super::{
    database::{DatabaseTarget, SchemaStatus},
    facts::Fact,
    flags::BackupOptions,
    print,
};
use crate::{
    StartError, signals,
    stores::{self, servers::Product},
};

pub(super) async fn backup(options: &BackupOptions) -> Result<(), StartError> {
    let target = &options.target;
    let database = DatabaseTarget::named_by(&options.database)?;
    let source = match &database {
        DatabaseTarget::File(source) => source,
        DatabaseTarget::Server { product: Product::Postgres, .. } => {
            return copies(&database, "PostgreSQL", "pg_dump --format=custom");
        }
        DatabaseTarget::Server { product: Product::Mysql, .. } => {
            return copies(&database, "MySQL", "mysqldump --single-transaction");
        }
        DatabaseTarget::Keyspace { .. } => return copies(&database, "Cassandra", "nodetool snapshot"),
        DatabaseTarget::Index { .. } => return copies(&database, "Elasticsearch", "its snapshots"),
    };
    if let SchemaStatus::Tables { found: 0, .. } = database.schema().await? {
        return Err(database.refuse_schema("no server was ever started on it; there is nothing to copy"));
    }
    let stop = signals::stop_requested().map_err(|error| unwritable(target, &error))?;
    let copy = PartialBackup::make(source, target)?;
    tokio::select! {
        biased;
        copied = SqliteStore::copy(SqliteOptions::file(source), copy.name()?) => {
            copied.map_err(|error| stores::refused(source, &error))?;
        }
        _ = stop => return Err(StartError::Failed("interrupted before the backup was complete; no file was written".to_owned())),
    }
    let bytes = copy.finish(target).map_err(|error| unwritable(target, &error))?;
    print(&format!("{} is a copy of {database}, {}", target.display(), Fact::Bytes(bytes).text()));
    Ok(())
}

/// The error for a database that has its own backup tools.
fn copies(database: &DatabaseTarget, product: &str, how: &str) -> Result<(), StartError> {
    Err(StartError::Usage(format!("{database} is on {product}; back it up with {how}")))
}

/// A backup under a temporary name. It is renamed once complete and synced, and deleted otherwise.
struct PartialBackup {
    path: PathBuf,
    file: File,
}

impl PartialBackup {
    fn make(source: &Path, target: &Path) -> Result<Self, StartError> {
        if target.exists() {
            return Err(refuse(target, "it already exists; name a new file"));
        }
        let mut name = OsString::from(target);
        name.push(".partial");
        // Absolute, because SQLite parses some relative names as URIs.
        let path = std::path::absolute(PathBuf::from(name)).map_err(|error| unwritable(target, &error))?;
        let file = match OpenOptions::new().write(true).create_new(true).open(&path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                return Err(refuse(
                    &path,
                    "another backup is writing it, or was interrupted; remove it if none is running",
                ));
            }
            file => file.map_err(|error| unwritable(target, &error))?,
        };
        let copy = Self { path, file };
        // The backup must not be more widely readable than the database.
        let permissions = fs::metadata(source).and_then(|source| copy.file.set_permissions(source.permissions()));
        permissions.map_err(|error| unwritable(target, &error))?;
        Ok(copy)
    }

    fn name(&self) -> Result<&str, StartError> {
        self.path.to_str().ok_or_else(|| refuse(&self.path, "its name must be UTF-8; name another file"))
    }

    /// Syncs the file, renames it to `target` and returns its size.
    fn finish(self, target: &Path) -> io::Result<u64> {
        self.file.sync_all()?;
        fs::rename(&self.path, target)?;
        if let Some(folder) = self.path.parent() {
            File::open(folder)?.sync_all()?;
        }
        Ok(self.file.metadata()?.len())
    }
}

impl Drop for PartialBackup {
    fn drop(&mut self) {
        // A finished backup has been renamed, so this does nothing.
        let _ = fs::remove_file(&self.path);
    }
}

fn refuse(path: &Path, problem: &str) -> StartError {
    StartError::Database { path: path.to_owned(), problem: problem.to_owned() }
}

fn unwritable(target: &Path, error: &io::Error) -> StartError {
    refuse(target, &format!("it cannot be written: {error}"))
}
