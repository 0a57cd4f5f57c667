//! Connections to a server.

use std::time::{Duration, Instant};

use perdure_proto::{
    api::{channel, workflowservice::DescribeNamespaceRequest},
    temporal::api::workflowservice::v1::workflow_service_client::WorkflowServiceClient,
};
use perdure_tls::dialer;
use tonic::{
    Status,
    codegen::InterceptedService,
    transport::{Channel, Endpoint},
};

pub use perdure_chaos::workload::calls::{
    CallOutcome, POLL, RETRY_PAUSE, SHORT_CALL, WAIT as WAIT_FOR_CLOSE, until_acknowledged, with_deadline,
};

use crate::credentials::{Bearer, Credentials};

/// The client stub for all calls. Clones share the connection.
pub type Rpc = WorkflowServiceClient<InterceptedService<Channel, Bearer>>;

/// Calls in flight on one connection. HTTP/2 servers commonly allow 100 to 250 streams, and long
/// polls that fill them would starve everything else.
pub const STREAMS_PER_CONNECTION: usize = 100;

/// A fixed set of HTTP/2 connections to one address.
#[derive(Debug, Clone)]
pub struct Connections(Vec<Rpc>);

impl Connections {
    /// Enough connections for `streams` calls in flight. They connect lazily and reconnect when broken.
    ///
    /// # Errors
    /// If `address` is not `host:port` or the credentials are unusable.
    pub fn for_streams(address: &str, credentials: &Credentials, streams: usize) -> Result<Self, String> {
        let (tls, bearer) = (credentials.tls()?, credentials.bearer()?);
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|error| error.to_string())?
            .connect_timeout(Duration::from_secs(5))
            .initial_connection_window_size(4 << 20)
            .initial_stream_window_size(1 << 20);
        let count = streams.div_ceil(STREAMS_PER_CONNECTION).max(1);
        let connect = |_| {
            let channel = channel::lazy(&endpoint, dialer(address.to_owned(), tls.clone()));
            WorkflowServiceClient::with_interceptor(channel, bearer.clone())
        };
        Ok(Self((0..count).map(connect).collect()))
    }

    /// The connection for caller `index`; callers are spread evenly.
    pub fn pick(&self, index: usize) -> Rpc {
        self.0[index % self.0.len()].clone()
    }

    /// Waits until the server serves `namespace`, polling every `pause`.
    ///
    /// # Errors
    /// The last error, once `limit` has passed.
    pub async fn wait_ready(&self, namespace: &str, pause: Duration, limit: Duration) -> Result<(), Status> {
        let given_up = Instant::now() + limit;
        loop {
            let request = DescribeNamespaceRequest { namespace: namespace.to_owned(), ..Default::default() };
            match self.pick(0).describe_namespace(with_deadline(request, SHORT_CALL)).await {
                Ok(_) => return Ok(()),
                Err(status) if Instant::now() >= given_up => return Err(status),
                Err(_) => tokio::time::sleep(pause).await,
            }
        }
    }
}
