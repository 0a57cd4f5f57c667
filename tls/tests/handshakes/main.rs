//! Tests real handshakes between configured clients and servers.

#![allow(clippy::unwrap_used, clippy::disallowed_methods)]

mod chains;
mod expiry;

use std::{
    fs,
    path::Path,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use perdure_config::static_config::{RootTls, StaticConfig};
use perdure_kernel::Timestamp;
use perdure_tls::{Authority, ClientSide, Issued, Purpose, Renewed, ServerSide, check, reason};
use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);
/// Files made by OpenSSL: `self` is self-signed and marked as a CA, with a SEC1 key; `old` is X.509 version 1, signed
/// by `self`, with a PKCS#1 key; `locked.key` has a passphrase.
const MADE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/made");

fn now() -> Timestamp {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    Timestamp::from_nanos(i64::try_from(now.as_nanos()).unwrap())
}

/// A folder with the CAs `a` and `b`, and a node and a client certificate from each.
fn certificates() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    for authority in ["a", "b"] {
        let signer = Authority::new(authority, now(), YEAR).unwrap();
        write(folder.path(), authority, &signer.issued());
        let names = ["localhost".to_owned(), "127.0.0.1".to_owned()];
        let node = signer.sign("node", &names, Purpose::Node, now(), YEAR).unwrap();
        write(folder.path(), &format!("{authority}-node"), &node);
        let client = signer.sign("worker", &[], Purpose::Client, now(), YEAR).unwrap();
        write(folder.path(), &format!("{authority}-client"), &client);
    }
    folder
}

fn write(folder: &Path, name: &str, issued: &Issued) {
    fs::write(folder.join(format!("{name}.pem")), &issued.certificate).unwrap();
    fs::write(folder.join(format!("{name}.key")), &issued.key).unwrap();
}

/// `global.tls`, with `@/` for the folder of certificates and `made/` for what OpenSSL made.
fn tls(folder: &Path, yaml: &str) -> RootTls {
    let yaml = yaml.replace("@/", &format!("{}/", folder.display())).replace("made/", &format!("{MADE}/"));
    let (config, problems) = StaticConfig::read(&[&format!("global: {{tls: {{{yaml}}}}}")]);
    let problems: Vec<_> = problems.iter().filter(|it| it.cause.to_string().contains("global.tls")).collect();
    assert!(problems.is_empty(), "{yaml}: {problems:?}");
    config.global.tls
}

/// Performs a handshake. Returns the server's result (the client's name, or the error) and the client's.
async fn meet(server: &ServerSide, client: Option<&ClientSide>) -> (Result<String, String>, Result<(), String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let serving = async {
        let (io, _) = listener.accept().await.unwrap();
        let mut secured = server.accept(io).await.map_err(|refusal| refusal.reason)?;
        secured.io.write_all(b"welcome").await.map_err(|error| reason(&error))?;
        secured.io.shutdown().await.unwrap();
        Ok(secured.certificate.map_or_else(String::new, |certificate| certificate.common_name))
    };
    let calling = async {
        let io = TcpStream::connect(&address).await.unwrap();
        let mut heard = String::new();
        match client {
            Some(client) => {
                let mut io = client.connect(&address, io).await.map_err(|error| reason(&error))?;
                io.read_to_string(&mut heard).await.map_err(|error| reason(&error))?;
            }
            None => {
                let mut io = io;
                io.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
                io.read_to_string(&mut heard).await.map_err(|error| reason(&error))?;
            }
        }
        if heard == "welcome" { Ok(()) } else { Err(format!("heard {heard:?}")) }
    };
    tokio::join!(serving, calling)
}

#[tokio::test]
async fn handshakes_are_accepted_or_rejected_as_configured() {
    let folder = certificates();
    let plain = "certFile: @/a-node.pem, keyFile: @/a-node.key";
    let mutual = format!("{plain}, requireClientAuth: true, clientCaFiles: [@/a.pem]");
    let old_and_self = format!("{plain}, requireClientAuth: true, clientCaFiles: [made/self.pem]");
    let shown = |name: &str| format!("server: {{certFile: @/{name}.pem, keyFile: @/{name}.key}}, ");
    let trusts = "client: {rootCaFiles: [@/a.pem]}";
    for (server, client, expected) in [
        // A certificate for the server alone.
        (plain, trusts.to_owned(), Ok("")),
        (plain, "client: {rootCaFiles: [@/b.pem, @/a.pem]}".to_owned(), Ok("")),
        (plain, "client: {rootCaFiles: [@/b.pem]}".to_owned(), Err("does not trust the CA")),
        (plain, "client: {rootCaFiles: [@/b.pem], disableHostVerification: true}".to_owned(), Ok("")),
        (plain, "client: {rootCaFiles: [@/a.pem], serverName: localhost}".to_owned(), Ok("")),
        (
            plain,
            "client: {rootCaFiles: [@/a.pem], serverName: elsewhere}".to_owned(),
            Err("rejected the presented certificate"),
        ),
        // Mutual TLS.
        (&mutual, format!("{}{trusts}", shown("a-client")), Ok("worker")),
        (&mutual, format!("{}{trusts}", shown("a-node")), Ok("node")),
        (&mutual, trusts.to_owned(), Err("presented no certificate")),
        (&mutual, format!("{}{trusts}", shown("b-client")), Err("a CA that is not trusted here")),
        // Certificates made with OpenSSL's defaults.
        (&old_and_self, format!("server: {{certFile: made/self.pem, keyFile: made/self.key}}, {trusts}"), Ok("self")),
        (
            &old_and_self,
            format!("server: {{certFile: made/old.pem, keyFile: made/old.key}}, {trusts}"),
            Err("version 1"),
        ),
        (
            "certFile: made/self.pem, keyFile: made/self.key",
            "client: {rootCaFiles: [made/self.pem], serverName: localhost}".to_owned(),
            Ok(""),
        ),
    ] {
        let server_side = ServerSide::new(&tls(folder.path(), &format!("frontend: {{server: {{{server}}}}}")).frontend);
        let group = tls(folder.path(), &format!("frontend: {{{client}}}")).frontend;
        let client_side = ClientSide::new(&group.client, &group.server).unwrap();
        let (let_in, came_in) = meet(&server_side.unwrap().unwrap(), client_side.as_ref()).await;
        match expected {
            Ok(name) => assert_eq!((let_in.as_deref(), came_in), (Ok(name), Ok(())), "{server} / {client}"),
            Err(why) => {
                let said = let_in.unwrap_err();
                assert!(said.contains(why) && came_in.is_err(), "{server} / {client}: {said}, {came_in:?}");
            }
        }
    }
}

#[tokio::test]
async fn the_name_that_a_client_asks_for_chooses_the_policy() {
    let folder = certificates();
    let server = tls(
        folder.path(),
        "frontend: {server: {certFile: @/a-node.pem, keyFile: @/a-node.key, requireClientAuth: true, \
         clientCaFiles: [@/a.pem]}, hostOverrides: {LocalHost: {certFile: @/b-node.pem, keyFile: @/b-node.key}}}",
    );
    let server = ServerSide::new(&server.frontend).unwrap().unwrap();
    for (client, expected) in [
        ("client: {rootCaFiles: [@/b.pem], serverName: localhost}", true),
        ("client: {rootCaFiles: [@/a.pem], serverName: localhost}", false),
        ("client: {rootCaFiles: [@/a.pem]}", false),
    ] {
        let group = tls(folder.path(), &format!("frontend: {{{client}}}")).frontend;
        let client_side = ClientSide::new(&group.client, &group.server).unwrap();
        let (let_in, _) = meet(&server, client_side.as_ref()).await;
        assert_eq!(let_in.is_ok(), expected, "{client}: {let_in:?}");
    }
}

#[tokio::test]
async fn plain_text_is_taken_only_where_it_is_allowed() {
    let folder = certificates();
    let side = |more: &str| {
        let yaml = format!("frontend: {{server: {{certFile: @/a-node.pem, keyFile: @/a-node.key}}{more}}}");
        let yaml = yaml.replace("@/", &format!("{}/", folder.path().display()));
        let (config, _) = StaticConfig::read(&[&format!("global: {{tls: {{{yaml}}}}}")]);
        ServerSide::new(&config.global.tls.frontend).unwrap().unwrap()
    };
    let (let_in, _) = meet(&side(""), None).await;
    assert_eq!(let_in.unwrap_err(), "the peer does not use TLS");
    let both = side(", allowPlaintext: true");
    assert_eq!(meet(&both, None).await, (Ok(String::new()), Ok(())));
    let client = tls(folder.path(), "frontend: {client: {rootCaFiles: [@/a.pem]}}").frontend;
    let client = ClientSide::new(&client.client, &client.server).unwrap();
    assert_eq!(meet(&both, client.as_ref()).await, (Ok(String::new()), Ok(())));
}

#[tokio::test(start_paused = true)]
async fn a_stalled_handshake_times_out() {
    let folder = certificates();
    let server = tls(folder.path(), "frontend: {server: {certFile: @/a-node.pem, keyFile: @/a-node.key}}");
    let server = ServerSide::new(&server.frontend).unwrap().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    for beginning in [b"".as_slice(), b"\x16\x03\x01"] {
        let mut io = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        io.write_all(beginning).await.unwrap();
        let (taken, _) = listener.accept().await.unwrap();
        let refusal = server.accept(taken).await.unwrap_err();
        assert_eq!(refusal.reason, "it did not finish its handshake within 10 s");
        assert_eq!(io.read(&mut [0]).await.unwrap(), 0);
    }
}

#[tokio::test]
async fn reloaded_files_apply_to_the_next_connection() {
    let folder = certificates();
    let server = tls(
        folder.path(),
        "frontend: {server: {certFile: @/a-node.pem, keyFile: @/a-node.key, requireClientAuth: true, \
         clientCaFiles: [@/a.pem]}}",
    );
    let server = ServerSide::new(&server.frontend).unwrap().unwrap();
    let client = tls(
        folder.path(),
        "frontend: {server: {certFile: @/a-client.pem, keyFile: @/a-client.key}, client: {rootCaFiles: [@/a.pem]}}",
    );
    let client = ClientSide::new(&client.frontend.client, &client.frontend.server).unwrap().unwrap();
    assert_eq!(meet(&server, Some(&client)).await, (Ok("worker".to_owned()), Ok(())));
    assert_eq!((server.renew(), client.renew()), (Ok(Renewed::Unchanged), Ok(Renewed::Unchanged)));

    // A half-written update leaves the previous configuration in effect.
    let copy = |from: &str, to: &str| fs::copy(folder.path().join(from), folder.path().join(to)).unwrap();
    copy("b-node.pem", "a-node.pem");
    let problem = server.renew().unwrap_err().cause.to_string();
    assert!(problem.contains("do not belong together"), "{problem}");
    assert_eq!(meet(&server, Some(&client)).await, (Ok("worker".to_owned()), Ok(())));

    copy("b-node.key", "a-node.key");
    copy("b.pem", "a.pem");
    assert_eq!(server.renew(), Ok(Renewed::Changed));
    let (let_in, _) = meet(&server, Some(&client)).await;
    assert!(let_in.unwrap_err().contains("does not trust the CA"));
    // The client reloads its CAs and certificate too.
    copy("b-client.pem", "a-client.pem");
    copy("b-client.key", "a-client.key");
    assert_eq!(client.renew(), Ok(Renewed::Changed));
    assert_eq!(meet(&server, Some(&client)).await, (Ok("worker".to_owned()), Ok(())));
}

#[test]
fn file_errors_name_the_remedy() {
    let folder = certificates();
    let at = |name: &str| folder.path().join(name);
    let text = |name: &str| fs::read_to_string(at(name)).unwrap();
    fs::write(at("reversed.pem"), text("a.pem") + &text("a-node.pem")).unwrap();
    let utf16: Vec<u8> = text("a-node.pem").encode_utf16().flat_map(u16::to_le_bytes).collect();
    fs::write(at("utf16.pem"), [b"\xff\xfe", utf16.as_slice()].concat()).unwrap();
    let indented = text("a-node.key").lines().map(|line| format!("    {line}  \r\n")).collect::<String>();
    fs::write(at("indented.key"), indented).unwrap();
    fs::write(at("der.pem"), [0x30, 0x82, 0x01, 0x02]).unwrap();
    fs::write(at("empty.pem"), "").unwrap();
    for (keys, expected) in [
        ("certFile: @/utf16.pem, keyFile: @/indented.key", None),
        ("certFile: made/old.pem, keyFile: made/old.key", Some("version 1 of X.509")),
        ("certFile: @/missing.pem, keyFile: @/a-node.key", Some("server.certFile names")),
        ("certFile: @/a-node.key, keyFile: @/a-node.key", Some("server.certFile holds a key and no certificate")),
        ("certFile: @/a-node.pem, keyFile: @/a-node.pem", Some("server.keyFile holds a certificate and no key")),
        ("certFile: @/empty.pem, keyFile: @/a-node.key", Some("-----BEGIN CERTIFICATE-----")),
        ("certFile: @/der.pem, keyFile: @/a-node.key", Some("openssl x509 -inform der")),
        ("certFile: made/self.pem, keyFile: made/locked.key", Some("server.keyFile is encrypted")),
        ("certFile: @/a-node.pem, keyFile: @/b-node.key", Some("do not belong together")),
        ("certFile: @/reversed.pem, keyFile: @/a-node.key", Some("put the key's own first")),
        ("certData: '%', keyFile: @/a-node.key", Some("server.certData is not base64")),
    ] {
        let tls = tls(folder.path(), &format!("frontend: {{server: {{{keys}}}}}"));
        let problems: Vec<String> = check(&tls, now()).iter().map(|problem| problem.cause.to_string()).collect();
        match expected {
            None => assert!(problems.is_empty(), "{keys}: {problems:?}"),
            Some(text) => assert!(problems.len() == 1 && problems[0].contains(text), "{keys}: {problems:?}"),
        }
    }
    let both = "server: {certFile: @/a-node.pem, keyFile: @/a-node.key}, client: {rootCaFiles: [@/a.pem]";
    let told = |more: &str, now| {
        let tls = tls(folder.path(), &format!("internode: {{{both}{more}}}}}"));
        check(&tls, now).into_iter().map(|problem| problem.cause.to_string()).collect::<Vec<_>>()
    };
    assert_eq!(told("", now()), Vec::<String>::new());
    let name = told(", serverName: node.example", now());
    assert!(
        name.len() == 1
            && name[0].contains("the certificate of global.tls.internode.server is for localhost, 127.0.0.1")
    );
    assert!(told("", now() + YEAR + YEAR).iter().any(|text| text.contains("has expired")));
}
