//! The client side of TLS.

use std::{fmt, io, pin::Pin, sync::Arc};

use arc_swap::ArcSwap;
use perdure_config::{
    Cause, Problem,
    static_config::{ClientTls, ServerTls},
};
use rustls::{ClientConfig, client::danger::ServerCertVerifier, pki_types::ServerName, sign::SingleCertAndKey};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::{
    Certificate, Renewed, Stream,
    material::Material,
    provider,
    trust::{NoVerifier, ServerVerifier},
};

/// A TLS client, configured by a `client` section of `global.tls`.
pub struct ClientSide {
    client: ClientTls,
    /// The section whose certificate is presented to servers that request one.
    own_certificate: ServerTls,
    policy: ArcSwap<ClientPolicy>,
}

struct ClientPolicy {
    connector: TlsConnector,
    /// Overrides the server name taken from the address.
    name: Option<ServerName<'static>>,
    certificates: Vec<Certificate>,
    fingerprint: u64,
}

impl ClientSide {
    /// Builds the client, which presents the certificate of `own_certificate`; `None` if TLS is off.
    ///
    /// # Errors
    ///
    /// A certificate, key or CA is unusable.
    pub fn new(client: &ClientTls, own_certificate: &ServerTls) -> Result<Option<Self>, Problem> {
        if !client.is_on() {
            return Ok(None);
        }
        let policy = ArcSwap::from_pointee(ClientPolicy::read(client, own_certificate)?);
        Ok(Some(Self { client: client.clone(), own_certificate: own_certificate.clone(), policy }))
    }

    /// Reloads the files, including the CAs.
    ///
    /// # Errors
    ///
    /// A file is unusable. The previous configuration stays in effect.
    pub fn renew(&self) -> Result<Renewed, Problem> {
        let policy = ClientPolicy::read(&self.client, &self.own_certificate)?;
        if policy.fingerprint == self.policy.load().fingerprint {
            return Ok(Renewed::Unchanged);
        }
        self.policy.store(Arc::new(policy));
        Ok(Renewed::Changed)
    }

    /// The client's certificate and the CAs that verify servers.
    pub fn certificates(&self) -> Vec<Certificate> {
        self.policy.load().certificates.clone()
    }

    /// Performs the handshake over `io`, which is connected to `address` (`host:port`).
    ///
    /// # Errors
    ///
    /// The server fails verification, rejects this client or closes the connection.
    pub async fn connect(&self, address: &str, io: TcpStream) -> io::Result<Stream> {
        let policy = self.policy.load_full();
        let name = match &policy.name {
            Some(name) => name.clone(),
            None => name(host(address)).map_err(io::Error::other)?,
        };
        let io = policy.connector.connect(name, io).await?;
        Ok(Stream::Tls(Box::new(io.into())))
    }

    /// The certificates in effect now, for an HTTP client that negotiates its own protocol and checks the host of each URL.
    pub fn for_http(&self) -> ClientConfig {
        let mut config = ClientConfig::clone(self.policy.load().connector.config());
        config.alpn_protocols.clear();
        config
    }
}

impl fmt::Debug for ClientSide {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ClientSide({})", self.client.origin.path)
    }
}

impl ClientPolicy {
    fn read(client: &ClientTls, own_certificate: &ServerTls) -> Result<Self, Problem> {
        let mut material = Material::default();
        let identity = material.identity(own_certificate)?;
        let authorities = material.server_authorities(client)?;
        let wrong = |why: String| Problem { at: client.origin.at, cause: Cause::Contradiction(why) };
        let unusable = |why: String| wrong(format!("{} cannot be used: {why}", client.origin.path));
        let verifier: Arc<dyn ServerCertVerifier> = if *client.disable_host_verification {
            Arc::new(NoVerifier(provider()))
        } else if authorities.is_empty() {
            Arc::new(ServerVerifier::of_system().map_err(unusable)?)
        } else {
            Arc::new(ServerVerifier::new(authorities, !client.server_name.is_empty()).map_err(unusable)?)
        };
        let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
        let builder = builder.map_err(|error| unusable(error.to_string()))?;
        let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
        let mut config = match identity {
            Some(identity) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity))),
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols = vec![b"h2".to_vec()];
        let given = client.server_name.as_str();
        let name = (!given.is_empty()).then(|| name(given)).transpose();
        let name = name.map_err(|error| wrong(format!("{} {error}", client.origin.key("serverName"))))?;
        let (fingerprint, certificates) = (material.fingerprint(), material.certificates);
        Ok(Self { connector: TlsConnector::from(Arc::new(config)), name, certificates, fingerprint })
    }
}

/// A connection attempt in progress.
pub type Dialing = Pin<Box<dyn Future<Output = io::Result<Stream>> + Send>>;

/// A function that makes a new [`dial`] on each call, for clients that reconnect.
pub fn dialer(address: String, tls: Option<Arc<ClientSide>>) -> impl Fn() -> Dialing + Send {
    move || {
        let (address, tls) = (address.clone(), tls.clone());
        Box::pin(async move { dial(&address, tls.as_deref()).await })
    }
}

/// Connects to `address` (`host:port`), with TLS if `tls` is set.
///
/// # Errors
///
/// The connection or the handshake fails.
pub async fn dial(address: &str, tls: Option<&ClientSide>) -> io::Result<Stream> {
    let io = TcpStream::connect(address).await?;
    io.set_nodelay(true)?;
    match tls {
        Some(tls) => tls.connect(address, io).await,
        None => Ok(Stream::Plain(io)),
    }
}

fn host(address: &str) -> &str {
    let host = address.rsplit_once(':').map_or(address, |(host, _port)| host);
    host.trim_matches(['[', ']'])
}

/// Parses a server name: a host name or an IP address.
pub(crate) fn name(text: &str) -> Result<ServerName<'static>, String> {
    ServerName::try_from(text.to_owned())
        .map_err(|_| format!("takes the name of a host or an IP address, not {text:?}"))
}
