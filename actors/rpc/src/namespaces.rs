//! The interfaces through which handlers read and modify namespaces.

use std::{collections::BTreeMap, sync::Arc};

use async_trait::async_trait;
use perdure_kernel::{Limits, Namespace, NamespaceId, ServiceResult, Timestamp, settings::NamespaceSettings};
use perdure_proto::api::{
    enums::{IndexedValueType, TaskQueueType},
    operatorservice as os,
    rules::WorkflowRule,
    workflowservice as ws,
};

/// A namespace that is being deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deletion {
    /// The namespace.
    pub id: NamespaceId,
    /// Its current name.
    pub name: String,
    /// Its name before the deletion, which is now free for reuse.
    pub former_name: String,
    /// When the deletion was requested.
    pub requested_at: Timestamp,
    /// The earliest time at which the namespace record is removed.
    pub remove_at: Timestamp,
}

/// Read-only access to cached namespace snapshots, as used by shards.
pub trait NamespaceSnapshots: Send + Sync + 'static {
    /// The cached snapshot of a name; `None` when it is not cached. Never waits.
    fn by_name(&self, name: &str) -> Option<Arc<Namespace>>;

    /// The cached snapshot of an id; `None` when it is not cached. Never waits.
    fn by_id(&self, id: &NamespaceId) -> Option<Arc<Namespace>>;

    /// The settings of the namespace of this name, as they apply on this node.
    fn settings(&self, _name: &str) -> NamespaceSettings {
        NamespaceSettings::default()
    }

    /// The limits of a namespace as they apply to one of its task queues; `None` if no queue has limits of its own.
    fn queue_limits(&self, _name: &str, _queue: &str, _kind: TaskQueueType) -> Option<Limits> {
        None
    }
}

/// Namespace lookup for calls from other nodes.
#[async_trait]
pub trait NamespaceSource: NamespaceSnapshots {
    /// Returns a snapshot of at least this version. Reads from the store, because the caller has seen a newer version
    /// than this node.
    ///
    /// # Errors
    ///
    /// `NamespaceNotFound` if the namespace does not exist, or the store's error.
    async fn refreshed(&self, id: &NamespaceId, version: i64) -> ServiceResult<Arc<Namespace>>;
}

/// Namespace access for the deletion job.
#[async_trait]
pub trait NamespaceDeletions: NamespaceSnapshots {
    /// The namespaces that this node knows are being deleted.
    fn deletions(&self) -> Vec<Deletion>;

    /// Registers `tell` to be called whenever a namespace is marked for deletion. It must not block.
    fn on_deletion(&self, tell: Box<dyn Fn() + Send + Sync>);

    /// Removes a namespace that is being deleted. A missing namespace is not an error.
    async fn remove(&self, id: &NamespaceId) -> ServiceResult<()>;
}

/// The namespace API that the frontend uses.
#[async_trait]
pub trait NamespaceService: NamespaceDeletions {
    /// The snapshot of a name, read from the store when it is not cached. `NamespaceNotFound` when there
    /// is none.
    async fn resolve(&self, name: &str) -> ServiceResult<Arc<Namespace>>;

    /// `RegisterNamespace`.
    async fn register(&self, request: ws::RegisterNamespaceRequest) -> ServiceResult<ws::RegisterNamespaceResponse>;

    /// `DescribeNamespace`.
    async fn describe(&self, request: ws::DescribeNamespaceRequest) -> ServiceResult<ws::DescribeNamespaceResponse>;

    /// `ListNamespaces`.
    async fn list(&self, request: ws::ListNamespacesRequest) -> ServiceResult<ws::ListNamespacesResponse>;

    /// `UpdateNamespace`.
    async fn update(&self, request: ws::UpdateNamespaceRequest) -> ServiceResult<ws::UpdateNamespaceResponse>;

    /// `DeprecateNamespace`.
    async fn deprecate(&self, request: ws::DeprecateNamespaceRequest) -> ServiceResult<ws::DeprecateNamespaceResponse>;

    /// `DeleteNamespace`: renames the namespace and marks it for deletion. Its contents are deleted afterwards.
    async fn delete(&self, request: os::DeleteNamespaceRequest) -> ServiceResult<os::DeleteNamespaceResponse>;

    /// Adds custom search attributes to a namespace. Existing names are left unchanged.
    async fn add_attributes(&self, name: &str, attributes: Vec<(String, IndexedValueType)>) -> ServiceResult<()>;

    /// Removes custom search attributes from a namespace. Unknown names are skipped.
    async fn remove_attributes(&self, name: &str, attributes: Vec<String>) -> ServiceResult<()>;

    /// `CreateWorkflowRule`: returns the rule as stored.
    async fn create_workflow_rule(
        &self,
        request: ws::CreateWorkflowRuleRequest,
    ) -> ServiceResult<ws::CreateWorkflowRuleResponse>;

    /// `DeleteWorkflowRule`.
    async fn delete_workflow_rule(
        &self,
        request: ws::DeleteWorkflowRuleRequest,
    ) -> ServiceResult<ws::DeleteWorkflowRuleResponse>;

    /// A namespace's workflow rules by their id, from the store.
    async fn workflow_rules(&self, namespace: &str) -> ServiceResult<BTreeMap<String, WorkflowRule>>;
}
