//! Who is let in, and what that rests on: certificates, keys and rules, which are read again while a node runs.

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

use super::repeated::repeat;
use crate::StartError;

/// How often certificates are read again where the configuration does not say it.
const CERTIFICATES_READ: Duration = Duration::from_secs(60);

/// How often the file of rules is read again.
const RULES_READ: Duration = Duration::from_secs(5);

/// Keys are read at the start in any case; after so long they are read again even where nobody asks for it.
const NEVER: Duration = Duration::from_secs(365 * 24 * 3600);

/// How often expiring certificates are logged where the configuration does not say it.
const EXPIRY_LOGGED: Duration = Duration::from_secs(3600);

/// Who is let in. Without anything everybody is.
#[derive(Default)]
pub(crate) struct Security {
    /// TLS of clients' connections.
    pub(crate) clients: Option<Arc<ServerSide>>,
    /// TLS between nodes.
    pub(crate) nodes: NodeTls,
    /// Says who may make which call.
    pub(crate) guard: Option<Arc<Guard>>,
    /// How often certificates are read again; zero is never.
    certificates_read: Duration,
    expiry_logged: Duration,
    expiry_windows: ExpiryWindows,
}

impl Security {
    /// As a configuration says it, with the parts that a program brings.
    ///
    /// # Errors
    ///
    /// A certificate, a key, a rule or a regular expression cannot be used.
    pub(crate) fn new(config: &StaticConfig, own: Own) -> Result<Self, StartError> {
        let refused = |problem: Problem| StartError::Usage(problem.cause.to_string());
        let tls = &config.global.tls;
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
        let guard = Guard::new(&config.global.authorization, own, Arc::new(Sources::new()), &clock).map_err(refused)?;
        let nodes = &tls.internode;
        // Not fatal: a node without peers works, and so does one whose peers trust other CAs than it does.
        for problem in perdure_tls::check_node(nodes, *config.global.membership.broadcast_address, clock.time_of_day())
        {
            error!(problem = %problem.cause, "the certificate of this node is not fit for a cluster");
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

    /// Reads again whatever may change, for as long as the system runs.
    pub(crate) fn follow(&self, system: &ActorSystem) {
        let (sides, windows) = (Arc::new(self.sides()), self.expiry_windows);
        if !sides.is_empty() && !self.certificates_read.is_zero() {
            let (sides, clock) = (Arc::clone(&sides), Arc::clone(system.clock()));
            repeat(system, "certificates", self.certificates_read, move || {
                let (sides, clock) = (Arc::clone(&sides), Arc::clone(&clock));
                let renew = move || {
                    sides.iter().for_each(Side::renew);
                    // The alert ends with the renewal, and begins in time for a certificate that lasts an hour.
                    measure_expiry(&sides, windows, clock.time_of_day());
                };
                // A network file system may take its time.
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
                        warn!(failure, "keys of tokens cannot be read; those known before hold");
                    }
                }
                .boxed()
            });
        }
        if let Some(rules) = guard.rules() {
            let rules = Arc::clone(rules);
            let said = Arc::new(std::sync::Mutex::new(String::new()));
            repeat(system, "access rules", RULES_READ, move || {
                let mut said = perdure_runtime::lock(&said);
                match rules.renew() {
                    Ok(changed) => {
                        if changed {
                            info!("new access rules are in force");
                        }
                        said.clear();
                    }
                    Err(problem) if *said != problem => {
                        error!(problem, "the access rules have errors; those known before hold");
                        *said = problem;
                    }
                    Err(_said_already) => {}
                }
                std::future::ready(()).boxed()
            });
        }
    }

    fn sides(&self) -> Vec<Side> {
        let servers = [("clients", &self.clients), ("nodes", &self.nodes.server)];
        let servers = servers.into_iter().filter_map(|(of, side)| Some(Side::Server(of, Arc::clone(side.as_ref()?))));
        let authorizer = self.guard.as_ref().and_then(|guard| guard.authorizer_tls());
        let clients = [("nodes", self.nodes.client.as_ref()), ("authorizer", authorizer)];
        servers.chain(clients.into_iter().filter_map(|(of, side)| Some(Side::Client(of, Arc::clone(side?))))).collect()
    }
}

/// Where a configuration says nothing, `otherwise` holds.
fn given(item: &Item<Duration>, otherwise: Duration) -> Duration {
    if item.at.is_some() { **item } else { otherwise }
}

/// One side of connections.
enum Side {
    Server(&'static str, Arc<ServerSide>),
    Client(&'static str, Arc<ClientSide>),
}

impl Side {
    fn renew(&self) {
        let (of, renewed) = match self {
            Self::Server(of, side) => (*of, side.renew()),
            Self::Client(of, side) => (*of, side.renew()),
        };
        match renewed {
            Ok(Renewed::Unchanged) => {}
            Ok(Renewed::Changed) => info!(of, "new certificates are in force"),
            Err(problem) => {
                error!(of, problem = %problem.cause, "certificates cannot be read; those known before hold")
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
fn measure_expiry(sides: &[Side], windows: ExpiryWindows, now: Timestamp) -> Vec<(Certificate, Expiry)> {
    let mut certificates: Vec<Certificate> = sides.iter().flat_map(Side::certificates).collect();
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
pub(crate) struct Sources(Documents);

impl Sources {
    pub(crate) fn new() -> Self {
        Self(Documents::new(Proxies::from_environment(&|name| std::env::var(name).ok())))
    }
}

#[async_trait]
impl Fetch for Sources {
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
