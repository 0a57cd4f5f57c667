//! A node's TLS and authorization. Certificates, token keys and access rules are reloaded at run time.

use std::{path::Path, sync::Arc, time::Duration};

use async_trait::async_trait;
use futures::FutureExt;
use metrics::gauge;
use perdure_auth::{Fetch, Guard, Own};
use perdure_config::{
    Problem,
    static_config::{Item, StaticConfig},
};
use perdure_kernel::{Clock, Timestamp};
use perdure_outbound::{Documents, Proxies};
use perdure_rpc::transport::NodeTls;
use perdure_runtime::{ActorSystem, SystemClock};
use perdure_tls::{Certificate, ClientSide, Expiry, ExpiryWindows, Renewed, ServerSide};
use tracing::{error, info, warn};

use super::periodic::repeat;
use crate::StartError;

/// Default interval for reloading certificates.
const CERTIFICATES_READ: Duration = Duration::from_secs(60);

/// Interval for reloading the access rules.
const RULES_READ: Duration = Duration::from_secs(5);

/// Interval for reloading token keys if refresh is off. Keys are always loaded at startup.
const NEVER: Duration = Duration::from_secs(365 * 24 * 3600);

/// Default interval for logging expiring certificates.
const EXPIRY_LOGGED: Duration = Duration::from_secs(3600);

/// TLS and authorization. The default allows every caller.
#[derive(Default)]
pub(crate) struct Security {
    /// TLS for client connections.
    pub(crate) clients: Option<Arc<ServerSide>>,
    /// TLS between nodes.
    pub(crate) nodes: NodeTls,
    /// Authenticates and authorizes calls.
    pub(crate) guard: Option<Arc<Guard>>,
    /// Interval for reloading certificates; zero disables it.
    certificates_read: Duration,
    expiry_logged: Duration,
    expiry_windows: ExpiryWindows,
}

impl Security {
    /// Builds it from the configuration and the embedding program's claim mapper and authorizer.
    ///
    /// # Errors
    ///
    /// A certificate, a key, a rule or a regular expression cannot be used.
    pub(crate) fn new(config: &StaticConfig, own: Own) -> Result<Self, StartError> {
        let refused = |problem: Problem| StartError::Usage(problem.cause.to_string());
        let tls = &config.global.tls;
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
        let guard =
            Guard::new(&config.global.authorization, own, Arc::new(KeyFetcher::new()), &clock).map_err(refused)?;
        let nodes = &tls.internode;
        // Not fatal: a node without peers works, and so does one whose peers trust other CAs than it does.
        for problem in perdure_tls::check_node(nodes, *config.global.membership.broadcast_address, clock.time_of_day())
        {
            error!(problem = %problem.cause, "this node's certificate cannot be used between nodes");
        }
        let check_interval = *tls.expiration_checks.check_interval;
        Ok(Self {
            clients: ServerSide::new(&tls.frontend).map_err(refused)?.map(Arc::new),
            nodes: NodeTls {
                server: ServerSide::new(nodes).map_err(refused)?.map(Arc::new),
                client: ClientSide::new(&nodes.client, &nodes.server).map_err(refused)?.map(Arc::new),
                plain_too: *nodes.allow_plaintext,
            },
            guard: guard.map(Arc::new),
            certificates_read: given(&tls.refresh_interval, CERTIFICATES_READ),
            expiry_logged: if check_interval.is_zero() { EXPIRY_LOGGED } else { check_interval },
            expiry_windows: ExpiryWindows::new(&tls.expiration_checks),
        })
    }

    /// Starts the periodic reloads and expiry checks. They run until the system stops.
    pub(crate) fn follow(&self, system: &ActorSystem) {
        let (sides, windows) = (Arc::new(self.sides()), self.expiry_windows);
        if !sides.is_empty() && !self.certificates_read.is_zero() {
            let (sides, clock) = (Arc::clone(&sides), Arc::clone(system.clock()));
            repeat(system, "certificates", self.certificates_read, move || {
                let (sides, clock) = (Arc::clone(&sides), Arc::clone(&clock));
                let renew = move || {
                    sides.iter().for_each(TlsRole::renew);
                    // Updating the gauges here clears the alert on renewal, and raises it in time for a certificate
                    // that lasts an hour.
                    measure_expiry(&sides, windows, clock.time_of_day());
                };
                // Reads can block on a network file system.
                tokio::task::spawn_blocking(renew).map(drop).boxed()
            });
        }
        if !sides.is_empty() {
            let clock = Arc::clone(system.clock());
            repeat(system, "expiry of certificates", self.expiry_logged, move || {
                let now = clock.time_of_day();
                for (certificate, expiry) in measure_expiry(&sides, windows, now) {
                    log_expiry(&certificate, expiry, now);
                }
                std::future::ready(()).boxed()
            });
        }
        let Some(guard) = &self.guard else { return };
        if let Some((keys, interval)) = guard.keys() {
            let (keys, clock) = (Arc::clone(keys), Arc::clone(system.clock()));
            let interval = if interval.is_zero() { NEVER } else { interval };
            repeat(system, "keys of tokens", interval, move || {
                let (keys, clock) = (Arc::clone(&keys), Arc::clone(&clock));
                async move {
                    for failure in keys.refresh(clock.time_of_day()).await {
                        warn!(failure, "failed to refresh token signing keys; keeping the previous keys");
                    }
                }
                .boxed()
            });
        }
        if let Some(rules) = guard.rules() {
            let rules = Arc::clone(rules);
            let last_logged = Arc::new(std::sync::Mutex::new(String::new()));
            repeat(system, "access rules", RULES_READ, move || {
                let mut last_logged = perdure_runtime::lock(&last_logged);
                match rules.renew() {
                    Ok(changed) => {
                        if changed {
                            info!("access rules reloaded");
                        }
                        last_logged.clear();
                    }
                    Err(problem) if *last_logged != problem => {
                        error!(problem, "the access rules have errors; the previous ones stay in effect");
                        *last_logged = problem;
                    }
                    Err(_already_logged) => {}
                }
                std::future::ready(()).boxed()
            });
        }
    }

    fn sides(&self) -> Vec<TlsRole> {
        let servers = [("clients", &self.clients), ("nodes", &self.nodes.server)];
        let servers =
            servers.into_iter().filter_map(|(of, side)| Some(TlsRole::Server(of, Arc::clone(side.as_ref()?))));
        let authorizer = self.guard.as_ref().and_then(|guard| guard.authorizer_tls());
        let clients = [("nodes", self.nodes.client.as_ref()), ("authorizer", authorizer)];
        servers
            .chain(clients.into_iter().filter_map(|(of, side)| Some(TlsRole::Client(of, Arc::clone(side?)))))
            .collect()
    }
}

/// The configured value, or `otherwise` if the key is absent.
fn given(item: &Item<Duration>, otherwise: Duration) -> Duration {
    if item.at.is_some() { **item } else { otherwise }
}

/// A server or client TLS configuration, with its name for logs.
enum TlsRole {
    Server(&'static str, Arc<ServerSide>),
    Client(&'static str, Arc<ClientSide>),
}

impl TlsRole {
    fn renew(&self) {
        let (of, renewed) = match self {
            Self::Server(of, side) => (*of, side.renew()),
            Self::Client(of, side) => (*of, side.renew()),
        };
        match renewed {
            Ok(Renewed::Unchanged) => {}
            Ok(Renewed::Changed) => info!(of, "certificates reloaded"),
            Err(problem) => {
                error!(of, problem = %problem.cause, "certificates cannot be read; the previous ones stay in effect")
            }
        }
    }

    fn certificates(&self) -> Vec<Certificate> {
        match self {
            Self::Server(_, side) => side.certificates(),
            Self::Client(_, side) => side.certificates(),
        }
    }
}

/// Sets the gauges, and returns each certificate in use once with its state.
fn measure_expiry(sides: &[TlsRole], windows: ExpiryWindows, now: Timestamp) -> Vec<(Certificate, Expiry)> {
    let mut certificates: Vec<Certificate> = sides.iter().flat_map(TlsRole::certificates).collect();
    certificates.sort_by(|a, b| a.der.cmp(&b.der));
    certificates.dedup();
    let states: Vec<Expiry> = certificates.iter().map(|certificate| windows.expiry(certificate, now)).collect();
    let count = |state| states.iter().filter(|it| **it == state).count() as f64;
    gauge!("certificates_expired", "operation" => "ServerTls").set(count(Expiry::Past));
    gauge!("certificates_expiring", "operation" => "ServerTls").set(count(Expiry::Near) + count(Expiry::Imminent));
    certificates.into_iter().zip(states).collect()
}

fn log_expiry(certificate: &Certificate, expiry: Expiry, now: Timestamp) {
    let hours = certificate.until.since(now).as_secs() / 3600;
    let days = hours / 24;
    match expiry {
        Expiry::Distant => {}
        Expiry::Near => warn!(%certificate, days, hours, "a certificate expires soon"),
        Expiry::Imminent => error!(%certificate, days, hours, "a certificate expires soon"),
        Expiry::Past => error!(%certificate, "a certificate has expired"),
    }
}

/// Reads key sources.
pub(crate) struct KeyFetcher(Documents);

impl KeyFetcher {
    pub(crate) fn new() -> Self {
        Self(Documents::new(Proxies::from_environment(&|name| std::env::var(name).ok())))
    }
}

#[async_trait]
impl Fetch for KeyFetcher {
    async fn fetch(&self, uri: &str) -> Result<Vec<u8>, String> {
        match uri.strip_prefix("file://") {
            Some(rest) => {
                let path = rest.strip_prefix("localhost").filter(|path| path.starts_with('/')).unwrap_or(rest);
                std::fs::read(Path::new(path)).map_err(|error| error.to_string())
            }
            None => self.0.get(uri).await.map(Into::into),
        }
    }
}
