//! The steps that run before and after every request's handler.

use std::{
    any::Any,
    collections::HashSet,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use http::{Extensions, HeaderName};
use perdure_archive::Archives;
use perdure_kernel::{
    Clock, ErrorKind, Limits, Namespace, NamespaceId, Random, ServiceError, ServiceResult, Timestamp, random::SplitMix,
    settings::NamespaceSettings, time::span_to_proto, time_skipping::TEST_EXECUTION_TIMEOUT,
};
use perdure_persistence::VisibilityStore;
use perdure_proto::api::{
    common::RetryPolicy,
    enums::{NamespaceState, ResourceExhaustedCause, ResourceExhaustedScope},
    workflowservice as ws,
};
use perdure_rpc::{
    Caller, HistoryClient, MatchingClient,
    trace::{self, Parent, Recording},
};
use perdure_runtime::{Permit, Permits};
use tokio::sync::Mutex;
use tonic::{Request, Response, Status, metadata::MetadataMap};

use crate::{
    ClusterInfo, FrontendSettings, NamespaceService, SettingsSource,
    access::{AccessControl, Authorized},
    actors::ActorTypes,
    admission::{Gates, NamespaceGate, TokenBucket},
    client_version::{self, CheckError, ClientNames},
    confirmations::DelayedConfirmations,
    connections::Drain,
    operations::Operation,
    scope::{NamespaceRef, Scoped},
    status,
    test_service::{TEST_ATTRIBUTES, TestTime},
    waits::HandlerResponse,
};

/// Nanoseconds in a second.
const SECOND: u64 = 1_000_000_000;

/// The header with the client's parent span.
const PARENT: &str = "traceparent";

/// The header with the client's timeout.
pub(crate) static TIMEOUT: HeaderName = HeaderName::from_static("grpc-timeout");

/// State shared by all handlers.
pub(crate) struct Shared {
    pub(crate) history: HistoryClient,
    pub(crate) matching: MatchingClient,
    pub(crate) namespaces: Arc<dyn NamespaceService>,
    pub(crate) archives: Arc<Archives>,
    pub(crate) visibility: Arc<dyn VisibilityStore>,
    pub(crate) cluster: ClusterInfo,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) settings: SettingsSource,
    pub(crate) permits: Permits,
    pub(crate) ids: Ids,
    pub(crate) gates: Gates,
    pub(crate) host_rate: TokenBucket,
    pub(crate) client_names: ClientNames,
    pub(crate) leaving: Drain,
    pub(crate) confirmations: Option<DelayedConfirmations>,
    /// Set on a test server.
    pub(crate) test: Option<TestTime>,
    /// The namespaces in which a test server has registered its search attributes.
    pub(crate) prepared_for_tests: Mutex<HashSet<NamespaceId>>,
    pub(crate) access: Arc<AccessControl>,
    pub(crate) actor_types: ActorTypes,
    /// Stands in for the namespace of calls that have none.
    pub(crate) no_namespace: Arc<Namespace>,
}

impl Shared {
    /// Fills in the server-side defaults of a start request.
    pub(crate) fn fill_start<T>(
        &self,
        call: &Call<T>,
        retries: &mut Option<RetryPolicy>,
        execution_timeout: &mut Option<perdure_proto::Duration>,
    ) {
        self.namespace_settings(call).fill_workflow_retries(retries);
        let is_test_server = self.test.as_ref().is_some_and(|test| test.any_namespace.is_some());
        if is_test_server && execution_timeout.unwrap_or_default() == perdure_proto::Duration::default() {
            *execution_timeout = Some(span_to_proto(TEST_EXECUTION_TIMEOUT));
        }
    }

    /// The settings of a call's namespace.
    pub(crate) fn namespace_settings<T>(&self, call: &Call<T>) -> NamespaceSettings {
        self.namespaces.settings(&call.caller.namespace.name)
    }
}

/// An admitted request.
pub(crate) struct Call<T> {
    /// The caller. Its namespace has an empty name for cluster-level calls.
    pub(crate) caller: Caller,
    /// When the call arrived.
    pub(crate) now: Timestamp,
    /// Whether the client follows a run chain from any close event.
    pub(crate) follows_runs: bool,
    /// The result of authorization.
    pub(crate) pass: Authorized,
    /// The request's task token.
    pub(crate) token: T,
    /// The in-flight permit, to be passed on with the request.
    pub(crate) permit: Option<Permit>,
}

impl<T> Call<T> {
    /// The namespace's limits.
    pub(crate) fn limits(&self) -> &Limits {
        &self.caller.namespace.limits
    }

    /// The namespace's id.
    pub(crate) fn namespace_id(&self) -> &NamespaceId {
        &self.caller.namespace.id
    }
}

impl Call<()> {
    fn with_token<T>(self, token: T) -> Call<T> {
        let Self { caller, now, follows_runs, pass, token: (), permit } = self;
        Call { caller, now, follows_runs, pass, token, permit }
    }
}

/// What admission needs of a request. It is not generic, so admission is compiled once and not for each RPC.
#[derive(Clone, Copy)]
struct RequestInfo<'a> {
    /// `/package.Service/Method`
    api: &'static str,
    headers: &'a MetadataMap,
    extensions: &'a Extensions,
    scope: NamespaceRef<'a>,
    /// The namespace id in its task token; empty if it has no token.
    token_namespace: Result<&'a str, &'a ServiceError>,
    request: &'a (dyn Any + Send + Sync),
}

impl<'a> RequestInfo<'a> {
    fn of<Q: Scoped>(
        api: &'static str,
        (headers, extensions): (&'a MetadataMap, &'a Extensions),
        request: &'a Q,
        token: &'a ServiceResult<Q::Token>,
    ) -> Self {
        let token_namespace = token.as_ref().map(Q::token_namespace);
        Self { api, headers, extensions, scope: request.scope(), token_namespace, request }
    }
}

impl Shared {
    /// Admits a request: authorizes it, resolves its namespace, then checks the namespace state, rate limits, client
    /// version and in-flight limit. Also returns a [`CallTimer`], which records metrics and converts the result to a
    /// response.
    pub(crate) async fn enter<Q: Scoped>(
        &self,
        rpc: Operation,
        api: &'static str,
        request: Request<Q>,
    ) -> Result<(CallTimer, Call<Q::Token>, Q), Status> {
        let (headers, extensions, request) = request.into_parts();
        let token = request.token();
        let envelope = RequestInfo::of(api, (&headers, &extensions), &request, &token);
        let (measure, call) = self.admit(request.operation(rpc), envelope).await?;
        match token {
            Ok(token) => Ok((measure, call.with_token(token), request)),
            Err(error) => Err(measure.refuse(error)),
        }
    }

    async fn admit(&self, operation: Operation, envelope: RequestInfo<'_>) -> Result<(CallTimer, Call<()>), Status> {
        let RequestInfo { api, headers, .. } = envelope;
        let now = self.clock.now();
        let settings = (self.settings)();
        let mut measure = CallTimer {
            gate: self.gates.none(),
            operation,
            recording: trace::enter(api.trim_start_matches('/'), || parent(headers)),
            started: now,
            clock: Arc::clone(&self.clock),
            message_length_max: settings.error_message_length_max,
            waits: false,
        };
        let pass = match self.authorize(envelope).await {
            Ok(pass) => pass,
            Err(status) => return Err(measure.fail(status, type_name(&ErrorKind::PermissionDenied))),
        };
        let namespace = match self.place(envelope, &settings).await {
            Ok(placed) => placed,
            Err(error) => return Err(measure.refuse(error)),
        };
        if let Some(namespace) = &namespace {
            measure.gate = self.gates.of(namespace);
            measure.recording.note(trace::NAMESPACE, &namespace.name);
        }
        if let Err(error) = measure.admit(namespace.as_deref(), &settings, now, &self.host_rate) {
            return Err(measure.refuse(error));
        }
        if let Some(namespace) = namespace.as_ref().filter(|_| operation.reads_visibility())
            && let Err(error) = measure.admit_visibility(&self.namespaces.settings(&namespace.name), now)
        {
            return Err(measure.refuse(error));
        }
        match client_version::check(headers) {
            Ok(()) => {}
            Err(CheckError::Invalid(error)) => return Err(measure.refuse(error)),
            Err(CheckError::Status(status)) => return Err(measure.fail(*status, "ClientVersionNotSupported")),
        }
        let Some(permit) = self.permits.try_acquire() else { return Err(measure.refuse(too_many_requests())) };
        let caller = Caller {
            namespace: namespace.unwrap_or_else(|| Arc::clone(&self.no_namespace)),
            deadline: time_left(headers).map(|left| now + left),
            client_name: self.client_names.of(headers),
            trace: measure.recording.trace(),
        };
        let follows_runs = client_version::follows_runs(headers);
        Ok((measure, Call { caller, now, follows_runs, pass, token: (), permit: Some(permit) }))
    }

    /// Answers an unimplemented RPC. It is authorized first, like any other call.
    pub(crate) async fn unserved<Q: Scoped>(&self, rpc: &str, api: &'static str, request: Request<Q>) -> Status {
        let (headers, extensions, request) = request.into_parts();
        let token = request.token();
        let pass = self.authorize(RequestInfo::of(api, (&headers, &extensions), &request, &token)).await;
        pass.err().unwrap_or_else(|| status::to_status(ServiceError::unimplemented(rpc), usize::MAX))
    }

    async fn authorize(&self, envelope: RequestInfo<'_>) -> Result<Authorized, Status> {
        let RequestInfo { api, headers, extensions, request, .. } = envelope;
        self.access.of_call((headers, extensions), api, || self.named(envelope), request).await
    }

    /// The request's namespace name, if it can be determined; empty for a cluster-level call.
    fn named(&self, envelope: RequestInfo<'_>) -> String {
        match envelope.scope {
            NamespaceRef::Cluster => String::new(),
            NamespaceRef::ByToken("") => {
                let id = envelope.token_namespace.unwrap_or_default();
                self.namespaces.by_id(&NamespaceId::from(id)).map(|found| found.name.clone()).unwrap_or_default()
            }
            NamespaceRef::Unresolved(name)
            | NamespaceRef::Optional(name)
            | NamespaceRef::Administered(name)
            | NamespaceRef::Named(name)
            | NamespaceRef::ByToken(name) => name.to_owned(),
        }
    }

    async fn place(
        &self,
        envelope: RequestInfo<'_>,
        settings: &FrontendSettings,
    ) -> ServiceResult<Option<Arc<Namespace>>> {
        let scope = envelope.scope;
        let named = match scope {
            NamespaceRef::Cluster | NamespaceRef::Optional("") | NamespaceRef::ByToken("") => None,
            NamespaceRef::Unresolved("") | NamespaceRef::Administered("") => return Err(name_not_set()),
            NamespaceRef::Named("") => return Err(ServiceError::invalid_argument("Namespace is empty.")),
            NamespaceRef::Unresolved(name) => {
                check_length(name, settings)?;
                None
            }
            NamespaceRef::Optional(name)
            | NamespaceRef::Administered(name)
            | NamespaceRef::Named(name)
            | NamespaceRef::ByToken(name) => {
                check_length(name, settings)?;
                Some(self.by_name(name).await?)
            }
        };
        let token_namespace = envelope.token_namespace.map_err(Clone::clone)?;
        match scope {
            NamespaceRef::ByToken(_) => self.by_token(named, token_namespace).map(Some),
            NamespaceRef::Cluster
            | NamespaceRef::Unresolved(_)
            | NamespaceRef::Optional(_)
            | NamespaceRef::Administered(_)
            | NamespaceRef::Named(_) => Ok(named),
        }
    }

    pub(crate) async fn by_name(&self, name: &str) -> ServiceResult<Arc<Namespace>> {
        if let Some(TestTime { any_namespace: Some(retention), .. }) = &self.test {
            return self.test_namespace(name, *retention).await;
        }
        match self.namespaces.by_name(name) {
            Some(namespace) => Ok(namespace),
            None => self.namespaces.resolve(name).await,
        }
    }

    /// Resolves a namespace on a test server, registering the test search attributes on first use.
    async fn test_namespace(&self, name: &str, retention: Duration) -> ServiceResult<Arc<Namespace>> {
        let mut prepared = self.prepared_for_tests.lock().await;
        let namespace = self.found_or_made(name, retention).await?;
        if namespace.state != NamespaceState::Registered || !prepared.insert(namespace.id.clone()) {
            return Ok(namespace);
        }
        self.namespaces
            .add_attributes(name, TEST_ATTRIBUTES.map(|(name, kind)| (name.to_owned(), kind)).into())
            .await?;
        self.namespaces.resolve(name).await
    }

    /// Resolves a namespace, creating it if it does not exist.
    async fn found_or_made(&self, name: &str, retention: Duration) -> ServiceResult<Arc<Namespace>> {
        let missing = match self.namespaces.resolve(name).await {
            Err(error) if matches!(error.kind, ErrorKind::NamespaceNotFound { .. }) => error,
            found => return found,
        };
        let request = ws::RegisterNamespaceRequest {
            namespace: name.to_owned(),
            workflow_execution_retention_period: Some(span_to_proto(retention)),
            ..Default::default()
        };
        match self.namespaces.register(request).await {
            // A concurrent call may have created it.
            Ok(_) => self.namespaces.resolve(name).await,
            Err(error) if error.kind == ErrorKind::NamespaceAlreadyExists => self.namespaces.resolve(name).await,
            // The name is invalid: report it as not found, as any server would.
            Err(_) => Err(missing),
        }
    }

    /// The namespace of a task token. If the request also names a namespace, the two must match.
    fn by_token(&self, named: Option<Arc<Namespace>>, id: &str) -> ServiceResult<Arc<Namespace>> {
        if id.is_empty() {
            return Err(name_not_set());
        }
        match named {
            Some(named) if named.id.as_str() == id => Ok(named),
            named => {
                let of_token = self.namespaces.by_id(&NamespaceId::from(id)).ok_or_else(|| {
                    let kind = ErrorKind::NamespaceNotFound { namespace: id.to_owned() };
                    ServiceError::new(kind, format!("Namespace {id} is not found."))
                })?;
                if named.is_some() {
                    let text = "Operation requested with a token from a different namespace.";
                    return Err(ServiceError::invalid_argument(text));
                }
                Ok(of_token)
            }
        }
    }
}

fn check_length(name: &str, settings: &FrontendSettings) -> ServiceResult<()> {
    if name.len() > settings.namespace_name_length_max {
        return Err(ServiceError::invalid_argument("Namespace length exceeds limit."));
    }
    Ok(())
}

fn name_not_set() -> ServiceError {
    ServiceError::invalid_argument("Namespace not set on request.")
}

pub(crate) fn too_many_requests() -> ServiceError {
    ServiceError::exhausted(
        ResourceExhaustedCause::ConcurrentLimit,
        ResourceExhaustedScope::System,
        "too many requests are in flight on this host; try again later",
    )
}

/// Measures a call until dropped, and holds its long poll slot.
pub(crate) struct CallTimer {
    gate: Arc<NamespaceGate>,
    operation: Operation,
    recording: Recording,
    started: Timestamp,
    clock: Arc<dyn Clock>,
    message_length_max: usize,
    waits: bool,
}

impl CallTimer {
    fn admit(
        &mut self,
        namespace: Option<&Namespace>,
        settings: &FrontendSettings,
        now: Timestamp,
        host_rate: &TokenBucket,
    ) -> ServiceResult<()> {
        if let Some(namespace) = namespace {
            check_state(namespace, self.operation)?;
            let requests = namespace.limits.requests;
            if self.operation.waits() {
                if !self.gate.begin_long_poll(self.operation, requests.waiting_max) {
                    return Err(ServiceError::exhausted(
                        ResourceExhaustedCause::ConcurrentLimit,
                        ResourceExhaustedScope::Namespace,
                        "namespace concurrent poller limit exceeded",
                    ));
                }
                self.waits = true;
                self.gate.metrics(self.operation).pending.increment(1.0);
            }
            if !self.gate.rate.take(now, requests.rate, requests.burst_ratio) {
                return Err(rate_limited(ResourceExhaustedScope::Namespace, "namespace rate limit exceeded"));
            }
        }
        if !host_rate.take(now, settings.rps as f64, settings.burst_ratio) {
            return Err(rate_limited(ResourceExhaustedScope::System, "service rate limit exceeded"));
        }
        Ok(())
    }

    fn admit_visibility(&self, settings: &NamespaceSettings, now: Timestamp) -> ServiceResult<()> {
        let rate = settings.visibility_rps;
        if rate == 0 || self.gate.visibility_rate.take(now, rate as f64, settings.visibility_burst_ratio) {
            return Ok(());
        }
        Err(rate_limited(ResourceExhaustedScope::Namespace, "namespace rate limit exceeded"))
    }

    /// Converts the handler's result to the client's response.
    pub(crate) fn finish<R>(self, result: ServiceResult<impl HandlerResponse<R>>) -> Result<Response<R>, Status> {
        match result {
            Ok(outcome) => Ok(outcome.into_response()),
            Err(error) => Err(self.refuse(error)),
        }
    }

    fn refuse(mut self, error: ServiceError) -> Status {
        if let ErrorKind::ResourceExhausted { cause, scope } = &error.kind {
            self.gate.count_exhausted(self.operation, status::cause_name(*cause), status::scope_name(*scope));
        }
        let type_name = type_name(&error.kind);
        if is_unexpected(&error.kind) {
            self.recording.fail(&error);
            self.gate.metrics(self.operation).errors.increment(1);
            // Shards log an unwritable database once, so do not log it for each request.
            if !is_not_stored(&error.kind) {
                tracing::warn!(
                    operation = self.operation.label(),
                    namespace = self.gate.namespace(),
                    error = %error,
                    throttled = true,
                    "a request failed"
                );
            }
        }
        let error = if self.operation.is_of_workers() { error } else { non_retryable(error) };
        let status = status::to_status(error, self.message_length_max);
        self.fail(status, type_name)
    }

    fn fail(mut self, status: Status, type_name: &'static str) -> Status {
        self.recording.note("error.type", type_name);
        self.gate.count_error(self.operation, type_name);
        status
    }
}

impl Drop for CallTimer {
    fn drop(&mut self) {
        let metrics = self.gate.metrics(self.operation);
        metrics.requests.increment(1);
        metrics.latency.record(self.clock.now().since(self.started).as_secs_f64());
        if self.waits {
            metrics.pending.decrement(1.0);
            self.gate.end_long_poll(self.operation);
        }
    }
}

fn check_state(namespace: &Namespace, operation: Operation) -> ServiceResult<()> {
    let allowed = operation.namespace_states();
    if allowed.contains(&namespace.state) {
        return Ok(());
    }
    let names: Vec<String> = allowed.iter().copied().map(status::state_name).collect();
    let message = format!(
        "Namespace has invalid state: {}. Must be {}.",
        status::state_name(namespace.state),
        names.join(" or ")
    );
    let kind = ErrorKind::NamespaceInvalidState {
        namespace: namespace.name.clone(),
        state: namespace.state,
        allowed: allowed.to_vec(),
    };
    Err(ServiceError::new(kind, message))
}

fn rate_limited(scope: ResourceExhaustedScope, message: &'static str) -> ServiceError {
    ServiceError::exhausted(ResourceExhaustedCause::RpsLimit, scope, message)
}

/// True if the database is rejecting writes: see [`ServiceError::not_stored`].
fn is_not_stored(kind: &ErrorKind) -> bool {
    matches!(kind, ErrorKind::ResourceExhausted { cause: ResourceExhaustedCause::PersistenceStorageLimit, .. })
}

/// Makes the error for an unwritable database non-retryable. Clients retry a retryable error until their deadline and
/// then report only the timeout. This failure needs an operator, so the user must see its cause immediately.
fn non_retryable(error: ServiceError) -> ServiceError {
    let ServiceError { kind, message } = error;
    let kind = match kind {
        kind if is_not_stored(&kind) => ErrorKind::FailedPrecondition,
        ErrorKind::MultiOperation { operations } => {
            let operations = operations.into_iter().map(|error| error.map(non_retryable)).collect();
            ErrorKind::MultiOperation { operations }
        }
        kind => kind,
    };
    ServiceError { kind, message }
}

/// Whether an error counts as a failure of the service.
fn is_unexpected(kind: &ErrorKind) -> bool {
    match kind {
        ErrorKind::ResourceExhausted { scope, .. } => *scope != ResourceExhaustedScope::Namespace,
        ErrorKind::DeadlineExceeded
        | ErrorKind::Unavailable
        | ErrorKind::Unimplemented
        | ErrorKind::DataLoss
        | ErrorKind::Internal
        | ErrorKind::StaleTask
        | ErrorKind::StickyWorkerUnavailable => true,
        ErrorKind::InvalidArgument
        | ErrorKind::NotFound
        | ErrorKind::NamespaceNotFound { .. }
        | ErrorKind::NamespaceAlreadyExists
        | ErrorKind::NamespaceInvalidState { .. }
        | ErrorKind::WorkflowExecutionAlreadyStarted { .. }
        | ErrorKind::ActivityExecutionAlreadyStarted { .. }
        | ErrorKind::FailedPrecondition
        | ErrorKind::WorkflowNotReady
        | ErrorKind::QueryFailed { .. }
        | ErrorKind::Aborted
        | ErrorKind::MultiOperation { .. }
        | ErrorKind::MultiOperationAborted
        | ErrorKind::PermissionDenied
        | ErrorKind::Canceled => false,
    }
}

/// The metric label `error_type`.
fn type_name(kind: &ErrorKind) -> &'static str {
    match kind {
        ErrorKind::InvalidArgument => "serviceerror_InvalidArgument",
        ErrorKind::NotFound => "serviceerror_NotFound",
        ErrorKind::NamespaceNotFound { .. } => "serviceerror_NamespaceNotFound",
        ErrorKind::NamespaceAlreadyExists => "serviceerror_NamespaceAlreadyExists",
        ErrorKind::NamespaceInvalidState { .. } => "serviceerror_NamespaceInvalidState",
        ErrorKind::WorkflowExecutionAlreadyStarted { .. } => "serviceerror_WorkflowExecutionAlreadyStarted",
        ErrorKind::ActivityExecutionAlreadyStarted { .. } => "serviceerror_ActivityExecutionAlreadyStarted",
        ErrorKind::FailedPrecondition => "serviceerror_FailedPrecondition",
        ErrorKind::WorkflowNotReady => "serviceerror_WorkflowNotReady",
        ErrorKind::QueryFailed { .. } => "serviceerror_QueryFailed",
        ErrorKind::ResourceExhausted { .. } => "serviceerror_ResourceExhausted",
        ErrorKind::Aborted => "serviceerror_Aborted",
        ErrorKind::MultiOperation { .. } => "serviceerror_MultiOperationExecution",
        ErrorKind::MultiOperationAborted => "serviceerror_MultiOperationAborted",
        ErrorKind::PermissionDenied => "serviceerror_PermissionDenied",
        ErrorKind::DeadlineExceeded => "serviceerror_DeadlineExceeded",
        ErrorKind::Canceled => "serviceerror_Canceled",
        ErrorKind::Unavailable => "serviceerror_Unavailable",
        ErrorKind::Unimplemented => "serviceerror_Unimplemented",
        ErrorKind::DataLoss => "serviceerror_DataLoss",
        ErrorKind::Internal => "serviceerror_Internal",
        ErrorKind::StaleTask => "serviceerror_ObsoleteMatchingTask",
        ErrorKind::StickyWorkerUnavailable => "serviceerror_StickyWorkerUnavailable",
    }
}

fn parent(headers: &MetadataMap) -> Option<Parent> {
    Parent::read(headers.as_ref().get(PARENT)?.to_str().ok()?)
}

/// The timeout in the `grpc-timeout` header.
fn time_left(headers: &MetadataMap) -> Option<Duration> {
    timeout(headers.as_ref().get(&TIMEOUT)?.to_str().ok()?)
}

/// The value of a `grpc-timeout` header: up to eight digits and a unit.
pub(crate) fn timeout(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let amount: u64 = digits.parse().ok()?;
    let nanos = match unit {
        "H" => 3600 * SECOND,
        "M" => 60 * SECOND,
        "S" => SECOND,
        "m" => 1_000_000,
        "u" => 1000,
        "n" => 1,
        _unknown => return None,
    };
    Some(Duration::from_nanos(amount.saturating_mul(nanos)))
}

/// Generates request ids for clients that send none, from a lock-free counter and a mixing function.
#[derive(Debug)]
pub(crate) struct Ids(AtomicU64);

impl Ids {
    pub(crate) fn new(seed: u64) -> Self {
        Self(AtomicU64::new(seed))
    }

    /// A fresh version 4 UUID.
    pub(crate) fn uuid(&self) -> String {
        // An odd step visits every seed before one repeats.
        let seed = self.0.fetch_add(0xd134_2543_de82_ef95, Ordering::Relaxed);
        SplitMix::new(SplitMix::new(seed).next_u64()).uuid()
    }
}

/// The placeholder namespace of cluster-level calls: unnamed, with default limits.
pub(crate) fn no_namespace() -> Arc<Namespace> {
    let namespace = Namespace::new(NamespaceId::from(""), "");
    Arc::new(Namespace { state: NamespaceState::Unspecified, ..namespace })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn reads_timeouts() {
        assert_eq!(timeout("70S"), Some(Duration::from_secs(70)));
        assert_eq!(timeout("1H"), Some(Duration::from_secs(3600)));
        assert_eq!(timeout("1999m"), Some(Duration::from_millis(1999)));
        assert_eq!(timeout("99999999H"), Some(Duration::from_nanos(u64::MAX)));
        for bad in ["S", "", "10", "10x", "-1S"] {
            assert_eq!(timeout(bad), None, "{bad}");
        }
    }

    #[test]
    fn an_unwritable_database_is_not_retryable_for_clients() {
        let refusal = ServiceError::not_stored("its disk is full");
        assert_eq!(refusal.kind.retry(), perdure_kernel::error::Retry::Yes, "the server itself tries again");
        let converted = non_retryable(refusal.clone());
        assert_eq!(converted.kind, ErrorKind::FailedPrecondition);
        assert_eq!(converted.message, "the database takes no writes now, nothing changed: its disk is full");
        let both = ServiceError::multi_operation(vec![Some(refusal), Some(ServiceError::operation_aborted())]);
        let expected = ServiceError::multi_operation(vec![Some(converted), Some(ServiceError::operation_aborted())]);
        assert_eq!(non_retryable(both), expected);
        let full = too_many_requests();
        assert_eq!(non_retryable(full.clone()), full);
    }

    #[test]
    fn ids_differ() {
        let ids = Ids::new(1);
        let made: std::collections::BTreeSet<String> = (0..10_000).map(|_| ids.uuid()).collect();
        assert_eq!(made.len(), 10_000);
    }
}
