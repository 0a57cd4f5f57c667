//! Calls to the gRPC services, made with the user's credentials.

use std::time::Duration;

use http::{HeaderMap, header};
use perdure_frontend::{InProcessChannel, REQUEST_SIZE_MAX};
use perdure_proto::{
    actor::actor_service_client::ActorServiceClient,
    perdure::admin::v1::admin_service_client::AdminServiceClient,
    temporal::api::{
        operatorservice::v1::operator_service_client::OperatorServiceClient,
        workflowservice::v1::workflow_service_client::WorkflowServiceClient,
    },
};
use tonic::{
    Request, Response, Status,
    metadata::{Ascii, AsciiMetadataKey, MetadataValue},
};

use crate::page::PageError;

/// The identity that histories record for changes made in the console.
pub(crate) const IDENTITY: &str = "console";

/// Timeout of a call. A query or update spends it waiting for a worker.
const CALL_TIME_MAX: Duration = Duration::from_secs(10);

/// Headers that carry credentials.
const CREDENTIALS: [&str; 2] = ["authorization", "authorization-extras"];

/// Maximum response size in bytes. A history page can be larger than a request.
const ANSWER_SIZE_MAX: usize = 16 * REQUEST_SIZE_MAX;

/// Calls the services with a browser's credentials. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct ServiceCaller {
    channel: InProcessChannel,
    credentials: Vec<(AsciiMetadataKey, MetadataValue<Ascii>)>,
}

impl ServiceCaller {
    /// Uses the browser's credential headers, falling back to the sign-in token.
    pub(crate) fn new(channel: InProcessChannel, headers: &HeaderMap, token: Option<&str>) -> Self {
        let mut credentials = Vec::new();
        for name in CREDENTIALS {
            let shown = headers.get(name).map(|value| value.as_bytes().to_vec());
            let kept = token.filter(|_| name == header::AUTHORIZATION.as_str());
            let value = shown.or_else(|| kept.map(|token| format!("Bearer {token}").into_bytes()));
            let value = value.and_then(|value| MetadataValue::try_from(value.as_slice()).ok());
            credentials.extend(value.map(|value| (AsciiMetadataKey::from_static(name), value)));
        }
        Self { channel, credentials }
    }

    /// WorkflowService.
    pub(crate) fn workflows(&self) -> WorkflowServiceClient<InProcessChannel> {
        WorkflowServiceClient::new(self.channel.clone()).max_decoding_message_size(ANSWER_SIZE_MAX)
    }

    /// ActorService.
    pub(crate) fn actors(&self) -> ActorServiceClient<InProcessChannel> {
        ActorServiceClient::new(self.channel.clone())
    }

    /// OperatorService.
    pub(crate) fn operators(&self) -> OperatorServiceClient<InProcessChannel> {
        OperatorServiceClient::new(self.channel.clone())
    }

    /// Perdure's own AdminService.
    pub(crate) fn admins(&self) -> AdminServiceClient<InProcessChannel> {
        AdminServiceClient::new(self.channel.clone())
    }

    /// Wraps a message in a request with the credentials and timeout.
    pub(crate) fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        for (name, value) in &self.credentials {
            request.metadata_mut().insert(name.clone(), value.clone());
        }
        request.set_timeout(CALL_TIME_MAX);
        request
    }
}

/// Awaits a call, up to its timeout.
pub(crate) async fn answer<T>(call: impl Future<Output = Result<Response<T>, Status>>) -> Result<T, PageError> {
    match tokio::time::timeout(CALL_TIME_MAX, call).await {
        Ok(answer) => answer.map(Response::into_inner).map_err(PageError::from),
        Err(_elapsed) => Err(PageError::Refused(Status::deadline_exceeded("the request timed out"))),
    }
}

/// Makes one call: `ask!(caller, workflows, describe_schedule, request)`.
macro_rules! ask {
    ($caller:expr, $service:ident, $method:ident, $request:expr) => {{
        let request = $caller.request($request);
        let mut service = $caller.$service();
        $crate::caller::answer(service.$method(request)).await
    }};
}
pub(crate) use ask;
