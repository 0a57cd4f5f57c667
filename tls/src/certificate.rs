//! Parsed X.509 certificates.

use std::{fmt, net::IpAddr};

use perdure_kernel::Timestamp;
use rustls::pki_types::{CertificateDer, ServerName, pem::PemObject};
use x509_parser::{
    extensions::GeneralName,
    prelude::{FromDer, X509Certificate},
};

/// The parsed fields of a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// The subject, such as `CN=worker, O=Example`.
    pub subject: String,
    /// The common name in it; empty without one.
    pub common_name: String,
    /// The issuer.
    pub issuer: String,
    /// Subject alternative names: hosts, IP addresses and URIs.
    pub names: Vec<String>,
    /// When it begins to be valid.
    pub from: Timestamp,
    /// When it expires.
    pub until: Timestamp,
    /// Whether it is marked as a CA.
    pub is_authority: bool,
    /// The X.509 version, normally 3.
    pub version: u32,
    /// The certificate itself.
    pub der: CertificateDer<'static>,
}

impl Certificate {
    /// Parses a DER certificate; `None` if it is invalid.
    pub fn read(der: &CertificateDer<'_>) -> Option<Self> {
        let (_, parsed) = X509Certificate::from_der(der).ok()?;
        let time = |seconds: i64| Timestamp::from_nanos(seconds.saturating_mul(1_000_000_000));
        let names = parsed.subject_alternative_name().ok().flatten();
        let names = names.iter().flat_map(|names| &names.value.general_names).filter_map(name).collect();
        let common_name = parsed.subject().iter_common_name().next().and_then(|name| name.as_str().ok());
        Some(Self {
            subject: parsed.subject().to_string(),
            common_name: common_name.unwrap_or_default().to_owned(),
            issuer: parsed.issuer().to_string(),
            names,
            from: time(parsed.validity().not_before.timestamp()),
            until: time(parsed.validity().not_after.timestamp()),
            is_authority: parsed.is_ca(),
            version: parsed.version().0 + 1,
            der: der.clone().into_owned(),
        })
    }

    /// Reads the first one of a PEM text.
    pub fn read_pem(text: &str) -> Option<Self> {
        Self::read(&CertificateDer::from_pem_slice(text.as_bytes()).ok()?)
    }

    /// Whether it has expired.
    pub fn has_expired(&self, now: Timestamp) -> bool {
        now > self.until
    }
}

/// A short description for logs.
impl fmt::Display for Certificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.subject.is_empty() { "a certificate without a subject" } else { &self.subject })?;
        if !self.names.is_empty() {
            write!(f, " for {}", self.names.join(", "))?;
        }
        Ok(())
    }
}

/// Whether a certificate has no subject alternative names, and `name` as its only common name. There are no wildcards.
pub(crate) fn is_named_by_common_name(der: &CertificateDer<'_>, name: &ServerName<'_>) -> bool {
    let Ok((_, parsed)) = X509Certificate::from_der(der) else { return false };
    let common_names: Vec<_> = parsed.subject().iter_common_name().map(|name| name.as_str().ok()).collect();
    matches!(parsed.subject_alternative_name(), Ok(None))
        && matches!(common_names[..], [Some(only)] if only.eq_ignore_ascii_case(&name.to_str()))
}

fn name(name: &GeneralName<'_>) -> Option<String> {
    match name {
        GeneralName::DNSName(name) | GeneralName::URI(name) | GeneralName::RFC822Name(name) => Some((*name).to_owned()),
        GeneralName::IPAddress(bytes) => match **bytes {
            [a, b, c, d] => Some(IpAddr::from([a, b, c, d]).to_string()),
            _ => <[u8; 16]>::try_from(*bytes).ok().map(|bytes| IpAddr::from(bytes).to_string()),
        },
        _ => None,
    }
}
