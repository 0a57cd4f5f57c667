//! Client calls, with deadlines and retries.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    future::Future,
    rc::Rc,
    time::Duration,
};

use perdure_proto::temporal::api::{
    operatorservice::v1::operator_service_client::OperatorServiceClient,
    workflowservice::v1::workflow_service_client::WorkflowServiceClient,
};
use tokio::time::{Instant, sleep};
use tonic::{
    Code, GrpcMethod, Request, Response, Status,
    codegen::InterceptedService,
    metadata::{Ascii, MetadataValue},
    service::Interceptor,
    transport::Channel,
};

/// The stub that all calls of the workload go through.
pub type Rpc = WorkflowServiceClient<InterceptedService<Channel, Counts>>;

/// The stub for OperatorService.
pub type OperatorRpc = OperatorServiceClient<InterceptedService<Channel, Counts>>;

/// A closure that calls the named RPC method, given a stub and a request.
macro_rules! rpc {
    ($method:ident) => {
        |mut stub, request| async move { stub.$method(request).await }
    };
}
pub(super) use rpc;

/// Deadline of calls that are not long polls.
pub const SHORT_CALL: Duration = Duration::from_secs(10);

/// Deadline of worker polls, the same as in SDKs.
pub const POLL: Duration = Duration::from_secs(70);

/// Deadline of a long poll for a result. Servers return an empty response after 20 s.
pub const WAIT: Duration = Duration::from_secs(30);

/// Initial backoff before a retry.
pub const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// Maximum backoff, as in SDKs.
const RETRY_PAUSE_MAX: Duration = Duration::from_millis(500);

/// Counts calls by the name of their RPC.
#[derive(Clone, Debug, Default)]
pub struct Counts {
    counted: Rc<RefCell<BTreeMap<String, u64>>>,
    /// The value of the `authorization` header of each call.
    token: Option<MetadataValue<Ascii>>,
    halted: Rc<Cell<bool>>,
}

impl Counts {
    /// Sends `token` with every call.
    pub fn showing(token: Option<MetadataValue<Ascii>>) -> Self {
        Self { token, ..Self::default() }
    }

    /// Fails all further calls. Returns a new interceptor that still allows them.
    pub(super) fn halt(&self) -> Self {
        self.halted.set(true);
        Self::showing(self.token.clone())
    }

    /// The number of calls of each RPC.
    pub fn taken(&self) -> BTreeMap<String, u64> {
        self.counted.borrow().clone()
    }
}

impl Interceptor for Counts {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if self.halted.get() {
            return Err(Status::unavailable("the workload has been halted"));
        }
        if let Some(token) = &self.token {
            request.metadata_mut().insert("authorization", token.clone());
        }
        if let Some(method) = request.extensions().get::<GrpcMethod<'static>>() {
            *self.counted.borrow_mut().entry(method.method().to_owned()).or_default() += 1;
        }
        Ok(request)
    }
}

/// A request with a gRPC deadline.
pub fn with_deadline<T>(message: T, deadline: Duration) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(deadline);
    request
}

/// True if the error is retryable. A broken connection appears as `Unknown` or `Internal`.
pub fn may_retry(status: &Status) -> bool {
    match status.code() {
        Code::Unavailable
        | Code::Unknown
        | Code::Internal
        | Code::DeadlineExceeded
        | Code::Cancelled
        | Code::Aborted
        | Code::ResourceExhausted => true,
        Code::FailedPrecondition => is_read_only_error(status),
        Code::Ok
        | Code::InvalidArgument
        | Code::NotFound
        | Code::AlreadyExists
        | Code::PermissionDenied
        | Code::OutOfRange
        | Code::Unimplemented
        | Code::DataLoss
        | Code::Unauthenticated => false,
    }
}

/// True if the call was rejected because the database is full. That needs an operator, so the code is not a retryable
/// one; here the fault is reverted, so a retry helps. A multi-operation has the reason in its details.
fn is_read_only_error(status: &Status) -> bool {
    const TEXT: &str = "the database takes no writes now";
    status.message().contains(TEXT) || status.details().windows(TEXT.len()).any(|part| part == TEXT.as_bytes())
}

/// The outcome of a call after its retries.
#[derive(Debug)]
pub struct CallOutcome<T> {
    /// The response, or the error that ended the retries.
    pub result: Result<T, Status>,
    /// Whether an earlier attempt had an unknown outcome, and so may have taken effect.
    pub ambiguous: bool,
}

/// Retries `call` until it succeeds, fails with a non-retryable error, or `given_up` has passed. `call` gets the number
/// of earlier attempts, and `failed` gets the error of each failed attempt.
pub async fn until_acknowledged<T, F>(
    given_up: impl Into<Instant>,
    mut failed: impl FnMut(&Status),
    mut call: impl FnMut(usize) -> F,
) -> CallOutcome<T>
where
    F: Future<Output = Result<Response<T>, Status>>,
{
    let (given_up, mut attempts, mut pause) = (given_up.into(), 0, RETRY_PAUSE);
    loop {
        match call(attempts).await {
            Ok(response) => return CallOutcome { result: Ok(response.into_inner()), ambiguous: attempts > 0 },
            Err(status) => {
                failed(&status);
                if !may_retry(&status) || Instant::now() >= given_up {
                    return CallOutcome { result: Err(status), ambiguous: attempts > 0 };
                }
                attempts += 1;
                sleep(pause).await;
                pause = (pause * 3 / 2).min(RETRY_PAUSE_MAX);
            }
        }
    }
}
