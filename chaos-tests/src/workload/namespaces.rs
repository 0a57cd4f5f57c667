//! Tests the life cycle of a namespace: register, configure, deprecate and delete.

use std::time::Duration;

use perdure_kernel::invariants::Invariant;
use perdure_proto::api::{
    enums::{IndexedValueType, NamespaceState},
    namespace::UpdateNamespaceInfo,
    operatorservice::{
        AddSearchAttributesRequest, DeleteNamespaceRequest, ListSearchAttributesRequest, RemoveSearchAttributesRequest,
    },
    workflowservice::{
        DeprecateNamespaceRequest, DescribeNamespaceRequest, DescribeNamespaceResponse, ListNamespacesRequest,
        RegisterNamespaceRequest, UpdateNamespaceRequest,
    },
};
use tokio::time::{Instant, sleep};
use tonic::Code;

use super::{
    RETRY_LIMIT, Workload,
    calls::{CallOutcome, SHORT_CALL, rpc},
    messages, rules,
};

/// The retention period.
const RETENTION: Duration = Duration::from_secs(3 * 24 * 3600);

/// Namespaces per page: few, so that paging is tested too.
const PAGE_SIZE: i32 = 2;

/// Nodes cache namespaces, and may take this long to see a change.
const KNOWN_WITHIN: Duration = Duration::from_secs(60);

/// A search attribute of the namespace.
const ATTRIBUTE: &str = "Chaos";

/// The node that is called first.
const FIRST: usize = 1;

struct Administrator {
    workload: Workload,
    namespace: String,
}

/// Takes a namespace through its life cycle.
pub(super) async fn session(workload: Workload) {
    let namespace = workload.own_namespace();
    let admin = Administrator { workload, namespace };
    admin.register().await;
    admin.is(NamespaceState::Registered, "").await;
    admin.is_listed().await;
    admin.describe_better("changed").await;
    admin.is(NamespaceState::Registered, "changed").await;
    admin.add_attribute().await;
    admin.attribute_is(true).await;
    admin.fill().await;
    if admin.workload.0.load.operators {
        rules::session(&admin.workload, &admin.namespace).await;
    }
    admin.remove_attribute().await;
    admin.attribute_is(false).await;
    admin.deprecate().await;
    admin.is(NamespaceState::Deprecated, "changed").await;
    admin.delete().await;
    if admin.described().await.is_some() {
        let found = "it was deleted but still exists";
        admin.workload.broken(Invariant::DeletedIsGone, &admin.namespace, found);
    }
}

impl Administrator {
    fn retry_options(&self) -> (usize, Duration, Duration) {
        (FIRST, RETRY_LIMIT, SHORT_CALL)
    }

    /// `once_done` is the error to expect if an earlier attempt with an unknown outcome took effect.
    fn expected<R>(&self, what: &str, answer: CallOutcome<R>, once_done: Code) -> Option<R> {
        let allowed: &[Code] = if answer.ambiguous { &[once_done] } else { &[] };
        self.workload.answered(&self.namespace, what, answer, allowed)
    }

    async fn register(&self) {
        let request = RegisterNamespaceRequest {
            namespace: self.namespace.clone(),
            workflow_execution_retention_period: Some(messages::duration(RETENTION)),
            ..Default::default()
        };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(register_namespace)).await;
        self.expected("register", answer, Code::AlreadyExists);
    }

    async fn described(&self) -> Option<DescribeNamespaceResponse> {
        let request = DescribeNamespaceRequest { namespace: self.namespace.clone(), ..Default::default() };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(describe_namespace)).await;
        self.workload.answered(&self.namespace, "describe", answer, &[Code::NotFound])
    }

    async fn is(&self, state: NamespaceState, description: &str) {
        let info = self.described().await.and_then(|described| described.namespace_info);
        if info.as_ref().is_none_or(|info| info.state() != state || info.description != description) {
            let found = format!("expected {state:?} with the description {description:?}, found {info:?}");
            self.workload.broken(Invariant::NothingAcknowledgedIsLost, &self.namespace, found);
        }
    }

    async fn is_listed(&self) {
        let mut request = ListNamespacesRequest { page_size: PAGE_SIZE, ..Default::default() };
        loop {
            let answer = self.workload.retry(self.retry_options(), &request, rpc!(list_namespaces)).await;
            let Some(page) = self.workload.answered(&self.namespace, "list", answer, &[]) else { return };
            let mut names = page.namespaces.into_iter().filter_map(|listed| listed.namespace_info);
            if names.any(|info| info.name == self.namespace) {
                return;
            }
            if page.next_page_token.is_empty() {
                return self.workload.broken(Invariant::ListsAgree, &self.namespace, "it is not listed");
            }
            request.next_page_token = page.next_page_token;
        }
    }

    async fn describe_better(&self, description: &str) {
        let request = UpdateNamespaceRequest {
            namespace: self.namespace.clone(),
            update_info: Some(UpdateNamespaceInfo { description: description.to_owned(), ..Default::default() }),
            ..Default::default()
        };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(update_namespace)).await;
        self.workload.answered(&self.namespace, "update", answer, &[]);
    }

    async fn add_attribute(&self) {
        let request = AddSearchAttributesRequest {
            namespace: self.namespace.clone(),
            search_attributes: [(ATTRIBUTE.to_owned(), i32::from(IndexedValueType::Int))].into(),
        };
        let answer = self.workload.retry_as_operator(self.retry_options(), &request, rpc!(add_search_attributes)).await;
        self.workload.answered(&self.namespace, "add a search attribute", answer, &[]);
    }

    async fn remove_attribute(&self) {
        let request = RemoveSearchAttributesRequest {
            namespace: self.namespace.clone(),
            search_attributes: vec![ATTRIBUTE.to_owned()],
        };
        let answer =
            self.workload.retry_as_operator(self.retry_options(), &request, rpc!(remove_search_attributes)).await;
        self.workload.answered(&self.namespace, "remove a search attribute", answer, &[]);
    }

    async fn attribute_is(&self, there: bool) {
        let request = ListSearchAttributesRequest { namespace: self.namespace.clone() };
        let give_up = Instant::now() + KNOWN_WITHIN;
        loop {
            let listed = self.workload.retry_as_operator(self.retry_options(), &request, rpc!(list_search_attributes));
            let listed = self.workload.answered(&self.namespace, "list search attributes", listed.await, &[]);
            let Some(listed) = listed else { return };
            if listed.custom_attributes.contains_key(ATTRIBUTE) == there {
                return;
            }
            if Instant::now() > give_up {
                let found = format!("the search attribute {ATTRIBUTE} should exist: {there}");
                return self.workload.broken(Invariant::NothingAcknowledgedIsLost, &self.namespace, found);
            }
            sleep(Duration::from_millis(500)).await;
        }
    }

    /// Starts a workflow that no worker polls for, which must be deleted with the namespace.
    async fn fill(&self) {
        let request = messages::start(&self.namespace, &self.namespace, &self.namespace);
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(start_workflow_execution)).await;
        self.workload.answered(&self.namespace, "start a workflow", answer, &[]);
    }

    async fn deprecate(&self) {
        let request = DeprecateNamespaceRequest { namespace: self.namespace.clone(), ..Default::default() };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(deprecate_namespace)).await;
        self.workload.answered(&self.namespace, "deprecate", answer, &[]);
    }

    async fn delete(&self) {
        let request = DeleteNamespaceRequest { namespace: self.namespace.clone(), ..Default::default() };
        let answer = self.workload.retry_as_operator(self.retry_options(), &request, rpc!(delete_namespace)).await;
        self.expected("delete", answer, Code::NotFound);
    }
}
