//! `perdure chaos`: runs a plan of faults and load against a temporary cluster or an existing one.

use std::{
    fs::{self, OpenOptions},
    io::{self, Write},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use clap::Args;
use perdure_chaos::{
    cluster::{Options, Plan, RunResult, SAMPLES, TargetCluster, enter, run as follow},
    summary::{Impact, Summary, violation_json},
};
use perdure_proto::{
    api::{channel, workflowservice::DescribeNamespaceRequest},
    temporal::api::workflowservice::v1::workflow_service_client::WorkflowServiceClient,
};
use perdure_tls::{ClientSide, dialer};
use serde_json::{Value, json};
use tokio::task::LocalSet;
use tonic::{
    Request,
    metadata::{Ascii, MetadataValue},
    transport::{Channel, Endpoint},
};

use crate::{StartError, files, operator::credentials::Credentials, signals};

/// Timeout of the first call to an existing cluster, and of each connection attempt.
const ANSWERS_WITHIN: Duration = Duration::from_secs(5);

/// HTTP/2 keep-alive interval, by which clients detect a dead host as SDKs do.
const KEEP_ALIVE: Duration = Duration::from_secs(10);

pub(crate) const EXAMPLES: &str = "\
Examples:
  Start a temporary cluster of three nodes on PostgreSQL, and kill nodes under load:
      perdure chaos --plan kill-nodes
  Write your own plan, starting from a built-in one (kill-nodes, kill-server, rolling-restart, partition,
  slow-network, database, pooler, lossy-failover, restore-drill, full-disk, certificates, clocks, own-cluster):
      perdure chaos --show partition > plan.yaml
      perdure chaos --plan plan.yaml --check
      perdure chaos --plan plan.yaml
  Test an existing cluster, with your own commands as faults:
      perdure chaos --plan own-cluster --i-own-this-cluster localhost:7233

Exit codes:
  0  no invariant was violated; with --check, the plan is valid
  1  an invariant was violated, or the run failed
  2  bad flag, flag value or plan
  4  the existing cluster does not respond";

/// The options of `perdure chaos`.
#[derive(Args, Debug, PartialEq)]
pub struct ChaosOptions {
    /// The plan to run: a file, or the name of a built-in plan.
    #[arg(long, value_name = "FILE", required_unless_present = "show")]
    plan: Option<PathBuf>,
    /// Validate the plan and report all its errors, without running it.
    #[arg(long, conflicts_with = "show")]
    check: bool,
    /// Print a built-in plan, as a starting point for your own.
    #[arg(long, value_name = "NAME", conflicts_with = "plan")]
    show: Option<String>,
    /// Address of an existing cluster that may be put under load and made to fail. Repeat it for each frontend.
    /// Without it, the command touches only a cluster that it starts itself.
    #[arg(long, value_name = "HOST:PORT")]
    i_own_this_cluster: Vec<String>,
    /// Namespace of the workload. On an existing cluster it must already exist.
    #[arg(long, short, value_name = "NAME", default_value = "default")]
    namespace: String,
    /// Where to write the HTML report.
    #[arg(long, value_name = "FILE", default_value = "chaos-report.html")]
    report: PathBuf,
    /// Seed for random choices. By default a random seed is chosen and printed.
    #[arg(long)]
    seed: Option<u64>,
    #[command(flatten)]
    credentials: Credentials,
    #[arg(skip)]
    json: bool,
}

impl ChaosOptions {
    /// Applies the global `-o json`: stdout gets one JSON object, and progress goes to stderr.
    #[must_use]
    pub fn with_json(self, json: bool) -> Self {
        Self { json, ..self }
    }
}

/// Runs a plan, prints its progress and verdict, and writes the HTML report.
///
/// # Errors
///
/// An invariant was violated, or the plan is invalid or cannot be run.
pub fn run(options: &ChaosOptions) -> Result<(), StartError> {
    if let Some(name) = &options.show {
        let text = sample(name)?;
        if options.json {
            say(&format!("{:#}", json!({ "name": name, "yaml": text })));
        } else {
            say(text.trim_end());
        }
        return Ok(());
    }
    let path = options.plan.as_deref().ok_or_else(|| StartError::Usage("--plan is missing".to_owned()))?;
    let plan = read(path).and_then(|plan| plan.fits(!options.i_own_this_cluster.is_empty()).map(|()| plan));
    if options.check && options.json {
        let errors: Vec<&str> = plan.as_ref().err().map(|problems| problems.lines().collect()).unwrap_or_default();
        say(&format!("{:#}", json!({ "valid": plan.is_ok(), "errors": errors })));
    }
    let plan = plan.map_err(|problems| invalid(path, &problems))?;
    if options.check {
        if !options.json {
            say(&format!("{}: the plan is valid", path.display()));
        }
        return Ok(());
    }
    // Fail before the run if its report cannot be written.
    let unwritable = |error: io::Error| {
        StartError::Usage(format!("--report {}: it cannot be written: {error}", options.report.display()))
    };
    OpenOptions::new().create(true).append(true).open(&options.report).map_err(unwritable)?;
    // `enter` may re-execute the program, so it comes before any state that would be lost.
    let hosts =
        if options.i_own_this_cluster.is_empty() { Some(enter(&plan).map_err(StartError::Usage)?) } else { None };
    let failed = |error: io::Error| StartError::Failed(format!("the runtime cannot be started: {error}"));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
    let seed = options.seed.unwrap_or_else(|| u64::from(rand::random::<u32>()));
    let progress: fn(&str) = if options.json { log_to_stderr } else { say };
    let (ended, summary) = LocalSet::new().block_on(&runtime, async {
        let cluster = match hosts {
            Some(hosts) => TargetCluster::Own { program: std::env::current_exe().map_err(failed)?, hosts },
            None => users(options).await?,
        };
        let stop = signals::stop_requested().map_err(failed)?;
        progress(&format!("{}: seed {seed}", plan.name));
        let options = Options { plan, cluster, namespace: options.namespace.clone(), seed };
        let ended = follow(options, Box::new(progress), async { _ = stop.await });
        Ok::<_, StartError>(ended.await)
    })?;
    runtime.shutdown_background();
    fs::write(&options.report, ended.page.html(&summary)).map_err(unwritable)?;
    if options.json {
        say(&format!("{:#}", result_json(&ended, &summary, seed, &options.report)));
    } else {
        say(&result_text(&ended, &summary, &options.report));
    }
    ended.failed.map_or(Ok(()), |why| Err(StartError::Failed(why)))
}

/// The impact of each fault, the files that were written, the checked invariants and the verdict.
fn result_text(ended: &RunResult, summary: &Summary, report: &Path) -> String {
    let mut lines = vec![String::new()];
    if !summary.faults.is_empty() {
        lines.push("     START  FAILED CALLS  LONGEST OUTAGE  FAULT".to_owned());
        lines.extend(summary.faults.iter().map(|Impact { fault, failed_calls, longest_outage }| {
            let (start, outage) = (fault.from.as_secs_f64(), longest_outage.as_secs_f64());
            format!("{start:>8.1} s  {failed_calls:>12}  {outage:>12.1} s  {}: {}", fault.lane, fault.text)
        }));
        lines.push(String::new());
    }
    lines.push(format!("Report: {}", report.display()));
    lines.extend(ended.kept.iter().map(|kept| format!("Node logs and database: {}", kept.display())));
    lines.extend(summary.checked_line());
    lines.push(summary.verdict(ended.page.broken.iter().map(|broken| broken.invariant)));
    lines.join("\n")
}

fn result_json(ended: &RunResult, summary: &Summary, seed: u64, report: &Path) -> Value {
    let violations = &ended.page.broken;
    json!({
        "plan": ended.page.title,
        "seed": seed,
        "passed": ended.failed.is_none(),
        "verdict": summary.verdict(violations.iter().map(|broken| broken.invariant)),
        "error": summary.error,
        "checked": summary.checked.iter().map(|invariant| invariant.name()).collect::<Vec<_>>(),
        "violations": violations.iter().map(violation_json).collect::<Vec<_>>(),
        "faults": summary.faults.iter().map(Impact::json).collect::<Vec<_>>(),
        "report": report.display().to_string(),
        "keptFiles": ended.kept.as_ref().map(|kept| kept.display().to_string()),
    })
}

/// Prints a line on stderr. A closed pipe is not an error.
pub(crate) fn log_to_stderr(text: &str) {
    let _ = writeln!(io::stderr(), "{text}");
}

/// Prints a line on stdout. A closed pipe is not an error.
pub(crate) fn say(text: &str) {
    let mut out = io::stdout().lock();
    let _ = writeln!(out, "{text}").and_then(|()| out.flush());
}

fn sample(name: &str) -> Result<&'static str, StartError> {
    let sample = SAMPLES.iter().find(|(known, _)| *known == name).map(|(_, text)| *text);
    sample.ok_or_else(|| {
        let names = SAMPLES.map(|(name, _)| name).join(", ");
        StartError::Usage(format!("there is no built-in plan {name:?}; choose one of {names}"))
    })
}

/// Reads the plan in a file, or a built-in plan. The error has one line for each problem.
fn read(path: &Path) -> Result<Plan, String> {
    let text = match files::read(path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => match path.to_str() {
            Some(name) if !name.contains(['.', '/']) => sample(name).map_err(|error| error.to_string())?.to_owned(),
            _ => return Err("there is no such file".to_owned()),
        },
        Err(error) => return Err(format!("it cannot be read: {error}")),
    };
    Plan::read(&text)
}

/// The usage error for the problems of a plan, given one a line.
fn invalid(path: &Path, problems: &str) -> StartError {
    let path = path.display();
    StartError::Usage(match problems.lines().count() {
        0 | 1 => format!("--plan {path}: {problems}"),
        count => format!("--plan {path}: {count} errors\n  {}", problems.replace('\n', "\n  ")),
    })
}

/// Connects to an existing cluster and checks that each address responds.
async fn users(options: &ChaosOptions) -> Result<TargetCluster, StartError> {
    let tls = options.credentials.tls()?.map(Arc::new);
    let token: Option<MetadataValue<Ascii>> = options
        .credentials
        .bearer()
        .map(|token| token.parse())
        .transpose()
        .map_err(|_| StartError::Usage("--api-key takes a token, on one line".to_owned()))?;
    let mut channels = Vec::new();
    for address in &options.i_own_this_cluster {
        let channel = channel(address, tls.clone())?;
        let mut request =
            Request::new(DescribeNamespaceRequest { namespace: options.namespace.clone(), ..Default::default() });
        if let Some(token) = &token {
            request.metadata_mut().insert("authorization", token.clone());
        }
        let mut rpc = WorkflowServiceClient::new(channel.clone());
        let problem = match tokio::time::timeout(ANSWERS_WITHIN, rpc.describe_namespace(request)).await {
            Ok(Ok(_)) => None,
            Ok(Err(status)) => Some(status.message().to_owned()),
            Err(_elapsed) => Some(format!("no response within {} s", ANSWERS_WITHIN.as_secs())),
        };
        if let Some(problem) = problem {
            return Err(StartError::Server { address: address.clone(), problem });
        }
        channels.push(channel);
    }
    Ok(TargetCluster::Users { channels, token })
}

/// A channel to `address` that connects lazily.
fn channel(address: &str, tls: Option<Arc<ClientSide>>) -> Result<Channel, StartError> {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(|error| {
        StartError::Usage(format!("invalid --i-own-this-cluster {address:?}: it takes HOST:PORT ({error})"))
    })?;
    let endpoint = endpoint.connect_timeout(ANSWERS_WITHIN).http2_keep_alive_interval(KEEP_ALIVE);
    Ok(channel::lazy(&endpoint, dialer(address.to_owned(), tls)))
}
