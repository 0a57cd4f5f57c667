//! Copies of certificates in which three features are masked that webpki rejects without examining them.
//!
//! | feature | in the copy | why that is safe |
//! |---|---|---|
//! | critical `certificatePolicies` | not critical | no policy is required here, so any will do (RFC 5280, 6.1) |
//! | `CA:TRUE` in a leaf | `CA:FALSE` | the issuer vouches for the leaf's names and key either way |
//! | URI name constraints | of a name type that is not in use | [`UriConstraints`] enforces them |
//!
//! Each mask replaces one byte, so the structure stays the same. A feature that is encoded in an unexpected way is not
//! masked, and webpki rejects it.

use std::{borrow::Cow, ops::Range};

use rustls::{pki_types::CertificateDer, server::ParsedCertificate};
use x509_parser::{
    extensions::{GeneralName, GeneralSubtree, ParsedExtension},
    oid_registry::OID_X509_EXT_NAME_CONSTRAINTS,
    prelude::{FromDer, X509Certificate},
};

use crate::uri_constraints::UriConstraints;

/// The object identifier of `certificatePolicies`, followed by `critical TRUE`.
const CRITICAL_POLICIES: &[u8] = &[0x06, 0x03, 0x55, 0x1d, 0x20, 0x01, 0x01, 0xff];
/// The header of `basicConstraints` is two bytes long, and `cA TRUE` follows it.
const CA_TRUE: (Range<usize>, &[u8]) = (2..5, &[0x01, 0x01, 0xff]);
const FALSE: u8 = 0x00;
const URI_TAG: u8 = 0x86;
/// webpki rejects a certificate with a name of this type under such a constraint, and ignores the constraint otherwise.
const REGISTERED_ID_TAG: u8 = 0x88;

/// Where a certificate stands in a chain.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ChainPosition {
    Leaf,
    Issuer,
}

/// A masked copy of a certificate, with what the masks hide.
#[derive(Debug)]
pub(crate) struct Masked {
    pub(crate) der: CertificateDer<'static>,
    /// The bytes of the original that its issuer signed.
    pub(crate) signed: Vec<u8>,
    signed_range: Range<usize>,
    /// Whether it has name constraints of any type.
    pub(crate) is_constrained: bool,
    pub(crate) uri_constraints: UriConstraints,
    /// The URIs among its subject alternative names; `None` if some name cannot be read.
    pub(crate) uris: Option<Vec<String>>,
}

impl Masked {
    /// `None` if `original` is not a certificate.
    pub(crate) fn new(original: &[u8], role: ChainPosition) -> Option<Self> {
        let (_, parsed) = X509Certificate::from_der(original).ok()?;
        let signed: &[u8] = parsed.tbs_certificate.as_ref();
        let start = offset(original, signed)?;
        let mut der = original.to_vec();
        let mut uri_constraints = UriConstraints::default();
        for extension in parsed.extensions() {
            match extension.parsed_extension() {
                ParsedExtension::CertificatePolicies(_) => {
                    let header = header_offset(original, extension.value)?;
                    if original.get(..header)?.ends_with(CRITICAL_POLICIES) {
                        *der.get_mut(header - 1)? = FALSE;
                    }
                }
                ParsedExtension::BasicConstraints(_)
                    if role == ChainPosition::Leaf && extension.value.get(CA_TRUE.0) == Some(CA_TRUE.1) =>
                {
                    *der.get_mut(offset(original, extension.value)? + CA_TRUE.0.end - 1)? = FALSE;
                }
                ParsedExtension::NameConstraints(constraints) => {
                    let UriConstraints { permitted, excluded } = &mut uri_constraints;
                    permitted.extend(mask_uris(original, &mut der, constraints.permitted_subtrees.as_deref())?);
                    excluded.extend(mask_uris(original, &mut der, constraints.excluded_subtrees.as_deref())?);
                }
                _ => {}
            }
        }
        Some(Self {
            der: der.into(),
            signed: signed.to_vec(),
            signed_range: start..start + signed.len(),
            is_constrained: parsed.extensions().iter().any(|extension| extension.oid == OID_X509_EXT_NAME_CONSTRAINTS),
            uri_constraints,
            uris: uris(&parsed),
        })
    }

    /// The bytes of the copy that stand where [`Masked::signed`] stands in the original.
    pub(crate) fn signed_in_copy(&self) -> &[u8] {
        self.der.get(self.signed_range.clone()).unwrap_or_default()
    }
}

/// A leaf in a form from which rustls can read the key and the names.
pub(crate) fn readable<'a>(leaf: &'a CertificateDer<'a>) -> Cow<'a, CertificateDer<'a>> {
    let masked = ParsedCertificate::try_from(leaf).is_err().then(|| Masked::new(leaf, ChainPosition::Leaf)).flatten();
    masked.map_or(Cow::Borrowed(leaf), |masked| Cow::Owned(masked.der))
}

/// Masks the URI subtrees in `copy` and returns them in lower case.
fn mask_uris(original: &[u8], copy: &mut [u8], subtrees: Option<&[GeneralSubtree<'_>]>) -> Option<Vec<String>> {
    let mut masked = Vec::new();
    for subtree in subtrees.unwrap_or_default() {
        if let GeneralName::URI(uri) = subtree.base {
            let tag = copy.get_mut(header_offset(original, uri.as_bytes())?).filter(|tag| **tag == URI_TAG)?;
            *tag = REGISTERED_ID_TAG;
            masked.push(uri.to_ascii_lowercase());
        }
    }
    Some(masked)
}

fn uris(certificate: &X509Certificate<'_>) -> Option<Vec<String>> {
    let names = certificate.subject_alternative_name().ok()?;
    let mut uris = Vec::new();
    for name in names.iter().flat_map(|names| &names.value.general_names) {
        match name {
            GeneralName::URI(uri) => uris.push((*uri).to_owned()),
            GeneralName::Invalid(..) => return None,
            _ => {}
        }
    }
    Some(uris)
}

/// Where `part`, a slice of `whole`, begins in it.
fn offset(whole: &[u8], part: &[u8]) -> Option<usize> {
    part.as_ptr().addr().checked_sub(whole.as_ptr().addr()).filter(|offset| *offset <= whole.len())
}

/// Where the tag stands of the DER value with this content.
fn header_offset(whole: &[u8], content: &[u8]) -> Option<usize> {
    let header = match content.len() {
        0..0x80 => 2,
        0x80..0x100 => 3,
        _ => 4,
    };
    offset(whole, content)?.checked_sub(header)
}
