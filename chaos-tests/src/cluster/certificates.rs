//! TLS certificates for a temporary cluster. Nodes can be given expired ones.

use std::{fs, io, net::Ipv4Addr, path::PathBuf, sync::Arc, time::Duration};

use perdure_config::static_config::{ClientTls, Item, ServerTls};
use perdure_kernel::{Clock, Timestamp};
use perdure_runtime::SystemClock;
use perdure_tls::{Authority, ClientSide, Issued, Purpose};

/// Lifetime of a valid certificate: longer than any plan.
const VALID: Duration = Duration::from_secs(24 * 3600);

/// How long ago an expired certificate expired.
const EXPIRED: Duration = Duration::from_secs(3600);

/// The server name that nodes verify on their peers, as in the configuration.
const NODE: &str = "perdure-node";

pub(super) struct ClusterCertificates {
    /// The files have the same names as those of `perdure tls init`.
    pub(super) folder: PathBuf,
    authority: Authority,
}

impl ClusterCertificates {
    /// Creates the CAs, a certificate for each of these node addresses, and a client certificate.
    pub(super) fn new(folder: PathBuf, nodes: impl IntoIterator<Item = Ipv4Addr>) -> Result<Self, String> {
        fs::create_dir_all(&folder).map_err(|error| format!("{}: {error}", folder.display()))?;
        let authority = Authority::new("Perdure nodes", now(), VALID).map_err(|error| error.to_string())?;
        let clients = Authority::new("Perdure clients", now(), VALID).map_err(|error| error.to_string())?;
        let client = clients.sign("client", &[], Purpose::Client, now(), VALID).map_err(|error| error.to_string())?;
        let certificates = Self { folder, authority };
        certificates.write("ca", &certificates.authority.issued())?;
        certificates.write("clients-ca", &clients.issued())?;
        certificates.write("client", &client)?;
        for node in nodes {
            certificates.renew(node, false)?;
        }
        Ok(certificates)
    }

    /// Issues a new certificate for a node, valid or expired. The node reloads it by itself.
    pub(super) fn renew(&self, node: Ipv4Addr, expired: bool) -> Result<(), String> {
        let from = if expired { now() - EXPIRED - EXPIRED } else { now() };
        let valid = if expired { EXPIRED } else { VALID };
        let names = [node.to_string(), NODE.to_owned()];
        let issued = self.authority.sign(&names[0], &names, Purpose::Node, from, valid);
        self.write(&names[0], &issued.map_err(|error| error.to_string())?)
    }

    /// The TLS configuration of clients: their certificate and trusted CA.
    pub(super) fn client(&self) -> Result<Option<Arc<ClientSide>>, String> {
        let file = |name: &str| Item::from(self.folder.join(name).display().to_string());
        let client = ClientTls { root_ca_files: vec![file("ca.pem")], ..ClientTls::default() };
        let own_certificate =
            ServerTls { cert_file: file("client.pem"), key_file: file("client.key"), ..ServerTls::default() };
        let side = ClientSide::new(&client, &own_certificate).map_err(|problem| problem.cause.to_string())?;
        Ok(side.map(Arc::new))
    }

    fn write(&self, name: &str, issued: &Issued) -> Result<(), String> {
        let write = |ending: &str, text: &str| -> io::Result<()> {
            let file = self.folder.join(format!("{name}.{ending}"));
            // Replace the file atomically: nodes may read it at any time.
            let new = file.with_extension("new");
            fs::write(&new, text)?;
            fs::rename(new, file)
        };
        let written = write("key", &issued.key).and_then(|()| write("pem", &issued.certificate));
        written.map_err(|error| format!("certificates of {name}: {error}"))
    }
}

fn now() -> Timestamp {
    SystemClock::new().time_of_day()
}
