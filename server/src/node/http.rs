//! The HTTP API of a node, on ports of its own.

use std::net::TcpListener;

use perdure_frontend::ListenerOptions;

use super::{Node, failed};
use crate::StartError;

impl Node {
    /// Serves Temporal's HTTP API on `listener`, a listening socket, under the TLS of the gRPC service and for as long. A
    /// node without a frontend has no such API.
    ///
    /// # Errors
    ///
    /// The socket cannot be used.
    pub fn serve_http(&self, listener: TcpListener) -> Result<(), StartError> {
        self.serve_http_to(listener, false, &[])
    }

    /// Serves it to clients, or to the cluster's own, who may do everything. Services also see the headers that
    /// `forwarded` names.
    pub(crate) fn serve_http_to(
        &self,
        listener: TcpListener,
        trusted: bool,
        forwarded: &[String],
    ) -> Result<(), StartError> {
        let Some(frontend) = &self.frontend else { return Ok(()) };
        let tls = if trusted { &self.node_tls } else { &self.client_tls };
        let listener_options = ListenerOptions { tls: tls.clone(), trusted };
        let served = frontend.listen_http(&self.system, listener, listener_options, forwarded);
        served.map_err(|error| failed("the HTTP socket is unusable", &error))
    }
}
