//! Explains a failed handshake to the operator: which side must change, and how.

use std::{error::Error as _, io};

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};

/// Why a handshake failed.
pub fn reason(error: &io::Error) -> String {
    let Some(tls) = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) else {
        return match error.kind() {
            io::ErrorKind::UnexpectedEof => "the peer closed the connection".to_owned(),
            _ => error.source().map_or_else(|| error.to_string(), ToString::to_string),
        };
    };
    let words = match tls {
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => "the peer does not use TLS",
        Error::NoCertificatesPresented => "the peer presented no certificate, but one is required",
        Error::InvalidCertificate(why) => return format!("the peer's certificate {}", rejection(why)),
        Error::AlertReceived(alert) => match alert {
            AlertDescription::UnknownCA => "the peer does not trust the CA of the presented certificate",
            AlertDescription::CertificateRequired => "the peer requires a certificate, but none was presented",
            AlertDescription::BadCertificate
            | AlertDescription::UnsupportedCertificate
            | AlertDescription::CertificateUnknown => "the peer rejected the presented certificate",
            AlertDescription::CertificateExpired => "the peer reports that the presented certificate has expired",
            AlertDescription::UnrecognisedName => "the peer does not recognize the server name (SNI)",
            AlertDescription::ProtocolVersion | AlertDescription::HandshakeFailure => {
                "the two sides have no TLS version or cipher suite in common"
            }
            _ => return format!("the peer aborted the handshake: {alert:?}"),
        },
        Error::PeerIncompatible(why) => {
            return format!("the two sides have no TLS version or cipher suite in common ({why:?})");
        }
        Error::NoApplicationProtocol => "the peer does not speak HTTP/2",
        _ => return tls.to_string(),
    };
    words.to_owned()
}

/// Whether the peer of a failed handshake appears not to use TLS.
pub fn speaks_no_tls(error: &io::Error) -> bool {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) {
        Some(tls) => matches!(tls, Error::InvalidMessage(InvalidMessage::InvalidContentType)),
        None => matches!(error.kind(), io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset),
    }
}

/// Why a certificate is rejected, and the remedy. The certificate is the subject of the sentence.
pub(crate) fn rejection(why: &CertificateError) -> String {
    let words = match why {
        CertificateError::UnknownIssuer => {
            "is signed by a CA that is not trusted here; trust its root CA, and put any intermediate CAs after \
             it in its file"
        }
        CertificateError::BadSignature => {
            "has a signature that its CA did not make; a CA of the same name with another key may have issued it"
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => "has expired",
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => "is not valid yet",
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            "does not match the requested server name"
        }
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            "is not meant for this side of a connection (its extendedKeyUsage, or that of an intermediate CA); reissue \
             it with clientAuth for a client, serverAuth for a server, or both for a node"
        }
        CertificateError::UnsupportedSignatureAlgorithm
        | CertificateError::UnsupportedSignatureAlgorithmContext { .. } => {
            "is signed with an unsupported algorithm, such as SHA-1; reissue it with SHA-256"
        }
        CertificateError::Other(other) => match other.to_string().as_str() {
            "UnsupportedCertVersion" => {
                "is of version 1 of X.509, as `openssl x509 -req` makes them; reissue it with an -extfile"
            }
            "CaUsedAsEndEntity" => "is a CA certificate; use it to issue a leaf certificate, or trust it directly",
            "UnsupportedCriticalExtension" => {
                "has a critical extension that is not supported, or an intermediate CA has one; reissue it with only \
                 basicConstraints, keyUsage, extendedKeyUsage, subjectAltName, nameConstraints and certificatePolicies \
                 marked critical"
            }
            "NameConstraintViolation" => {
                "has a name that the nameConstraints of its CA do not permit; reissue it with permitted names, or use \
                 another CA (constraints on directory names and email addresses are not supported)"
            }
            "EndEntityUsedAsCa" => {
                "is signed by a certificate that is not a CA; reissue that one with basicConstraints=CA:TRUE"
            }
            "PathLenConstraintViolated" => {
                "has more intermediate CAs than a pathlen in its chain permits; have a CA nearer to the root issue it"
            }
            other => return format!("is refused: {other}"),
        },
        _ => return format!("is refused: {why}"),
    };
    words.to_owned()
}
