//! `global.tls`: TLS between nodes, towards clients and towards other clusters.

use std::{iter, time::Duration};

use super::read::{Entries, Item, Origin, section};
use crate::problem::{Position, Problems};

section! {
    /// TLS of everything but databases.
    pub struct RootTls {
        /// How often the files are reloaded. 0 is never.
        "refreshInterval" refresh_interval: Item<Duration>,
        /// Warnings before certificates expire.
        "expirationChecks" expiration_checks: ExpirationChecks,
        /// Between nodes.
        "internode" internode: GroupTls,
        /// Towards clients.
        "frontend" frontend: GroupTls,
        /// For internal workers. Defaults to `frontend.client`.
        "systemWorker" system_worker: WorkerTls,
        /// Towards other clusters, by host or wildcard.
        "remoteClusters" remote_clusters: Entries<GroupTls>,
    }
}

section! {
    /// Warnings before certificates expire; 0 is none.
    pub struct ExpirationChecks {
        /// How long before expiry a warning is logged.
        "warningWindow" warning_window: Item<Duration>,
        /// How long before expiry an error is logged.
        "errorWindow" error_window: Item<Duration>,
        /// How often certificates are checked.
        "checkInterval" check_interval: Item<Duration>,
    }
}

section! {
    /// Both sides of a kind of connection.
    pub struct GroupTls {
        /// The server side.
        "server" server: ServerTls,
        /// The client side.
        "client" client: ClientTls,
        /// Alternative certificates, by the server name (SNI) that a client requests.
        "hostOverrides" host_overrides: Entries<ServerTls>,
        /// Whether plaintext connections are also accepted, and used as a fallback. For migrating a cluster or its
        /// clients to TLS. Temporal has no such key.
        "allowPlaintext" allow_plaintext: Item<bool>,
    }
}

section! {
    /// The server side of TLS. The certificate, key and CAs are each given as a file or as base64 data. Setting a key
    /// enables TLS.
    pub struct ServerTls {
        /// File of the certificate.
        "certFile" cert_file: Item<String>,
        /// File of the key.
        "keyFile" key_file: Item<String>,
        /// Files of the CAs that verify client certificates.
        "clientCaFiles" client_ca_files: Vec<Item<String>>,
        /// The certificate.
        "certData" cert_data: Item<String>,
        /// The key.
        "keyData" key_data: Item<String>,
        /// The client CA certificates.
        "clientCaData" client_ca_data: Vec<Item<String>>,
        /// Whether clients must have a certificate.
        "requireClientAuth" require_client_auth: Item<bool>,
    }
}

section! {
    /// The client side of TLS. Setting CAs or `forceTLS` enables it.
    pub struct ClientTls {
        /// Name that the server's certificate must have.
        "serverName" server_name: Item<String>,
        /// Whether name and certificate go unverified.
        "disableHostVerification" disable_host_verification: Item<bool>,
        /// Files of the CAs that verify the server's certificate.
        "rootCaFiles" root_ca_files: Vec<Item<String>>,
        /// The CA certificates, in base64.
        "rootCaData" root_ca_data: Vec<Item<String>>,
        /// Enables TLS with the system's CAs.
        "forceTLS" force_tls: Item<bool>,
    }
}

section! {
    /// TLS of the internal workers.
    pub struct WorkerTls {
        /// File of their certificate.
        "certFile" cert_file: Item<String>,
        /// File of their key.
        "keyFile" key_file: Item<String>,
        /// The certificate, in base64.
        "certData" cert_data: Item<String>,
        /// The key, in base64.
        "keyData" key_data: Item<String>,
        /// Their client settings.
        "client" client: ClientTls,
    }
}

impl RootTls {
    pub(super) fn check(&self, problems: &mut Problems) {
        self.frontend.check(problems);
        self.frontend.check_overrides(problems);
        self.internode.check_both_sides(problems);
        for group in iter::once(&self.internode).chain(self.remote_clusters.values()) {
            group.check(problems);
            if let Some(first) = group.host_overrides.values().next() {
                let path = &group.origin.path;
                problems.doubt(
                    first.origin.at,
                    format!("{path}.hostOverrides has no effect: only global.tls.frontend has overrides"),
                );
            }
        }
        let worker = &self.system_worker;
        let origin = &worker.origin;
        exclusive(origin, (&worker.cert_file, "certFile"), (&worker.cert_data, "certData"), problems);
        exclusive(origin, (&worker.key_file, "keyFile"), (&worker.key_data, "keyData"), problems);
        pair(origin, [&worker.cert_file, &worker.cert_data], [&worker.key_file, &worker.key_data], problems);
        worker.client.check(problems);
        let checks = &self.expiration_checks;
        let windows = !checks.warning_window.is_zero() || !checks.error_window.is_zero();
        if windows && checks.check_interval.is_zero() && !checks.check_interval.is_refused() {
            let path = &checks.origin.path;
            problems.doubt(
                checks.check_interval.place(&checks.origin),
                format!("{path} has no effect without checkInterval; write one, such as 1h"),
            );
        }
    }
}

impl RootTls {
    /// The certificate that `systemWorker` presents to frontends.
    pub fn system_worker_certificate(&self) -> ServerTls {
        let WorkerTls { origin, cert_file, key_file, cert_data, key_data, .. } = self.system_worker.clone();
        ServerTls { origin, cert_file, key_file, cert_data, key_data, ..ServerTls::default() }
    }
}

impl GroupTls {
    fn check(&self, problems: &mut Problems) {
        self.server.check(problems);
        self.client.check(problems);
        for server in self.host_overrides.values() {
            server.check(problems);
        }
        if *self.allow_plaintext {
            let at = self.allow_plaintext.place(&self.origin);
            let key = self.origin.key("allowPlaintext");
            if self.server.is_on() {
                problems.doubt(
                    at,
                    format!("{key} accepts connections without TLS; remove it once the migration to TLS is complete"),
                );
            } else {
                problems.doubt(at, format!("{key} has no effect without TLS; write certFile and keyFile into server"));
            }
        }
    }

    /// Every node is both client and server, so the two sides must agree.
    fn check_both_sides(&self, problems: &mut Problems) {
        if *self.allow_plaintext {
            return;
        }
        let (server, client) = (&self.server.origin.path, &self.client.origin.path);
        let (at, text) = match (self.server.turned_on_at(), self.client.turned_on_at()) {
            (Some(at), None) => (
                at,
                format!(
                    "{server} has TLS and global.tls.internode.client has none, so nodes could not reach each other; \
                     write rootCaFiles there, or allowPlaintext: true into internode while a cluster migrates to TLS"
                ),
            ),
            (None, Some(at)) => (
                at,
                format!(
                    "{client} has TLS and global.tls.internode.server has none, so nodes could not reach each other; \
                     write certFile and keyFile there"
                ),
            ),
            (Some(_), Some(_)) | (None, None) => return,
        };
        problems.contradiction(at, text);
    }

    fn check_overrides(&self, problems: &mut Problems) {
        if let Some(first) = self.host_overrides.values().next()
            && !self.server.is_on()
        {
            problems.doubt(
                first.origin.at,
                format!(
                    "{}.hostOverrides has no effect: TLS is off without a key of {}; write keyFile or keyData there",
                    self.origin.path,
                    self.origin.key("server")
                ),
            );
        }
    }
}

impl ServerTls {
    /// True if TLS is enabled, which setting a key does.
    pub fn is_on(&self) -> bool {
        self.turned_on_at().is_some()
    }

    fn turned_on_at(&self) -> Option<Position> {
        let key = [&self.key_file, &self.key_data].into_iter().find(|item| item.is_given());
        key.map(|item| item.place(&self.origin))
    }

    pub(super) fn check(&self, problems: &mut Problems) {
        let origin = &self.origin;
        exclusive(origin, (&self.cert_file, "certFile"), (&self.cert_data, "certData"), problems);
        exclusive(origin, (&self.key_file, "keyFile"), (&self.key_data, "keyData"), problems);
        pair(origin, [&self.cert_file, &self.cert_data], [&self.key_file, &self.key_data], problems);
        let files = (self.client_ca_files.as_slice(), "clientCaFiles");
        let data = (self.client_ca_data.as_slice(), "clientCaData");
        exclusive_lists(origin, files, data, problems);
        let authority = first_given(&self.client_ca_files).or_else(|| first_given(&self.client_ca_data));
        let required = self.require_client_auth.place(origin);
        if *self.require_client_auth && authority.is_none() {
            problems.contradiction(
                required,
                format!(
                    "{} needs CAs to verify clients; write clientCaFiles or clientCaData beside it",
                    origin.key("requireClientAuth")
                ),
            );
        }
        if *self.require_client_auth && !self.is_on() {
            problems.contradiction(
                required,
                format!(
                    "{} needs TLS, which is off without a key; write certFile and keyFile beside it",
                    origin.key("requireClientAuth")
                ),
            );
        }
        if let Some(authority) = authority
            && !*self.require_client_auth
            && !self.require_client_auth.is_refused()
        {
            problems.doubt(
                authority.place(origin),
                format!("the client CAs of {} have no effect without requireClientAuth: true", origin.path),
            );
        }
    }
}

impl ClientTls {
    /// Whether connections are made with TLS.
    pub fn is_on(&self) -> bool {
        self.turned_on_at().is_some()
    }

    fn turned_on_at(&self) -> Option<Position> {
        let authority = first_given(&self.root_ca_files).or_else(|| first_given(&self.root_ca_data));
        let authority = authority.map(|item| item.place(&self.origin));
        authority.or_else(|| self.force_tls.then(|| self.force_tls.place(&self.origin)))
    }

    pub(super) fn check(&self, problems: &mut Problems) {
        let origin = &self.origin;
        let files = (self.root_ca_files.as_slice(), "rootCaFiles");
        let data = (self.root_ca_data.as_slice(), "rootCaData");
        exclusive_lists(origin, files, data, problems);
        if self.server_name.is_given() && !self.is_on() {
            problems.doubt(
                self.server_name.place(origin),
                format!(
                    "{} has no effect: TLS is off; write rootCaFiles, rootCaData or forceTLS: true beside it",
                    origin.key("serverName")
                ),
            );
        }
    }
}

fn first_given(list: &[Item<String>]) -> Option<&Item<String>> {
    list.iter().find(|item| item.is_given())
}

/// Checks that a file and its inline data are not both set.
pub(super) fn exclusive(
    section: &Origin,
    (file, file_key): (&Item<String>, &str),
    (data, data_key): (&Item<String>, &str),
    problems: &mut Problems,
) {
    if file.is_given() && data.is_given() {
        check_file_or_data(section, file_key, data, data_key, problems);
    }
    base64(section, data, data_key, problems);
}

fn exclusive_lists(
    section: &Origin,
    (files, files_key): (&[Item<String>], &str),
    (data, data_key): (&[Item<String>], &str),
    problems: &mut Problems,
) {
    if let (Some(_), Some(data)) = (first_given(files), first_given(data)) {
        check_file_or_data(section, files_key, data, data_key, problems);
    }
    for data in data {
        base64(section, data, data_key, problems);
    }
}

fn check_file_or_data(section: &Origin, file_key: &str, data: &Item<String>, data_key: &str, problems: &mut Problems) {
    problems.contradiction(
        data.place(section),
        format!("{} and {} exclude each other; remove one of them", section.key(file_key), section.key(data_key)),
    );
}

/// Catches the most common mistake: raw PEM instead of base64.
fn base64(section: &Origin, data: &Item<String>, key: &str, problems: &mut Problems) {
    if data.contains("-----BEGIN") {
        problems.contradiction(
            data.place(section),
            format!("{} contains raw PEM; write it in base64, or name its file", section.key(key)),
        );
    }
}

/// Checks that a certificate and its key are set together, each as a file or as data.
pub(super) fn pair(section: &Origin, cert: [&Item<String>; 2], key: [&Item<String>; 2], problems: &mut Problems) {
    let given = |of: [&Item<String>; 2]| of.into_iter().find(|item| item.is_given()).map(|item| item.place(section));
    match (given(cert), given(key)) {
        (Some(at), None) => problems.contradiction(
            at,
            format!("{} has a certificate and no key; write keyFile or keyData beside it", section.path),
        ),
        (None, Some(at)) => problems.contradiction(
            at,
            format!("{} has a key and no certificate; write certFile or certData beside it", section.path),
        ),
        (Some(_), Some(_)) | (None, None) => {}
    }
}
