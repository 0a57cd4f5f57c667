//! Calls as clients make them: with a deadline, and again when they may succeed later.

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

/// The same of OperatorService.
pub type OperatorRpc = OperatorServiceClient<InterceptedService<Channel, Counts>>;

/// An RPC by the name of its method, as a function of a stub and a request.
macro_rules! rpc {
    ($method:ident) => {
        |mut stub, request| async move { stub.$method(request).await }
    };
}
pub(super) use rpc;

/// Deadline of calls that are answered at once.
pub const SHORT_CALL: Duration = Duration::from_secs(10);

/// Deadline of worker polls: what SDKs give.
pub const POLL: Duration = Duration::from_secs(70);

/// Deadline of a wait for an end; servers answer empty after 20 s.
pub const WAIT: Duration = Duration::from_secs(30);

/// Pause before a failed call is made again.
pub const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// The longest that it gets for a call that goes on failing, as with SDKs.
const RETRY_PAUSE_MAX: Duration = Duration::from_millis(500);

/// Counts calls by the name of their RPC.
#[derive(Clone, Debug, Default)]
pub struct Counts {
    counted: Rc<RefCell<BTreeMap<String, u64>>>,
    /// What each call shows to a server that asks who is there.
    token: Option<MetadataValue<Ascii>>,
    halted: Rc<Cell<bool>>,
}

impl Counts {
    /// Shows a token with every call.
    pub fn showing(token: Option<MetadataValue<Ascii>>) -> Self {
        Self { token, ..Self::default() }
    }

    /// Lets no further call out. Gives what does.
    pub(super) fn halt(&self) -> Self {
        self.halted.set(true);
        Self::showing(self.token.clone())
    }

    /// How often each was called.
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

/// `message` with the deadline that the server is told of.
pub fn with_deadline<T>(message: T, deadline: Duration) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(deadline);
    request
}

/// Whether the same call may succeed later. A broken connection comes as `Unknown` or `Internal`.
pub fn may_retry(status: &Status) -> bool {
    match status.code() {
        Code::Unavailable
        | Code::Unknown
        | Code::Internal
        | Code::DeadlineExceeded
        | Code::Cancelled
        | Code::Aborted
        | Code::ResourceExhausted => true,
        Code::FailedPrecondition => tells_of_no_writes(status),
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

/// Whether it is refused for want of room in the database. That is for its user to see to, so the code is none to try
/// again; here somebody does see to it. An operation of several has its reason among the details.
fn tells_of_no_writes(status: &Status) -> bool {
    const TEXT: &str = "the database takes no writes now";
    status.message().contains(TEXT) || status.details().windows(TEXT.len()).any(|part| part == TEXT.as_bytes())
}

/// What became of a call that was made until it was acknowledged or refused.
#[derive(Debug)]
pub struct Answer<T> {
    /// The acknowledgement, or the refusal that ended the attempts.
    pub result: Result<T, Status>,
    /// Whether an earlier attempt had an unknown outcome, and so may have taken effect.
    pub ambiguous: bool,
}

/// Makes `call` until it is acknowledged, refused for good, or `given_up` has passed. It is told how often it was made
/// before, and every failed attempt is shown to `failed`.
pub async fn until_acknowledged<T, F>(
    given_up: impl Into<Instant>,
    mut failed: impl FnMut(&Status),
    mut call: impl FnMut(usize) -> F,
) -> Answer<T>
where
    F: Future<Output = Result<Response<T>, Status>>,
{
    let (given_up, mut attempts, mut pause) = (given_up.into(), 0, RETRY_PAUSE);
    loop {
        match call(attempts).await {
            Ok(response) => return Answer { result: Ok(response.into_inner()), ambiguous: attempts > 0 },
            Err(status) => {
                failed(&status);
                if !may_retry(&status) || Instant::now() >= given_up {
                    return Answer { result: Err(status), ambiguous: attempts > 0 };
                }
                attempts += 1;
                sleep(pause).await;
                pause = (pause * 3 / 2).min(RETRY_PAUSE_MAX);
            }
        }
    }
}
