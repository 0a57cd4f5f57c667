//! The handle through which the rest of the node uses namespaces.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use async_trait::async_trait;
use perdure_archive::Archives;
use perdure_kernel::{
    ErrorKind, Limits, Namespace, NamespaceId, ServiceError, ServiceResult,
    settings::{DeletionRules, NamespaceSettings},
};
use perdure_persistence::{SharedStore, namespace::NamespaceRow};
use perdure_proto::{
    api::{
        enums::{IndexedValueType, NamespaceState, TaskQueueType},
        namespace::NamespaceInfo,
        operatorservice as os,
        rules::WorkflowRule,
        workflowservice as ws,
    },
    records,
};
use perdure_rpc::{
    NamespaceClient, NamespaceDeletions, NamespaceDirectory, NamespaceService, NamespaceSnapshots, NamespaceSource,
    PeerClient, namespaces::Deletion,
};
use perdure_runtime::{ActorRef, ActorSystem, Placement, Reply, Supervision};
use tokio::sync::Mutex;

use crate::{
    LimitsSource, SYSTEM_NAMESPACE, aliases, archives,
    changes::ChangeExecutor,
    delete, describe, fault, list,
    owner::NamespaceOwners,
    reader::{NamespaceReader, ReaderMsg, Shared, load},
    register,
    snapshots::{CachedNamespace, Snapshots, decode},
    write::{self, NamespaceRef},
};

/// The id of [`SYSTEM_NAMESPACE`], the same in every cluster.
const SYSTEM_NAMESPACE_ID: &str = "32049b68-7872-4094-8e63-d0dd59896a83";

/// The retention of [`SYSTEM_NAMESPACE`].
const SYSTEM_RETENTION: Duration = Duration::from_secs(7 * 24 * 3600);

/// The version announced for a removed namespace. It is higher than any cached version.
const REMOVED: i64 = i64::MAX;

/// Cluster-wide namespace settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The cluster's name, reported as the active cluster of every namespace.
    pub cluster_name: String,
    /// How often a node with peers polls for their changes (`system.namespaceCacheRefreshInterval`).
    pub refresh_interval: Duration,
}

impl Default for Settings {
    /// Temporal's defaults.
    fn default() -> Self {
        Self { cluster_name: "active".to_owned(), refresh_interval: Duration::from_secs(2) }
    }
}

/// Options for [`Namespaces`].
pub struct Options {
    /// The store that holds namespaces.
    pub store: SharedStore,
    /// Cluster-wide settings.
    pub settings: Settings,
    /// Provides each namespace's limits.
    pub limits: LimitsSource,
    /// Generates namespace ids: UUIDs as strings.
    pub new_id: Arc<dyn Fn() -> String + Send + Sync>,
    /// Provides the rules for deletions.
    pub deletions: DeletionRulesSource,
    /// The archives that namespaces may have.
    pub archives: Arc<Archives>,
    /// The client that notifies other nodes of changes; `None` on a single node.
    pub peer_client: Option<PeerClient>,
    /// The shutdown stage of the actors: see [`Supervision::stage`].
    pub stage: u32,
}

/// Returns the current deletion rules.
pub type DeletionRulesSource = Arc<dyn Fn() -> DeletionRules + Send + Sync>;

impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Options").field("settings", &self.settings).field("stage", &self.stage).finish_non_exhaustive()
    }
}

/// The namespaces of the cluster, as this node knows them.
pub struct Namespaces {
    shared: Arc<Shared>,
    changes: Arc<ChangeExecutor>,
    owners: Arc<NamespaceOwners>,
    client: NamespaceClient,
    reader: ActorRef<ReaderMsg>,
    /// Serializes the store reads that calls from other nodes trigger.
    refreshing: Mutex<()>,
    settings: Box<dyn Fn(&str) -> NamespaceSettings + Send + Sync>,
    queue_limits: Option<QueueLimits>,
}

/// Limits by namespace name, task queue name and task queue type.
type QueueLimits = Box<dyn Fn(&str, &str, TaskQueueType) -> Limits + Send + Sync>;

impl fmt::Debug for Namespaces {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Namespaces").field("settings", &self.changes.settings).finish_non_exhaustive()
    }
}

impl Namespaces {
    /// Takes each namespace's settings from `source`, by its name.
    #[must_use]
    pub fn with_settings(self, source: impl Fn(&str) -> NamespaceSettings + Send + Sync + 'static) -> Self {
        Self { settings: Box::new(source), ..self }
    }

    /// Takes the limits of single task queues from `source`, by namespace name, queue name and queue type.
    #[must_use]
    pub fn with_queue_limits(
        self,
        source: impl Fn(&str, &str, TaskQueueType) -> Limits + Send + Sync + 'static,
    ) -> Self {
        Self { queue_limits: Some(Box::new(source)), ..self }
    }

    /// Loads every namespace into the cache, creates [`SYSTEM_NAMESPACE`] if it is missing, and spawns the actor.
    ///
    /// # Errors
    ///
    /// The store fails.
    pub async fn start(system: &ActorSystem, options: Options) -> ServiceResult<Self> {
        let Options { store, settings, limits, new_id, deletions, archives, peer_client, stage } = options;
        let shared = Arc::new(Shared {
            store,
            snapshots: Snapshots::new(limits),
            nodes: 1.into(),
            refresh_interval: settings.refresh_interval,
        });
        load(&shared).await?;
        let reader = system.spawn(Placement::Hash(0), Supervision::new("namespaces", stage), {
            let shared = Arc::clone(&shared);
            move || NamespaceReader::new(Arc::clone(&shared))
        });
        let clock = Arc::clone(system.clock());
        let changes = Arc::new(ChangeExecutor {
            shared: Arc::clone(&shared),
            settings,
            new_id,
            deletions,
            archives,
            peer_client,
            clock,
        });
        let owners = Arc::new(NamespaceOwners::new(system.clone(), stage, Arc::clone(&changes)));
        let client = NamespaceClient::new(Arc::clone(&owners) as _);
        let namespaces = Self {
            shared,
            changes,
            owners,
            client,
            reader,
            refreshing: Mutex::default(),
            settings: Box::new(|_| NamespaceSettings::default()),
            queue_limits: None,
        };
        namespaces.ensure_system().await?;
        Ok(namespaces)
    }

    /// Returns the named namespace, creating it with `retention` if it is missing. An existing one is not modified.
    ///
    /// # Errors
    ///
    /// The name is invalid, or the store fails.
    pub async fn ensure(&self, name: &str, retention: Duration) -> ServiceResult<Arc<Namespace>> {
        register::name(name, &self.shared.snapshots.limits(name))?;
        let mut record = register::fresh(retention);
        archives::put_defaults(&mut record, &self.changes.archives)?;
        self.ensure_record(name, self.changes.new_id(), record).await
    }

    async fn ensure_system(&self) -> ServiceResult<Arc<Namespace>> {
        let record = records::Namespace {
            description: "Temporal internal system namespace".to_owned(),
            owner_email: "temporal-core@temporal.io".to_owned(),
            ..register::fresh(SYSTEM_RETENTION)
        };
        self.ensure_record(SYSTEM_NAMESPACE, SYSTEM_NAMESPACE_ID.into(), record).await
    }

    async fn ensure_record(
        &self,
        name: &str,
        id: NamespaceId,
        record: records::Namespace,
    ) -> ServiceResult<Arc<Namespace>> {
        let Shared { store, snapshots, .. } = &*self.shared;
        if let Some(known) = snapshots.by_name(name) {
            return Ok(known);
        }
        match write::create(store, snapshots, id, name, record).await {
            Ok(entry) => Ok(Arc::clone(&entry.namespace)),
            Err(error) if error.kind == ErrorKind::NamespaceAlreadyExists => self.resolve(name).await,
            Err(error) => Err(error),
        }
    }

    /// Adds custom search attributes without going through the namespace's owner, because this node may not have joined
    /// the cluster yet. Existing names are left unchanged.
    ///
    /// # Errors
    ///
    /// `INVALID_ARGUMENT` for reserved names and when a type has no field left; `NamespaceNotFound`; the store fails.
    pub async fn add_search_attributes(
        &self,
        name: &str,
        attributes: &[(String, IndexedValueType)],
    ) -> ServiceResult<Arc<Namespace>> {
        let entry = self.changes.change(name, |record| aliases::add(record, attributes)).await?;
        Ok(Arc::clone(&entry.namespace))
    }

    /// Reloads the limits of every namespace. Call it when their source has changed.
    pub fn refresh_limits(&self) {
        self.shared.snapshots.refresh_limits();
    }

    /// Sets the cluster's node count, including this node. With several nodes, this one polls for their changes.
    pub fn set_nodes(&self, count: usize) {
        self.shared.nodes.store(count, Ordering::Release);
        // An actor that is being restarted reads the count when it starts.
        let _ = self.reader.tell(ReaderMsg::NodesChanged);
    }

    /// The directory of namespace owners, for calls from other nodes.
    pub fn owners(&self) -> Arc<dyn NamespaceDirectory> {
        Arc::clone(&self.owners) as _
    }

    fn cached(&self, name: &str, id: &str) -> ServiceResult<Arc<CachedNamespace>> {
        let snapshots = &self.shared.snapshots;
        match one_of(name, id)? {
            NamespaceRef::Name(name) => snapshots.entry_by_name(name).ok_or_else(|| fault::not_found(name)),
            NamespaceRef::Id(id) => snapshots.entry_by_id(&id.into()).ok_or_else(|| fault::not_found(id)),
        }
    }

    async fn stored(&self, name: &str, id: &str) -> ServiceResult<Arc<CachedNamespace>> {
        let row = one_of(name, id)?.read(&self.shared.store).await?;
        self.shared.snapshots.publish(&row)
    }

    fn shown(&self, row: &NamespaceRow) -> ServiceResult<(ws::DescribeNamespaceResponse, bool)> {
        let entry = self.shared.snapshots.entry(row, decode(row)?);
        let deleted = entry.namespace.state == NamespaceState::Deleted;
        Ok((self.described(&entry), deleted))
    }

    fn described(&self, entry: &CachedNamespace) -> ws::DescribeNamespaceResponse {
        let mut described = describe::described(entry, &self.changes.settings);
        self.add_switches(described.namespace_info.as_mut());
        described
    }

    /// Adds the capabilities that the frontend enforces, by this node's configuration.
    fn add_switches(&self, info: Option<&mut NamespaceInfo>) {
        if let Some(NamespaceInfo { name, capabilities: Some(capabilities), .. }) = info {
            let settings = self.settings(name);
            capabilities.sync_update = settings.updates;
            capabilities.async_update = settings.async_updates;
        }
    }
}

fn one_of<'a>(name: &'a str, id: &'a str) -> ServiceResult<NamespaceRef<'a>> {
    match (name, id) {
        ("", "") => Err(fault::not_set()),
        (name, "") => Ok(NamespaceRef::Name(name)),
        ("", id) => Ok(NamespaceRef::Id(id)),
        (_, _) => {
            Err(ServiceError::invalid_argument("GetNamespace operation failed. Both ID and Name specified in request."))
        }
    }
}

impl NamespaceSnapshots for Namespaces {
    fn by_name(&self, name: &str) -> Option<Arc<Namespace>> {
        self.shared.snapshots.by_name(name)
    }

    fn by_id(&self, id: &NamespaceId) -> Option<Arc<Namespace>> {
        self.shared.snapshots.by_id(id)
    }

    fn settings(&self, name: &str) -> NamespaceSettings {
        (self.settings)(name)
    }

    fn queue_limits(&self, name: &str, queue: &str, kind: TaskQueueType) -> Option<Limits> {
        self.queue_limits.as_ref().map(|source| source(name, queue, kind))
    }
}

#[async_trait]
impl NamespaceSource for Namespaces {
    async fn refreshed(&self, id: &NamespaceId, version: i64) -> ServiceResult<Arc<Namespace>> {
        // After a change, many calls with the new version arrive at once. Only one of them reads the store.
        let _turn = self.refreshing.lock().await;
        if let Some(known) = self.by_id(id).filter(|known| known.version >= version) {
            return Ok(known);
        }
        match write::read_id(&self.shared.store, id).await? {
            Some(row) => self.shared.snapshots.publish(&row).map(|entry| Arc::clone(&entry.namespace)),
            None => {
                self.shared.snapshots.forget(std::slice::from_ref(id));
                Err(fault::not_found(id.as_str()))
            }
        }
    }
}

#[async_trait]
impl NamespaceDeletions for Namespaces {
    fn deletions(&self) -> Vec<Deletion> {
        self.shared.snapshots.entries().iter().filter_map(|entry| delete::of(entry)).collect()
    }

    fn on_deletion(&self, tell: Box<dyn Fn() + Send + Sync>) {
        self.shared.snapshots.on_deletion(tell);
    }

    async fn remove(&self, id: &NamespaceId) -> ServiceResult<()> {
        let Shared { store, snapshots, .. } = &*self.shared;
        store.delete_namespace(id).await.map_err(|error| fault::store(&error))?;
        snapshots.forget(std::slice::from_ref(id));
        self.changes.notify_peers(id, REMOVED).await;
        Ok(())
    }
}

#[async_trait]
impl NamespaceService for Namespaces {
    async fn resolve(&self, name: &str) -> ServiceResult<Arc<Namespace>> {
        if let Some(known) = self.by_name(name) {
            return Ok(known);
        }
        let (answer, answered) = Reply::channel();
        // A rejected message drops its reply, which is handled below.
        let _ = self.reader.tell(ReaderMsg::Resolve { name: name.to_owned(), answer });
        answered.await.unwrap_or_else(|_dropped| {
            Err(ServiceError::unavailable(format!("namespace {name} cannot be looked up now; try again")))
        })
    }

    async fn register(&self, request: ws::RegisterNamespaceRequest) -> ServiceResult<ws::RegisterNamespaceResponse> {
        self.client.ask(&request.namespace.clone(), Box::new(request)).await
    }

    async fn describe(&self, request: ws::DescribeNamespaceRequest) -> ServiceResult<ws::DescribeNamespaceResponse> {
        let ws::DescribeNamespaceRequest { namespace, id, weak_consistency } = &request;
        let entry = if *weak_consistency { self.cached(namespace, id)? } else { self.stored(namespace, id).await? };
        Ok(self.described(&entry))
    }

    async fn list(&self, request: ws::ListNamespacesRequest) -> ServiceResult<ws::ListNamespacesResponse> {
        let page = list::PageRequest::of(&request)?;
        let (rows, next_page_token) = page.read(&self.shared.store).await?;
        let mut namespaces = Vec::with_capacity(rows.len());
        for row in &rows {
            let (shown, deleted) = self.shown(row)?;
            if page.deleted_too || !deleted {
                namespaces.push(shown);
            }
        }
        Ok(ws::ListNamespacesResponse { namespaces, next_page_token })
    }

    async fn update(&self, request: ws::UpdateNamespaceRequest) -> ServiceResult<ws::UpdateNamespaceResponse> {
        let mut updated: Box<ws::UpdateNamespaceResponse> =
            self.client.ask(&request.namespace.clone(), Box::new(request)).await?;
        self.add_switches(updated.namespace_info.as_mut());
        Ok(*updated)
    }

    async fn deprecate(&self, request: ws::DeprecateNamespaceRequest) -> ServiceResult<ws::DeprecateNamespaceResponse> {
        self.client.ask(&request.namespace.clone(), request).await
    }

    async fn delete(&self, request: os::DeleteNamespaceRequest) -> ServiceResult<os::DeleteNamespaceResponse> {
        let name = match delete::wanted(&request)? {
            NamespaceRef::Name(name) => name.to_owned(),
            wanted @ NamespaceRef::Id(_) => wanted.read(&self.shared.store).await?.name,
        };
        self.client.ask(&name, request).await
    }

    async fn add_attributes(&self, name: &str, attributes: Vec<(String, IndexedValueType)>) -> ServiceResult<()> {
        let search_attributes = attributes.into_iter().map(|(name, kind)| (name, kind.into())).collect();
        let request = os::AddSearchAttributesRequest { namespace: name.to_owned(), search_attributes };
        let os::AddSearchAttributesResponse {} = self.client.ask(name, request).await?;
        Ok(())
    }

    async fn remove_attributes(&self, name: &str, search_attributes: Vec<String>) -> ServiceResult<()> {
        let request = os::RemoveSearchAttributesRequest { namespace: name.to_owned(), search_attributes };
        let os::RemoveSearchAttributesResponse {} = self.client.ask(name, request).await?;
        Ok(())
    }

    async fn create_workflow_rule(
        &self,
        request: ws::CreateWorkflowRuleRequest,
    ) -> ServiceResult<ws::CreateWorkflowRuleResponse> {
        let created: Box<_> = self.client.ask(&request.namespace.clone(), Box::new(request)).await?;
        Ok(*created)
    }

    async fn delete_workflow_rule(
        &self,
        request: ws::DeleteWorkflowRuleRequest,
    ) -> ServiceResult<ws::DeleteWorkflowRuleResponse> {
        self.client.ask(&request.namespace.clone(), request).await
    }

    async fn workflow_rules(&self, namespace: &str) -> ServiceResult<BTreeMap<String, WorkflowRule>> {
        Ok(self.stored(namespace, "").await?.record.workflow_rules.clone())
    }
}
