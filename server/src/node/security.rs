//! Who is let in, and what that rests on: certificates, keys and rules, which are read again while a node runs.

use std::{path::Path, sync::Arc, time::Duration};

use async_trait::async_trait;
use futures::FutureExt;
use metrics::gauge;
use perdure_auth::{Fetch, Guard, Own};
use perdure_config::{
    Problem,
    static_config::{ExpirationChecks, Item, StaticConfig},
};
use perdure_kernel::{Clock, Timestamp};
use perdure_outbound::{Documents, Proxies};
use perdure_rpc::transport::NodeTls;
use perdure_runtime::{ActorSystem, SystemClock};
use perdure_tls::{Certificate, ClientSide, Renewed, ServerSide};
use tracing::{error, info, warn};

use super::repeated::repeat;
use crate::StartError;

/// How often certificates are read again where the configuration does not say it.
const CERTIFICATES_READ: Duration = Duration::from_secs(60);

/// How often the file of rules is read again.
const RULES_READ: Duration = Duration::from_secs(5);

/// Keys are read at the start in any case; after so long they are read again even where nobody asks for it.
const NEVER: Duration = Duration::from_secs(365 * 24 * 3600);

/// When certificates that expire are told of, where the configuration does not say it.
const EXPIRY_LOOKED_AT: Duration = Duration::from_secs(3600);
const EXPIRY_WARNING: Duration = Duration::from_secs(14 * 24 * 3600);
const EXPIRY_ERROR: Duration = Duration::from_secs(3 * 24 * 3600);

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
    expiry: Expiry,
}

/// When certificates that expire are told of.
#[derive(Clone, Copy, Default)]
struct Expiry {
    looked_at: Duration,
    warning: Duration,
    error: Duration,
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
        Ok(Self {
            clients: ServerSide::new(&tls.frontend).map_err(refused)?.map(Arc::new),
            nodes: NodeTls {
                server: ServerSide::new(nodes).map_err(refused)?.map(Arc::new),
                client: ClientSide::new(&nodes.client, &nodes.server).map_err(refused)?.map(Arc::new),
                plain_too: *nodes.allow_plaintext,
            },
            guard: guard.map(Arc::new),
            certificates_read: given(&tls.refresh_interval, CERTIFICATES_READ),
            expiry: Expiry::new(&tls.expiration_checks),
        })
    }

    /// Reads again whatever may change, for as long as the system runs.
    pub(crate) fn follow(&self, system: &ActorSystem) {
        let sides = Arc::new(self.sides());
        if !sides.is_empty() && !self.certificates_read.is_zero() {
            let renewed = Arc::clone(&sides);
            repeat(system, "certificates", self.certificates_read, move || {
                let sides = Arc::clone(&renewed);
                // A network file system may take its time.
                tokio::task::spawn_blocking(move || sides.iter().for_each(Side::renew)).map(drop).boxed()
            });
        }
        if !sides.is_empty() {
            let (clock, expiry) = (Arc::clone(system.clock()), self.expiry);
            repeat(system, "expiry of certificates", expiry.looked_at, move || {
                let certificates = sides.iter().flat_map(Side::certificates).collect();
                expiry.tell(certificates, clock.time_of_day());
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
        servers.chain(self.nodes.client.iter().map(|side| Side::Client(Arc::clone(side)))).collect()
    }
}

/// Where a configuration says nothing, `otherwise` holds.
fn given(item: &Item<Duration>, otherwise: Duration) -> Duration {
    if item.at.is_some() { **item } else { otherwise }
}

/// One side of connections.
enum Side {
    Server(&'static str, Arc<ServerSide>),
    Client(Arc<ClientSide>),
}

impl Side {
    fn renew(&self) {
        let (of, renewed) = match self {
            Self::Server(of, side) => (*of, side.renew()),
            Self::Client(side) => ("nodes", side.renew()),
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
            Self::Client(side) => side.certificates(),
        }
    }
}

impl Expiry {
    fn new(checks: &ExpirationChecks) -> Self {
        if checks.check_interval.is_zero() {
            return Self { looked_at: EXPIRY_LOOKED_AT, warning: EXPIRY_WARNING, error: EXPIRY_ERROR };
        }
        Self { looked_at: *checks.check_interval, warning: *checks.warning_window, error: *checks.error_window }
    }

    fn tell(&self, mut certificates: Vec<Certificate>, now: Timestamp) {
        certificates.sort_by(|a, b| a.der.cmp(&b.der));
        certificates.dedup();
        let (mut expired, mut expiring) = (0, 0);
        for certificate in &certificates {
            let left = certificate.until.since(now);
            if certificate.has_expired(now) {
                expired += 1;
                error!(%certificate, "a certificate has expired");
            } else if left < self.warning.max(self.error) {
                expiring += 1;
                let days = left.as_secs() / 86_400;
                if left < self.error {
                    error!(%certificate, days, "a certificate expires soon");
                } else {
                    warn!(%certificate, days, "a certificate expires soon");
                }
            }
        }
        gauge!("certificates_expired", "operation" => "ServerTls").set(f64::from(expired));
        gauge!("certificates_expiring", "operation" => "ServerTls").set(f64::from(expiring));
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
