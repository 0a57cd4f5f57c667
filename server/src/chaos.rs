//! `perdure chaos`: a plan of faults and load for a real cluster, made for it or the user's.

use std::{
    fs::{self, OpenOptions},
    io::{self, Write},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use clap::Args;
use hyper_util::rt::TokioIo;
use perdure_chaos::cluster::{Cluster, Options, Plan, SAMPLES, enter, run as follow};
use perdure_proto::{
    api::workflowservice::DescribeNamespaceRequest,
    temporal::api::workflowservice::v1::workflow_service_client::WorkflowServiceClient,
};
use perdure_tls::{ClientSide, dial};
use tokio::task::LocalSet;
use tonic::{
    Request,
    metadata::{Ascii, MetadataValue},
    transport::{Channel, Endpoint},
};

use crate::{StartError, files, operator::credentials::Credentials, signals};

/// How long a cluster of the user's may take to answer at first.
const ANSWERS_WITHIN: Duration = Duration::from_secs(5);

/// Clients notice a host that is gone after this, as SDKs do.
const KEEP_ALIVE: Duration = Duration::from_secs(10);

pub(crate) const EXAMPLES: &str = "\
Examples:
  Three nodes and a PostgreSQL, made for it and removed after; nodes die:
      perdure chaos --plan kill-nodes
  A plan of your own, from one that is built in (kill-nodes, kill-server, rolling-restart, partition,
  slow-network, database, pooler, lossy-failover, restore-drill, full-disk, certificates, clocks, own-cluster):
      perdure chaos --show partition > plan.yaml
      perdure chaos --plan plan.yaml
  A cluster of yours; its faults are commands of yours:
      perdure chaos --plan own-cluster --i-own-this-cluster localhost:7233

Exit codes:
  0  every promise was kept
  1  one was broken, or the plan did not come to its end
  2  bad flag, flag value or plan
  4  a cluster of yours does not answer";

/// What is done to which cluster.
#[derive(Args, Debug, PartialEq)]
pub struct ChaosOptions {
    /// The plan: a file, or the name of one that is built in.
    #[arg(long, value_name = "FILE", required_unless_present = "show")]
    plan: Option<PathBuf>,
    /// Print a plan that is built in, to begin your own with.
    #[arg(long, value_name = "NAME", conflicts_with = "plan")]
    show: Option<String>,
    /// Address of a cluster of yours that may be put under load and made to fail; may be given again, for each frontend.
    /// Without it nothing is touched but what this command starts by itself.
    #[arg(long, value_name = "HOST:PORT")]
    i_own_this_cluster: Vec<String>,
    /// Namespace of the workload. A cluster of yours must have it.
    #[arg(long, short, value_name = "NAME", default_value = "default")]
    namespace: String,
    /// File of the page that tells what happened.
    #[arg(long, value_name = "FILE", default_value = "chaos-report.html")]
    report: PathBuf,
    /// What is drawn follows from it. Drawn and printed unless it is given.
    #[arg(long)]
    seed: Option<u64>,
    #[command(flatten)]
    credentials: Credentials,
}

/// Follows a plan, tells what happens on stdout, and leaves a page that shows it.
///
/// # Errors
///
/// A promise was broken, or the plan cannot be followed.
pub fn run(options: &ChaosOptions) -> Result<(), StartError> {
    if let Some(name) = &options.show {
        say(sample(name)?.trim_end());
        return Ok(());
    }
    let plan = options.plan.as_deref().map(read).transpose()?;
    let plan = plan.ok_or_else(|| StartError::Usage("--plan is missing".to_owned()))?;
    plan.fits(!options.i_own_this_cluster.is_empty()).map_err(StartError::Usage)?;
    // Before the work, not after it.
    let unwritable = |error: io::Error| {
        StartError::Usage(format!("--report {}: it cannot be written: {error}", options.report.display()))
    };
    OpenOptions::new().create(true).append(true).open(&options.report).map_err(unwritable)?;
    // This may start the program anew, so there is nothing yet that would be lost.
    let hosts =
        if options.i_own_this_cluster.is_empty() { Some(enter(&plan).map_err(StartError::Usage)?) } else { None };
    let failed = |error: io::Error| StartError::Failed(format!("the runtime cannot be started: {error}"));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
    let ended = LocalSet::new().block_on(&runtime, async {
        let cluster = match hosts {
            Some(hosts) => Cluster::Own { program: std::env::current_exe().map_err(failed)?, hosts },
            None => users(options).await?,
        };
        let stop = signals::stop_requested().map_err(failed)?;
        let seed = options.seed.unwrap_or_else(|| u64::from(rand::random::<u32>()));
        say(&format!("{}: seed {seed}", plan.name));
        let options = Options { plan, cluster, namespace: options.namespace.clone(), seed };
        let ended = follow(options, Box::new(say), async { _ = stop.await });
        Ok::<_, StartError>(ended.await)
    })?;
    runtime.shutdown_background();
    fs::write(&options.report, ended.page.html()).map_err(unwritable)?;
    say(&format!("what happened, on one page: {}", options.report.display()));
    if let Some(kept) = ended.kept {
        say(&format!("logs of its nodes, and its database: {}", kept.display()));
    }
    ended.failed.map_or(Ok(()), |why| Err(StartError::Failed(why)))
}

/// A line on stdout. A reader that has gone is no failure.
fn say(text: &str) {
    let mut out = io::stdout().lock();
    let _ = writeln!(out, "{text}").and_then(|()| out.flush());
}

fn sample(name: &str) -> Result<&'static str, StartError> {
    let sample = SAMPLES.iter().find(|(known, _)| *known == name).map(|(_, text)| *text);
    sample.ok_or_else(|| {
        let names = SAMPLES.map(|(name, _)| name).join(", ");
        StartError::Usage(format!("no plan {name:?} is built in; there are {names}"))
    })
}

/// The plan in a file, or one that is built in.
fn read(path: &Path) -> Result<Plan, StartError> {
    let wrong = |problem: String| StartError::Usage(format!("--plan {}: {problem}", path.display()));
    let text = match files::read(path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => match path.to_str() {
            Some(name) if !name.contains(['.', '/']) => sample(name)?.to_owned(),
            _ => return Err(wrong("there is no such file".to_owned())),
        },
        Err(error) => return Err(wrong(format!("it cannot be read: {error}"))),
    };
    Plan::read(&text).map_err(wrong)
}

/// The way to a cluster of the user's, which has to answer.
async fn users(options: &ChaosOptions) -> Result<Cluster, StartError> {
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
            Err(_elapsed) => Some(format!("no answer within {} s", ANSWERS_WITHIN.as_secs())),
        };
        if let Some(problem) = problem {
            return Err(StartError::Server { address: address.clone(), problem });
        }
        channels.push(channel);
    }
    Ok(Cluster::Users { channels, token })
}

/// Connections to an address, made when they are needed.
fn channel(address: &str, tls: Option<Arc<ClientSide>>) -> Result<Channel, StartError> {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(|error| {
        StartError::Usage(format!("invalid --i-own-this-cluster {address:?}: it takes HOST:PORT ({error})"))
    })?;
    let address = address.to_owned();
    let dialled = tower::service_fn(move |_| {
        let (address, tls) = (address.clone(), tls.clone());
        async move { dial(&address, tls.as_deref()).await.map(TokioIo::new) }
    });
    let endpoint = endpoint.connect_timeout(ANSWERS_WITHIN).http2_keep_alive_interval(KEEP_ALIVE);
    Ok(endpoint.connect_with_connector_lazy(dialled))
}
