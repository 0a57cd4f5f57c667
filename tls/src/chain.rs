//! Validates chains from private CAs that RFC 5280 and Go accept and rustls does not.
//!
//! webpki still builds the path and checks dates, signatures, path lengths and name constraints. It is given
//! [masked](crate::masked) copies of the certificates, and every signature is verified over the original bytes.

use std::{ptr, sync::Arc};

use rustls::{
    CertificateError, Error, OtherError,
    pki_types::{
        AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm, TrustAnchor, UnixTime,
    },
};
use webpki::{EndEntityCert, ExtendedKeyUsageValidator, KeyPurposeId, KeyPurposeIdIter, VerifiedPath};

use crate::{
    masked::{ChainPosition, Masked},
    provider,
};

/// Certificates after the leaf that are considered. A path has six intermediates at most.
const INTERMEDIATES_MAX: usize = 16;

const SERVER_AUTH: &[u8] = &[0x2b, 0x06, 0x01, 0x05, 0x05, 0x07, 0x03, 0x01];
const CLIENT_AUTH: &[u8] = &[0x2b, 0x06, 0x01, 0x05, 0x05, 0x07, 0x03, 0x02];
const ANY_USAGE: &[u8] = &[0x55, 0x1d, 0x25, 0x00];

/// What a chain must be good for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyUsage {
    Client,
    Server,
    /// A server that is identified by its common name. Name constraints do not cover that name, so a CA that has any
    /// cannot vouch for it.
    ServerByCommonName,
}

/// Validates chains up to the CAs that a configuration names.
#[derive(Debug, Default)]
pub(crate) struct Chains {
    anchors: Vec<TrustAnchor<'static>>,
    /// The certificates of `anchors`, in the same order.
    roots: Vec<Masked>,
}

impl Chains {
    pub(crate) fn new(roots: &[CertificateDer<'_>]) -> Self {
        let usable = roots.iter().filter_map(|root| {
            let root = Masked::new(root, ChainPosition::Issuer)?;
            let anchor = webpki::anchor_from_trusted_cert(&root.der).ok()?.to_owned();
            Some((anchor, root))
        });
        let (anchors, roots) = usable.unzip();
        Self { anchors, roots }
    }

    /// Validates a chain that rustls rejected with `error`, if a supported feature may be the cause.
    pub(crate) fn revalidate(
        &self,
        error: Error,
        chain: (&CertificateDer<'_>, &[CertificateDer<'_>]),
        usage: KeyUsage,
        now: UnixTime,
    ) -> Result<(), Error> {
        use CertificateError::{InvalidPurpose, InvalidPurposeContext, Other};
        let may_pass =
            matches!(error, Error::InvalidCertificate(Other(_) | InvalidPurpose | InvalidPurposeContext { .. }));
        if may_pass && !self.anchors.is_empty() { self.verify(chain, usage, now) } else { Err(error) }
    }

    /// Validates a leaf with the intermediates that came with it. The leaf's name is not compared with anything.
    pub(crate) fn verify(
        &self,
        (leaf, intermediates): (&CertificateDer<'_>, &[CertificateDer<'_>]),
        usage: KeyUsage,
        now: UnixTime,
    ) -> Result<(), Error> {
        let leaf = Masked::new(leaf, ChainPosition::Leaf).ok_or(CertificateError::BadEncoding)?;
        let leaf_der = leaf.der.clone();
        let mut chain = vec![leaf];
        for issuer in
            intermediates.iter().take(INTERMEDIATES_MAX).filter_map(|der| Masked::new(der, ChainPosition::Issuer))
        {
            // Each copy must have one original. Otherwise a forgery without URI constraints could borrow the signature
            // of the certificate that has them.
            if chain.iter().all(|earlier| earlier.signed_in_copy() != issuer.signed_in_copy()) {
                chain.push(issuer);
            }
        }
        let issuers: Vec<_> = chain.iter().skip(1).map(|issuer| CertificateDer::from(&*issuer.der)).collect();
        let algorithms = provider().signature_verification_algorithms.all;
        let algorithms: Vec<_> =
            algorithms.iter().map(|&inner| OriginalBytesVerifier { inner, chain: &chain }).collect();
        let algorithms: Vec<_> = algorithms.iter().map(|it| it as &dyn SignatureVerificationAlgorithm).collect();
        let check_names = |path: &VerifiedPath<'_>| {
            let allowed = self.path(path, &chain).is_some_and(|path| names_are_allowed(&path, usage));
            if allowed { Ok(()) } else { Err(webpki::Error::NameConstraintViolation) }
        };
        let leaf = EndEntityCert::try_from(&leaf_der).map_err(translate)?;
        let path = leaf.verify_for_usage(&algorithms, &self.anchors, &issuers, now, usage, None, Some(&check_names));
        path.map(drop).map_err(translate)
    }

    /// The certificates of a path, from the leaf to the root.
    fn path<'a>(&'a self, path: &VerifiedPath<'_>, chain: &'a [Masked]) -> Option<Vec<&'a Masked>> {
        let issuers = path.intermediate_certificates().map(|issuer| chain.iter().find(|it| *it.der == *issuer.der()));
        let root = self.anchors.iter().position(|anchor| ptr::eq(anchor, path.anchor()))?;
        [chain.first()].into_iter().chain(issuers).chain([self.roots.get(root)]).collect()
    }
}

/// The constraints of each issuer apply to all certificates below it.
fn names_are_allowed(path: &[&Masked], usage: KeyUsage) -> bool {
    path.iter().enumerate().skip(1).all(|(depth, issuer)| {
        !(usage == KeyUsage::ServerByCommonName && issuer.is_constrained)
            && path.iter().take(depth).all(|below| issuer.uri_constraints.allow(below.uris.as_deref()))
    })
}

/// A certificate without `extendedKeyUsage`, or with `anyExtendedKeyUsage`, is good for both sides.
impl ExtendedKeyUsageValidator for KeyUsage {
    fn validate(&self, purposes: KeyPurposeIdIter<'_, '_>) -> Result<(), webpki::Error> {
        let purposes = purposes.collect::<Result<Vec<_>, _>>()?;
        let needed = match self {
            Self::Client => CLIENT_AUTH,
            Self::Server | Self::ServerByCommonName => SERVER_AUTH,
        };
        if purposes.is_empty() || [needed, ANY_USAGE].iter().any(|oid| purposes.contains(&KeyPurposeId::new(oid))) {
            Ok(())
        } else {
            Err(webpki::Error::RequiredEkuNotFound)
        }
    }
}

/// Verifies the signature of a masked copy over the bytes of its original.
#[derive(Debug)]
struct OriginalBytesVerifier<'a> {
    inner: &'static dyn SignatureVerificationAlgorithm,
    chain: &'a [Masked],
}

impl SignatureVerificationAlgorithm for OriginalBytesVerifier<'_> {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        let certificate = self.chain.iter().find(|it| it.signed_in_copy() == message).ok_or(InvalidSignature)?;
        self.inner.verify_signature(key, &certificate.signed, signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.inner.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.inner.signature_alg_id()
    }
}

/// The kind of error decides which alert the peer gets.
fn translate(error: webpki::Error) -> Error {
    Error::InvalidCertificate(match error {
        webpki::Error::UnknownIssuer => CertificateError::UnknownIssuer,
        webpki::Error::CertExpired { .. } => CertificateError::Expired,
        webpki::Error::CertNotValidYet { .. } => CertificateError::NotValidYet,
        webpki::Error::RequiredEkuNotFound => CertificateError::InvalidPurpose,
        webpki::Error::InvalidSignatureForPublicKey => CertificateError::BadSignature,
        webpki::Error::UnsupportedSignatureAlgorithmContext(_) => CertificateError::UnsupportedSignatureAlgorithm,
        other => CertificateError::Other(OtherError(Arc::new(other))),
    })
}
