//! The nodes of a temporary cluster: processes of this program that are restarted when they exit.

use std::{
    cell::{Cell, RefCell},
    net::Ipv4Addr,
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use perdure_proto::{
    api::{channel, workflowservice::DescribeNamespaceRequest},
    temporal::api::workflowservice::v1::workflow_service_client::WorkflowServiceClient,
};
use perdure_tls::{ClientSide, dialer};
use rustix::process::Signal;
use tokio::{
    sync::Mutex,
    time::{Instant, sleep},
};
use tonic::transport::{Channel, Endpoint};

use super::{
    clocks::Clocks,
    process::{CommandLine, Process, tail},
    timeline::Timeline,
};
use crate::workload::calls::with_deadline;

/// The configuration of every node, the same that `make cluster` uses.
const CONFIGURATION: &str = include_str!("../../../config/cluster.yaml");

/// How often nodes reload their certificates.
const CERTIFICATES_READ_EVERY: &str = "1s";

/// The client port in that configuration.
const PORT: u16 = 7233;

/// Timeout for a node to start serving.
pub(super) const STARTS_WITHIN: Duration = Duration::from_secs(60);

/// Delay before a node that exited during startup is restarted, as by a service manager.
const START_PAUSE: Duration = Duration::from_secs(1);

/// Timeout of a graceful shutdown.
const STOPS_WITHIN: Duration = Duration::from_secs(60);

/// Interval between readiness checks.
const ASK_PAUSE: Duration = Duration::from_millis(20);

/// Timeout of a readiness check, and of a connection attempt.
const ANSWERS_WITHIN: Duration = Duration::from_secs(2);

/// HTTP/2 keep-alive interval, by which clients detect a dead host as SDKs do.
const KEEP_ALIVE: Duration = Duration::from_secs(10);

/// The settings that all nodes share.
pub(super) struct Common {
    /// The program.
    pub(super) program: PathBuf,
    /// The directory for their files.
    pub(super) folder: PathBuf,
    pub(super) namespace: String,
    /// Address and password of the database. `None` for SQLite.
    pub(super) database: Option<(Ipv4Addr, String)>,
    /// The port of the database, or of the pooler in front of it.
    pub(super) database_port: u16,
    /// The directory of the certificates, and the clients' TLS configuration.
    pub(super) tls: Option<(PathBuf, Arc<ClientSide>)>,
    /// `None` if nodes use the machine's clock.
    pub(super) clocks: Option<Clocks>,
}

impl Common {
    /// Writes the nodes' configuration file.
    pub(super) fn write(&self) -> std::io::Result<()> {
        std::fs::write(self.configuration(), CONFIGURATION)
    }

    fn configuration(&self) -> PathBuf {
        self.folder.join("cluster.yaml")
    }

    /// The arguments that start a node at `address`.
    fn arguments(&self, address: Ipv4Addr) -> CommandLine {
        let words = match self.database {
            Some(_) => CommandLine::new(["start", "--allow-no-auth", "--config-file"]).and([self.configuration()]),
            None => CommandLine::new(["server", "start-dev", "--headless", "--ip", &address.to_string()])
                .and(["--port", &PORT.to_string(), "--db-filename"])
                .and([self.folder.join("perdure.db")]),
        };
        words.and(["--namespace", &self.namespace])
    }
}

/// One node.
pub(super) struct ClusterNode {
    pub(super) number: u8,
    /// Its name in the timeline.
    pub(super) name: String,
    pub(super) channel: Channel,
    namespace: String,
    log: PathBuf,
    words: CommandLine,
    variables: Vec<(&'static str, String)>,
    /// Held for the duration of a fault on this node.
    pub(super) turn: Mutex<()>,
    process: RefCell<Option<Process>>,
    /// How often it exited unexpectedly.
    pub(super) failures: Cell<u32>,
    /// The duration of each startup.
    pub(super) starts: RefCell<Vec<Duration>>,
}

impl ClusterNode {
    /// The node `number` at `address`, not yet started. `host` is the command prefix for its host.
    pub(super) fn new(number: u8, address: Ipv4Addr, host: CommandLine, common: &Common) -> Self {
        let name = format!("node-{number}");
        let mut variables = vec![("BIND_ON_IP", address.to_string())];
        if let Some((database, password)) = &common.database {
            variables.extend([
                ("POSTGRES_SEEDS", database.to_string()),
                ("DB_PORT", common.database_port.to_string()),
                ("DBNAME", super::database::NAME.to_owned()),
                ("POSTGRES_USER", super::database::USER.to_owned()),
                ("POSTGRES_PWD", password.clone()),
            ]);
        }
        if let Some((folder, _)) = &common.tls {
            variables.push(("TLS_DIR", folder.display().to_string()));
            variables.push(("TLS_REFRESH_INTERVAL", CERTIFICATES_READ_EVERY.to_owned()));
        }
        variables.extend(common.clocks.iter().flat_map(|clocks| clocks.variables(number)));
        Self {
            number,
            channel: channel(address, common.tls.as_ref().map(|(_, client)| Arc::clone(client))),
            namespace: common.namespace.clone(),
            log: common.folder.join(format!("{name}.log")),
            words: host.guarded().and([&common.program]).then(common.arguments(address)),
            variables,
            turn: Mutex::new(()),
            process: RefCell::default(),
            failures: Cell::new(0),
            starts: RefCell::default(),
            name,
        }
    }

    /// The same node on another database of the server. It bypasses the pooler, whose connections would outlive it and
    /// keep that database from being dropped.
    pub(super) fn on_database(mut self, name: &str) -> Self {
        self.variables.retain(|(variable, _)| !["DBNAME", "DB_PORT"].contains(variable));
        self.variables.extend([("DBNAME", name.to_owned()), ("DB_PORT", super::database::PORT.to_string())]);
        self
    }

    /// Starts the node and waits until it serves. If it exits meanwhile it is restarted, since its database may be
    /// down.
    ///
    /// # Errors
    ///
    /// The node does not serve in time. The error includes the end of its log.
    pub(super) async fn start(&self, timeline: &Timeline) -> Result<(), String> {
        let give_up = Instant::now() + STARTS_WITHIN;
        while let Err(problem) = self.start_once(give_up).await {
            if Instant::now() > give_up {
                return Err(problem);
            }
            timeline.mark(&self.name, "exited during startup");
            sleep(START_PAUSE).await;
        }
        Ok(())
    }

    /// Starts the node once and waits until it serves.
    ///
    /// # Errors
    ///
    /// The node exits, or does not serve by `give_up`. The error includes the end of its log.
    pub(super) async fn start_once(&self, give_up: Instant) -> Result<(), String> {
        let mut command = self.words.command();
        // Do not leak this process's environment into the node's configuration.
        command.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        command.envs(self.variables.iter().map(|(name, value)| (name, value)));
        let began = Instant::now();
        self.process.replace(Some(Process::start(&mut command, &self.log)?));
        while !self.has_ended() && Instant::now() < give_up {
            if self.serves().await {
                self.starts.borrow_mut().push(began.elapsed());
                return Ok(());
            }
            sleep(ASK_PAUSE).await;
        }
        Err(format!("{} does not serve:\n{}", self.name, tail(&self.log)))
    }

    /// A node listens before it can serve, so readiness is checked with a call.
    async fn serves(&self) -> bool {
        let request = DescribeNamespaceRequest { namespace: self.namespace.clone(), ..Default::default() };
        let mut rpc = WorkflowServiceClient::new(self.channel.clone());
        rpc.describe_namespace(with_deadline(request, ANSWERS_WITHIN)).await.is_ok()
    }

    /// True if its process is not running.
    pub(super) fn has_ended(&self) -> bool {
        self.process.borrow_mut().as_mut().is_none_or(|process| process.ended().is_some())
    }

    /// If its process exited unexpectedly, counts that and describes it.
    pub(super) fn failed(&self) -> Option<String> {
        let end = self.process.borrow_mut().as_mut()?.ended()?;
        self.failures.set(self.failures.get() + 1);
        Some(format!("exited unexpectedly ({end})"))
    }

    /// Pauses or resumes the process.
    pub(super) fn hold(&self, hold: bool) {
        if let Some(process) = self.process.borrow_mut().as_mut() {
            process.signal(if hold { Signal::STOP } else { Signal::CONT });
        }
    }

    /// Sends SIGTERM. Returns true if the node stopped in time.
    pub(super) async fn stop(&self) -> bool {
        self.end(Signal::TERM).await
    }

    /// Sends SIGKILL.
    pub(super) async fn kill(&self) {
        self.end(Signal::KILL).await;
    }

    async fn end(&self, signal: Signal) -> bool {
        let process = self.process.take();
        match process {
            Some(process) => process.end(signal, STOPS_WITHIN).await,
            None => true,
        }
    }
}

/// A channel to a node that connects lazily.
fn channel(address: Ipv4Addr, tls: Option<Arc<ClientSide>>) -> Channel {
    let address = format!("{address}:{PORT}");
    let endpoint = Endpoint::from_static("http://node").connect_timeout(ANSWERS_WITHIN);
    channel::lazy(&endpoint.http2_keep_alive_interval(KEEP_ALIVE), dialer(address, tls))
}
