//! Opens the stores that flags or a static configuration specify.

pub(crate) mod cassandra;
mod dual_visibility;
pub(crate) mod elastic;
pub(crate) mod servers;

use std::{collections::BTreeMap, path::Path, sync::Arc};

use perdure_config::{
    DynamicConfig,
    static_config::{
        DataStore, FaultInjection, Persistence, SECONDARY_INDEX, Sql, SqlPlugin, StoreKind, VISIBILITY_INDEX,
    },
};
use perdure_persistence::{
    ClosesToo, ListsBeside, SeparateVisibility, SharedStore,
    decorator::{self, Decorated, FaultStore, MetricsStore},
    memory::MemoryStore,
};
use perdure_persistence_sql::{SqliteOpenError, SqliteOptions, SqliteStore};
use perdure_runtime::SystemClock;

use self::{dual_visibility::DualVisibility, servers::Product};
use crate::{StartError, database::check_database, node::Stores, operator::DatabaseTarget};

/// Read connections to a SQLite file. Each costs a thread and memory, and the cache absorbs most reads.
const READERS: u32 = 2;

/// The upper limit on configured read connections.
const READERS_MAX: u32 = 64;

/// Custom stores of the embedding program, by `customDatastore.name`.
#[derive(Default)]
pub(crate) struct OwnStores {
    pub(crate) main: BTreeMap<String, SharedStore>,
    pub(crate) visibility: BTreeMap<String, Arc<dyn SeparateVisibility>>,
}

/// Open stores, and warnings for the operator.
pub(crate) struct Opened {
    pub(crate) stores: Stores,
    /// A short description of the main store.
    pub(crate) name: String,
    pub(crate) remarks: Vec<String>,
}

/// A store in memory.
pub(crate) fn memory() -> SharedStore {
    Arc::new(MetricsStore::new(Arc::new(MemoryStore::new())))
}

/// Opens a SQLite file, creating it if it is missing.
pub(crate) async fn file(path: &Path, pragmas: &[(String, String)], readers: u32) -> Result<SharedStore, StartError> {
    check_database(path)?;
    let options =
        SqliteOptions { pragmas: pragmas.to_vec(), readers: readers.max(READERS), ..SqliteOptions::file(path) };
    let store = SqliteStore::open(options).await.map_err(|error| refused(path, &error))?;
    Ok(Arc::new(MetricsStore::new(Arc::new(store))))
}

/// Opens what `persistence` names.
pub(crate) async fn open(
    persistence: &Persistence,
    own: &OwnStores,
    config: &DynamicConfig,
) -> Result<Opened, StartError> {
    let main = datastore(persistence, &persistence.default_store)?;
    let (store, name) = open_main(main, own).await?;
    let mut store = match &main.fault_injection {
        Some(faults) => with_faults(store, faults)?,
        None => store,
    };
    let mut remarks = Vec::new();
    let visibility = datastore(persistence, &persistence.visibility_store)?;
    let mut separate = open_visibility(persistence, (visibility, VISIBILITY_INDEX), own, &mut store).await?;
    if let Some(second) = secondary_visibility(persistence, visibility)? {
        match separate.take() {
            Some(first) => {
                let namespaces = Arc::clone(&store);
                separate = match open_visibility(persistence, second, own, &mut store).await? {
                    Some(second) => {
                        Some(Arc::new(DualVisibility { first, second, config: config.clone(), namespaces }))
                    }
                    None => Some(first),
                };
            }
            None => remarks.push(format!(
                "visibility is stored in the main database ({name}): persistence.secondaryVisibilityStore is not used"
            )),
        }
    }
    if separate.is_none() && !same_place(main, visibility) {
        remarks.push(format!(
            "visibility is stored in the main database ({name}): {} of persistence.visibilityStore is not used",
            place(visibility)
        ));
    }
    Ok(Opened { stores: Stores { main: store, visibility_store: separate }, name, remarks })
}

/// Opens a separate visibility store; `None` if visibility is in the main store. `index` is a key of `indices`.
async fn open_visibility(
    persistence: &Persistence,
    (visibility, index): (&DataStore, &str),
    own: &OwnStores,
    main: &mut SharedStore,
) -> Result<Option<Arc<dyn SeparateVisibility>>, StartError> {
    if let Some(elasticsearch) = &visibility.elasticsearch {
        return elastic::open(elasticsearch, index).await.map(Some);
    }
    if let Some(brought) = visibility.custom.as_ref().and_then(|custom| own.visibility.get(custom.name.as_str())) {
        return Ok(Some(Arc::clone(brought)));
    }
    if datastore(persistence, &persistence.default_store)?.kind() != Some(StoreKind::Cassandra) {
        return Ok(None);
    }
    // Cassandra stores no visibility records.
    let (beside, _) = open_main(visibility, own).await?;
    let (shards, clock) = (*persistence.num_history_shards, Arc::new(SystemClock::new()));
    let separate = ListsBeside::new(Arc::clone(&beside), shards, "lists", clock);
    *main = Arc::new(Decorated::with(Arc::clone(main), ClosesToo(beside)));
    Ok(Some(Arc::new(separate)))
}

/// Opens the main store and a separate visibility store for a rebuild. Servers can keep using both.
pub(crate) async fn open_to_rebuild(
    persistence: &Persistence,
    secondary: bool,
) -> Result<(SharedStore, Arc<dyn SeparateVisibility>), StartError> {
    let first = (datastore(persistence, &persistence.visibility_store)?, VISIBILITY_INDEX);
    let visibility = if secondary { secondary_visibility(persistence, first.0)? } else { Some(first) };
    let missing = |key| StartError::Usage(format!("persistence.{key} names no separate visibility store"));
    let visibility = visibility.ok_or_else(|| missing("secondaryVisibilityStore"))?;
    let main = datastore(persistence, &persistence.default_store)?;
    let own = OwnStores::default();
    let mut store = match main.kind() {
        Some(StoreKind::Cassandra) => open_main(main, &own).await?.0,
        Some(StoreKind::Sql | StoreKind::Elasticsearch | StoreKind::Custom) | None => {
            database(main, VISIBILITY_INDEX)?.open().await?
        }
    };
    let visibility = open_visibility(persistence, visibility, &own, &mut store).await?;
    Ok((store, visibility.ok_or_else(|| missing("visibilityStore"))?))
}

/// The secondary visibility store: its own datastore, or another index of the primary one.
fn secondary_visibility<'a>(
    persistence: &'a Persistence,
    first: &'a DataStore,
) -> Result<Option<(&'a DataStore, &'static str)>, StartError> {
    if !persistence.secondary_visibility_store.is_empty() {
        return Ok(Some((datastore(persistence, &persistence.secondary_visibility_store)?, VISIBILITY_INDEX)));
    }
    let index = first.elasticsearch.as_ref().and_then(|elasticsearch| elasticsearch.indices.get(SECONDARY_INDEX));
    Ok(index.filter(|index| !index.is_empty()).map(|_| (first, SECONDARY_INDEX)))
}

/// The configured databases, for commands that open them directly: the main one and then its visibility stores, or only
/// that of the datastore `only`. Custom stores are not supported.
pub(crate) fn databases(persistence: &Persistence, only: Option<&str>) -> Result<Vec<DatabaseTarget>, StartError> {
    let main = datastore(persistence, &persistence.default_store)?;
    let first = datastore(persistence, &persistence.visibility_store)?;
    let beside = [Some((first, VISIBILITY_INDEX)), secondary_visibility(persistence, first)?].into_iter().flatten();
    // A separate SQL visibility store is used only with Cassandra. SQL main stores hold visibility themselves.
    let is_used =
        |visibility: &DataStore| visibility.elasticsearch.is_some() || main.kind() == Some(StoreKind::Cassandra);
    let beside =
        if is_used(first) { beside.filter(|(visibility, _)| is_used(visibility)).collect() } else { Vec::new() };
    let used = [(main, VISIBILITY_INDEX)].into_iter().chain(beside);
    let named = match only {
        Some(name) => {
            let only = datastore(persistence, name)?;
            used.filter(|(store, _)| store.origin.path == only.origin.path).collect()
        }
        None => used.collect::<Vec<_>>(),
    };
    if named.is_empty() {
        let name = only.unwrap_or_default();
        return Err(StartError::Usage(format!("datastore {name:?} is not used: visibility is stored elsewhere")));
    }
    named.into_iter().map(|(store, index)| database(store, index)).collect()
}

fn database(store: &DataStore, index: &str) -> Result<DatabaseTarget, StartError> {
    if let Some(keyspace) = &store.cassandra {
        let options = Box::new(cassandra::options(keyspace)?);
        return Ok(DatabaseTarget::Keyspace { name: cassandra::name(keyspace), options });
    }
    if let Some(elasticsearch) = &store.elasticsearch {
        let options = Box::new(elastic::options(elasticsearch, index)?);
        return Ok(DatabaseTarget::Index { name: elastic::name(elasticsearch, index), options });
    }
    let sql = store.sql.as_ref().ok_or_else(|| not_served(store))?;
    match *sql.plugin_name {
        Some(SqlPlugin::Sqlite) if sql.is_in_memory() => {
            Err(StartError::Usage(format!("{} is in memory, so only its own server can open it", store.origin.path)))
        }
        Some(SqlPlugin::Sqlite) => Ok(DatabaseTarget::File(sql.database_name.as_str().into())),
        Some(SqlPlugin::Postgres12 | SqlPlugin::Postgres12Pgx) => served_by(Product::Postgres, sql),
        Some(SqlPlugin::Mysql8) => served_by(Product::Mysql, sql),
        None => Err(not_served(store)),
    }
}

fn served_by(product: Product, sql: &Sql) -> Result<DatabaseTarget, StartError> {
    Ok(DatabaseTarget::Server { product, name: servers::name(sql), options: Box::new(servers::options(product, sql)?) })
}

fn not_served(store: &DataStore) -> StartError {
    StartError::Usage(format!("{} is not supported; write an SQL or Cassandra datastore", store.origin.path))
}

fn datastore<'a>(persistence: &'a Persistence, name: &str) -> Result<&'a DataStore, StartError> {
    let missing = || StartError::Usage(format!("persistence names {name:?}, which is no datastore"));
    persistence.datastores.get(name).ok_or_else(missing)
}

async fn open_main(main: &DataStore, own: &OwnStores) -> Result<(SharedStore, String), StartError> {
    match (main.kind(), &main.sql, &main.custom) {
        (Some(StoreKind::Sql), Some(sql), _) => match *sql.plugin_name {
            Some(SqlPlugin::Sqlite) => sqlite(sql).await,
            Some(SqlPlugin::Postgres12 | SqlPlugin::Postgres12Pgx) => servers::open(Product::Postgres, sql).await,
            Some(SqlPlugin::Mysql8) => servers::open(Product::Mysql, sql).await,
            None => Err(not_served(main)),
        },
        (Some(StoreKind::Cassandra), ..) => match &main.cassandra {
            Some(keyspace) => cassandra::open(keyspace).await,
            None => Err(not_served(main)),
        },
        (Some(StoreKind::Custom), _, Some(custom)) => {
            let store = own.main.get(custom.name.as_str()).cloned().ok_or_else(|| {
                StartError::Usage(format!(
                    "{} names {:?}, which the program has not registered",
                    custom.origin.key("name"),
                    custom.name.value
                ))
            })?;
            Ok((store, custom.name.value.clone()))
        }
        _ => Err(not_served(main)),
    }
}

async fn sqlite(sql: &Sql) -> Result<(SharedStore, String), StartError> {
    if sql.is_in_memory() {
        return Ok((memory(), "in memory, lost at stop".to_owned()));
    }
    let path = Path::new(sql.database_name.as_str());
    let store = file(path, &sql.pragmas(), (*sql.max_conns).min(READERS_MAX)).await?;
    Ok((store, path.display().to_string()))
}

fn with_faults(store: SharedStore, faults: &FaultInjection) -> Result<SharedStore, StartError> {
    let methods = |methods: &BTreeMap<String, perdure_config::static_config::MethodFaults>| {
        let method = |(name, faults): (&String, &perdure_config::static_config::MethodFaults)| {
            let errors = faults.errors.iter().map(|(error, share)| (error.clone(), share.value)).collect();
            let seed = u64::try_from(*faults.seed).ok().filter(|seed| *seed != 0);
            (name.clone(), decorator::MethodFaults { errors, delay: None, seed })
        };
        methods.iter().map(method).collect()
    };
    let data_stores = faults.targets.data_stores.iter();
    let config = decorator::FaultInjection {
        data_stores: data_stores
            .map(|(name, store)| (name.clone(), decorator::StoreFaults { methods: methods(&store.methods) }))
            .collect(),
    };
    let store = FaultStore::new(store, &config)
        .map_err(|error| StartError::Usage(format!("{}: {error}", faults.origin.path)))?;
    Ok(Arc::new(store))
}

/// Whether two datastores are one database.
fn same_place(one: &DataStore, other: &DataStore) -> bool {
    one.origin.path == other.origin.path || place(one) == place(other)
}

/// A short description of a datastore's location.
fn place(store: &DataStore) -> String {
    if let Some(keyspace) = &store.cassandra {
        return cassandra::name(keyspace);
    }
    if let Some(elasticsearch) = &store.elasticsearch {
        return elastic::name(elasticsearch, VISIBILITY_INDEX);
    }
    match (&store.sql, &store.custom) {
        (Some(sql), _) if *sql.plugin_name == Some(SqlPlugin::Sqlite) => sql.database_name.value.clone(),
        (Some(sql), _) => format!("{} at {}", *sql.database_name, *sql.connect_addr),
        (None, Some(custom)) => custom.name.value.clone(),
        (None, None) => store.origin.path.clone(),
    }
}

/// Converts a failure to open a file. Strips the file name from the cause, because [`StartError`] prints it too.
pub(crate) fn refused(path: &Path, error: &SqliteOpenError) -> StartError {
    let text = error.to_string();
    let problem = text.strip_prefix(&*path.to_string_lossy()).map_or(&*text, str::trim_start);
    let (path, problem) = (path.to_owned(), problem.to_owned());
    match error {
        SqliteOpenError::Foreign { .. } | SqliteOpenError::NotADatabase { .. } | SqliteOpenError::TooNew { .. } => {
            StartError::Schema { path, problem }
        }
        _ => StartError::Database { path, problem },
    }
}
