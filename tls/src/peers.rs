//! Predicts whether a peer will accept a certificate, with the verifiers that handshakes use.

use std::{
    net::{IpAddr, Ipv4Addr},
    time::Duration,
};

use perdure_config::{
    Cause, Problem,
    static_config::{ClientTls, GroupTls, ServerTls},
};
use perdure_kernel::Timestamp;
use rustls::{
    Error,
    client::danger::ServerCertVerifier,
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::danger::ClientCertVerifier,
};

use crate::{
    Certificate,
    client::name,
    material::Material,
    messages::rejection,
    trust::{ClientVerifier, ServerVerifier, is_wrong_name},
};

/// Errors for which nodes with this same `internode` section would reject this node's certificate, as a server or as a
/// client. `address` is the node's broadcast address, if one is configured.
///
/// Files that cannot be read are left to [`check`](crate::check). The system's CAs are not consulted, since those of
/// the peers may differ from this machine's.
pub fn check_node(internode: &GroupTls, address: Option<IpAddr>, now: Timestamp) -> Vec<Problem> {
    let GroupTls { server, client, .. } = internode;
    let chain = Material::default().presented(server).unwrap_or_default();
    let Some(leaf) = chain.first().and_then(Certificate::read).filter(|_| client.is_on()) else { return Vec::new() };
    let as_server = as_server(client, &leaf, &chain, address, now).map(|why| ("server", why));
    let as_client = as_client(server, &chain, now).map(|why| ("client", why));
    let rejections = match (as_server, as_client) {
        (Some((_, one)), Some((_, other))) if one == other => vec![("server and client", one)],
        (one, other) => one.into_iter().chain(other).collect(),
    };
    let at = server.cert_file.at.filter(|_| !server.cert_file.is_empty());
    let at = at.unwrap_or(server.cert_data.place(&server.origin));
    let problem = |(role, why)| {
        let text = format!("{}: other nodes would reject this node as a {role}: {leaf} {why}", server.origin.path);
        Problem { at, cause: Cause::Contradiction(text) }
    };
    rejections.into_iter().map(problem).collect()
}

/// Whether the listener `server` would accept a client that presents the certificate of `own_certificate`.
///
/// # Errors
///
/// It would not, or the certificate cannot be read. The text gives the reason and the remedy.
pub fn check_client(server: &ServerTls, own_certificate: &ServerTls, now: Timestamp) -> Result<(), String> {
    let chain = Material::default().presented(own_certificate).map_err(|problem| problem.cause.to_string())?;
    let leaf = chain.first().and_then(Certificate::read).ok_or("the client's certificate cannot be parsed")?;
    match as_client(server, &chain, now) {
        Some(why) => Err(format!("{} would reject this client: {leaf} {why}", server.origin.path)),
        None => Ok(()),
    }
}

/// Why `server` rejects a client with this chain.
fn as_client(server: &ServerTls, chain: &[CertificateDer<'_>], now: Timestamp) -> Option<String> {
    let (leaf, intermediates) = chain.split_first().filter(|_| *server.require_client_auth)?;
    let verifier = ClientVerifier::new(Material::default().client_authorities(server).ok()?).ok()?;
    verifier.verify_client_cert(leaf, intermediates, unix_time(now)).err().map(describe)
}

/// Why `client` rejects a server with this chain.
fn as_server(
    client: &ClientTls,
    leaf: &Certificate,
    chain: &[CertificateDer<'_>],
    address: Option<IpAddr>,
    now: Timestamp,
) -> Option<String> {
    let intermediates = chain.get(1..).filter(|_| !*client.disable_host_verification)?;
    let configured = name(&client.server_name).ok();
    let verifier =
        ServerVerifier::new(Material::default().server_authorities(client).ok()?, configured.is_some()).ok()?;
    // Where the node's address is not known, any address in the certificate may be the right one.
    let likely = address.or_else(|| leaf.names.iter().find_map(|name| name.parse().ok()));
    let wanted = configured.clone().unwrap_or(ServerName::from(likely.unwrap_or(Ipv4Addr::UNSPECIFIED.into())));
    let error = verifier.verify_server_cert(&leaf.der, intermediates, &wanted, &[], unix_time(now)).err()?;
    if !is_wrong_name(&error) {
        return Some(describe(error));
    }
    let key = client.origin.key("serverName");
    Some(match configured {
        Some(name) => {
            let name = name.to_str();
            format!("is not valid for {name}; change {key}, or reissue it with that subject alternative name")
        }
        None => format!(
            "is not valid for {}, by which nodes call this one; set {key} to a name that all their certificates have",
            address.map_or_else(|| "an IP address".to_owned(), |address| address.to_string())
        ),
    })
}

fn describe(error: Error) -> String {
    match error {
        Error::InvalidCertificate(why) => rejection(&why),
        other => format!("is refused: {other}"),
    }
}

fn unix_time(now: Timestamp) -> UnixTime {
    UnixTime::since_unix_epoch(Duration::from_nanos(u64::try_from(now.as_nanos()).unwrap_or(0)))
}
