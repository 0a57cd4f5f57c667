//! `perdure db create` and `perdure db migrate`: create missing databases and migrate them to this release's schema.

use perdure_persistence_cassandra::Replicas;

use super::{
    database::{DatabaseTarget, SchemaStatus},
    flags::{DatabaseSource, MigrateOptions},
    print,
};
use crate::StartError;

pub(super) async fn migrate(options: &MigrateOptions) -> Result<(), StartError> {
    let databases = match (&options.database, &options.create) {
        // Only `db create` accepts a missing file.
        (DatabaseSource::File(path), Some(_)) => vec![DatabaseTarget::File(path.clone())],
        (source, _) => DatabaseTarget::all_named_by(source, options.datastore.as_deref())?,
    };
    if let Some(user) = &options.user {
        check_user(user, &databases)?;
    }
    for database in databases {
        // The role that changes the schema grants access to the role that servers use.
        let (database, servers) = match (&options.user, database.user().map(str::to_owned)) {
            (Some(user), Some(before)) => (database.with_user(user), Some(before)),
            (Some(_) | None, _) => (database, None),
        };
        let is_new = match &options.create {
            Some(replicas) => make_keyspace(&database, replicas, options.dry_run).await?,
            None => false,
        };
        if is_new && options.dry_run {
            continue;
        }
        print(&migrate_database(&database, options.dry_run).await?);
        let before = servers.filter(|role| !options.dry_run && !role.is_empty() && Some(role) != options.user.as_ref());
        if let Some(role) = before {
            database.admit(&role).await?;
            print(&format!("{role} may read and write it, and start servers on it"));
        }
    }
    Ok(())
}

/// Requires exactly one database server, because a role and its password belong to one.
fn check_user(user: &str, databases: &[DatabaseTarget]) -> Result<(), StartError> {
    match databases.iter().filter(|database| database.user().is_some()).count() {
        0 => Err(StartError::Usage("--user needs a database server; a file has no roles".to_owned())),
        1 => Ok(()),
        _ => Err(StartError::Usage(format!(
            "--user {user} applies to one database server, and the configuration has several; name one with --datastore"
        ))),
    }
}

/// Creates the keyspace if it is missing. Returns true if it was missing.
async fn make_keyspace(database: &DatabaseTarget, wanted: &Replicas, dry_run: bool) -> Result<bool, StartError> {
    let Some(replicas) = database.replicas(wanted).await? else { return Ok(false) };
    let each: Vec<String> = replicas.iter().map(|(datacenter, count)| format!("{count} in {datacenter}")).collect();
    let replicas_text = each.join(", ");
    if dry_run {
        print(&format!("{database} does not exist: it would be created, with replicas: {replicas_text}"));
        return Ok(true);
    }
    database.make_keyspace(replicas).await?;
    print(&format!("{database} was created, with replicas: {replicas_text}"));
    Ok(true)
}

/// Migrates a database to this release's schema, and returns a line that describes the change.
async fn migrate_database(database: &DatabaseTarget, dry_run: bool) -> Result<String, StartError> {
    let (would, was) = match database.schema().await? {
        SchemaStatus::Tables { found, known } if found == known => {
            return Ok(format!("{database} has schema version {known}, which is this release's: nothing to do"));
        }
        SchemaStatus::Tables { found, known } if found > known => {
            return Ok(format!("{database} has schema version {found}, with which this release works: nothing to do"));
        }
        SchemaStatus::Tables { found: 0, known } => {
            (format!("has no schema: it would get version {known}"), format!("was given schema version {known}"))
        }
        SchemaStatus::Tables { found, known } => (
            format!("has schema version {found}: it would be migrated to version {known}"),
            format!("was migrated from schema version {found} to {known}"),
        ),
        SchemaStatus::Documents { lacking: None } => {
            ("does not exist: it would be created with Temporal's template".to_owned(), "was created".to_owned())
        }
        SchemaStatus::Documents { lacking: Some(lacking) } if lacking.is_empty() => {
            return Ok(format!("{database} has all that this release needs: nothing to do"));
        }
        SchemaStatus::Documents { lacking: Some(lacking) } => {
            let lacking = lacking.join(", ");
            (format!("is missing {lacking}, which the migration would add"), format!("was given {lacking}"))
        }
    };
    if dry_run {
        return Ok(format!("{database} {would}"));
    }
    database.migrate().await?;
    Ok(format!("{database} {was}"))
}
