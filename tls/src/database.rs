//! TLS for database hosts, which are connected to by address.

use std::{fmt, sync::Arc};

use rustls::{
    ClientConfig, Error,
    client::danger::{ServerCertVerified, ServerCertVerifier},
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject},
};

use crate::{
    client::name,
    provider,
    trust::{NoVerifier, ServerVerifier, is_wrong_name, verify_signatures_with},
};

/// TLS options for a database client. Certificates and keys are PEM text.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct DatabaseTls {
    /// The CAs that verify the hosts. If unset, the system's CAs are used with `verify_host`, and any certificate is
    /// accepted without it.
    pub authorities: Option<Vec<u8>>,
    /// The client certificate and its key.
    pub identity: Option<(Vec<u8>, Vec<u8>)>,
    /// Whether a certificate must name its host: the address that is connected to, or `server_name`.
    pub verify_host: bool,
    /// The name that every host's certificate has.
    pub server_name: Option<String>,
}

// Options are logged; keys are not.
impl fmt::Debug for DatabaseTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DatabaseTls")
            .field("verify_host", &self.verify_host)
            .field("server_name", &self.server_name)
            .finish_non_exhaustive()
    }
}

impl DatabaseTls {
    /// The configuration of its connections.
    ///
    /// # Errors
    ///
    /// A certificate, a key or a name cannot be used; the text says which.
    pub fn config(&self) -> Result<Arc<ClientConfig>, String> {
        let verifier: Arc<dyn ServerCertVerifier> = match &self.authorities {
            None if !self.verify_host => Arc::new(NoVerifier(provider())),
            authorities => {
                let given = self.server_name.as_deref().filter(|given| !given.is_empty());
                let servers = match authorities {
                    Some(text) => ServerVerifier::new(certificates(text, "the authorities")?, given.is_some())?,
                    None => ServerVerifier::of_system()?,
                };
                let named = given.map(name).transpose().map_err(|error| format!("the server's name {error}"))?;
                Arc::new(DatabaseVerifier { servers, named, verify: self.verify_host })
            }
        };
        let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
        let builder = builder.map_err(|error| error.to_string())?;
        let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
        let Some((certificate, key)) = &self.identity else { return Ok(Arc::new(builder.with_no_client_auth())) };
        let chain = certificates(certificate, "the certificate")?;
        let key = PrivateKeyDer::from_pem_slice(key).map_err(|error| format!("the key cannot be read: {error}"))?;
        let config = builder.with_client_auth_cert(chain, key);
        config.map(Arc::new).map_err(|error| format!("certificate and key cannot be used: {error}"))
    }
}

fn certificates(text: &[u8], what: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text).collect();
    let found = found.map_err(|error| format!("{what} cannot be read: {error}"))?;
    if found.is_empty() { Err(format!("{what} cannot be read: there is no certificate")) } else { Ok(found) }
}

/// Verifies the certificates of database hosts.
#[derive(Debug)]
struct DatabaseVerifier {
    servers: ServerVerifier,
    named: Option<ServerName<'static>>,
    /// Whether the host name is verified.
    verify: bool,
}

impl ServerCertVerifier for DatabaseVerifier {
    fn verify_server_cert(
        &self,
        server: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        address: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let name = self.named.as_ref().unwrap_or(address);
        match self.servers.verify_server_cert(server, others, name, ocsp, now) {
            Err(error) if is_wrong_name(&error) && !self.verify => Ok(ServerCertVerified::assertion()),
            usual => usual,
        }
    }

    verify_signatures_with!(servers.usual);
}
