//! Nodes: processes of this very program, each started again whenever it has ended.

use std::{
    cell::{Cell, RefCell},
    net::Ipv4Addr,
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use hyper_util::rt::TokioIo;
use perdure_proto::{
    api::workflowservice::DescribeNamespaceRequest,
    temporal::api::workflowservice::v1::workflow_service_client::WorkflowServiceClient,
};
use perdure_tls::{ClientSide, dial};
use rustix::process::Signal;
use tokio::{
    sync::Mutex,
    time::{Instant, sleep},
};
use tonic::transport::{Channel, Endpoint};
use tower::service_fn;

use super::{
    clocks::Clocks,
    process::{Process, Words, tail},
    story::Story,
};
use crate::workload::calls::with_deadline;

/// What every node is started from, as `make cluster` starts them.
const CONFIGURATION: &str = include_str!("../../../config/cluster.yaml");

/// Nodes look so often whether their certificates have changed.
const CERTIFICATES_READ_EVERY: &str = "1s";

/// The port for clients in it.
const PORT: u16 = 7233;

/// How long a node may take until it serves.
pub(super) const STARTS_WITHIN: Duration = Duration::from_secs(60);

/// A node that ended while it started is started again after this, as service managers do.
const START_PAUSE: Duration = Duration::from_secs(1);

/// How long one that is asked to stop may take.
const STOPS_WITHIN: Duration = Duration::from_secs(60);

/// Between two questions whether it serves.
const ASK_PAUSE: Duration = Duration::from_millis(20);

/// How long an answer may take.
const ANSWERS_WITHIN: Duration = Duration::from_secs(2);

/// Clients notice a host that is gone after this, as SDKs do.
const KEEP_ALIVE: Duration = Duration::from_secs(10);

/// What all nodes have in common.
pub(super) struct Common {
    /// The program.
    pub(super) program: PathBuf,
    /// Where their files go.
    pub(super) folder: PathBuf,
    pub(super) namespace: String,
    /// Address and password of their database; without it they have a file.
    pub(super) database: Option<(Ipv4Addr, String)>,
    /// The port of the database, or of the pooler in front of it.
    pub(super) database_port: u16,
    /// The folder of their certificates, and what clients have.
    pub(super) tls: Option<(PathBuf, Arc<ClientSide>)>,
    /// Without them they go by the machine's.
    pub(super) clocks: Option<Clocks>,
}

impl Common {
    /// Writes the configuration that they are started from.
    pub(super) fn write(&self) -> std::io::Result<()> {
        std::fs::write(self.configuration(), CONFIGURATION)
    }

    fn configuration(&self) -> PathBuf {
        self.folder.join("cluster.yaml")
    }

    /// What the program is told to start a node at `address`.
    fn arguments(&self, address: Ipv4Addr) -> Words {
        let words = match self.database {
            Some(_) => Words::new(["start", "--allow-no-auth", "--config-file"]).and([self.configuration()]),
            None => Words::new(["server", "start-dev", "--headless", "--ip", &address.to_string()])
                .and(["--port", &PORT.to_string(), "--db-filename"])
                .and([self.folder.join("perdure.db")]),
        };
        words.and(["--namespace", &self.namespace])
    }
}

/// One node.
pub(super) struct Node {
    pub(super) number: u8,
    /// Its name in the story.
    pub(super) name: String,
    pub(super) channel: Channel,
    namespace: String,
    log: PathBuf,
    words: Words,
    variables: Vec<(&'static str, String)>,
    /// Whoever does something to it has it for that time.
    pub(super) turn: Mutex<()>,
    process: RefCell<Option<Process>>,
    /// How often it ended without being asked.
    pub(super) failures: Cell<u32>,
    /// How long it took each time until it served.
    pub(super) starts: RefCell<Vec<Duration>>,
}

impl Node {
    /// The node `number` at `address`, not yet started. `host` is what commands on its host begin with.
    pub(super) fn new(number: u8, address: Ipv4Addr, host: Words, common: &Common) -> Self {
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

    /// Starts it, and waits until it serves. One that ends meanwhile is started again: its database may be away.
    ///
    /// # Errors
    ///
    /// It does not serve in time; with the end of its log.
    pub(super) async fn start(&self, story: &Story) -> Result<(), String> {
        let give_up = Instant::now() + STARTS_WITHIN;
        while let Err(problem) = self.start_once(give_up).await {
            if Instant::now() > give_up {
                return Err(problem);
            }
            story.mark(&self.name, "ended while it started");
            sleep(START_PAUSE).await;
        }
        Ok(())
    }

    /// Starts it, and waits until it serves.
    ///
    /// # Errors
    ///
    /// It ends or has to be given up; with the end of its log.
    pub(super) async fn start_once(&self, give_up: Instant) -> Result<(), String> {
        let mut command = self.words.command();
        // What this process was given may not be for them.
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

    /// A node listens before it can serve, so it is asked.
    async fn serves(&self) -> bool {
        let request = DescribeNamespaceRequest { namespace: self.namespace.clone(), ..Default::default() };
        let mut rpc = WorkflowServiceClient::new(self.channel.clone());
        rpc.describe_namespace(with_deadline(request, ANSWERS_WITHIN)).await.is_ok()
    }

    /// Whether its process is gone.
    pub(super) fn has_ended(&self) -> bool {
        self.process.borrow_mut().as_mut().is_none_or(|process| process.ended().is_some())
    }

    /// How its process ended by itself, if it did.
    pub(super) fn failed(&self) -> Option<String> {
        let end = self.process.borrow_mut().as_mut()?.ended()?;
        self.failures.set(self.failures.get() + 1);
        Some(format!("ended by itself ({end})"))
    }

    /// Has it stand still, or go on.
    pub(super) fn hold(&self, hold: bool) {
        if let Some(process) = self.process.borrow_mut().as_mut() {
            process.signal(if hold { Signal::STOP } else { Signal::CONT });
        }
    }

    /// Asks it to stop; whether it did in time.
    pub(super) async fn stop(&self) -> bool {
        self.end(Signal::TERM).await
    }

    /// It dies without a word.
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

/// The way to a node. Connections are made when they are needed.
fn channel(address: Ipv4Addr, tls: Option<Arc<ClientSide>>) -> Channel {
    let address = format!("{address}:{PORT}");
    let dialled = service_fn(move |_| {
        let (address, tls) = (address.clone(), tls.clone());
        async move { dial(&address, tls.as_deref()).await.map(TokioIo::new) }
    });
    let endpoint = Endpoint::from_static("http://node").connect_timeout(ANSWERS_WITHIN);
    endpoint.http2_keep_alive_interval(KEEP_ALIVE).connect_with_connector_lazy(dialled)
}
