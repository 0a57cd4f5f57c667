//! The client of the operator commands.

use std::{error::Error, sync::Arc, time::Duration};

use perdure_proto::{api::channel, perdure::admin::v1::admin_service_client::AdminServiceClient};
use perdure_tls::{dial, reason};
use tonic::{
    Code, Request, Status,
    metadata::{Ascii, MetadataValue},
    service::{Interceptor, interceptor::InterceptedService},
    transport::{Channel, Endpoint},
};

use super::credentials::Credentials;
use crate::StartError;

/// Timeout for connecting.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A client that sends its token with every call.
pub(super) type OperatorClient = AdminServiceClient<InterceptedService<Channel, Bearer>>;

/// The `authorization` header, if there is a token.
#[derive(Clone)]
pub(super) struct Bearer(Option<MetadataValue<Ascii>>);

impl Interceptor for Bearer {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(token) = &self.0 {
            request.metadata_mut().insert("authorization", token.clone());
        }
        Ok(request)
    }
}

/// Connects to the admin service at `address`.
pub(super) async fn connect(address: &str, credentials: &Credentials) -> Result<OperatorClient, StartError> {
    open(address, credentials).await.map(AdminServiceClient::new)
}

/// Opens a channel to the server at `address`.
pub(super) async fn open(
    address: &str,
    credentials: &Credentials,
) -> Result<InterceptedService<Channel, Bearer>, StartError> {
    let unusable = |error: &dyn std::fmt::Display| {
        StartError::Usage(format!("invalid --address {address:?}: it takes HOST:PORT ({error})"))
    };
    let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(|error| unusable(&error))?;
    let bearer = credentials.bearer().map(|token| token.parse()).transpose();
    let mut bearer: Option<MetadataValue<Ascii>> =
        bearer.map_err(|_| StartError::Usage("--api-key takes a token, on one line".to_owned()))?;
    if let Some(token) = &mut bearer {
        token.set_sensitive(true);
    }
    let failed = |problem: String| StartError::Server { address: address.to_owned(), problem };
    let tls = credentials.tls()?.map(Arc::new);
    // Dial here, because tonic's errors hide the cause of a failed connection.
    let io = tokio::time::timeout(CONNECT_TIMEOUT, dial(address, tls.as_deref())).await;
    let io = io.map_err(|_elapsed| failed(format!("no response within {} s", CONNECT_TIMEOUT.as_secs())))?;
    let io = io.map_err(|error| match &tls {
        Some(_) if error.kind() != std::io::ErrorKind::ConnectionRefused => failed(reason(&error)),
        _ => failed("no server responds at this address; is it running, and is this its gRPC address?".to_owned()),
    })?;
    let channel = channel::over(&endpoint.connect_timeout(CONNECT_TIMEOUT), io).await;
    let channel = channel.map_err(|error| refused(address, &Status::from_error(Box::new(error))))?;
    Ok(InterceptedService::new(channel, Bearer(bearer)))
}

/// Converts a gRPC error to a command error with a remedy.
pub(super) fn refused(address: &str, status: &Status) -> StartError {
    let problem = status.message().to_owned();
    let address = address.to_owned();
    match status.code() {
        Code::Unimplemented => StartError::Server {
            address,
            problem: "it does not know this command; it is another release, or not Perdure".to_owned(),
        },
        Code::PermissionDenied => StartError::Server {
            address,
            problem: "this command needs a cluster administrator; authenticate with --api-key or --tls-cert-path"
                .to_owned(),
        },
        // A connection that breaks before the first response leaves only this.
        Code::Unknown | Code::Unavailable if status.source().is_some() => StartError::Server {
            address,
            problem: "it closed the connection; it may require TLS (--tls-ca-path) or a client certificate (--tls-cert-path, \
                      --tls-key-path)"
                .to_owned(),
        },
        Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled => StartError::Server { address, problem },
        _ => StartError::Failed(problem),
    }
}
