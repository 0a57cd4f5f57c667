//! Why a handshake failed, in words for the operator: which side has to change, and what.

use std::{error::Error as _, io};

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};

/// Why a handshake failed.
pub fn reason(error: &io::Error) -> String {
    let Some(tls) = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) else {
        return match error.kind() {
            io::ErrorKind::UnexpectedEof => "the other side hung up".to_owned(),
            _ => error.source().map_or_else(|| error.to_string(), ToString::to_string),
        };
    };
    let words = match tls {
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => "the other side speaks no TLS",
        Error::NoCertificatesPresented => "the other side shows no certificate, and one is asked for",
        Error::InvalidCertificate(why) => return format!("the other side's certificate {}", rejection(why)),
        Error::AlertReceived(alert) => match alert {
            AlertDescription::UnknownCA => {
                "the other side does not know the authority of the certificate that it was shown"
            }
            AlertDescription::CertificateRequired => "the other side asks for a certificate, and none was shown",
            AlertDescription::BadCertificate
            | AlertDescription::UnsupportedCertificate
            | AlertDescription::CertificateUnknown => "the other side refuses the certificate that it was shown",
            AlertDescription::CertificateExpired => {
                "the other side finds that the certificate which it was shown has expired"
            }
            AlertDescription::UnrecognisedName => "the other side knows no such name",
            AlertDescription::ProtocolVersion | AlertDescription::HandshakeFailure => {
                "the two sides have no version or cipher of TLS in common"
            }
            _ => return format!("the other side broke off: {alert:?}"),
        },
        Error::PeerIncompatible(why) => {
            return format!("the two sides have no version or cipher of TLS in common ({why:?})");
        }
        Error::NoApplicationProtocol => "the other side does not speak HTTP/2",
        _ => return tls.to_string(),
    };
    words.to_owned()
}

/// Whether the other side of a failed handshake seems to speak no TLS at all.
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
            "is signed by an authority that is not trusted here; trust its root CA, and put any intermediate CAs after \
             it in its file"
        }
        CertificateError::BadSignature => {
            "has a signature that its CA did not make; a CA of the same name with another key may have issued it"
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => "has expired",
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => "is not valid yet",
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            "has another name than the one that was asked for"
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
                "is of version 1 of X.509, as `openssl x509 -req` makes them; sign it anew with an -extfile"
            }
            "CaUsedAsEndEntity" => {
                "is that of an authority; sign one for this use with it, or add it itself to the trusted ones"
            }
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
