//! Builds the driver's session from options, and classifies connection errors.

use std::{
    collections::{BTreeMap, HashSet},
    net::SocketAddr,
    num::NonZeroUsize,
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use scylla::{
    authentication::{AuthError, AuthenticatorProvider, AuthenticatorSession, PlainTextAuthenticator},
    client::{PoolSize, execution_profile::ExecutionProfile, session::Session, session_builder::SessionBuilder},
    cluster::{NodeAddr, metadata::Peer},
    errors::{NewSessionError, TranslationError},
    policies::{
        address_translator::{AddressTranslator, UntranslatedPeer},
        host_filter::HostFilter,
        load_balancing::DefaultPolicy,
        timestamp_generator::MonotonicTimestampGenerator,
    },
};
use tokio::{net::lookup_host, time::timeout};

use crate::{CassandraOpenError, CassandraOptions, options::Credentials};

/// The cluster's connect timeout as a multiple of one host's, since several hosts may be tried.
const HOSTS_TRIED: u32 = 3;

/// Connects to the cluster.
pub(crate) async fn connect(options: &CassandraOptions) -> Result<Session, CassandraOpenError> {
    let server = options.server();
    let away = |reason: String| CassandraOpenError::Away { server: server.clone(), reason };
    let mut policy = DefaultPolicy::builder().token_aware(true);
    if let Some(datacenter) = &options.datacenter {
        policy = policy.prefer_datacenter(datacenter.clone());
    }
    let profile = ExecutionProfile::builder()
        .request_timeout(Some(options.read_timeout))
        .consistency(options.consistency.of_driver())
        .serial_consistency(Some(options.agreement.of_writes()))
        .load_balancing_policy(policy.build())
        .build();
    let connections = usize::try_from(options.connections).ok().and_then(NonZeroUsize::new);
    let mut builder = SessionBuilder::new()
        .known_nodes(&options.hosts)
        .default_execution_profile_handle(profile.into_handle())
        .connection_timeout(options.connect_timeout)
        .metadata_request_serverside_timeout(options.read_timeout)
        .metadata_request_clientside_timeout(options.read_timeout)
        .pool_size(PoolSize::PerHost(connections.unwrap_or(NonZeroUsize::MIN)))
        .keyspaces_to_fetch([&options.keyspace])
        .timestamp_generator(Arc::new(MonotonicTimestampGenerator::new().without_warnings()))
        .host_filter(Arc::new(AllowedHosts::of(options).await.map_err(away)?));
    if let Some(credentials) = &options.credentials {
        builder = builder.authenticator_provider(Arc::new(Authenticator::of(credentials)));
    }
    if let Some(host) = &options.advertised_host {
        builder = builder.address_translator(Arc::new(Advertised(host.clone())));
    }
    if let Some(tls) = &options.tls {
        let config = tls.config().map_err(|reason| CassandraOpenError::Tls { reason })?;
        builder = builder.tls_context(Some(config));
    }
    let limit = options.connect_timeout.saturating_mul(HOSTS_TRIED).saturating_add(Duration::from_secs(1));
    let session = timeout(limit, builder.build()).await.map_err(|_| away(format!("no response within {limit:?}")))?;
    let session = session.map_err(|error| refusal(options, &error))?;
    check_datacenter(&session, options)?;
    Ok(session)
}

/// Classifies a session error. The driver nests a rejected password inside the host's error.
fn refusal(options: &CassandraOptions, error: &NewSessionError) -> CassandraOpenError {
    let (server, reason) = (options.server(), error.to_string());
    let user = || options.credentials.as_ref().map_or_else(|| "nobody".to_owned(), |known| known.user.clone());
    let is_about = |reason_text: &[&str]| reason_text.iter().any(|word| reason.contains(word));
    let is_about_user = is_about(&["Authentication", "authentication", "auth session", "AuthenticationError"]);
    let reason = cause(&reason);
    if is_about_user {
        return CassandraOpenError::Refused { server, user: user(), reason };
    }
    match error {
        NewSessionError::FailedToResolveAnyHostname(_) | NewSessionError::MetadataError(_) => {
            CassandraOpenError::Away { server, reason }
        }
        _ => CassandraOpenError::Failed { server, reason },
    }
}

/// Extracts the cause from the end of the driver's message. The text before it is only context.
pub(crate) fn cause(reason: &str) -> String {
    let ends = ["Last connection failed with: ", "Error message: "];
    let cause = ends.iter().filter_map(|before| Some(reason.rsplit_once(before)?.1)).min_by_key(|cause| cause.len());
    cause.filter(|cause| !cause.is_empty()).unwrap_or(reason).to_owned()
}

fn check_datacenter(session: &Session, options: &CassandraOptions) -> Result<(), CassandraOpenError> {
    let Some(datacenter) = &options.datacenter else { return Ok(()) };
    let found = datacenters(session);
    if found.contains_key(datacenter) {
        return Ok(());
    }
    let (server, found) = (options.server(), found.into_keys().collect::<Vec<_>>().join(", "));
    Err(CassandraOpenError::NoDatacenter { server, datacenter: datacenter.clone(), found })
}

/// The data centres of the cluster, and how many hosts each has.
pub(crate) fn datacenters(session: &Session) -> BTreeMap<String, usize> {
    let mut found = BTreeMap::new();
    for node in session.get_cluster_state().get_nodes_info() {
        if let Some(datacenter) = &node.datacenter {
            *found.entry(datacenter.clone()).or_default() += 1;
        }
    }
    found
}

/// A filter for the hosts to use.
struct AllowedHosts {
    datacenter: Option<String>,
    named: Option<HashSet<SocketAddr>>,
}

impl AllowedHosts {
    async fn of(options: &CassandraOptions) -> Result<Self, String> {
        let mut named = None;
        if options.named_hosts_only {
            let mut addresses = HashSet::new();
            for host in &options.hosts {
                addresses.extend(lookup_host(host).await.map_err(|error| format!("{host}: {error}"))?);
            }
            named = Some(addresses);
        }
        Ok(Self { datacenter: options.datacenter.clone(), named })
    }
}

impl HostFilter for AllowedHosts {
    fn accept(&self, peer: &Peer) -> bool {
        let is_near = self.datacenter.is_none() || peer.datacenter == self.datacenter;
        // An untranslatable address was configured explicitly or accepted earlier.
        let is_named = match (&self.named, peer.address) {
            (Some(named), NodeAddr::Translatable(address)) => named.contains(&address),
            (Some(_) | None, _) => true,
        };
        is_near && is_named
    }
}

/// Translates every advertised address to one host.
struct Advertised(String);

#[async_trait]
impl AddressTranslator for Advertised {
    async fn translate_address(&self, peer: &UntranslatedPeer) -> Result<SocketAddr, TranslationError> {
        let port = peer.untranslated_address().port();
        let found = lookup_host((self.0.as_str(), port)).await;
        let mut found = found.map_err(|error| TranslationError::IoError(Arc::new(error)))?;
        found.next().ok_or_else(|| TranslationError::NoRuleForAddress(peer.untranslated_address()))
    }
}

/// Sends the password only to allowed authenticators.
struct Authenticator {
    plain: PlainTextAuthenticator,
    allowed: Vec<String>,
}

impl Authenticator {
    fn of(credentials: &Credentials) -> Self {
        let Credentials { user, password, authenticators } = credentials.clone();
        Self { plain: PlainTextAuthenticator::new(user, password), allowed: authenticators }
    }
}

#[async_trait]
impl AuthenticatorProvider for Authenticator {
    async fn start_authentication_session(
        &self,
        name: &str,
    ) -> Result<(Option<Vec<u8>>, Box<dyn AuthenticatorSession>), AuthError> {
        if self.allowed.is_empty() || self.allowed.iter().any(|allowed| allowed == name) {
            return self.plain.start_authentication_session(name).await;
        }
        Err(format!("the server's authenticator {name} is not among allowedAuthenticators"))
    }
}
