//! The ports of the HTTP API that a static configuration names.

use std::net::{SocketAddr, TcpListener};

use perdure_config::static_config::StaticConfig;

use crate::{Node, StartError, bind, listen::listen};

/// Frontends, and the keys of their ports. Whoever reaches the second one may do everything.
const FRONTENDS: [(&str, &str, bool); 2] = [
    ("frontend", "services.frontend.rpc.httpPort", false),
    ("internal-frontend", "services.internal-frontend.rpc.httpPort", true),
];

/// A port that is taken, and served once the node is up.
pub(crate) struct HttpPort {
    listener: TcpListener,
    trusted: bool,
    /// Headers that services see too.
    forwarded: Vec<String>,
}

impl HttpPort {
    /// Takes the ports that a configuration names, of the sections that this node `opens`.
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
