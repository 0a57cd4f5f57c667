//! End-to-end tests of `perdure start`: a static configuration, a database and a workflow.
#![allow(clippy::unwrap_used, missing_docs)]

mod archives;
mod backup;
mod binary;
mod cluster;
mod command_line;
mod config_check;
mod databases;
mod reference;
mod traces;

use std::{
    fs,
    io::{BufRead, BufReader},
    net::{TcpListener, TcpStream},
    path::Path,
    process::{Child, Command, Stdio},
    time::Duration,
};

use perdure_proto::{
    api::{
        command::{Command as Decision, CompleteWorkflowExecutionCommandAttributes, command::Attributes},
        common::{WorkflowExecution, WorkflowType},
        enums::{CommandType, WorkflowExecutionStatus},
        taskqueue::TaskQueue,
        workflowservice as ws,
    },
    temporal::api::workflowservice::v1::workflow_service_client::WorkflowServiceClient,
};
use tonic::transport::Channel;
use tonic_health::pb::{HealthCheckRequest, health_check_response::ServingStatus, health_client::HealthClient};

// Tests are multi-threaded: waiting for a process to stop blocks one thread, and clients must still handle the server's
// GOAWAY meanwhile.

/// Timeout of a poll for a task that is expected.
const PATIENCE: Duration = Duration::from_secs(30);

/// A typical static configuration: two databases, every service and an unused archive. The OS picks the ports.
fn configuration(folder: &Path, history: u16) -> String {
    let folder = folder.display();
    format!(
        "\
# enable-template
log: {{stdout: true, level: info}}
persistence:
  defaultStore: default
  visibilityStore: visibility
  numHistoryShards: 4
  datastores:
    default:
      sql:
        pluginName: sqlite
        databaseName: {{{{ env \"PERDURE_TEST_DATABASE\" | quote }}}}
        connectAddr: localhost
        connectProtocol: tcp
        connectAttributes: {{cache: private, setup: true, journal_mode: wal, synchronous: 2}}
        maxConns: 1
    visibility:
      sql:
        pluginName: sqlite
        databaseName: {folder}/lists.db
        connectAddr: localhost
        connectProtocol: tcp
global:
  membership: {{maxJoinDuration: 30s, broadcastAddress: 127.0.0.1}}
  pprof: {{port: 7936}}
  metrics:
    prefix: temporal
    prometheus: {{timerType: histogram, listenAddress: \"127.0.0.1:0\"}}
services:
  frontend: {{rpc: {{grpcPort: 0, membershipPort: 6933, bindOnLocalHost: true}}}}
  history: {{rpc: {{grpcPort: {history}, membershipPort: 6934, bindOnLocalHost: true}}}}
  matching: {{rpc: {{membershipPort: 6935, bindOnLocalHost: true}}}}
  worker: {{rpc: {{membershipPort: 6939, bindOnLocalHost: true}}}}
clusterMetadata:
  enableGlobalNamespace: false
  failoverVersionIncrement: 10
  masterClusterName: active
  currentClusterName: active
  clusterInformation:
    active: {{enabled: true, initialFailoverVersion: 1, rpcName: frontend, rpcAddress: \"10.0.0.7:7233\"}}
dynamicConfigClient: {{filepath: {folder}/dynamic.yaml, pollInterval: 10s}}
"
    )
}

/// A process that is killed when its test ends.
struct Running(Child);

impl Running {
    /// Sends SIGTERM and asserts a clean exit.
    fn stop(&mut self) {
        let status = Command::new("kill").args(["-TERM", &self.0.id().to_string()]).status().unwrap();
        assert!(status.success());
        assert_eq!(self.0.wait().unwrap().code(), Some(0));
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
    }
}

/// A running server.
struct Server {
    child: Running,
    /// Its log lines up to and including "serving".
    log: Vec<String>,
    address: String,
    metrics: String,
}

impl Server {
    fn start(folder: &Path) -> Self {
        Self::start_with(folder, &[])
    }

    fn start_with(folder: &Path, flags: &[&str]) -> Self {
        Self::of(command(folder).args(flags))
    }

    fn of(command: &mut Command) -> Self {
        let mut child = Running(command.stdout(Stdio::piped()).spawn().unwrap());
        let mut lines = BufReader::new(child.0.stdout.take().unwrap()).lines();
        let (mut log, mut address, mut metrics) = (Vec::new(), None, None);
        while address.is_none() {
            let line = lines.next().expect("the server ended").unwrap();
            let field = |message: &str| {
                let line: serde_json::Value = serde_json::from_str(&line).unwrap();
                (line["message"] == message).then(|| line["address"].as_str().unwrap().to_owned())
            };
            metrics = metrics.or(field("metrics are served"));
            address = field("serving");
            log.push(line);
        }
        // Keep draining the log, so that the pipe never fills.
        std::thread::spawn(move || lines.for_each(drop));
        Self { child, log, address: address.unwrap(), metrics: metrics.unwrap() }
    }

    async fn client(&self) -> WorkflowServiceClient<Channel> {
        WorkflowServiceClient::connect(format!("http://{}", self.address)).await.unwrap()
    }

    fn says(&self, text: &str) {
        assert!(self.log.iter().any(|line| line.contains(text)), "{text:?} is not in {:#?}", self.log);
    }

    fn stop(mut self) {
        self.child.stop();
    }
}

fn command(folder: &Path) -> Command {
    command_of(folder, &["start", "--namespace", "default"])
}

/// A command that uses the configuration in `folder`.
fn command_of(folder: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_perdure"));
    command
        .args(arguments)
        .arg("--config-file")
        .arg(folder.join("cluster.yaml"))
        .env("PERDURE_TEST_DATABASE", folder.join("main.db"));
    command
}

/// A free port. A closed connection leaves it in TIME_WAIT, so for a minute the OS does not assign it as an ephemeral
/// port to another test or to a client.
fn free_port() -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let client = TcpStream::connect(address).unwrap();
    drop(listener.accept().unwrap());
    drop(client);
    address.port()
}

fn queue() -> Option<TaskQueue> {
    Some(TaskQueue { name: "orders".to_owned(), ..Default::default() })
}

async fn start_workflow(client: &mut WorkflowServiceClient<Channel>, id: &str) {
    client.start_workflow_execution(start_request(id)).await.unwrap();
}

fn start_request(id: &str) -> ws::StartWorkflowExecutionRequest {
    ws::StartWorkflowExecutionRequest {
        namespace: "default".to_owned(),
        workflow_id: id.to_owned(),
        workflow_type: Some(WorkflowType { name: "order".to_owned() }),
        task_queue: queue(),
        request_id: id.to_owned(),
        ..Default::default()
    }
}

/// Polls any workflow task and completes that workflow.
async fn complete_workflow(client: &mut WorkflowServiceClient<Channel>) {
    let namespace = "default".to_owned();
    let poll =
        ws::PollWorkflowTaskQueueRequest { namespace: namespace.clone(), task_queue: queue(), ..Default::default() };
    let mut poll = tonic::Request::new(poll);
    poll.set_timeout(PATIENCE);
    let task = client.poll_workflow_task_queue(poll).await.unwrap().into_inner();
    let complete = Decision {
        command_type: CommandType::CompleteWorkflowExecution.into(),
        attributes: Some(Attributes::CompleteWorkflowExecutionCommandAttributes(
            CompleteWorkflowExecutionCommandAttributes::default(),
        )),
        ..Default::default()
    };
    let done = ws::RespondWorkflowTaskCompletedRequest {
        namespace,
        task_token: task.task_token,
        commands: vec![complete],
        ..Default::default()
    };
    client.respond_workflow_task_completed(done).await.unwrap();
}

async fn run_workflow(client: &mut WorkflowServiceClient<Channel>) {
    start_workflow(client, "order-1").await;
    complete_workflow(client).await;
}

async fn status(client: &mut WorkflowServiceClient<Channel>) -> WorkflowExecutionStatus {
    status_of(client, "order-1").await
}

async fn status_of(client: &mut WorkflowServiceClient<Channel>, id: &str) -> WorkflowExecutionStatus {
    let execution = Some(WorkflowExecution { workflow_id: id.to_owned(), run_id: String::new() });
    let request = ws::DescribeWorkflowExecutionRequest { namespace: "default".to_owned(), execution };
    let answer = client.describe_workflow_execution(request).await.unwrap().into_inner();
    answer.workflow_execution_info.unwrap().status()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_workflow_runs_on_an_operators_configuration() {
    let folder = tempfile::tempdir().unwrap();
    let history = free_port();
    fs::write(folder.path().join("cluster.yaml"), configuration(folder.path(), history)).unwrap();
    fs::write(folder.path().join("dynamic.yaml"), "frontend.rps: [{value: 5000}]\n").unwrap();
    let server = Server::start(folder.path());
    server.says("visibility is stored in the main database");
    server.says("without effect in this release: global.pprof.port");
    server.says("rpcName has no effect: no release reads it any more");
    server.says("--allow-no-auth");

    let mut client = server.client().await;
    run_workflow(&mut client).await;
    assert_eq!(status(&mut client).await, WorkflowExecutionStatus::Completed);
    let cluster = client.get_cluster_info(ws::GetClusterInfoRequest::default()).await.unwrap().into_inner();
    assert_eq!((cluster.cluster_name.as_str(), cluster.history_shard_count), ("active", 4));

    // Each service answers its health check.
    for service in ["", "temporal.api.workflowservice.v1.HistoryService"] {
        serves(history, service).await;
    }
    assert!(page(&server.metrics).contains("temporal_service_requests{"));
    server.stop();

    // The stored shard count wins over the configured one.
    let text = configuration(folder.path(), history).replace("numHistoryShards: 4", "numHistoryShards: 8");
    fs::write(folder.path().join("cluster.yaml"), text).unwrap();
    let server = Server::start(folder.path());
    server.says("persistence.numHistoryShards is 8, and the database was created with 4, which stays in effect");
    assert_eq!(status(&mut server.client().await).await, WorkflowExecutionStatus::Completed);
    server.stop();
}

/// Waits until the health check on a local port reports `SERVING`.
async fn serves(port: u16, service: &str) {
    let channel = Channel::from_shared(format!("http://127.0.0.1:{port}")).unwrap().connect().await.unwrap();
    let request = HealthCheckRequest { service: service.to_owned() };
    let mut told = HealthClient::new(channel).watch(request).await.unwrap().into_inner();
    while told.message().await.unwrap().unwrap().status() != ServingStatus::Serving {}
}

/// Scrapes the metrics endpoint.
fn page(address: &str) -> String {
    use std::io::{Read, Write};
    let mut stream = std::net::TcpStream::connect(address).unwrap();
    write!(stream, "GET /metrics HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n").unwrap();
    let mut page = String::new();
    stream.read_to_string(&mut page).unwrap();
    page
}

/// The port of a PostgreSQL server, and a lock that keeps it running.
fn postgres() -> (String, fs::File) {
    service("postgres18", &["postgres", "18"])
}

/// The port of a database server, and a lock that keeps it running. See `tests/services`.
fn service(name: &str, script: &[&str]) -> (String, fs::File) {
    find_service(name, script).unwrap()
}

/// Like [`service`]; `None` if the server cannot run on this machine.
fn find_service(name: &str, script: &[&str]) -> Option<(String, fs::File)> {
    const CANNOT_RUN: i32 = 3;
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let home = root.join("target/services").join(name);
    fs::create_dir_all(&home).unwrap();
    let users = fs::File::options().create(true).append(true).open(home.join("users")).unwrap();
    users.lock_shared().unwrap();
    let started = Command::new(root.join("tests/services").join(script[0])).args(&script[1..]).output().unwrap();
    if started.status.code() == Some(CANNOT_RUN) {
        return None;
    }
    assert!(started.status.success(), "{}", String::from_utf8_lossy(&started.stderr));
    Some((String::from_utf8(started.stdout).unwrap().trim().to_owned(), users))
}

/// A typical configuration for PostgreSQL, with two databases that do not exist yet.
fn on_postgresql(folder: &Path, port: &str, database: &str) -> String {
    on_server(folder, port, database, "postgres12_pgx\n        user: postgres", "{application_name: perdure}")
}

/// Like [`on_postgresql`], with the given plugin, user and connection attributes.
fn on_server(folder: &Path, port: &str, database: &str, plugin: &str, attributes: &str) -> String {
    let text = configuration(folder, free_port())
        .replace("pluginName: sqlite", &format!("pluginName: {plugin}"))
        .replace("connectAddr: localhost", &format!("connectAddr: \"127.0.0.1:{port}\""))
        .replace("{cache: private, setup: true, journal_mode: wal, synchronous: 2}", attributes)
        .replace("{{ env \"PERDURE_TEST_DATABASE\" | quote }}", database)
        .replace("maxConns: 1", "maxConns: 4");
    // Any free ports: a cluster may run on this machine.
    let ports = ["6933", "6934", "6935", "6939"].map(|port| format!("membershipPort: {port}"));
    ports.iter().fold(text, |text, port| text.replace(port, "membershipPort: 0"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_workflow_runs_on_postgresql() {
    let (port, _users) = postgres();
    let folder = tempfile::tempdir().unwrap();
    let text = on_postgresql(folder.path(), &port, &format!("perdure_start_{}", std::process::id()));
    runs_a_workflow(folder.path(), &text).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_workflow_runs_on_mysql() {
    let (port, _users) = service("mariadb", &["mariadb"]);
    let folder = tempfile::tempdir().unwrap();
    let database = format!("perdure_start_{}", std::process::id());
    let attributes = "{tx_isolation: \"'READ-COMMITTED'\"}";
    let text = on_server(folder.path(), &port, &database, "mysql8\n        user: root", attributes);
    runs_a_workflow(folder.path(), &text).await;
}

/// Runs a workflow on a server with this configuration, and checks that it survives a restart.
async fn runs_a_workflow(folder: &Path, text: &str) {
    fs::write(folder.join("dynamic.yaml"), "").unwrap();
    fs::write(folder.join("cluster.yaml"), text).unwrap();
    let server = Server::start(folder);
    server.says("visibility is stored in the main database");
    let mut client = server.client().await;
    run_workflow(&mut client).await;
    assert_eq!(status(&mut client).await, WorkflowExecutionStatus::Completed);
    server.stop();
    let server = Server::start(folder);
    assert_eq!(status(&mut server.client().await).await, WorkflowExecutionStatus::Completed);
    server.stop();
}

/// Time zone rules can change, and zones can be added, after the binary was built.
#[tokio::test(flavor = "multi_thread")]
async fn time_zones_are_those_of_the_folder_that_is_named() {
    let (folder, zones) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    fs::write(folder.path().join("cluster.yaml"), configuration(folder.path(), free_port())).unwrap();
    fs::write(folder.path().join("dynamic.yaml"), "").unwrap();
    // Five hours east of Greenwich, whatever the date.
    let counts = [0_u32, 0, 0, 0, 1, 4].map(u32::to_be_bytes).concat();
    let block = [b"TZif2", [0; 15].as_slice(), &counts, &18_000_i32.to_be_bytes(), &[0, 0], b"XXX\0"].concat();
    fs::create_dir(zones.path().join("Mars")).unwrap();
    fs::write(zones.path().join("Mars/Base"), [&block, &block, b"\nXXX-5\n".as_slice()].concat()).unwrap();
    let server = Server::of(command(folder.path()).env("TZDIR", zones.path()));
    server.says("using the system's time zone rules");
    let mut client = server.client().await;
    let start = |zone: &str| ws::StartWorkflowExecutionRequest {
        cron_schedule: format!("TZ={zone} 0 12 * * *"),
        ..start_request(zone)
    };
    client.start_workflow_execution(start("Mars/Base")).await.unwrap();
    client.start_workflow_execution(start("Europe/Berlin")).await.unwrap();
    client.start_workflow_execution(start("Mars/Moon")).await.unwrap_err();
    server.stop();
}

/// gRPC's C core sends such an authority for the target `ipv4:10.0.0.1:7233,10.0.0.2:7233`.
#[test]
fn a_call_that_is_reset_for_its_authority_is_explained() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("cluster.yaml"), configuration(folder.path(), 0)).unwrap();
    fs::write(folder.path().join("dynamic.yaml"), "").unwrap();
    let mut server = Running(command(folder.path()).stdout(Stdio::piped()).spawn().unwrap());
    let lines = BufReader::new(server.0.stdout.take().unwrap()).lines();
    let mut lines = lines.map(|line| serde_json::from_str::<serde_json::Value>(&line.unwrap()).unwrap());
    let serving = lines.find(|line| line["message"] == "serving").unwrap();

    // POST, http, / and the authority in HPACK; before them the preface and empty settings.
    let headers = b"\x83\x86\x84\x01\x0da:7233,b:7233";
    let frames = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0\0\0\x12\x01\x05\0\0\0\x01";
    let mut client = TcpStream::connect(serving["address"].as_str().unwrap()).unwrap();
    std::io::Write::write_all(&mut client, &[&frames[..], headers].concat()).unwrap();
    // The reset of stream 1 ends with PROTOCOL_ERROR.
    let (mut answer, mut bytes) = (Vec::new(), std::io::Read::bytes(BufReader::new(&client)));
    while !answer.ends_with(b"\x03\0\0\0\0\x01\0\0\0\x01") {
        answer.push(bytes.next().unwrap().unwrap());
    }
    drop(bytes);
    drop(client);
    server.stop();
    let told = lines.find(|line| line["message"].as_str().unwrap().contains("grpc.default_authority")).unwrap();
    assert!(told["cause"].as_str().unwrap().contains("a:7233,b:7233"), "{told}");
}

#[test]
fn an_unavailable_database_is_waited_for() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("dynamic.yaml"), "").unwrap();
    let away = free_port();
    let text = configuration(folder.path(), free_port())
        .replace("pluginName: sqlite", "pluginName: postgres12")
        .replace("connectAddr: localhost", &format!("connectAddr: \"127.0.0.1:{away}\""))
        .replace("{cache: private, setup: true, journal_mode: wal, synchronous: 2}", "{}")
        .replace("membershipPort: 6933", "membershipPort: 0");
    fs::write(folder.path().join("cluster.yaml"), text).unwrap();
    let mut child = Running(command(folder.path()).stdout(Stdio::piped()).spawn().unwrap());
    let mut lines = BufReader::new(child.0.stdout.take().unwrap()).lines().map(Result::unwrap);
    let waiting = lines.find(|line| line.contains("waiting for the database"));
    assert!(waiting.is_some_and(|line| line.contains(&format!("127.0.0.1:{away}"))));
    // A signal stops a server that is waiting for its database.
    child.stop();
}

#[test]
fn wrong_input_is_reported_with_its_line_and_exit_code() {
    let folder = tempfile::tempdir().unwrap();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = taken.local_addr().unwrap().port();
    let free = free_port();
    fs::write(folder.path().join("dynamic.yaml"), "").unwrap();
    fs::write(folder.path().join("other.db"), "something else, and long enough").unwrap();
    let database = "{{ env \"PERDURE_TEST_DATABASE\" | quote }}";
    let foreign = format!("{}/other.db", folder.path().display());
    for (change, code, expected) in [
        (("numHistoryShards: 4", "numHistoryShards: four"), 2, "cluster.yaml:6:21: persistence.numHistoryShards takes"),
        (
            ("defaultStore: default", "defaultStore: mian"),
            2,
            "cluster.yaml:4:17: persistence.defaultStore names \"mian\"",
        ),
        (
            ("  pprof:", "  tls: {frontend: {server: {certFile: a, keyFile: b}}}\n  pprof:"),
            2,
            "certFile names a, which cannot be read",
        ),
        (("  pprof:", "  authorization: {authorizer: default}\n  pprof:"), 2, "write claimMapper: default"),
        (
            ("stdout: true, level: info", "outputFile: /no/such/folder/a.log"),
            2,
            "log.outputFile: /no/such/folder/a.log",
        ),
        (("dynamic.yaml, ", "none.yaml, "), 2, "none.yaml"),
        (("  frontend: {rpc:", "  worker: {rpc:"), 2, "is given twice"),
        (("grpcPort: 0", &format!("grpcPort: {taken}")), 3, "choose another with services.frontend.rpc.grpcPort"),
        (
            ("listenAddress: \"127.0.0.1:0\"", &format!("listenAddress: \"127.0.0.1:{taken}\"")),
            3,
            "choose another with global.metrics",
        ),
        (
            ("listenAddress: \"127.0.0.1:0\"", "listenAddress: \"203.0.113.1:0\""),
            3,
            "this machine has no address 203.0.113.1",
        ),
        ((database, "/no/such/a.db"), 4, "there is no directory /no/such"),
        ((database, foreign.as_str()), 5, "it is not a SQLite database"),
    ] {
        let text = configuration(folder.path(), free);
        assert!(text.contains(change.0), "{change:?}");
        fs::write(folder.path().join("cluster.yaml"), text.replacen(change.0, change.1, 1)).unwrap();
        let output = command(folder.path()).output().unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(code), "{change:?}: {stderr}");
        assert!(stderr.starts_with("perdure: ") && stderr.contains(expected), "{change:?}: {stderr}");
        assert_eq!(stderr.lines().count(), 1, "{stderr}");
    }
}

#[test]
fn the_databases_of_others_are_left_alone() {
    let folder = tempfile::tempdir().unwrap();
    let free = free_port();
    fs::write(folder.path().join("dynamic.yaml"), "").unwrap();
    fs::write(folder.path().join("cluster.yaml"), configuration(folder.path(), free)).unwrap();
    Server::start(folder.path()).stop();
    let other = configuration(folder.path(), free).replace("active", "second");
    fs::write(folder.path().join("cluster.yaml"), other).unwrap();
    let output = command(folder.path()).output().unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(5), "{stderr}");
    assert!(stderr.contains("it belongs to the cluster active"), "{stderr}");
}
