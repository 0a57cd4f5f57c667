//! A node's HTTP API listeners.

use std::net::TcpListener;

use perdure_frontend::ListenerOptions;

use super::{Node, failed};
use crate::StartError;

impl Node {
    /// Serves Temporal's HTTP API on a listening socket, with the TLS settings and the lifetime of the gRPC service.
    /// Does nothing on a node without a frontend.
    ///
    /// # Errors
    ///
    /// The socket cannot be used.
    pub fn serve_http(&self, listener: TcpListener) -> Result<(), StartError> {
        self.serve_http_to(listener, false, &[])
    }

    /// Like [`Node::serve_http`]. A `trusted` listener is internal and skips authorization. Headers in `forwarded` are
    /// passed on to the gRPC services.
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
