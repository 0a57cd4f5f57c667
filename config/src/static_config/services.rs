//! `services`: where each service listens.

use std::{
    net::{IpAddr, Ipv4Addr},
    time::Duration,
};

use super::{
    Global,
    read::{Entries, Item, section},
};
use crate::{
    keys::nearest,
    problem::{Cause, Position, Problems},
};

section! {
    /// One of the services.
    pub struct Service {
        /// Where it listens.
        "rpc" rpc: Rpc,
    }
}

section! {
    /// Where a service listens.
    pub struct Rpc {
        /// Port of gRPC.
        "grpcPort" grpc_port: Item<u16>,
        /// Port of gossip between nodes.
        "membershipPort" membership_port: Item<u16>,
        /// Listen on 127.0.0.1.
        "bindOnLocalHost" bind_on_localhost: Item<bool>,
        /// The address to listen on. If neither key is set, a service uses the machine's own address.
        "bindOnIP" bind_on_ip: Item<Option<IpAddr>>,
        /// Port of the HTTP API; 0 is none.
        "httpPort" http_port: Item<u16>,
        /// Headers that are forwarded from HTTP to gRPC: names, or `prefix*`.
        "httpAdditionalForwardedHeaders" http_additional_forwarded_headers: Vec<Item<String>>,
        /// Server-side keepalive of connections from other nodes.
        "keepAliveServerConfig" keep_alive_server: KeepAliveServer,
        /// Client-side keepalive of connections to this service.
        "clientConnectionConfig" client_connection: ClientConnection,
    }
}

section! {
    /// Server-side keepalive.
    pub struct KeepAliveServer {
        /// The server's keepalive parameters.
        "keepAliveServerParameters" parameters: Option<ServerParameters>,
        /// The limits on clients' pings.
        "keepAliveEnforcementPolicy" enforcement: Option<EnforcementPolicy>,
    }
}

section! {
    /// A server's keepalive parameters.
    pub struct ServerParameters {
        /// Maximum idle time of a connection; unlimited if unset.
        "maxConnectionIdle" max_connection_idle: Option<Item<Duration>>,
        /// Maximum age of a connection; unlimited if unset.
        "maxConnectionAge" max_connection_age: Option<Item<Duration>>,
        /// Grace period for calls after the maximum age; unlimited if unset.
        "maxConnectionAgeGrace" max_connection_age_grace: Option<Item<Duration>>,
        /// Idle time after which the server pings.
        "keepAliveTime" keep_alive_time: Item<Duration> = Duration::from_secs(2 * 3600),
        /// The timeout of a ping.
        "keepAliveTimeout" keep_alive_timeout: Item<Duration> = Duration::from_secs(20),
    }
}

section! {
    /// The limits on clients' keepalive pings.
    pub struct EnforcementPolicy {
        /// The minimum interval between pings.
        "minTime" min_time: Item<Duration> = Duration::from_secs(5 * 60),
        /// Whether clients may ping without an active call.
        "permitWithoutStream" permit_without_stream: Item<bool>,
    }
}

section! {
    /// Client-side keepalive.
    pub struct ClientConnection {
        /// The client's keepalive parameters.
        "keepAliveClientParameters" parameters: Option<ClientParameters>,
    }
}

section! {
    /// A client's keepalive parameters.
    pub struct ClientParameters {
        /// Idle time after which the client pings; never if unset.
        "keepAliveTime" keep_alive_time: Option<Item<Duration>>,
        /// The timeout of a ping.
        "keepAliveTimeout" keep_alive_timeout: Item<Duration> = Duration::from_secs(20),
        /// Whether the client pings without an active call.
        "keepAlivePermitWithoutStream" permit_without_stream: Item<bool>,
    }
}

/// The services, with the ports that Temporal's own files give them: gRPC, membership.
const SERVICES: [(&str, u16, u16); 5] = [
    ("frontend", 7233, 6933),
    ("internal-frontend", 7236, 6936),
    ("history", 7234, 6934),
    ("matching", 7235, 6935),
    ("worker", 7239, 6939),
];
const NAMES: &[&str] = &["frontend", "internal-frontend", "history", "matching", "worker", CONSOLE];

/// The web console, on its own `httpPort`. Temporal has no such service.
pub const CONSOLE: &str = "console";

/// Whether a service serves HTTP.
fn serves_http(name: &str) -> bool {
    name.ends_with("frontend") || name == CONSOLE
}

/// A port that is listened on.
struct ListenPort {
    key: String,
    at: Position,
    port: u16,
    address: BindAddress,
    instead: String,
}

#[derive(Clone, Copy, PartialEq)]
enum BindAddress {
    /// A configured address, which may be the wildcard.
    Ip(IpAddr),
    /// The machine's own address.
    Chosen,
}

/// Checks all services together, including for port conflicts.
pub(super) fn check(services: &Entries<Service>, global: &Global, has_peers: bool, problems: &mut Problems) {
    if services.is_empty() {
        problems.missing(
            Position::default(),
            "services",
            "services with frontend, history, matching and worker, each with rpc.grpcPort and rpc.membershipPort",
        );
    }
    let mut listeners = Vec::new();
    for (name, service) in services {
        service.check(name, problems);
        service.listeners(name, &mut listeners);
    }
    check_trust(services, global, has_peers, problems);
    others(global, &mut listeners);
    // Sort in file order, so that the later listener is reported.
    listeners.sort_by_key(|listener| listener.at);
    for (index, later) in listeners.iter().enumerate() {
        if let Some(first) = listeners[..index].iter().find(|first| first.collides(later)) {
            problems.contradiction(
                later.at,
                format!(
                    "{} is {}, which is {} already; write another port{}",
                    later.key, later.port, first.key, later.instead
                ),
            );
        }
    }
}

/// Warns about ports that bypass authorization: the internal frontend and the membership ports require no token.
fn check_trust(services: &Entries<Service>, global: &Global, has_peers: bool, problems: &mut Problems) {
    let checks_clients = global.authorization.authorizer.is_some() || *global.tls.frontend.server.require_client_auth;
    if !checks_clients || *global.tls.internode.server.require_client_auth {
        return;
    }
    let is_reached = |rpc: &&Rpc| !*rpc.bind_on_localhost && !rpc.bind_on_ip.is_some_and(|ip| ip.is_loopback());
    let mut open = Vec::new();
    if let Some(rpc) = services.get("internal-frontend").map(|service| &service.rpc).filter(is_reached) {
        let ports = [(rpc, &rpc.grpc_port, "grpcPort"), (rpc, &rpc.http_port, "httpPort")];
        open.extend(ports.into_iter().filter(|(_, port, _)| ***port != 0));
    }
    // One warning covers the membership ports of all services.
    let nodes = services.iter().filter(|(name, _)| has_peers && *name != CONSOLE).map(|(_, service)| &service.rpc);
    open.extend(nodes.filter(is_reached).take(1).map(|rpc| (rpc, &rpc.membership_port, "membershipPort")));
    for (rpc, port, key) in open {
        problems.doubt(
            port.place(&rpc.origin),
            format!(
                "{} gives full access to any client that reaches it; restrict access to that port, or write \
                 requireClientAuth: true and clientCaFiles into global.tls.internode.server",
                rpc.origin.key(key)
            ),
        );
    }
}

/// Adds the pprof and Prometheus listeners.
fn others(global: &Global, listeners: &mut Vec<ListenPort>) {
    let ip = |host: &str| match host {
        "" => BindAddress::Ip(IpAddr::V4(Ipv4Addr::UNSPECIFIED)),
        "localhost" => BindAddress::Ip(IpAddr::V4(Ipv4Addr::LOCALHOST)),
        _ => host.trim_matches(['[', ']']).parse().map_or(BindAddress::Chosen, BindAddress::Ip),
    };
    let pprof = &global.pprof;
    let mut add = |key: String, at, port, address| {
        listeners.push(ListenPort { key, at, port, address, instead: String::new() });
    };
    if *pprof.port != 0 {
        add(pprof.origin.key("port"), pprof.port.place(&pprof.origin), *pprof.port, ip(&pprof.host));
    }
    let prometheus = global.metrics.as_ref().and_then(|it| it.prometheus.as_ref());
    if let Some((prometheus, port)) = prometheus.and_then(|it| Some((it, it.port()?))).filter(|(_, port)| *port != 0) {
        let host = prometheus.listen_address.rsplit_once(':').map_or("", |(host, _)| host);
        let at = prometheus.listen_address.place(&prometheus.origin);
        add(prometheus.origin.key("listenAddress"), at, port, ip(host));
    }
}

impl ListenPort {
    fn collides(&self, other: &Self) -> bool {
        self.port == other.port && self.address.meets(other.address)
    }
}

impl BindAddress {
    fn meets(self, other: Self) -> bool {
        let all = |address: Self| match address {
            Self::Ip(ip) => ip.is_unspecified(),
            Self::Chosen => false,
        };
        self == other || all(self) || all(other)
    }
}

impl Service {
    fn check(&self, name: &str, problems: &mut Problems) {
        if !NAMES.contains(&name) {
            let key = self.origin.path.clone();
            problems.add(self.origin.at, Cause::UnknownKey { key, nearest: nearest(name, NAMES), known: NAMES });
        }
        let rpc = &self.rpc;
        let origin = &rpc.origin;
        if *rpc.bind_on_localhost && rpc.bind_on_ip.is_some() {
            problems.contradiction(
                rpc.bind_on_ip.place(origin),
                format!(
                    "{} and {} exclude each other; remove one of them",
                    origin.key("bindOnLocalHost"),
                    origin.key("bindOnIP")
                ),
            );
        }
        if *rpc.http_port != 0 && !serves_http(name) {
            problems.doubt(
                rpc.http_port.place(origin),
                format!("{} has no effect: only frontends serve HTTP", origin.key("httpPort")),
            );
        }
        if name == CONSOLE && *rpc.http_port == 0 {
            problems.contradiction(
                self.origin.at,
                format!("{} has no port; write rpc.httpPort, such as 8233, or remove it", self.origin.path),
            );
        }
    }

    fn listeners(&self, name: &str, listeners: &mut Vec<ListenPort>) {
        let rpc = &self.rpc;
        let address = match *rpc.bind_on_ip {
            _ if *rpc.bind_on_localhost => BindAddress::Ip(IpAddr::V4(Ipv4Addr::LOCALHOST)),
            Some(ip) => BindAddress::Ip(ip),
            None => BindAddress::Chosen,
        };
        let usual = SERVICES.iter().find(|(known, ..)| *known == name);
        for (key, item, usual) in [
            ("grpcPort", &rpc.grpc_port, usual.map(|(_, grpc, _)| *grpc)),
            ("membershipPort", &rpc.membership_port, usual.map(|(_, _, membership)| *membership)),
            ("httpPort", &rpc.http_port, None),
        ] {
            let idle = if name == CONSOLE { key != "httpPort" } else { key == "httpPort" && !serves_http(name) };
            if **item != 0 && !idle {
                listeners.push(ListenPort {
                    key: rpc.origin.key(key),
                    at: item.place(&rpc.origin),
                    port: **item,
                    address,
                    instead: usual
                        .filter(|usual| *usual != **item)
                        .map_or_else(String::new, |usual| format!(", such as {usual}, the usual one")),
                });
            }
        }
    }
}
