//! Runs one plan from start to finish.

use std::{collections::BTreeSet, future::Future, path::PathBuf, rc::Rc, time::Duration};

use futures::future::{join_all, try_join_all};
use perdure_kernel::{
    Clock, Random,
    invariants::{Invariant, InvariantViolation},
    random::SplitMix,
};
use perdure_runtime::SystemClock;
use tempfile::TempDir;
use tokio::{
    sync::Mutex,
    task::spawn_local,
    time::{Instant, sleep, timeout},
};
use tonic::{
    metadata::{Ascii, MetadataValue},
    transport::Channel,
};

use super::{
    Plan, ProgressFn, TemporaryCluster,
    certificates::ClusterCertificates,
    clocks::Clocks,
    database::{self, TestDatabase},
    drill::{self, Drill},
    faults,
    hosts::NetworkNamespaces,
    nodes::{ClusterNode, Common, STARTS_WITHIN},
    plan::{self, DatabaseKind, FaultAction, ToDatabase, ToNode},
    pooler::{self, Pooler},
    timeline::Timeline,
};
use crate::{
    operators::{agree, check_database},
    page::{ClientCall, ReportPage},
    summary::{Stall, Summary, impacts},
    workload::{Load, Workload, calls::Counts, timers::TimerTolerance},
};

/// How long the workload may take to finish after the last fault.
const ENDS_WITHIN: Duration = Duration::from_secs(180);

/// Timeout of the audit.
const AUDIT_WITHIN: Duration = Duration::from_secs(600);

/// Interval between checks for new violations.
const POLL_EVERY: Duration = Duration::from_secs(1);

/// Checks between two progress lines.
const LOOKS_A_LINE: u32 = 10;

/// The most violations that are printed. The report lists more.
const REPORTED_MAX: usize = 20;

/// The timeline lane of clients.
const CLIENTS: &str = "clients";

/// The cluster that a plan runs against.
pub enum TargetCluster {
    /// A temporary cluster of this program, removed after the run.
    Own {
        /// The program.
        program: PathBuf,
        /// Where its nodes run.
        hosts: plan::Hosts,
    },
    /// An existing cluster of the user's.
    Users {
        /// A channel to each of its frontends.
        channels: Vec<Channel>,
        /// The value of the `authorization` header.
        token: Option<MetadataValue<Ascii>>,
    },
}

/// The options of a run.
pub struct Options {
    /// The plan.
    pub plan: Plan,
    /// The cluster to run it against.
    pub cluster: TargetCluster,
    /// The namespace of clients and workers.
    pub namespace: String,
    /// The seed for random choices.
    pub seed: u64,
}

/// The result of a run.
pub struct RunResult {
    /// The report.
    pub page: ReportPage,
    /// Why the run failed, if it did.
    pub failed: Option<String>,
    /// The directory with node logs and database files, which is kept after a failure.
    pub kept: Option<PathBuf>,
}

/// Timeout, for each address, of the cleanup after a run that ends early.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(20);

/// The error of an interrupted run.
const STOPPED: &str = "it was interrupted";

/// Runs a plan. Must be called inside a `LocalSet`. `stop` ends the run early.
pub async fn run(options: Options, log: ProgressFn, stop: impl Future<Output = ()>) -> (RunResult, Summary) {
    let (timeline, mut random, mut folder) = (Timeline::new(log), SplitMix::new(options.seed), None);
    tokio::pin!(stop);
    let run = tokio::select! {
        biased;
        begun = PlanRun::begin(&options, &timeline, &mut random, &mut folder) => begun,
        () = &mut stop => Err(STOPPED.to_owned()),
    };
    let run = match run {
        Ok(run) => run,
        Err(problem) => return ended(&options, &timeline, RunData::default(), Some(problem), folder),
    };
    let mut found = RunData::default();
    let mut followed = tokio::select! {
        biased;
        followed = run.follow(&options, &mut found, random.next_u64()) => followed,
        () = &mut stop => Err(STOPPED.to_owned()),
    };
    if followed.is_err() {
        found.broken = run.workload.violations_so_far();
    }
    found.calls = run.calls();
    found.stalls = run.workload.stalls(timeline.began());
    if run.own.is_none() && (followed.is_err() || !found.broken.is_empty()) {
        run.clean_up().await;
    }
    found.facts.push(("Calls", run.workload.calls().values().sum::<u64>().to_string()));
    if let Some(own) = &run.own {
        let crashes: u32 = own.nodes.iter().map(|node| node.failures.get()).sum();
        if crashes > 0 {
            followed = followed.and(Err(format!("unexpected node exits: {crashes}")));
        }
        found.facts.extend(restarts(&own.nodes).map(|text| ("Restarts", text)));
        let drill = own.drill.iter().map(|drill| &drill.node);
        join_all(own.nodes.iter().map(Rc::as_ref).chain(drill).map(ClusterNode::kill)).await;
        if let Some(pooler) = &own.pooler {
            pooler.kill().await;
        }
        if let Some(database) = &own.database {
            database.remove(followed.is_err() || !found.broken.is_empty()).await;
        }
    }
    ended(&options, &timeline, found, followed.err(), folder)
}

/// The number of node restarts and how long they took.
fn restarts(nodes: &[Rc<ClusterNode>]) -> Option<String> {
    // The first start is not a restart.
    let again = |node: &Rc<ClusterNode>| node.starts.borrow().iter().skip(1).copied().collect::<Vec<_>>();
    let mut took: Vec<Duration> = nodes.iter().flat_map(again).collect();
    took.sort_unstable();
    let (median, longest) = (took.get(took.len() / 2)?.as_millis(), took.last()?.as_millis());
    Some(format!("{}; startup took {median} ms (median), {longest} ms (longest)", took.len()))
}

/// The data collected during a run.
#[derive(Default)]
struct RunData {
    broken: Vec<InvariantViolation>,
    checked: Vec<Invariant>,
    calls: Vec<ClientCall>,
    stalls: Vec<Stall>,
    facts: Vec<(&'static str, String)>,
}

fn ended(
    options: &Options,
    timeline: &Timeline,
    found: RunData,
    error: Option<String>,
    folder: Option<TempDir>,
) -> (RunResult, Summary) {
    let RunData { broken, checked, calls, stalls, facts } = found;
    let count = match broken.len() {
        0 => None,
        1 => Some("1 invariant violation".to_owned()),
        count => Some(format!("{count} invariant violations")),
    };
    let failed = match (count, error.clone()) {
        (Some(count), Some(why)) => Some(format!("{count}; {why}")),
        (count, why) => count.or(why),
    };
    let cluster = match &options.cluster {
        TargetCluster::Own { .. } if options.plan.database == DatabaseKind::File => "one node on SQLite".to_owned(),
        TargetCluster::Own { hosts: plan::Hosts::Apart, .. } => {
            format!("{} nodes, on separate hosts", options.plan.nodes)
        }
        TargetCluster::Own { hosts: plan::Hosts::Local, .. } => format!("{} nodes on one host", options.plan.nodes),
        TargetCluster::Users { channels, .. } => format!("existing, {} addresses", channels.len()),
    };
    let first = [("Cluster", cluster), ("Seed", options.seed.to_string())];
    let facts = first.into_iter().chain(facts).map(|(name, text)| (name.to_owned(), text)).collect();
    let (events, spans) = timeline.taken();
    let summary = Summary { checked, faults: impacts(&spans, &stalls), error };
    let kept = folder.filter(|_| failed.as_deref().is_some_and(|why| why != STOPPED)).map(TempDir::keep);
    let page =
        ReportPage { title: options.plan.name.clone(), facts, events, spans, calls, messages: Vec::new(), broken };
    (RunResult { page, failed, kept }, summary)
}

/// A cluster and its workload.
struct PlanRun<'a> {
    timeline: &'a Timeline,
    own: Option<TemporaryCluster>,
    channels: Vec<Channel>,
    workload: Workload,
}

impl<'a> PlanRun<'a> {
    /// Creates the cluster, unless it is an existing one. Its files go into `folder`.
    async fn begin(
        options: &Options,
        timeline: &'a Timeline,
        random: &mut SplitMix,
        folder: &mut Option<TempDir>,
    ) -> Result<Self, String> {
        let (own, channels, token) = match &options.cluster {
            TargetCluster::Users { channels, token } => (None, channels.clone(), token.clone()),
            TargetCluster::Own { program, hosts } => {
                let folder = folder.insert(new_folder()?).path().to_owned();
                let hosts = NetworkNamespaces::new(*hosts, options.plan.host_count(), random.next_u64()).await?;
                let files = (program.clone(), folder, options.namespace.clone());
                let own = make(&options.plan, hosts, files, timeline, random.next_u64()).await?;
                let channels = own.nodes.iter().map(|node| node.channel.clone()).collect();
                (Some(own), channels, None)
            }
        };
        let Plan { workflows, activities, workers, lasts, .. } = options.plan;
        let (calm, visibility_lags) = (options.plan.is_calm(), own.is_none());
        let load = Load { workflows, activities, workers, within: lasts, calm, operators: false, visibility_lags };
        let counts = Counts::showing(token);
        // Ids must be unique: an existing cluster may have those of an earlier run with the same seed.
        let fresh = if own.is_some() { 0 } else { SystemClock::new().time_of_day().as_nanos().cast_unsigned() };
        let seed = random.next_u64() ^ fresh;
        let workload = Workload::with(counts, channels.clone(), &options.namespace, load, seed);
        if options.plan.faults.iter().all(|fault| matches!(fault.what, FaultAction::Node(ToNode::Restart, _))) {
            workload.expect_planned_moves();
        }
        if options.plan.has(ToDatabase::LossyFailover) {
            workload.expect_lossy_failovers();
        }
        if own.is_none() {
            timeline.mark(CLIENTS, format!("will also create and delete the namespace {}", workload.own_namespace()));
        }
        Ok(Self { timeline, own, channels, workload })
    }

    /// Cleans up the workload on an existing cluster, and reports it if that fails.
    async fn clean_up(&self) {
        self.timeline.mark(CLIENTS, "cleaning up");
        let mut why = "timed out".to_owned();
        for channel in &self.channels {
            match timeout(CLEANUP_TIMEOUT, self.workload.clean_up(channel.clone())).await {
                Ok(Ok(())) => return,
                Ok(Err(status)) => status.message().clone_into(&mut why),
                Err(_elapsed) => {}
            }
        }
        let namespace = self.workload.own_namespace();
        self.timeline
            .mark(CLIENTS, format!("may have left workflows, a schedule and the namespace {namespace}: {why}"));
    }

    /// Runs clients, workers and faults until everything has finished, then audits the result.
    async fn follow(&self, options: &Options, found: &mut RunData, seed: u64) -> Result<(), String> {
        let reported = BTreeSet::new();
        let reported = std::cell::RefCell::new(reported);
        tokio::select! {
            biased;
            worked = self.work(&options.plan, seed) => found.broken.extend(worked?),
            minded = self.supervise() => minded?,
            () = self.tell(&reported) => {}
        }
        let (begun, ended) = self.workload.progress();
        found.facts.push(("Workflows and activities", format!("{ended} of {begun} finished")));
        if let Some(losses) = self.workload.losses() {
            self.timeline.mark(CLIENTS, format!("failovers have lost {losses}"));
            found.facts.push(("Lost by failovers", losses.to_string()));
        }
        self.timeline.mark(CLIENTS, "auditing the results");
        found.broken.extend(self.workload.audit(AUDIT_WITHIN).await);
        // Skipped on an existing cluster: its database may be large, and its server may not be Perdure.
        if let (Some(_), Some(channel)) = (&self.own, self.channels.first()) {
            found.broken.extend(check_database(channel.clone()).await);
        }
        found.checked = self.workload.checked();
        self.print_violations(&found.broken, &reported);
        Ok(())
    }

    /// Runs clients and faults, and waits until the workload has finished. Returns a violation for each unfinished
    /// part.
    async fn work(&self, plan: &Plan, seed: u64) -> Result<Vec<InvariantViolation>, String> {
        self.timeline.mark(CLIENTS, format!("starting {} workflows, {} activities", plan.workflows, plan.activities));
        let workload = self.workload.clone();
        let working = spawn_local(async move { workload.run().await });
        faults::inject(plan, self.timeline, self.own.as_ref(), &self.workload, seed).await?;
        // For an existing cluster, the clock skew and the duration of a command's effect are unknown.
        if self.own.is_some() {
            let skew = if plan.needs_clocks() { 2 * plan::SHIFT_MAX } else { Duration::ZERO };
            self.workload.set_timer_tolerance(TimerTolerance::after_faults(SystemClock::new().time_of_day(), skew));
        }
        self.timeline.mark(CLIENTS, "waiting for all executions to finish");
        match timeout(ENDS_WITHIN, working).await {
            Ok(_) => {
                self.timeline.mark(CLIENTS, "finished");
                if let Some(own) = &self.own {
                    agree(&self.channels, own.nodes.len()).await;
                }
                Ok(Vec::new())
            }
            Err(_elapsed) => {
                self.timeline.mark(CLIENTS, "timed out");
                Ok(self.workload.unfinished())
            }
        }
    }

    /// Restarts nodes of a temporary cluster that exit unexpectedly.
    async fn supervise(&self) -> Result<(), String> {
        match &self.own {
            Some(own) => faults::supervise(own, self.timeline).await,
            None => std::future::pending().await,
        }
    }

    /// Prints progress, and each violation as it is found. Never returns.
    async fn tell(&self, reported: &std::cell::RefCell<BTreeSet<String>>) {
        loop {
            for _ in 0..LOOKS_A_LINE {
                sleep(POLL_EVERY).await;
                self.print_violations(&self.workload.violations_so_far(), reported);
            }
            let ((begun, ended), calls) = (self.workload.progress(), self.workload.calls().values().sum::<u64>());
            let text = format!("{ended} of {begun} workflows and activities finished, {calls} calls");
            self.timeline.pass(CLIENTS, &text);
        }
    }

    fn print_violations(&self, broken: &[InvariantViolation], reported: &std::cell::RefCell<BTreeSet<String>>) {
        let mut reported = reported.borrow_mut();
        for text in broken.iter().map(InvariantViolation::to_string) {
            if reported.len() < REPORTED_MAX && reported.insert(text.clone()) {
                self.timeline.mark("violation", text);
            }
        }
    }

    fn calls(&self) -> Vec<ClientCall> {
        let began = self.timeline.began();
        let calls = self.workload.latencies().taken().into_iter();
        let call = |call: crate::workload::latencies::TimedCall| ClientCall {
            at: call.at.saturating_duration_since(began),
            lane: call.rpc.to_owned(),
            took: call.took,
            ok: call.ok,
        };
        calls.map(call).collect()
    }
}

/// A temporary directory that other users can traverse, because the database does not run as root.
fn new_folder() -> Result<TempDir, String> {
    use std::os::unix::fs::PermissionsExt;

    let folder = tempfile::Builder::new().prefix("perdure-chaos-").tempdir();
    let folder = folder.map_err(|error| format!("cannot create a temporary directory: {error}"))?;
    let passable = std::fs::Permissions::from_mode(0o711);
    std::fs::set_permissions(folder.path(), passable)
        .map_err(|error| format!("{}: {error}", folder.path().display()))?;
    Ok(folder)
}

/// Creates a database and nodes on `hosts`, and waits until all of them serve.
async fn make(
    plan: &Plan,
    hosts: NetworkNamespaces,
    (program, folder, namespace): (PathBuf, PathBuf, String),
    timeline: &Timeline,
    seed: u64,
) -> Result<TemporaryCluster, String> {
    let clocks = plan.needs_clocks().then(|| Clocks::new(folder.clone(), plan.host_count())).transpose()?;
    let database = match plan.database {
        DatabaseKind::File => None,
        DatabaseKind::Postgresql => {
            timeline.mark("database", "starts");
            Some(TestDatabase::new(folder.join("database"), hosts.database(), plan, seed).await?)
        }
    };
    let pooler = match database.as_ref().filter(|_| plan.needs_pooler()) {
        Some(database) => {
            timeline.mark("pooler", "starts");
            // PgBouncer rejects all logins for 15 s after a login to a missing database.
            database.create(database::NAME).await?;
            Some(Pooler::new(folder.join("pooler"), hosts.database(), &database.password).await?)
        }
        None => None,
    };
    let certificates = if plan.needs_certificates() {
        let nodes = (1..=plan.host_count()).map(|number| hosts.address(number));
        Some(ClusterCertificates::new(folder.join("certificates"), nodes)?)
    } else {
        None
    };
    let client = certificates.as_ref().map(ClusterCertificates::client).transpose()?.flatten();
    let common = Common {
        program,
        folder,
        namespace,
        database: database.as_ref().map(|database| (hosts.database(), database.password.clone())),
        database_port: if pooler.is_some() { pooler::PORT } else { database::PORT },
        tls: certificates.as_ref().map(|certificates| certificates.folder.clone()).zip(client),
        clocks,
    };
    common.write().map_err(|error| format!("{}: {error}", common.folder.display()))?;
    let node = |number| ClusterNode::new(number, hosts.address(number), hosts.words(number), &common);
    let nodes: Vec<_> = (1..=plan.nodes).map(node).map(Rc::new).collect();
    let drill =
        plan.has(ToDatabase::RestoreDrill).then(|| Drill { node: node(plan.host_count()).on_database(drill::COPY) });
    try_join_all(nodes.iter().map(|node| async move {
        timeline.mark(&node.name, "starts");
        node.start_once(Instant::now() + STARTS_WITHIN).await?;
        timeline.mark(&node.name, "serves");
        Ok::<_, String>(())
    }))
    .await?;
    Ok(TemporaryCluster {
        hosts,
        certificates,
        clocks: common.clocks,
        database,
        database_turn: Mutex::new(()),
        pooler,
        drill,
        nodes,
    })
}
