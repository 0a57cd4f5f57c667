//! The server side of TLS.

use std::{collections::BTreeMap, fmt, io, sync::Arc, time::Duration};

use arc_swap::ArcSwap;
use perdure_config::{
    Problem,
    static_config::{GroupTls, ServerTls},
};
use rustls::{ServerConfig, server::Acceptor, sign::SingleCertAndKey};
use tokio::{net::TcpStream, time::timeout};
use tokio_rustls::LazyConfigAcceptor;

use crate::{Certificate, Renewed, Stream, material::Material, messages::reason, provider, trust::ClientVerifier};

/// How long a client may take for its part of a handshake.
const HANDSHAKE_MAX: Duration = Duration::from_secs(10);

/// First byte of a TLS connection. HTTP/2 without TLS begins with a letter.
const HANDSHAKE_RECORD: u8 = 0x16;

/// The protocols that a listener offers through ALPN.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Speaks {
    /// gRPC: HTTP/2 alone.
    Grpc,
    /// HTTP/2 or HTTP/1.1, as the client likes.
    Http,
    /// HTTP/1.1 alone.
    Http1,
}

/// A listener's TLS, configured by `server`, `hostOverrides` and `allowPlaintext` in a section of `global.tls`.
pub struct ServerSide {
    group: GroupTls,
    policy: ArcSwap<ServerPolicy>,
}

struct ServerPolicy {
    /// Plaintext connections are also accepted.
    plain_too: bool,
    usual: Arc<ServerConfig>,
    /// Overrides by SNI host name, in lower case.
    by_name: BTreeMap<String, Arc<ServerConfig>>,
    certificates: Vec<Certificate>,
    fingerprint: u64,
}

/// An accepted connection.
#[derive(Debug)]
pub struct Secured {
    /// The connection.
    pub io: Stream,
    /// The client's verified certificate.
    pub certificate: Option<Certificate>,
}

/// Why a connection was rejected.
#[derive(Debug)]
pub struct Refusal {
    /// The reason, for the operator.
    pub reason: String,
    /// The client's SNI host name, if the handshake got that far.
    pub name: Option<String>,
    /// Whether the client sent any data. Health probes connect and send none.
    pub has_sent_data: bool,
}

impl ServerSide {
    /// Builds the listener's TLS from a configuration section; `None` if TLS is off.
    ///
    /// # Errors
    ///
    /// A certificate, key or CA is unusable.
    pub fn new(group: &GroupTls) -> Result<Option<Self>, Problem> {
        let Some(policy) = ServerPolicy::read(group)? else { return Ok(None) };
        Ok(Some(Self { group: group.clone(), policy: ArcSwap::from_pointee(policy) }))
    }

    /// Reloads the files. Earlier sessions cannot be resumed, so removing a CA takes full effect.
    ///
    /// # Errors
    ///
    /// A file is unusable. The previous configuration stays in effect.
    pub fn renew(&self) -> Result<Renewed, Problem> {
        let Some(policy) = ServerPolicy::read(&self.group)? else { return Ok(Renewed::Unchanged) };
        if policy.fingerprint == self.policy.load().fingerprint {
            return Ok(Renewed::Unchanged);
        }
        self.policy.store(Arc::new(policy));
        Ok(Renewed::Changed)
    }

    /// The server's certificates and the CAs that verify clients.
    pub fn certificates(&self) -> Vec<Certificate> {
        self.policy.load().certificates.clone()
    }

    /// Performs the handshake with a connected client.
    ///
    /// # Errors
    ///
    /// The client is rejected, or the handshake times out.
    pub async fn accept(&self, io: TcpStream) -> Result<Secured, Refusal> {
        self.accept_as(io, Speaks::Grpc).await
    }

    /// Like [`ServerSide::accept`], offering the protocols in `speaks`.
    ///
    /// # Errors
    ///
    /// As for [`ServerSide::accept`].
    pub async fn accept_as(&self, io: TcpStream, speaks: Speaks) -> Result<Secured, Refusal> {
        let mut name = None;
        let mut has_sent_data = false;
        let policy = self.policy.load_full();
        let handshake = Box::pin(policy.handshake((io, speaks), &mut name, &mut has_sent_data));
        let reason = match timeout(HANDSHAKE_MAX, handshake).await {
            Ok(Ok(secured)) => return Ok(secured),
            Ok(Err(error)) => reason(&error),
            Err(_elapsed) => format!("it did not finish its handshake within {} s", HANDSHAKE_MAX.as_secs()),
        };
        Err(Refusal { reason, name, has_sent_data })
    }
}

impl fmt::Debug for ServerSide {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ServerSide({})", self.group.origin.path)
    }
}

impl ServerPolicy {
    fn read(group: &GroupTls) -> Result<Option<Self>, Problem> {
        let mut material = Material::default();
        let Some(usual) = config(&group.server, &mut material)? else { return Ok(None) };
        let mut by_name = BTreeMap::new();
        for (name, server) in &group.host_overrides {
            // An override without a certificate falls back to the default.
            if let Some(config) = config(server, &mut material)? {
                by_name.insert(name.to_lowercase(), config);
            }
        }
        let fingerprint = material.fingerprint();
        let certificates = material.certificates;
        Ok(Some(Self { plain_too: *group.allow_plaintext, usual, by_name, certificates, fingerprint }))
    }

    async fn handshake(
        &self,
        (io, speaks): (TcpStream, Speaks),
        name: &mut Option<String>,
        has_sent_data: &mut bool,
    ) -> io::Result<Secured> {
        let mut first = [0];
        if io.peek(&mut first).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        *has_sent_data = true;
        if self.plain_too && first != [HANDSHAKE_RECORD] {
            return Ok(Secured { io: Stream::Plain(io), certificate: None });
        }
        let hello = LazyConfigAcceptor::new(Acceptor::default(), io).await?;
        *name = hello.client_hello().server_name().map(str::to_lowercase);
        let config = name.as_ref().and_then(|name| self.by_name.get(name)).unwrap_or(&self.usual);
        let io = hello.into_stream(speaks.within(config)).await?;
        let own_certificate = io.get_ref().1.peer_certificates().and_then(|chain| chain.first());
        let certificate = own_certificate.and_then(Certificate::read);
        Ok(Secured { io: Stream::Tls(Box::new(io.into())), certificate })
    }
}

/// Builds the rustls configuration; `None` without a certificate.
fn config(server: &ServerTls, material: &mut Material) -> Result<Option<Arc<ServerConfig>>, Problem> {
    let Some(identity) = material.identity(server)? else { return Ok(None) };
    let authorities = material.client_authorities(server)?;
    let unusable = |why: String| Problem {
        at: server.origin.at,
        cause: perdure_config::Cause::Contradiction(format!("{} cannot be used: {why}", server.origin.path)),
    };
    let builder = ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let builder = builder.map_err(|error| unusable(error.to_string()))?;
    let builder = if *server.require_client_auth {
        builder.with_client_cert_verifier(Arc::new(ClientVerifier::new(authorities).map_err(unusable)?))
    } else {
        builder.with_no_client_auth()
    };
    let mut config = builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(identity)));
    config.alpn_protocols = Speaks::Grpc.protocols();
    Ok(Some(Arc::new(config)))
}

impl Speaks {
    fn protocols(self) -> Vec<Vec<u8>> {
        let names: &[&str] = match self {
            Self::Grpc => &["h2"],
            Self::Http => &["h2", "http/1.1"],
            Self::Http1 => &["http/1.1"],
        };
        names.iter().map(|name| name.as_bytes().to_vec()).collect()
    }

    /// Derives a configuration with these protocols from the gRPC one. Everything else is shared.
    fn within(self, config: &Arc<ServerConfig>) -> Arc<ServerConfig> {
        match self {
            Self::Grpc => Arc::clone(config),
            Self::Http | Self::Http1 => {
                let mut config = (**config).clone();
                config.alpn_protocols = self.protocols();
                Arc::new(config)
            }
        }
    }
}
