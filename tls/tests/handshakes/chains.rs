//! Certificates from private CAs that rustls alone rejects: what is accepted, and what stays rejected.

use std::fs;

use base64::{Engine, engine::general_purpose::STANDARD};
use perdure_tls::{ClientSide, ServerSide, check, check_client, check_node};
use rcgen::{
    BasicConstraints, CertificateParams, CustomExtension, DnType, ExtendedKeyUsagePurpose as Eku, GeneralSubtree, IsCa,
    Issuer, KeyPair, NameConstraints, SanType, date_time_ymd,
};
use tempfile::TempDir;

use crate::{certificates, meet, now, tls};

#[derive(Clone, Copy, Debug)]
enum Feature {
    Ca,
    CaOfLeaves,
    Expired,
    AnyUsage,
    ServerOnly,
    ClientOnly,
    CriticalPolicies,
    UnknownCritical,
    /// A DNS name or an IP address.
    Name(&'static str),
    Uri(&'static str),
    PermitsUri(&'static str),
    ExcludesUri(&'static str),
    PermitsDns(&'static str),
}

use Feature::*;

type Features = &'static [Feature];

/// A DER value of less than 128 bytes.
fn der(tag: u8, content: &[u8]) -> Vec<u8> {
    [&[tag, u8::try_from(content.len()).unwrap()], content].concat()
}

fn critical(oid: &[u64], content: Vec<u8>) -> CustomExtension {
    let mut extension = CustomExtension::from_oid_content(oid, content);
    extension.set_criticality(true);
    extension
}

struct Subject {
    params: CertificateParams,
    key: KeyPair,
}

impl Subject {
    fn new(common_name: &str, features: &[Feature]) -> Self {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, common_name);
        let constraint =
            |tag, uri: &str| critical(&[2, 5, 29, 30], der(0x30, &der(tag, &der(0x30, &der(0x86, uri.as_bytes())))));
        for feature in features {
            match *feature {
                Ca => params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained),
                CaOfLeaves => params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0)),
                Expired => params.not_after = date_time_ymd(2020, 1, 1),
                AnyUsage => params.extended_key_usages.push(Eku::Any),
                ServerOnly => params.extended_key_usages.push(Eku::ServerAuth),
                ClientOnly => params.extended_key_usages.push(Eku::ClientAuth),
                CriticalPolicies => {
                    let policies = der(0x30, &der(0x30, &der(0x06, &[0x2a, 0x03, 0x04])));
                    params.custom_extensions.push(critical(&[2, 5, 29, 32], policies));
                }
                UnknownCritical => params.custom_extensions.push(critical(&[1, 2, 3, 4], der(0x05, &[]))),
                Name(name) => params.subject_alt_names.push(match name.parse() {
                    Ok(address) => SanType::IpAddress(address),
                    Err(_) => SanType::DnsName(name.try_into().unwrap()),
                }),
                Uri(uri) => params.subject_alt_names.push(SanType::URI(uri.try_into().unwrap())),
                PermitsUri(uri) => params.custom_extensions.push(constraint(0xa0, uri)),
                ExcludesUri(uri) => params.custom_extensions.push(constraint(0xa1, uri)),
                PermitsDns(name) => {
                    let permitted_subtrees = vec![GeneralSubtree::DnsName(name.to_owned())];
                    params.name_constraints = Some(NameConstraints { permitted_subtrees, excluded_subtrees: vec![] });
                }
            }
        }
        Self { params, key: KeyPair::generate().unwrap() }
    }

    fn signed_by(&self, issuer: &Self) -> Vec<u8> {
        self.params.signed_by(&self.key, &Issuer::from_params(&issuer.params, &issuer.key)).unwrap().der().to_vec()
    }
}

/// A root, an intermediate and a leaf whose common name is `leaf`. The files are `root.pem`, `leaf.pem` with the
/// intermediate, and `leaf.key`.
struct Pki {
    folder: TempDir,
    root: Subject,
    intermediate: Subject,
    leaf: Subject,
}

impl Pki {
    fn new(root: &[Feature], intermediate: &[Feature], leaf: &[Feature]) -> Self {
        let pki = Self {
            folder: certificates(),
            root: Subject::new("root", &[&[Ca], root].concat()),
            intermediate: Subject::new("intermediate", &[&[Ca], intermediate].concat()),
            leaf: Subject::new("leaf", leaf),
        };
        pki.write("root.pem", &[&pki.root.signed_by(&pki.root)]);
        pki.write("leaf.pem", &[&pki.leaf.signed_by(&pki.intermediate), &pki.intermediate.signed_by(&pki.root)]);
        fs::write(pki.folder.path().join("leaf.key"), pki.leaf.key.serialize_pem()).unwrap();
        pki
    }

    fn write(&self, name: &str, chain: &[&[u8]]) {
        let pem = |der| format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", STANDARD.encode(der));
        fs::write(self.folder.path().join(name), chain.iter().map(pem).collect::<String>()).unwrap();
    }

    /// Connects with the leaf as the client's certificate. The prediction of `tls check` must agree.
    async fn as_client(&self) -> Result<(), String> {
        let both = tls(
            self.folder.path(),
            "frontend: {server: {certFile: @/a-node.pem, keyFile: @/a-node.key, requireClientAuth: true, \
             clientCaFiles: [@/b.pem, @/root.pem]}, client: {rootCaFiles: [@/a.pem]}}, \
             systemWorker: {certFile: @/leaf.pem, keyFile: @/leaf.key}",
        );
        let shown = both.system_worker_certificate();
        let server = ServerSide::new(&both.frontend).unwrap().unwrap();
        let (accepted, _) = meet(&server, ClientSide::new(&both.frontend.client, &shown).unwrap().as_ref()).await;
        let predicted = check_client(&both.frontend.server, &shown, now());
        match (&accepted, &predicted) {
            (Ok(name), Ok(())) => assert_eq!(name, "leaf"),
            (Err(why), Err(predicted)) => {
                let why = why.trim_start_matches("the peer's certificate");
                assert!(predicted.ends_with(why), "{why} / {predicted}");
            }
            _ => panic!("{accepted:?}, predicted {predicted:?}"),
        }
        accepted.map(drop)
    }

    /// Connects two nodes that both have the leaf, and returns what `config check` says. The two must agree.
    async fn as_nodes(&self, client_keys: &str) -> Result<(), String> {
        let nodes = tls(
            self.folder.path(),
            &format!(
                "internode: {{server: {{certFile: @/leaf.pem, keyFile: @/leaf.key, requireClientAuth: true, \
                 clientCaFiles: [@/root.pem]}}, client: {{rootCaFiles: [@/root.pem], {client_keys}}}}}"
            ),
        );
        let group = &nodes.internode;
        let server = ServerSide::new(group).unwrap().unwrap();
        let (_, connected) = meet(&server, ClientSide::new(&group.client, &group.server).unwrap().as_ref()).await;
        let problems = check_node(group, Some([127, 0, 0, 1].into()), now());
        assert_eq!(connected.is_ok(), problems.is_empty(), "{connected:?}, predicted {problems:?}");
        if problems.is_empty() {
            assert_eq!(check(&nodes, now()), []);
        }
        problems.first().map_or(Ok(()), |problem| Err(problem.cause.to_string()))
    }
}

const ACCEPTED: &str = "";
const CONSTRAINED: &str = "nameConstraints";
const WORKER: Feature = Uri("spiffe://example.org/worker");

fn expect(result: Result<(), String>, expected: &str, case: impl std::fmt::Debug) {
    match result {
        Ok(()) => assert_eq!(expected, ACCEPTED, "{case:?}"),
        Err(why) => assert!(expected != ACCEPTED && why.contains(expected), "{case:?}: {why}"),
    }
}

#[tokio::test]
async fn client_certificates() {
    let cases: &[(Features, Features, Features, &str)] = &[
        (&[], &[], &[AnyUsage], ACCEPTED),
        (&[], &[AnyUsage], &[ClientOnly], ACCEPTED),
        (&[], &[], &[Ca], ACCEPTED),
        (&[], &[CaOfLeaves], &[CaOfLeaves], ACCEPTED),
        (&[], &[], &[CriticalPolicies], ACCEPTED),
        (&[CriticalPolicies], &[CriticalPolicies], &[], ACCEPTED),
        (&[PermitsUri("example.org")], &[], &[WORKER], ACCEPTED),
        (&[], &[PermitsUri("example.org")], &[WORKER, Ca, AnyUsage, CriticalPolicies], ACCEPTED),
        // One supported feature excuses nothing else.
        (&[], &[], &[Ca, Expired], "has expired"),
        (&[], &[Expired], &[CriticalPolicies], "has expired"),
        (&[], &[], &[Ca, ServerOnly], "clientAuth"),
        (&[], &[ServerOnly], &[AnyUsage], "clientAuth"),
        (&[], &[], &[CriticalPolicies, UnknownCritical], "critical extension"),
        (&[], &[UnknownCritical], &[Ca], "critical extension"),
        (&[PermitsDns("example.org")], &[], &[Ca, Name("example.com")], CONSTRAINED),
        // The constraints of every issuer apply, to every URI below it.
        (&[PermitsUri("example.com")], &[PermitsUri("example.org")], &[WORKER], CONSTRAINED),
        (&[PermitsUri("example.org")], &[PermitsUri("example.com")], &[WORKER], CONSTRAINED),
        (&[PermitsUri("example.org")], &[Uri("spiffe://example.com")], &[WORKER], CONSTRAINED),
        (&[], &[PermitsUri("example.org")], &[WORKER, Uri("spiffe://example.com/admin")], CONSTRAINED),
    ];
    for case @ (root, intermediate, leaf, expected) in cases {
        expect(Pki::new(root, intermediate, leaf).as_client().await, expected, case);
    }
}

#[tokio::test]
async fn uri_constraints_apply_to_the_host() {
    for case @ (constraint, uri, expected) in [
        (PermitsUri("Example.org"), "spiffe://example.ORG:443/a", ACCEPTED),
        (PermitsUri(".example.org"), "spiffe://a.example.org/a", ACCEPTED),
        (ExcludesUri("example.org"), "spiffe://another-example.org/a", ACCEPTED),
        (PermitsUri(".example.org"), "spiffe://example.org/a", CONSTRAINED),
        (PermitsUri("example.org"), "spiffe://a.example.org/a", CONSTRAINED),
        (PermitsUri("example.org"), "spiffe://another-example.org/a", CONSTRAINED),
        (PermitsUri("example.org"), "spiffe://example.org:1@example.com/a", CONSTRAINED),
        (PermitsUri("example.org"), "urn:example.org", CONSTRAINED),
        (ExcludesUri("example.org"), "spiffe://example.org/a", CONSTRAINED),
        (ExcludesUri("example.org"), "spiffe://a.example.org/a", CONSTRAINED),
        (ExcludesUri("example.org"), "spiffe://example.org./a", CONSTRAINED),
        (ExcludesUri("example.org"), "spiffe://ex%61mple.org/a", CONSTRAINED),
        (ExcludesUri("example.org"), "spiffe://127.0.0.1/a", CONSTRAINED),
        (ExcludesUri("spiffe://example.org"), "spiffe://example.org/a", CONSTRAINED),
    ] {
        expect(Pki::new(&[], &[constraint], &[Uri(uri)]).as_client().await, expected, case);
    }
}

#[tokio::test]
async fn a_leaf_marked_as_ca_needs_a_trusted_signature() {
    let pki = Pki::new(&[], &[], &[Ca, CriticalPolicies]);
    pki.write("leaf.pem", &[&pki.leaf.signed_by(&pki.leaf)]);
    expect(pki.as_client().await, "not trusted here", "self-signed");
    pki.write("leaf.pem", &[&pki.leaf.signed_by(&Subject::new("root", &[Ca]))]);
    expect(pki.as_client().await, "signature that its CA did not make", "a namesake of the root");
    let plain = Subject::new("plain", &[CriticalPolicies]);
    pki.write("leaf.pem", &[&pki.leaf.signed_by(&plain), &plain.signed_by(&pki.root)]);
    expect(pki.as_client().await, "not a CA", "signed by a leaf");
}

#[tokio::test]
async fn an_altered_intermediate_does_not_lift_its_constraints() {
    let pki = Pki::new(&[], &[PermitsUri("example.com")], &[WORKER]);
    let (leaf, genuine) = (pki.leaf.signed_by(&pki.intermediate), pki.intermediate.signed_by(&pki.root));
    // The same content under a second valid signature, with the constraint's tag changed as the verifier masks it.
    let mut altered = pki.intermediate.signed_by(&pki.root);
    let constraint = der(0x86, b"example.com");
    let at = altered.windows(constraint.len()).position(|window| window == constraint).unwrap();
    altered[at] = 0x88;
    let chains: [&[&[u8]]; 3] = [&[&leaf, &altered], &[&leaf, &genuine, &altered], &[&leaf, &altered, &genuine]];
    for (index, chain) in chains.into_iter().enumerate() {
        pki.write("leaf.pem", chain);
        assert!(pki.as_client().await.is_err(), "chain {index}");
    }
}

#[tokio::test]
async fn node_certificates() {
    let cases: &[(Features, Features, &str, &str)] = &[
        (&[], &[Name("127.0.0.1")], "", ACCEPTED),
        (&[PermitsUri("example.org")], &[Name("node"), WORKER, Ca, CriticalPolicies], "serverName: node", ACCEPTED),
        (&[], &[Name("node"), AnyUsage], "serverName: node", ACCEPTED),
        (&[], &[Name("node"), Ca], "serverName: other", "is not valid for other"),
        (&[], &[Name("node"), ServerOnly], "serverName: node", "as a client"),
        (&[], &[Name("node"), ClientOnly], "serverName: node", "as a server"),
        (&[Expired], &[Name("node")], "serverName: node", "as a server and client"),
        (&[], &[Name("node")], "", "set global.tls.internode.client.serverName"),
        (&[], &[Name("127.0.0.2")], "", "is not valid for 127.0.0.1"),
        (&[], &[Name("node")], "disableHostVerification: true", ACCEPTED),
        // The common name counts only without alternative names and without constraints.
        (&[], &[], "serverName: LEAF", ACCEPTED),
        (&[], &[Ca], "serverName: leaf", ACCEPTED),
        (&[], &[], "serverName: other", "is not valid for other"),
        (&[], &[ClientOnly], "serverName: leaf", "as a server"),
        (&[], &[Name("node")], "serverName: leaf", "is not valid for leaf"),
        (&[], &[WORKER], "serverName: leaf", "is not valid for leaf"),
        (&[PermitsDns("example.org")], &[], "serverName: leaf", "is not valid for leaf"),
    ];
    for case @ (intermediate, leaf, keys, expected) in cases {
        expect(Pki::new(&[], intermediate, leaf).as_nodes(keys).await, expected, case);
    }
    let pki = Pki::new(&[], &[], &[Name("127.0.0.1")]);
    pki.write("leaf.pem", &[&pki.leaf.signed_by(&pki.intermediate)]);
    expect(pki.as_nodes("").await, "put any intermediate CAs after it", "without the intermediate");
}

#[tokio::test]
async fn a_common_name_does_not_match_the_address() {
    let mut pki = Pki::new(&[], &[], &[]);
    pki.leaf.params.distinguished_name.push(DnType::CommonName, "127.0.0.1");
    pki.write("leaf.pem", &[&pki.leaf.signed_by(&pki.root)]);
    expect(pki.as_nodes("").await, "is not valid for 127.0.0.1", "without serverName");
    expect(pki.as_nodes("serverName: 127.0.0.1").await, ACCEPTED, "with serverName");
}

#[test]
fn a_frontend_is_warned_of_its_intermediate_and_of_missing_names() {
    let pki = Pki::new(&[], &[Expired], &[]);
    let frontend = tls(pki.folder.path(), "frontend: {server: {certFile: @/leaf.pem, keyFile: @/leaf.key}}");
    let problems: Vec<String> = check(&frontend, now()).iter().map(|problem| problem.cause.to_string()).collect();
    assert_eq!(problems.len(), 2, "{problems:?}");
    assert!(problems[0].contains("CN=intermediate has expired"), "{problems:?}");
    assert!(problems[1].contains("CN=leaf has no subject alternative names"), "{problems:?}");
}
