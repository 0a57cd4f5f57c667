//! Authorization of calls: turns the guard's decision into a response, a metric and a log line.

use std::{any::Any, net::IpAddr, panic::AssertUnwindSafe, sync::Arc};

use futures::FutureExt;
use http::{Extensions, HeaderMap};
use metrics::{counter, histogram};
use perdure_auth::{Access as Kind, CallContext, CallTarget, Claims, Guard, Refusal, Visitor, needed};
use perdure_kernel::{Clock, ErrorKind, ServiceError, ServiceResult};
use perdure_proto::api::command::{Command, command::Attributes};
use perdure_runtime::panic_text;
use tonic::{Status, metadata::MetadataMap};

use crate::{rejection_log::RejectionLog, status};

/// Allowed for every caller, with the result filtered to the namespaces that it may read.
const LIST_NAMESPACES: &str = "/temporal.api.workflowservice.v1.WorkflowService/ListNamespaces";

/// A caller may read a namespace if it may make this call.
const DESCRIBE_NAMESPACE: &str = "/temporal.api.workflowservice.v1.WorkflowService/DescribeNamespace";

/// Services that are authorized after the request is decoded, because the decision needs its namespace.
const READ_FIRST: [&str; 2] = ["/temporal.api.", "/perdure.actor."];

/// The error text returned when an authorization plugin panics.
const PLUGIN_FAILED: &str = "Authorization failed with an internal error.";

/// The remote end of a connection.
#[derive(Debug, Default)]
pub(crate) struct RemoteClient {
    pub(crate) visitor: Visitor,
    pub(crate) address: Option<IpAddr>,
}

/// The result of a successful authorization.
#[derive(Clone, Debug, Default)]
pub(crate) enum Authorized {
    /// Authorization is off, or the caller is exempt.
    #[default]
    Everything,
    /// The caller's claims and the call's context, for further decisions about the same call.
    Claims(Option<Arc<Claims>>, CallContext),
}

/// Consults the guard, if there is one.
pub(crate) struct AccessControl {
    guard: Option<Arc<Guard>>,
    clock: Arc<dyn Clock>,
    refusals: RejectionLog,
    /// Throttles the log of failed TLS handshakes.
    pub(crate) handshakes: RejectionLog,
}

impl AccessControl {
    pub(crate) fn new(guard: Option<Arc<Guard>>, clock: Arc<dyn Clock>) -> Self {
        Self { guard, clock, refusals: RejectionLog::default(), handshakes: RejectionLog::default() }
    }

    /// Whether authorization is enabled.
    pub(crate) fn is_guarded(&self) -> bool {
        self.guard.is_some()
    }

    /// Authorizes a call in the namespace that it names.
    pub(crate) async fn of_call(
        &self,
        (headers, extensions): (&MetadataMap, &Extensions),
        api: &'static str,
        namespace: impl FnOnce() -> String,
        request: &(dyn Any + Send + Sync),
    ) -> Result<Authorized, Status> {
        let Some(guard) = &self.guard else { return Ok(Authorized::Everything) };
        let anonymous = RemoteClient::default();
        let peer = extensions.get::<Arc<RemoteClient>>().map_or(&anonymous, |peer| &**peer);
        if peer.visitor.is_trusted() {
            return Ok(Authorized::Everything);
        }
        let started = self.clock.now();
        let namespace = namespace();
        let target = CallTarget { api, namespace: &namespace, request };
        let decided = async {
            let header = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
            let claims = guard.claims(&peer.visitor, header, started).await?;
            let context = context(guard, peer, headers.as_ref());
            match guard.decide_in_context(claims.as_deref(), &target, &context).await {
                // The handler filters the list to the namespaces that the caller may read.
                Err(refusal) if api == LIST_NAMESPACES && !refusal.failed => Ok(Authorized::Claims(claims, context)),
                decision => decision.map(|()| Authorized::Claims(claims, context)),
            }
        };
        let decided = contained(api, decided).await.ok_or_else(|| Status::internal(PLUGIN_FAILED))?;
        histogram!("service_authorization_latency", "service_name" => "frontend")
            .record(self.clock.now().since(started).as_secs_f64());
        decided.map_err(|refusal| self.refuse(refusal, peer.address))
    }

    /// Authorizes a call to a service without namespaces, before its body is read.
    pub(crate) async fn of_path(&self, path: &str, headers: &HeaderMap, peer: &RemoteClient) -> Result<(), Status> {
        let has_namespace = || READ_FIRST.iter().any(|prefix| path.starts_with(prefix));
        let Some(guard) = self.guard.as_ref().filter(|_| !has_namespace() && !peer.visitor.is_trusted()) else {
            return Ok(());
        };
        if needed(path).is_some_and(|needed| needed.access == Kind::Free) {
            return Ok(());
        }
        let decided = async {
            let header = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
            let claims = guard.claims(&peer.visitor, header, self.clock.now()).await?;
            let target = CallTarget { api: path, namespace: "", request: &() };
            let context = context(guard, peer, headers);
            guard.decide_in_context(claims.as_deref(), &target, &context).await
        };
        let decided = contained(path, decided).await.ok_or_else(|| Status::internal(PLUGIN_FAILED))?;
        decided.map_err(|refusal| self.refuse(refusal, peer.address))
    }

    /// Whether the caller may read a namespace.
    pub(crate) async fn may_read(&self, pass: &Authorized, namespace: &str) -> ServiceResult<bool> {
        self.may(pass, DESCRIBE_NAMESPACE, namespace).await
    }

    /// Authorizes a worker's commands that target other namespaces.
    pub(crate) async fn of_commands(&self, pass: &Authorized, own: &str, commands: &[Command]) -> ServiceResult<()> {
        if matches!(pass, Authorized::Everything) {
            return Ok(());
        }
        for (api, namespace) in commands.iter().filter_map(elsewhere) {
            if !namespace.is_empty() && namespace != own && !self.may(pass, api, namespace).await? {
                return Err(unauthorized());
            }
        }
        Ok(())
    }

    async fn may(&self, pass: &Authorized, api: &str, namespace: &str) -> ServiceResult<bool> {
        let (Some(guard), Authorized::Claims(claims, context)) = (&self.guard, pass) else { return Ok(true) };
        let target = CallTarget { api, namespace, request: &() };
        let decided = contained(api, guard.decide_in_context(claims.as_deref(), &target, context)).await;
        match decided.ok_or_else(|| ServiceError::internal(PLUGIN_FAILED))? {
            Ok(()) => Ok(true),
            Err(refusal) if refusal.failed => Err(unauthorized()),
            Err(_) => Ok(false),
        }
    }

    /// Logs the cause of a denial. The caller is not told the cause.
    fn refuse(&self, refusal: Refusal, address: Option<IpAddr>) -> Status {
        let Refusal { reason, cause, failed } = refusal;
        let labels = [("service_name", "frontend"), ("operation", "Authorization")];
        if failed {
            counter!("service_errors_authorize_failed", &labels).increment(1);
        } else {
            counter!("service_errors_unauthorized", &labels).increment(1);
        }
        if let Some(more) = self.refusals.should_log(address) {
            let peer = address.map(|address| address.to_string()).unwrap_or_default();
            tracing::warn!(peer, cause, more, "a call is refused");
        }
        status::unauthorized(reason)
    }
}

fn context(guard: &Guard, peer: &RemoteClient, headers: &HeaderMap) -> CallContext {
    guard.context(peer.address, headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes())))
}

/// Runs an embedder's plugin. Returns `None` if it panics, which fails this call but not the connection.
async fn contained<T>(api: &str, asked: impl Future<Output = T>) -> Option<T> {
    let log_panic = |panic: Box<dyn Any + Send>| {
        tracing::error!(api, panic = panic_text(panic.as_ref()), "a claim mapper or an authorizer panicked");
    };
    AssertUnwindSafe(asked).catch_unwind().await.map_err(log_panic).ok()
}

/// The error for an unauthorized caller.
pub(crate) fn unauthorized() -> ServiceError {
    ServiceError::new(ErrorKind::PermissionDenied, status::UNAUTHORIZED)
}

/// The RPC that a command is equivalent to, and the namespace that it targets.
fn elsewhere(command: &Command) -> Option<(&'static str, &str)> {
    Some(match command.attributes.as_ref()? {
        Attributes::StartChildWorkflowExecutionCommandAttributes(start) => {
            ("/temporal.api.workflowservice.v1.WorkflowService/StartWorkflowExecution", &start.namespace)
        }
        Attributes::SignalExternalWorkflowExecutionCommandAttributes(signal) => {
            ("/temporal.api.workflowservice.v1.WorkflowService/SignalWorkflowExecution", &signal.namespace)
        }
        Attributes::RequestCancelExternalWorkflowExecutionCommandAttributes(cancel) => {
            ("/temporal.api.workflowservice.v1.WorkflowService/RequestCancelWorkflowExecution", &cancel.namespace)
        }
        _ => return None,
    })
}
