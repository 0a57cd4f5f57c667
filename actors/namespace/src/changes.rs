//! Executes namespace changes on the namespace's owner.

use std::sync::Arc;

use perdure_archive::{Archives, Subject};
use perdure_kernel::{Clock, ErrorKind, NamespaceId, ServiceError, ServiceResult, Timestamp};
use perdure_persistence::namespace::NamespaceRow;
use perdure_proto::{
    api::{enums::IndexedValueType, operatorservice as os, workflowservice as ws},
    records,
};
use perdure_rpc::{NamespaceCall, PeerClient};

use crate::{
    DeletionRulesSource, Settings, aliases,
    archives::{self, ArchivalRequest},
    delete, deprecate, describe, fault,
    reader::Shared,
    register, rules,
    snapshots::{CachedNamespace, decode},
    update,
    write::{self, Edit, NamespaceRef},
};

/// The dependencies needed to execute changes.
pub(crate) struct ChangeExecutor {
    pub(crate) shared: Arc<Shared>,
    pub(crate) settings: Settings,
    pub(crate) new_id: Arc<dyn Fn() -> String + Send + Sync>,
    pub(crate) deletions: DeletionRulesSource,
    pub(crate) archives: Arc<Archives>,
    pub(crate) peer_client: Option<PeerClient>,
    pub(crate) clock: Arc<dyn Clock>,
}

impl ChangeExecutor {
    /// Executes a request and sends its response.
    pub(crate) async fn execute(&self, call: NamespaceCall) {
        match call {
            NamespaceCall::Register(ask) => ask.reply.send(self.register(*ask.request).await),
            NamespaceCall::Update(ask) => ask.reply.send(self.update(&ask.request).await.map(Box::new)),
            NamespaceCall::Deprecate(ask) => ask.reply.send(self.deprecate(&ask.request.namespace).await),
            NamespaceCall::Delete(ask) => ask.reply.send(self.delete(&ask.request).await),
            NamespaceCall::AddAttributes(ask) => ask.reply.send(self.add_attributes(&ask.request).await),
            NamespaceCall::RemoveAttributes(ask) => ask.reply.send(self.remove_attributes(&ask.request).await),
            NamespaceCall::CreateRule(ask) => ask.reply.send(self.create_rule(&ask.request).await.map(Box::new)),
            NamespaceCall::DeleteRule(ask) => ask.reply.send(self.delete_rule(&ask.request).await),
        }
    }

    pub(crate) fn new_id(&self) -> NamespaceId {
        NamespaceId::from((self.new_id)().as_str())
    }

    pub(crate) async fn change(
        &self,
        name: &str,
        edit: impl FnMut(&mut records::Namespace) -> ServiceResult<write::Edit> + Send,
    ) -> ServiceResult<Arc<CachedNamespace>> {
        if name.is_empty() {
            return Err(fault::not_set());
        }
        let entry = write::change(&self.shared.store, &self.shared.snapshots, name, edit).await?;
        self.notify_peers(&entry.namespace.id, entry.version).await;
        Ok(entry)
    }

    /// Makes the other nodes refresh the namespace, so that the client can read its write on any of them. Waits for at
    /// most one refresh interval, within which an unreachable node refreshes by itself.
    pub(crate) async fn notify_peers(&self, id: &NamespaceId, version: i64) {
        if let Some(peer_client) = &self.peer_client {
            peer_client.notify_namespace_change(id, version, self.settings.refresh_interval).await;
        }
    }

    fn now(&self) -> Timestamp {
        self.clock.now()
    }

    async fn register(&self, request: ws::RegisterNamespaceRequest) -> ServiceResult<ws::RegisterNamespaceResponse> {
        let Shared { store, snapshots, .. } = &*self.shared;
        let name = request.namespace.clone();
        let archives = &*self.archives;
        let asked = [
            ArchivalRequest {
                subject: Subject::Histories,
                state: request.history_archival_state(),
                uri: &request.history_archival_uri.clone(),
            },
            ArchivalRequest {
                subject: Subject::Records,
                state: request.visibility_archival_state(),
                uri: &request.visibility_archival_uri.clone(),
            },
        ];
        let mut record = register::record(request, &self.settings, &snapshots.limits(&name))?;
        for asked in asked {
            archives::put(&mut record, asked.for_new(archives), archives)?;
        }
        archives::check(&records::Namespace::default(), &record, archives).await?;
        let entry = write::create(store, snapshots, self.new_id(), &name, record).await?;
        self.notify_peers(&entry.namespace.id, entry.version).await;
        tracing::info!(namespace = name, id = %entry.namespace.id, "namespace registered");
        Ok(ws::RegisterNamespaceResponse {})
    }

    async fn update(&self, request: &ws::UpdateNamespaceRequest) -> ServiceResult<ws::UpdateNamespaceResponse> {
        let (name, now) = (request.namespace.as_str(), self.now());
        let limits = self.shared.snapshots.limits(name);
        let merge = |record: &mut records::Namespace| {
            let edit = update::merge(record, request, &self.settings, &limits, now)?;
            let Some(config) = &request.config else { return Ok(edit) };
            let (histories, records) = (config.history_archival_state(), config.visibility_archival_state());
            let histories =
                ArchivalRequest { subject: Subject::Histories, state: histories, uri: &config.history_archival_uri };
            let records =
                ArchivalRequest { subject: Subject::Records, state: records, uri: &config.visibility_archival_uri };
            let edits = [
                edit,
                archives::put(record, histories, &self.archives)?,
                archives::put(record, records, &self.archives)?,
            ];
            Ok(if edits.contains(&Edit::Changed) { Edit::Changed } else { Edit::Same })
        };
        if request.config.is_some() && !name.is_empty() {
            let before = decode(&NamespaceRef::Name(name).read(&self.shared.store).await?)?;
            let mut after = before.clone();
            merge(&mut after)?;
            archives::check(&before, &after, &self.archives).await?;
        }
        let entry = self.change(name, merge).await?;
        tracing::info!(namespace = name, id = %entry.namespace.id, version = entry.version, "namespace updated");
        Ok(describe::updated(&entry, &self.settings))
    }

    async fn deprecate(&self, name: &str) -> ServiceResult<ws::DeprecateNamespaceResponse> {
        let entry = self.change(name, |record| Ok(deprecate::deprecate(record))).await?;
        tracing::info!(namespace = name, id = %entry.namespace.id, "namespace deprecated");
        Ok(ws::DeprecateNamespaceResponse {})
    }

    async fn delete(&self, request: &os::DeleteNamespaceRequest) -> ServiceResult<os::DeleteNamespaceResponse> {
        let Shared { store, snapshots, .. } = &*self.shared;
        let (wanted, now) = (delete::wanted(request)?, self.now());
        let rules = (self.deletions)();
        let delay = delete::delay(request, rules.delay);
        // Use the id from here on, because deletion renames the namespace and frees its name.
        let id = wanted.read(store).await?.id;
        let mut refusal = fault::not_found(id.as_str());
        for letters in delete::suffixes(&id) {
            let mark = |row: &NamespaceRow, record: &mut records::Namespace| {
                delete::check(row, &rules.protected)?;
                Ok(delete::mark(row, record, letters, delay, now))
            };
            match write::rewrite(store, snapshots, NamespaceRef::Id(id.as_str()), mark).await {
                Ok(entry) => {
                    self.notify_peers(&id, entry.version).await;
                    let name = entry.namespace.name.clone();
                    tracing::info!(namespace = name, %id, "namespace is being deleted");
                    return Ok(os::DeleteNamespaceResponse { deleted_namespace: name });
                }
                Err(error) if error.kind == ErrorKind::NamespaceAlreadyExists => refusal = error,
                Err(error) => return Err(error),
            }
        }
        Err(refusal)
    }

    async fn add_attributes(
        &self,
        request: &os::AddSearchAttributesRequest,
    ) -> ServiceResult<os::AddSearchAttributesResponse> {
        let mut attributes = Vec::with_capacity(request.search_attributes.len());
        for (name, number) in &request.search_attributes {
            let value_type = IndexedValueType::try_from(*number).map_err(|_unknown| {
                ServiceError::invalid_argument(format!("Unknown search attribute type: {number}."))
            })?;
            attributes.push((name.clone(), value_type));
        }
        self.change(&request.namespace, |record| aliases::add(record, &attributes)).await?;
        Ok(os::AddSearchAttributesResponse {})
    }

    async fn remove_attributes(
        &self,
        request: &os::RemoveSearchAttributesRequest,
    ) -> ServiceResult<os::RemoveSearchAttributesResponse> {
        self.change(&request.namespace, |record| aliases::remove(record, &request.search_attributes)).await?;
        Ok(os::RemoveSearchAttributesResponse {})
    }

    async fn create_rule(
        &self,
        request: &ws::CreateWorkflowRuleRequest,
    ) -> ServiceResult<ws::CreateWorkflowRuleResponse> {
        let (namespace, now) = (request.namespace.as_str(), self.now());
        let limit = self.shared.snapshots.limits(namespace).workflow_rules_max;
        let mut made = None;
        let make = |record: &mut records::Namespace| {
            made = Some(rules::create(record, request, limit, now)?);
            Ok(write::Edit::Changed)
        };
        self.change(namespace, make).await?;
        tracing::info!(namespace, request_id = request.request_id, rule = ?made, "workflow rule created");
        Ok(ws::CreateWorkflowRuleResponse { rule: made, ..Default::default() })
    }

    async fn delete_rule(
        &self,
        request: &ws::DeleteWorkflowRuleRequest,
    ) -> ServiceResult<ws::DeleteWorkflowRuleResponse> {
        self.change(&request.namespace, |record| rules::delete(record, &request.rule_id)).await?;
        tracing::info!(namespace = request.namespace, rule_id = request.rule_id, "workflow rule deleted");
        Ok(ws::DeleteWorkflowRuleResponse {})
    }
}
