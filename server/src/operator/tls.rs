//! `perdure tls`: creates and checks certificates for a cluster and its clients.

use std::{
    fs::{self, OpenOptions},
    io::Write,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    time::Duration,
};

use clap::{Args, Subcommand};
use perdure_config::{
    Environment, Severity,
    static_config::{GroupTls, ServerTls},
};
use perdure_kernel::{Clock, Timestamp};
use perdure_runtime::SystemClock;
use perdure_tls::{Authority, Issued, Purpose, ServerSide};

use super::{credentials::Credentials, print};
use crate::{ConfigSource, StartError, config_flags::ConfigFlags};

/// A name in every node's certificate. Peers verify it instead of the address, which can change.
const NODE: &str = "perdure-node";

/// The unit of certificate lifetimes.
const DAY: Duration = Duration::from_secs(24 * 3600);
const AUTHORITY_DAYS: u32 = 3650;

const INIT_HELP: &str = "\
Examples:
  Certificates for two nodes and their clients:
      perdure tls init --dir certs --host a.example --host b.example
  One more, signed by the same CA:
      perdure tls init --dir certs --host c.example

Files, in the folder:
  ca.pem, ca.key              signs nodes; clients and nodes trust ca.pem
  clients-ca.pem, .key        signs clients, so that none of them can pass for a node
  HOST.pem, HOST.key          for each node
  client.pem, client.key      for workers, `temporal` and the Web UI
Keep both CA keys off the servers: they are needed only to issue certificates.";

const CHECK_HELP: &str = "\
Examples:
  What the certificates of a configuration are for, and what is wrong with them:
      perdure tls check --config-file production.yaml
  Whether the frontend would accept a client's certificate, and why not:
      perdure tls check --config-file production.yaml --tls-cert-path client.pem
  Whether a server can be reached as its clients do it:
      perdure tls check --config-file production.yaml --address perdure.example:7233 \\
          --tls-cert-path client.pem --tls-key-path client.key

Exit codes:
  0  nothing is wrong
  1  something is wrong
  2  bad flag or configuration";

/// Subcommands of `perdure tls`.
#[derive(Subcommand)]
pub(crate) enum TlsCommand {
    /// Create certificates for a cluster and its clients, and print the matching configuration.
    #[command(after_help = INIT_HELP)]
    Init(InitOptions),
    /// Report the problems with a configuration's certificates.
    #[command(args_override_self = true, after_help = CHECK_HELP)]
    Check(Box<CheckFlags>),
}

/// Options of `tls init`.
#[derive(Args, Clone, Debug, PartialEq, Eq)]
pub struct InitOptions {
    /// Output directory, created if missing.
    #[arg(long, value_name = "DIR")]
    dir: PathBuf,
    /// Host name or IP address at which clients reach a node; repeatable.
    #[arg(long, value_name = "HOST", required = true)]
    host: Vec<String>,
    /// Validity of the certificates, in days.
    #[arg(long, value_name = "COUNT", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=AUTHORITY_DAYS as i64))]
    days: u32,
}

#[derive(Args)]
pub(crate) struct CheckFlags {
    #[command(flatten)]
    config: ConfigFlags,
    /// Server to test a TLS handshake with, using the configuration's client settings.
    #[arg(long = "address", visible_alias = "connect", value_name = "HOST:PORT")]
    connect: Option<String>,
    #[command(flatten)]
    credentials: Credentials,
}

/// Options of `tls check`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckOptions {
    source: ConfigSource,
    connect: Option<String>,
    credentials: Credentials,
}

impl CheckFlags {
    pub(crate) fn into_options(self, environment: Environment<'_>) -> Result<CheckOptions, StartError> {
        let Self { config, connect, credentials } = self;
        // The scheme is only stripped: without TLS flags, the handshake uses the configuration's client settings.
        let connect = connect.map(|address| credentials.clone().apply_scheme(address)).transpose()?;
        Ok(CheckOptions { source: config.source(environment)?, connect, credentials })
    }
}

pub(super) fn init(options: &InitOptions) -> Result<(), StartError> {
    let InitOptions { dir, host: hosts, days } = options;
    let refused = |error: &dyn std::fmt::Display| StartError::Failed(format!("{}: {error}", dir.display()));
    fs::create_dir_all(dir).map_err(|error| refused(&error))?;
    let now = SystemClock::new().time_of_day();
    let valid = DAY * *days;
    let nodes = authority(dir, "ca", "Perdure nodes", now)?;
    for host in hosts {
        let mut names = vec![host.clone()];
        names.extend([NODE, "localhost", "127.0.0.1"].into_iter().filter(|name| name != host).map(str::to_owned));
        let issued = nodes.sign(host, &names, Purpose::Node, now, valid).map_err(|error| {
            StartError::Usage(format!("--host takes the name or the address of a node, not {host:?}: {error}"))
        })?;
        write(dir, host, &issued)?;
    }
    if !dir.join("client.pem").exists() {
        let clients = authority(dir, "clients-ca", "Perdure clients", now)?;
        let client = clients.sign("client", &[], Purpose::Client, now, valid).map_err(|error| refused(&error))?;
        write(dir, "client", &client)?;
    }
    print(&configuration(&fs::canonicalize(dir).map_err(|error| refused(&error))?, hosts));
    Ok(())
}

/// Loads the CA from its files, or creates it.
fn authority(dir: &Path, file: &str, name: &str, now: Timestamp) -> Result<Authority, StartError> {
    let (certificate, key) = (dir.join(format!("{file}.pem")), dir.join(format!("{file}.key")));
    let failed = |why: &dyn std::fmt::Display| StartError::Failed(format!("{}: {why}", certificate.display()));
    if certificate.exists() {
        let read = |path: &Path| {
            fs::read_to_string(path).map_err(|error| {
                StartError::Failed(format!("{} is needed to sign certificates: {error}", path.display()))
            })
        };
        let issued = Issued { certificate: read(&certificate)?, key: read(&key)? };
        return Authority::read(&issued).map_err(|error| failed(&error));
    }
    let authority = Authority::new(name, now, DAY * AUTHORITY_DAYS).map_err(|error| failed(&error))?;
    write(dir, file, &authority.issued())?;
    Ok(authority)
}

/// Writes a certificate and its key, the key readable only by its owner. Never overwrites a file.
fn write(dir: &Path, name: &str, issued: &Issued) -> Result<(), StartError> {
    for (ending, text, mode) in [("key", &issued.key, 0o600), ("pem", &issued.certificate, 0o644)] {
        let path = dir.join(format!("{name}.{ending}"));
        let file = OpenOptions::new().write(true).create_new(true).mode(mode).open(&path);
        file.and_then(|mut file| file.write_all(text.as_bytes())).map_err(|error| {
            let hint =
                if error.kind() == std::io::ErrorKind::AlreadyExists { "; remove it to create a new one" } else { "" };
            StartError::Failed(format!("{} cannot be written: {error}{hint}", path.display()))
        })?;
    }
    Ok(())
}

fn configuration(dir: &Path, hosts: &[String]) -> String {
    let dir = dir.display();
    let host = hosts.first().map(String::as_str).unwrap_or_default();
    let others = if hosts.len() > 1 { "; on the other nodes their own" } else { "" };
    format!(
        "\
# For {host}{others}. Changed certificates are reloaded without a restart.
global:
  tls:
    internode:
      server:
        certFile: {dir}/{host}.pem
        keyFile: {dir}/{host}.key
        requireClientAuth: true
        clientCaFiles: [{dir}/ca.pem]
      client:
        serverName: {NODE}
        rootCaFiles: [{dir}/ca.pem]
    frontend:
      server:
        certFile: {dir}/{host}.pem
        keyFile: {dir}/{host}.key
        requireClientAuth: true
        clientCaFiles: [{dir}/clients-ca.pem]

# Clients then connect with:
#   temporal workflow list --address {host}:7233 --tls-ca-path {dir}/ca.pem \\
#       --tls-cert-path {dir}/client.pem --tls-key-path {dir}/client.key"
    )
}

pub(super) async fn check(options: &CheckOptions) -> Result<(), StartError> {
    let loaded = options.source.load(&|name| std::env::var(name).ok())?;
    let tls = &loaded.config.global.tls;
    let now = SystemClock::new().time_of_day();
    let mut wrong = 0;
    for (name, group) in [("frontend", &tls.frontend), ("internode", &tls.internode)] {
        match ServerSide::new(group) {
            Ok(Some(side)) => {
                for certificate in side.certificates() {
                    let days = certificate.until.since(now).as_secs() / 86_400;
                    let kind = if certificate.is_authority { "CA" } else { "certificate" };
                    print(&format!("{name}: {kind} {certificate}, {days} days left"));
                }
            }
            Ok(None) => print(&format!("{name}: no TLS")),
            // Reported below.
            Err(_) => {}
        }
    }
    let mut problems = perdure_tls::check(tls, now);
    if problems.iter().all(|problem| problem.severity() != Severity::Error) {
        let address = *loaded.config.global.membership.broadcast_address;
        problems.extend(perdure_tls::check_node(&tls.internode, address, now));
    }
    for problem in problems {
        wrong += 1;
        let severity = problem.severity();
        print(&format!(
            "{}: {}",
            if severity == Severity::Error { "error" } else { "warning" },
            loaded.placed(problem)
        ));
    }
    let mut connected = false;
    if let Some(address) = &options.connect {
        let (mut client, mut shown) = options.credentials.sections();
        if !client.is_on() {
            client = tls.frontend.client.clone();
        }
        if !client.is_on() {
            // The internode CAs are the best guess.
            client.root_ca_files.clone_from(&tls.internode.client.root_ca_files);
        }
        if !shown.is_on() {
            shown = tls.system_worker_certificate();
        }
        match perdure_tls::connect(address, &client, &shown).await {
            Ok(()) => {
                connected = true;
                print(&format!("{address}: connected"));
            }
            Err(why) => {
                wrong += 1;
                print(&format!("error: {address}: {why}"));
            }
        }
    }
    // A failed handshake does not tell the client why.
    let (client, shown) = options.credentials.sections();
    if !connected && !shown.cert_file.is_empty() {
        let server = frontend_for(&tls.frontend, &client.server_name);
        match perdure_tls::check_client(server, &shown, now) {
            Ok(()) if *server.require_client_auth => print(&format!("{}: accepted", *shown.cert_file)),
            Ok(()) => print(&format!("{}: the frontend asks for no client certificate", *shown.cert_file)),
            Err(why) => {
                wrong += 1;
                print(&format!("error: {}", why.replace("certFile", "--tls-cert-path")));
            }
        }
    }
    match wrong {
        0 => Ok(()),
        1 => Err(StartError::Failed("1 problem found".to_owned())),
        _ => Err(StartError::Failed(format!("{wrong} problems found"))),
    }
}

/// The section that applies to clients which ask for `name`.
fn frontend_for<'a>(frontend: &'a GroupTls, name: &str) -> &'a ServerTls {
    let mut overrides = frontend.host_overrides.iter();
    let found = overrides.find(|(host, server)| host.eq_ignore_ascii_case(name) && server.is_on());
    found.map_or(&frontend.server, |(_, server)| server)
}
