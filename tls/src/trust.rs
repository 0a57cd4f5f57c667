//! Certificate verifiers. They accept a certificate that a trusted CA signed, or that is itself trusted.

use std::{collections::HashSet, sync::Arc};

use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_name,
    },
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::{
        ParsedCertificate, WebPkiClientVerifier,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
};

use crate::{
    certificate::is_named_by_common_name,
    chain::{Chains, KeyUsage},
    masked::readable,
    provider,
};

/// Implements the methods that check handshake signatures by delegating to a field. They are the same in rustls's
/// client and server traits.
macro_rules! verify_signatures_with {
    ($($field:ident).+) => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            peer: &CertificateDer<'_>,
            signed: &rustls::DigitallySignedStruct,
        ) -> Result<rustls::client::danger::HandshakeSignatureValid, Error> {
            self.$($field).+.verify_tls12_signature(message, &crate::masked::readable(peer), signed)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            peer: &CertificateDer<'_>,
            signed: &rustls::DigitallySignedStruct,
        ) -> Result<rustls::client::danger::HandshakeSignatureValid, Error> {
            self.$($field).+.verify_tls13_signature(message, &crate::masked::readable(peer), signed)
        }

        fn supported_verify_schemes(&self) -> Vec<rustls::SignatureScheme> {
            self.$($field).+.supported_verify_schemes()
        }
    };
}
pub(crate) use verify_signatures_with;

/// The text by which `rustls` reports a CA certificate used as a leaf. It has no error variant for this.
const MARKED_AS_AUTHORITY: &str = "CaUsedAsEndEntity";

/// A client configuration that trusts the system's CAs and presents no certificate.
///
/// # Errors
///
/// The system has no certificates that can be read.
pub fn by_system() -> Result<ClientConfig, String> {
    let servers = ServerVerifier::of_system()?;
    let config = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let config = config.map_err(|error| error.to_string())?;
    // As strict as the default verifier, except for the case in `is_trusted_itself`.
    Ok(config.dangerous().with_custom_certificate_verifier(Arc::new(servers)).with_no_client_auth())
}

/// True if a certificate was rejected only for being marked as a CA, and is itself trusted. OpenSSL and Go accept
/// these, and `openssl req -x509` creates them. Its dates are already checked at this point, but its name is not.
fn is_trusted_itself(error: &Error, certificate: &CertificateDer<'_>, trusted: &Trusted) -> bool {
    matches!(error, Error::InvalidCertificate(CertificateError::Other(why)) if why.to_string() == MARKED_AS_AUTHORITY)
        && trusted.contains(certificate)
}

/// Whether a server is rejected for its name, which is checked after everything else has passed.
pub(crate) fn is_wrong_name(error: &Error) -> bool {
    use CertificateError::{NotValidForName, NotValidForNameContext};
    matches!(error, Error::InvalidCertificate(NotValidForName | NotValidForNameContext { .. }))
}

/// Checks that one of a leaf's subject alternative names is `name`.
pub(crate) fn verify_name(leaf: &CertificateDer<'_>, name: &ServerName<'_>) -> Result<(), Error> {
    verify_server_name(&ParsedCertificate::try_from(&*readable(leaf))?, name)
}

type Trusted = HashSet<CertificateDer<'static>>;

fn roots(certificates: &[CertificateDer<'static>]) -> Arc<RootCertStore> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates.iter().cloned());
    Arc::new(roots)
}

/// Verifies server certificates.
#[derive(Debug)]
pub(crate) struct ServerVerifier {
    pub(crate) usual: Arc<WebPkiServerVerifier>,
    trusted: Trusted,
    /// Empty for the system's CAs, whose certificates all meet the rules of rustls.
    chains: Chains,
    by_common_name: bool,
}

impl ServerVerifier {
    /// Trusts servers signed by these CAs.
    ///
    /// With `by_common_name`, a certificate without subject alternative names is valid for its common name. That is for
    /// a name that the operator has written down, never for one taken from an address.
    pub(crate) fn new(authorities: Vec<CertificateDer<'static>>, by_common_name: bool) -> Result<Self, String> {
        let chains = Chains::new(&authorities);
        Ok(Self { chains, by_common_name, ..Self::strict(authorities)? })
    }

    fn strict(authorities: Vec<CertificateDer<'static>>) -> Result<Self, String> {
        let usual = WebPkiServerVerifier::builder_with_provider(roots(&authorities), provider()).build();
        Ok(Self {
            usual: usual.map_err(|error| error.to_string())?,
            trusted: authorities.into_iter().collect(),
            chains: Chains::default(),
            by_common_name: false,
        })
    }

    /// Trusts servers signed by the system's CAs.
    pub(crate) fn of_system() -> Result<Self, String> {
        let found = rustls_native_certs::load_native_certs();
        Self::strict(found.certs).map_err(|error| {
            format!("{error}{}", found.errors.iter().map(|why| format!("; {why}")).collect::<String>())
        })
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        server: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self.usual.verify_server_cert(server, others, name, ocsp, now) {
            Ok(verified) => return Ok(verified),
            Err(error) if is_wrong_name(&error) || is_trusted_itself(&error, server, &self.trusted) => {}
            Err(error) => self.chains.revalidate(error, (server, others), KeyUsage::Server, now)?,
        }
        let by_common_name = || {
            self.by_common_name
                && is_named_by_common_name(server, name)
                && self.chains.verify((server, others), KeyUsage::ServerByCommonName, now).is_ok()
        };
        match verify_name(server, name) {
            Err(error) if !by_common_name() => Err(error),
            Err(_) | Ok(()) => Ok(ServerCertVerified::assertion()),
        }
    }

    verify_signatures_with!(usual);
}

/// Accepts any server certificate, for `disableHostVerification`.
#[derive(Debug)]
pub(crate) struct NoVerifier(pub(crate) Arc<rustls::crypto::CryptoProvider>);

impl ServerCertVerifier for NoVerifier {
    fn verify_server_cert(
        &self,
        _server: &CertificateDer<'_>,
        _others: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _server: &CertificateDer<'_>,
        _signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _message: &[u8],
        _server: &CertificateDer<'_>,
        _signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}

/// Verifies client certificates, and requires one from every client.
#[derive(Debug)]
pub(crate) struct ClientVerifier {
    usual: Arc<dyn ClientCertVerifier>,
    trusted: Trusted,
    chains: Chains,
}

impl ClientVerifier {
    /// Trusts clients signed by these CAs.
    pub(crate) fn new(authorities: Vec<CertificateDer<'static>>) -> Result<Self, String> {
        let usual = WebPkiClientVerifier::builder_with_provider(roots(&authorities), provider()).build();
        let (usual, chains) = (usual.map_err(|error| error.to_string())?, Chains::new(&authorities));
        Ok(Self { usual, trusted: authorities.into_iter().collect(), chains })
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.usual.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        client: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        match self.usual.verify_client_cert(client, others, now) {
            Ok(verified) => return Ok(verified),
            Err(error) if is_trusted_itself(&error, client, &self.trusted) => {}
            Err(error) => self.chains.revalidate(error, (client, others), KeyUsage::Client, now)?,
        }
        Ok(ClientCertVerified::assertion())
    }

    verify_signatures_with!(usual);
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::time::Duration;

    use rustls::pki_types::pem::PemObject;

    use super::*;

    /// Made by `openssl req -x509` for `hooks.example`, valid from 2026 to 2126.
    const SELF_SIGNED: &str = "\
-----BEGIN CERTIFICATE-----
MIIBrDCCAVKgAwIBAgIUSERWi/bNLYn/AxHoWrDJEI9hjZkwCgYIKoZIzj0EAwIw
GDEWMBQGA1UEAwwNaG9va3MuZXhhbXBsZTAgFw0yNjEyMTkxODA5NDRaGA8yMTI2
MTEyNTE4MDk0NFowGDEWMBQGA1UEAwwNaG9va3MuZXhhbXBsZTBZMBMGByqGSM49
AgEGCCqGSM49AwEHA0IABFtqKonGQtdcwEVIEza8Zl3SfVWpBmR+HVTj9j1IZIV5
EGOaCkhgOnvRC/MyAmhRbTiye0yN8XU+oBpgcD5QpFyjeDB2MB0GA1UdDgQWBBRS
hadekjw9XTj931+mpmq+vT9gTjAfBgNVHSMEGDAWgBRShadekjw9XTj931+mpmq+
vT9gTjAPBgNVHRMBAf8EBTADAQH/MCMGA1UdEQQcMBqCDWhvb2tzLmV4YW1wbGWC
CWxvY2FsaG9zdDAKBggqhkjOPQQDAgNIADBFAiEAjowzwLW2sffgxwg2/panv7aI
CAu02Ih202mDtL3AEckCIDFcll2a2KG37HWLkLUuZO3f9mvdBhSB3HDmJSPv4TDo
-----END CERTIFICATE-----
";

    /// An unrelated CA.
    const OTHER: &str = "\
-----BEGIN CERTIFICATE-----
MIIBdjCCAR2gAwIBAgIUSFT3CbkrNSVfb1Rx8a5GIBpzJrowCgYIKoZIzj0EAwIw
EDEOMAwGA1UEAwwFb3RoZXIwIBcNMjYxMjE5MTgwOTQ5WhgPMjEyNjExMjUxODA5
NDlaMBAxDjAMBgNVBAMMBW90aGVyMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAE
IV8mbynhbpzQDIv+mcXM9xVUrSFW8yafO9JDYnoQ7NbqU044gVA4POsiNtJ+Qgl9
QUKwC3LRJ13RgcRfcLE8EaNTMFEwHQYDVR0OBBYEFFW8/8a1XLCd2YnU2QOwapMp
wGInMB8GA1UdIwQYMBaAFFW8/8a1XLCd2YnU2QOwapMpwGInMA8GA1UdEwEB/wQF
MAMBAf8wCgYIKoZIzj0EAwIDRwAwRAIgWMDkOelqij3OPF1Oq1WJ4+qX5niYyr1L
eiLabxUKjwgCIH6ArGdYoP6y1hEZ3XJQry9IqrC4Z5QUzo0dObKIGvte
-----END CERTIFICATE-----
";

    /// The approximate start of a year.
    fn year(year: u64) -> UnixTime {
        UnixTime::since_unix_epoch(Duration::from_secs((year - 1970) * 31_557_600))
    }

    fn shows(trusted: &str, name: &str, now: UnixTime) -> Result<(), Error> {
        let read = |pem: &str| CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
        let verifier = ServerVerifier::new(vec![read(trusted)], false).unwrap();
        let name = ServerName::try_from(name).unwrap();
        verifier.verify_server_cert(&read(SELF_SIGNED), &[], &name, &[], now).map(drop)
    }

    #[test]
    fn a_certificate_that_is_itself_trusted_may_be_marked_as_an_authority() {
        assert_eq!(shows(SELF_SIGNED, "hooks.example", year(2030)), Ok(()));
        let refused = |trusted, name, now| match shows(trusted, name, now) {
            Err(Error::InvalidCertificate(why)) => why,
            other => panic!("{other:?}"),
        };
        let unknown = refused(OTHER, "hooks.example", year(2030));
        assert_eq!(unknown, CertificateError::UnknownIssuer);
        let name = refused(SELF_SIGNED, "elsewhere.example", year(2030));
        assert!(matches!(name, CertificateError::NotValidForNameContext { .. }), "{name:?}");
        let late = refused(SELF_SIGNED, "hooks.example", year(2130));
        assert!(matches!(late, CertificateError::ExpiredContext { .. }), "{late:?}");
    }
}
