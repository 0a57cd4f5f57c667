//! Generates a CA and issues certificates.

use std::{net::IpAddr, time::Duration};

use perdure_kernel::Timestamp;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, SanType,
};

/// How far certificates are backdated, to allow for clock skew.
const HEADSTART: Duration = Duration::from_secs(3600);

/// A certificate authority (CA).
pub struct Authority {
    certificate: String,
    issuer: Issuer<'static, KeyPair>,
}

/// A certificate and its key, as PEM text.
pub struct Issued {
    /// The certificate.
    pub certificate: String,
    /// The private key.
    pub key: String,
}

/// What a certificate is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// A node: it listens, and it connects to others.
    Node,
    /// A client.
    Client,
}

/// Why a certificate could not be made.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the certificate cannot be made: {0}")]
pub struct IssueError(String);

impl From<rcgen::Error> for IssueError {
    fn from(error: rcgen::Error) -> Self {
        Self(error.to_string())
    }
}

impl Authority {
    /// Generates a CA with this name.
    ///
    /// # Errors
    ///
    /// The name is not valid in a certificate.
    pub fn new(name: &str, now: Timestamp, valid: Duration) -> Result<Self, IssueError> {
        let mut params = params(name, now, valid)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        let certificate = params.self_signed(&key)?.pem();
        Ok(Self { certificate, issuer: Issuer::new(params, key) })
    }

    /// Loads a CA from its certificate and key.
    ///
    /// # Errors
    ///
    /// The certificate or key cannot be parsed.
    pub fn read(issued: &Issued) -> Result<Self, IssueError> {
        let key = KeyPair::from_pem(&issued.key)?;
        let issuer = Issuer::from_ca_cert_pem(&issued.certificate, key)?;
        Ok(Self { certificate: issued.certificate.clone(), issuer })
    }

    /// Its certificate and key.
    pub fn issued(&self) -> Issued {
        Issued { certificate: self.certificate.clone(), key: self.issuer.key().serialize_pem() }
    }

    /// Signs a certificate for `name` and the hosts or addresses in `names`.
    ///
    /// # Errors
    ///
    /// A name is not valid in a certificate.
    pub fn sign(
        &self,
        name: &str,
        names: &[String],
        purpose: Purpose,
        now: Timestamp,
        valid: Duration,
    ) -> Result<Issued, IssueError> {
        let mut params = params(name, now, valid)?;
        for name in names {
            params.subject_alt_names.push(match name.parse::<IpAddr>() {
                Ok(address) => SanType::IpAddress(address),
                Err(_) => SanType::DnsName(name.as_str().try_into()?),
            });
        }
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = match purpose {
            Purpose::Node => vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth],
            Purpose::Client => vec![ExtendedKeyUsagePurpose::ClientAuth],
        };
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        Ok(Issued { certificate: params.signed_by(&key, &self.issuer)?.pem(), key: key.serialize_pem() })
    }
}

fn params(name: &str, now: Timestamp, valid: Duration) -> Result<CertificateParams, IssueError> {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    let since = |after: Duration| std::time::UNIX_EPOCH + after;
    let now = Duration::from_nanos(u64::try_from(now.as_nanos()).unwrap_or(0));
    params.not_before = since(now.saturating_sub(HEADSTART)).into();
    params.not_after = since(now + valid).into();
    Ok(params)
}
