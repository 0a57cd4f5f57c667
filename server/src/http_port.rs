//! The ports of the HTTP API that a static configuration names.

use std::net::{SocketAddr, TcpListener};

use perdure_config::static_config::StaticConfig;

use crate::{Node, StartError, bind, listen::listen};

/// Each frontend's section, the key of its HTTP port, and whether it skips authorization.
const FRONTENDS: [(&str, &str, bool); 2] = [
    ("frontend", "services.frontend.rpc.httpPort", false),
    ("internal-frontend", "services.internal-frontend.rpc.httpPort", true),
];

/// A bound HTTP port that is served once the node is up.
pub(crate) struct HttpPort {
    listener: TcpListener,
    trusted: bool,
    /// Additional headers that are forwarded to the gRPC services.
    forwarded: Vec<String>,
}

impl HttpPort {
    /// Binds the configured HTTP ports of the sections for which `opens` is true.
    pub(crate) fn listen(config: &StaticConfig, opens: impl Fn(&'static str) -> bool) -> Result<Vec<Self>, StartError> {
        let mut ports = Vec::new();
        for (name, key, trusted) in FRONTENDS.into_iter().filter(|(name, ..)| opens(name)) {
            let Some(service) = config.services.get(name).filter(|service| *service.rpc.http_port != 0) else {
                continue;
            };
            let address = SocketAddr::new(bind::address(&service.rpc)?, *service.rpc.http_port);
            let forwarded = service.rpc.http_additional_forwarded_headers.iter().map(|name| name.value.clone());
            ports.push(Self { listener: listen("HTTP", key, address)?, trusted, forwarded: forwarded.collect() });
        }
        Ok(ports)
    }

    pub(crate) fn serve(self, node: &Node) -> Result<(), StartError> {
        node.serve_http_to(self.listener, self.trusted, &self.forwarded)
    }
}
