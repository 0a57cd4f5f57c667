//! Requests that modify a namespace. Each namespace has one owner in the cluster.

use std::sync::{Arc, LazyLock};

use perdure_kernel::{Namespace, NamespaceId, ServiceError, ServiceResult};
use perdure_proto::{
    api::{operatorservice as os, workflowservice as ws},
    peer::call::To,
};

use crate::{
    Ask, Caller, PeerClient, Route,
    ask::calls,
    peer_client::{Destination, UnownedCall, forward_unowned},
};

calls! {
    /// A request to the owner of a namespace.
    NamespaceCall("frontend", "NamespaceClient") {
        /// Creates the namespace.
        1 Register(Box<ws::RegisterNamespaceRequest>) -> ws::RegisterNamespaceResponse, Writes, never;
        /// Updates its configuration.
        2 Update(Box<ws::UpdateNamespaceRequest>) -> Box<ws::UpdateNamespaceResponse>, Writes, always;
        /// Marks it as deprecated.
        3 Deprecate(ws::DeprecateNamespaceRequest) -> ws::DeprecateNamespaceResponse, Writes, always;
        /// Renames it and marks it for deletion.
        4 Delete(os::DeleteNamespaceRequest) -> os::DeleteNamespaceResponse, Writes, never;
        /// Adds custom search attributes.
        5 AddAttributes(os::AddSearchAttributesRequest) -> os::AddSearchAttributesResponse, Writes, always;
        /// Removes custom search attributes.
        6 RemoveAttributes(os::RemoveSearchAttributesRequest) -> os::RemoveSearchAttributesResponse, Writes, always;
        /// Creates a workflow rule.
        7 CreateRule(Box<ws::CreateWorkflowRuleRequest>) -> Box<ws::CreateWorkflowRuleResponse>, Writes, never;
        /// Deletes a workflow rule.
        8 DeleteRule(ws::DeleteWorkflowRuleRequest) -> ws::DeleteWorkflowRuleResponse, Writes, never;
    }
}

/// Finds or starts the actor that changes a namespace.
pub trait NamespaceDirectory: Send + Sync + 'static {
    /// The route to the owner of the named namespace. [`Route::Nowhere`] if no more actors can be started.
    fn owner(&self, name: &str) -> Route<NamespaceCall>;

    /// The client for calls to other nodes; `None` on a single node.
    fn peer_client(&self) -> Option<PeerClient> {
        None
    }
}

/// Delivers changes to the owners of namespaces.
#[derive(Clone)]
pub struct NamespaceClient {
    directory: Arc<dyn NamespaceDirectory>,
}

/// Placeholder namespace for the caller's context, because the target namespace may not exist yet.
static NOBODYS: LazyLock<Arc<Namespace>> = LazyLock::new(|| Arc::new(Namespace::new(NamespaceId::from(""), "")));

impl NamespaceClient {
    /// A client that finds owners through `directory`.
    pub fn new(directory: Arc<dyn NamespaceDirectory>) -> Self {
        Self { directory }
    }

    /// Sends a request to the owner of the named namespace and waits for the response.
    pub async fn ask<Q, R>(&self, name: &str, request: Q) -> ServiceResult<R>
    where
        R: Send + 'static,
        NamespaceCall: From<Ask<Q, R>>,
    {
        let (ask, answer) = Ask::new(Caller::server(Arc::clone(&NOBODYS)), request, None);
        let to = ToNamespace { client: self.clone(), name: name.to_owned() };
        if let Some(not_here) = to.offer(ask.into()) {
            forward_unowned(self.directory.peer_client(), not_here);
        }
        answer.await
    }
}

/// The [`Destination`] of a call to a namespace's owner.
struct ToNamespace {
    client: NamespaceClient,
    name: String,
}

impl Destination for ToNamespace {
    type Calls = NamespaceCall;

    fn offer(self, call: NamespaceCall) -> Option<UnownedCall<Self>> {
        let (call, owner) = self.client.directory.owner(&self.name).offer(call)?;
        Some(UnownedCall { to: self, call, owner })
    }

    fn to(&self, _call: &NamespaceCall) -> To {
        To::Namespace(self.name.clone())
    }

    fn spread(&self) -> u64 {
        0
    }

    fn no_owner_error(&self) -> ServiceError {
        ServiceError::unavailable(format!("namespace {} cannot be changed now; try again", self.name))
    }
}
