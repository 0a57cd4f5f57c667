//! Validates the certificates of a configuration before any connection is made.

use std::{io, iter, time::Duration};

use perdure_config::{
    Cause, Problem,
    static_config::{ClientTls, GroupTls, Item, Origin, RootTls, ServerTls},
};
use perdure_kernel::Timestamp;
use tokio::{net::TcpStream, time::timeout};

use crate::{
    Certificate, ClientSide, ServerSide, certificate::is_named_by_common_name, client::name, material::Material,
    messages::reason, trust::verify_name,
};

/// How long a server may take to answer a check.
const ANSWER_MAX: Duration = Duration::from_secs(5);

/// Loads every certificate, key and CA in `tls`, as a server does at startup. Returns errors for what would prevent
/// startup, and warnings for what would affect clients.
pub fn check(tls: &RootTls, now: Timestamp) -> Vec<Problem> {
    let mut problems = Vec::new();
    for group in [&tls.frontend, &tls.internode] {
        match ServerSide::new(group) {
            Ok(side) => {
                let certificates = side.map(|side| side.certificates()).unwrap_or_default();
                warnings(&group.origin, &certificates, now, &mut problems);
                problems.extend(other_name(group, &certificates));
            }
            Err(problem) => problems.push(problem),
        }
        // Do not repeat a problem already reported for the listener.
        match ClientSide::new(&group.client, &group.server) {
            Err(problem) if !problems.contains(&problem) => problems.push(problem),
            Err(_) | Ok(_) => {}
        }
    }
    let frontends = iter::once(&tls.frontend.server).chain(tls.frontend.host_overrides.values());
    problems.extend(frontends.filter_map(without_names));
    problems
}

/// Nodes accept a common name in place of subject alternative names, and other clients do not.
fn without_names(server: &ServerTls) -> Option<Problem> {
    let identity = Material::default().identity(server).ok()??;
    let leaf = Certificate::read(identity.cert.first()?)?;
    // Version 1 has a warning of its own.
    (leaf.names.is_empty() && leaf.version >= 3).then(|| Problem {
        at: server.origin.at,
        cause: Cause::Doubt(format!(
            "{}: {leaf} has no subject alternative names, so SDKs and browsers reject it; \
             reissue it with subjectAltName=DNS:HOST",
            server.origin.path
        )),
    })
}

/// Warns of certificates that clients or the peer's TLS library will reject.
fn warnings(origin: &Origin, certificates: &[Certificate], now: Timestamp, problems: &mut Vec<Problem>) {
    for certificate in certificates {
        let doubt = if certificate.has_expired(now) {
            format!("{}: {certificate} has expired; renew it", origin.path)
        } else if now < certificate.from {
            format!("{}: {certificate} is not valid yet; check the clock, or wait", origin.path)
        } else if certificate.version < 3 {
            format!(
                "{}: {certificate} is of version 1 of X.509, as `openssl x509 -req` makes them; \
                 many clients reject it: reissue it with an -extfile",
                origin.path
            )
        } else {
            continue;
        };
        problems.push(Problem { at: origin.at, cause: Cause::Doubt(doubt) });
    }
}

/// Warns if the certificate lacks the server name that this configuration's clients expect.
fn other_name(group: &GroupTls, certificates: &[Certificate]) -> Option<Problem> {
    let ClientTls { server_name, disable_host_verification, origin, .. } = &group.client;
    let wanted = name(server_name).ok()?;
    let own: Vec<&Certificate> = certificates.iter().filter(|it| !it.is_authority || it.names.len() > 1).collect();
    let bears = |certificate: &&Certificate| {
        verify_name(&certificate.der, &wanted).is_ok() || is_named_by_common_name(&certificate.der, &wanted)
    };
    if **disable_host_verification || !group.client.is_on() || own.is_empty() || own.iter().any(bears) {
        return None;
    }
    let names = own.first().map(|it| if it.names.is_empty() { it.common_name.clone() } else { it.names.join(", ") });
    let names = names.unwrap_or_default();
    let names = if names.is_empty() { "no name at all".to_owned() } else { names };
    Some(Problem {
        at: place(server_name, origin),
        cause: Cause::Contradiction(format!(
            "{} is {}, and the certificate of {} is for {names}; write one of these, or make a certificate for that name",
            origin.key("serverName"),
            server_name.as_str(),
            group.server.origin.path,
        )),
    })
}

fn place<T>(item: &Item<T>, origin: &Origin) -> perdure_config::Position {
    item.at.unwrap_or(origin.at)
}

/// Tests a handshake with the server at `address`, using `client` and the certificate of `own_certificate`.
///
/// # Errors
///
/// The handshake failed. The text gives the reason.
pub async fn connect(address: &str, client: &ClientTls, own_certificate: &ServerTls) -> Result<(), String> {
    let side = ClientSide::new(client, own_certificate).map_err(|problem| problem.cause.to_string())?;
    let side = side.ok_or_else(|| format!("{} is without TLS: it names no CAs", client.origin.path))?;
    let answer = async {
        let io = TcpStream::connect(address).await?;
        let mut io = side.connect(address, io).await?;
        // A server rejects a client certificate only after the client has finished its handshake.
        let greeting = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
        tokio::io::AsyncWriteExt::write_all(&mut io, greeting).await?;
        let mut first = [0];
        match tokio::io::AsyncReadExt::read(&mut io, &mut first).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    };
    match timeout(ANSWER_MAX, answer).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(error)) => Err(reason(&error)),
        Err(_elapsed) => Err(format!("no response within {} s", ANSWER_MAX.as_secs())),
    }
}
