//! Loads the configured certificates and keys, from PEM files or base64-encoded PEM.

use std::{
    fs::File,
    hash::{DefaultHasher, Hash, Hasher},
    io::{self, Read},
    sync::Arc,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use perdure_config::{
    Cause, Position, Problem,
    static_config::{ClientTls, Item, Origin, ServerTls},
};
use rustls::{
    Error, InconsistentKeys, RootCertStore,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    sign::CertifiedKey,
};

use crate::{Certificate, masked::readable, provider};

/// Maximum file size in bytes. A bundle of all public CAs is about 250 kB.
const SIZE_MAX: u64 = 4 * 1024 * 1024;

/// A key of the configuration that gives PEM text.
struct PemKey<'a> {
    key: String,
    at: Position,
    source: PemSource<'a>,
}

enum PemSource<'a> {
    File(&'a str),
    Data(&'a str),
}

/// Loads the files of a configuration section, and records what it loaded.
#[derive(Default)]
pub(crate) struct Material {
    texts: DefaultHasher,
    /// This node's certificates with their intermediates, and its trusted CAs.
    pub(crate) certificates: Vec<Certificate>,
}

impl Material {
    /// A hash of the loaded content, to detect changes.
    pub(crate) fn fingerprint(&self) -> u64 {
        self.texts.finish()
    }

    /// The certificate and the key of a listener; `None` without them.
    pub(crate) fn identity(&mut self, server: &ServerTls) -> Result<Option<Arc<CertifiedKey>>, Problem> {
        let origin = &server.origin;
        let certificate = one(origin, (&server.cert_file, "certFile"), (&server.cert_data, "certData"));
        let key = one(origin, (&server.key_file, "keyFile"), (&server.key_data, "keyData"));
        let Some((certificate, key)) = certificate.zip(key) else { return Ok(None) };
        let chain = self.chain(&certificate)?;
        self.certificates.extend(chain.iter().filter_map(Certificate::read));
        let text = self.text(&key)?;
        let der = PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|_| key.wrong(no_key(&text)))?;
        let signing = provider().key_provider.load_private_key(der).map_err(|_| {
            key.wrong(
                "has a type that TLS does not support; make one with: openssl ecparam -name prime256v1 -genkey -noout",
            )
        })?;
        let identity = CertifiedKey::new(chain, signing);
        match keys_match(&identity, 0) {
            Err(Error::InconsistentKeys(InconsistentKeys::KeyMismatch)) => Err(mismatch(&identity, &certificate, &key)),
            // Accept key types that cannot be compared and old certificate versions, as Go's clients do.
            Ok(()) | Err(_) => Ok(Some(Arc::new(identity))),
        }
    }

    /// The leaf and the intermediates that `own_certificate` presents; empty without a certificate. No key is needed.
    pub(crate) fn presented(&mut self, own_certificate: &ServerTls) -> Result<Vec<CertificateDer<'static>>, Problem> {
        let certificate = one(
            &own_certificate.origin,
            (&own_certificate.cert_file, "certFile"),
            (&own_certificate.cert_data, "certData"),
        );
        certificate.map_or(Ok(Vec::new()), |certificate| self.chain(&certificate))
    }

    /// The CAs that verify clients.
    pub(crate) fn client_authorities(&mut self, server: &ServerTls) -> Result<Vec<CertificateDer<'static>>, Problem> {
        let files = (server.client_ca_files.as_slice(), "clientCaFiles");
        self.authorities(&server.origin, files, (&server.client_ca_data, "clientCaData"))
    }

    /// The CAs that verify servers; empty if the system's CAs apply.
    pub(crate) fn server_authorities(&mut self, client: &ClientTls) -> Result<Vec<CertificateDer<'static>>, Problem> {
        let files = (client.root_ca_files.as_slice(), "rootCaFiles");
        self.authorities(&client.origin, files, (&client.root_ca_data, "rootCaData"))
    }

    fn authorities(
        &mut self,
        origin: &Origin,
        files: (&[Item<String>], &str),
        data: (&[Item<String>], &str),
    ) -> Result<Vec<CertificateDer<'static>>, Problem> {
        let mut authorities = Vec::new();
        let files = files.0.iter().map(|item| (item, files.1, PemSource::File(item)));
        let data = data.0.iter().map(|item| (item, data.1, PemSource::Data(item)));
        for (item, key, source) in files.chain(data).filter(|(item, ..)| !item.is_empty()) {
            let given = PemKey { key: origin.key(key), at: item.place(origin), source };
            let chain = self.chain(&given)?;
            let mut usable = RootCertStore::empty();
            if usable.add_parsable_certificates(chain.iter().cloned()).0 == 0 {
                return Err(given.wrong("holds no usable CA certificate"));
            }
            self.certificates.extend(chain.iter().filter_map(Certificate::read));
            authorities.extend(chain);
        }
        Ok(authorities)
    }

    fn chain(&mut self, given: &PemKey<'_>) -> Result<Vec<CertificateDer<'static>>, Problem> {
        let text = self.text(given)?;
        let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
        match chain {
            Ok(chain) if !chain.is_empty() => Ok(chain),
            Ok(_) if text.contains("PRIVATE KEY") => Err(given.wrong("holds a key and no certificate")),
            Ok(_) => Err(given.wrong("holds no certificate: there is no line -----BEGIN CERTIFICATE-----")),
            Err(error) => Err(given.wrong(format!("is damaged: {error}"))),
        }
    }

    fn text(&mut self, given: &PemKey<'_>) -> Result<String, Problem> {
        let bytes = match given.source {
            PemSource::File(path) => {
                read(path).map_err(|error| given.wrong(format!("names {path}, which cannot be read: {error}")))?
            }
            PemSource::Data(text) => {
                let plain: String = text.split_whitespace().collect();
                STANDARD.decode(plain).map_err(|error| given.wrong(format!("is not base64: {error}")))?
            }
        };
        // The tag of a DER sequence with a length of two bytes: what certificates begin with.
        if bytes.starts_with(&[0x30, 0x82]) {
            let remedy =
                "is in DER form; turn it into PEM with: openssl x509 -inform der (or openssl pkey -inform der)";
            return Err(given.wrong(remedy));
        }
        let text = perdure_config::decode(bytes).map_err(|error| given.wrong(format!("is not PEM text: {error}")))?;
        // Tolerate other line endings, and indentation copied from YAML.
        let text: Vec<&str> = text.split(['\n', '\r']).map(str::trim).filter(|line| !line.is_empty()).collect();
        let text = text.join("\n");
        text.hash(&mut self.texts);
        Ok(text)
    }
}

fn read(path: &str) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(SIZE_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > SIZE_MAX {
        return Err(io::Error::other(format!("it is larger than {SIZE_MAX} bytes")));
    }
    Ok(bytes)
}

/// Why a text has no key that can be used.
fn no_key(text: &str) -> &'static str {
    if text.contains("ENCRYPTED") {
        "is encrypted, which is not supported; remove its passphrase with: openssl pkey -in KEY -out PLAIN"
    } else if text.contains("CERTIFICATE") {
        "holds a certificate and no key"
    } else {
        "holds no key: there is no line -----BEGIN PRIVATE KEY-----"
    }
}

/// Whether the key is that of the certificate at `index` in the chain.
fn keys_match(identity: &CertifiedKey, index: usize) -> Result<(), Error> {
    let certificate = identity.cert.get(index).map(|der| CertificateDer::from(readable(der).to_vec()));
    CertifiedKey::new(certificate.into_iter().collect(), Arc::clone(&identity.key)).keys_match()
}

/// Diagnoses a key mismatch. The most common cause is a bundle that begins with the CA.
fn mismatch(identity: &CertifiedKey, certificate: &PemKey<'_>, key: &PemKey<'_>) -> Problem {
    if (1..identity.cert.len()).any(|later| keys_match(identity, later).is_ok()) {
        return certificate.wrong("begins with another certificate than that of the key; put the key's own first");
    }
    certificate.wrong(format!("and {} do not belong together: the key is that of another certificate", key.key))
}

fn one<'a>(origin: &Origin, file: (&'a Item<String>, &str), data: (&'a Item<String>, &str)) -> Option<PemKey<'a>> {
    let given = [(file, PemSource::File as fn(&'a str) -> PemSource<'a>), (data, PemSource::Data)];
    given.into_iter().find(|((item, _), _)| !item.is_empty()).map(|((item, key), source)| PemKey {
        key: origin.key(key),
        at: item.place(origin),
        source: source(item),
    })
}

impl PemKey<'_> {
    fn wrong(&self, what: impl AsRef<str>) -> Problem {
        Problem { at: self.at, cause: Cause::Contradiction(format!("{} {}", self.key, what.as_ref())) }
    }
}
