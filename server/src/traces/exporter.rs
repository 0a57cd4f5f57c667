//! One export of spans, over gRPC or HTTP.

use std::io::{self, Write};

use flate2::{Compression, write::GzEncoder};
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTraceServiceRequest, trace_service_client::TraceServiceClient,
};
use perdure_outbound::{Clients, Proxies};
use perdure_proto::api::channel;
use prost::Message;
use tokio::time::timeout;
use tonic::{
    Code, Request, Status,
    codec::CompressionEncoding,
    codegen::http::{self, header},
    transport::{Channel, Endpoint, Uri},
};

use super::settings::TraceSettings;
use crate::StartError;

/// Why an export failed, and whether a retry may help.
pub(super) type ExportError = (String, bool);

/// A client of the collector.
pub(super) enum Exporter {
    Grpc(TraceServiceClient<Channel>),
    Http(Box<Clients>, Uri),
}

impl Exporter {
    pub(super) fn new(settings: &TraceSettings) -> Result<Self, StartError> {
        let Some(url) = settings.url.clone() else { return client(settings).map(Self::Grpc) };
        let proxies = Proxies::from_environment(&|name| std::env::var(name).ok());
        Ok(Self::Http(Box::new(Clients::with_tls(proxies, settings.tls.clone())), url))
    }

    pub(super) async fn export(
        &mut self,
        message: &ExportTraceServiceRequest,
        settings: &TraceSettings,
    ) -> Result<(), ExportError> {
        match self {
            Self::Grpc(client) => call(client, message, settings).await,
            Self::Http(client, url) => post(client, url, message, settings).await,
        }
    }
}

async fn post(
    client: &Clients,
    url: &Uri,
    message: &ExportTraceServiceRequest,
    settings: &TraceSettings,
) -> Result<(), ExportError> {
    let mut request = http::Request::post(url)
        .header(header::CONTENT_TYPE, "application/x-protobuf")
        .header(header::USER_AGENT, &settings.user_agent);
    for (name, value) in &settings.headers {
        request = request.header(name.as_str(), value.as_bytes());
    }
    let mut body = message.encode_to_vec();
    if settings.compressed {
        request = request.header(header::CONTENT_ENCODING, "gzip");
        let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
        body = gzip.write_all(&body).and_then(|()| gzip.finish()).map_err(|error| (error.to_string(), false))?;
    }
    let request = request.body(body.into()).map_err(|error| (error.to_string(), false))?;
    let answer = timeout(settings.timeout, client.send(request)).await;
    let answer =
        answer.unwrap_or_else(|_elapsed| Err("the request timed out".to_owned())).map_err(|reason| (reason, true))?;
    match answer.status() {
        status if status.is_success() => Ok(()),
        // The statuses that the protocol says to retry.
        status => Err((format!("the response is {status}"), matches!(status.as_u16(), 429 | 502..=504))),
    }
}

async fn call(
    client: &mut TraceServiceClient<Channel>,
    message: &ExportTraceServiceRequest,
    settings: &TraceSettings,
) -> Result<(), ExportError> {
    let mut request = Request::new(message.clone());
    request.set_timeout(settings.timeout);
    for (name, value) in &settings.headers {
        request.metadata_mut().insert(name.clone(), value.clone());
    }
    let answer = client.export(request).await;
    answer.map(|_| ()).map_err(|status| {
        // The codes that OTLP says to retry.
        let again = match status.code() {
            Code::Cancelled
            | Code::DeadlineExceeded
            | Code::Aborted
            | Code::OutOfRange
            | Code::Unavailable
            | Code::DataLoss
            | Code::ResourceExhausted => true,
            // tonic reports a failed connection this way.
            Code::Unknown => std::error::Error::source(&status).is_some(),
            _for_good => false,
        };
        (reason(&status), again)
    })
}

/// The root cause of a transport error, or else the collector's message.
fn reason(status: &Status) -> String {
    let mut cause = std::error::Error::source(status);
    while let Some(deeper) = cause.and_then(std::error::Error::source) {
        cause = Some(deeper);
    }
    cause.map_or_else(|| status.message().to_owned(), ToString::to_string)
}

fn client(settings: &TraceSettings) -> Result<TraceServiceClient<Channel>, StartError> {
    let name = settings.authority.as_deref().unwrap_or(&settings.endpoint);
    let unusable = |error: tonic::transport::Error| StartError::Usage(format!("the collector {name:?}: {error}"));
    // The scheme is always http, because the connector handles TLS.
    let endpoint = Endpoint::from_shared(format!("http://{name}"))
        .and_then(|endpoint| endpoint.user_agent(settings.user_agent.as_str()))
        .map_err(unusable)?
        .timeout(settings.timeout);
    let (address, tls, within) = (settings.endpoint.clone(), settings.tls.clone(), settings.connect_timeout);
    let connect = move || {
        let (address, tls) = (address.clone(), tls.clone());
        async move {
            // If the reload fails, the previous certificates stay in effect.
            let _ = tls.as_deref().map(perdure_tls::ClientSide::renew);
            let dialled = timeout(within, perdure_tls::dial(&address, tls.as_deref())).await;
            let failed = |kind, reason: String| io::Error::new(kind, reason);
            match dialled {
                Ok(Ok(stream)) => Ok(stream),
                Ok(Err(error)) => Err(failed(error.kind(), perdure_tls::reason(&error))),
                Err(_elapsed) => Err(failed(io::ErrorKind::TimedOut, "the connection timed out".to_owned())),
            }
        }
    };
    let client = TraceServiceClient::new(channel::lazy(&endpoint, connect));
    Ok(if settings.compressed { client.send_compressed(CompressionEncoding::Gzip) } else { client })
}
