//! One plan from its beginning to its end.

use std::{collections::BTreeSet, future::Future, path::PathBuf, rc::Rc, time::Duration};

use futures::future::{join_all, try_join_all};
use perdure_kernel::{Clock, Random, invariants::InvariantViolation, random::SplitMix};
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
    Own, Plan, Say,
    certificates::Certificates,
    clocks::Clocks,
    database::{self, Database},
    drill::{self, Drill},
    faults,
    hosts::Hosts,
    nodes::{Common, Node, STARTS_WITHIN},
    plan::{self, Kept, ToDatabase, ToNode, What},
    pooler::{self, Pooler},
    story::Story,
};
use crate::{
    operators::{agree, check_database},
    page::{Call, Page},
    workload::{Load, Workload, calls::Counts, timers::TimerTolerance},
};

/// How long everything may take to end once it is whole.
const ENDS_WITHIN: Duration = Duration::from_secs(180);

/// How long reading everything back may take.
const AUDIT_WITHIN: Duration = Duration::from_secs(600);

/// Between two looks at what has turned out broken.
const LOOKED_EVERY: Duration = Duration::from_secs(1);

/// Looks between two lines on how it goes.
const LOOKS_A_LINE: u32 = 10;

/// Broken promises that are told one by one. The page has more of them.
const TOLD_MAX: usize = 20;

/// The lane of clients.
const CLIENTS: &str = "clients";

/// What a plan is held against.
pub enum Cluster {
    /// One that is made for it, of this program, and removed after.
    Own {
        /// The program.
        program: PathBuf,
        /// Where its nodes are.
        hosts: plan::Hosts,
    },
    /// One of the user's.
    Users {
        /// The way to each of its frontends.
        channels: Vec<Channel>,
        /// What calls show to it.
        token: Option<MetadataValue<Ascii>>,
    },
}

/// How a plan is followed.
pub struct Options {
    /// The plan.
    pub plan: Plan,
    /// What it is held against.
    pub cluster: Cluster,
    /// The namespace of clients and workers.
    pub namespace: String,
    /// What is drawn follows from it.
    pub seed: u64,
}

/// How it ended.
pub struct Ended {
    /// All that happened.
    pub page: Page,
    /// Why it does not count as well done, in words.
    pub failed: Option<String>,
    /// The files of nodes and database, which are kept if anything went wrong.
    pub kept: Option<PathBuf>,
}

/// How long a run that ends early tries at each address to take back what it has begun.
const WITHDRAWS_WITHIN: Duration = Duration::from_secs(20);

/// Why it ended early when it was asked to.
const STOPPED: &str = "it was stopped before it was over";

/// Follows a plan on the thread of a `LocalSet`. `stop` ends it early.
pub async fn run(options: Options, say: Say, stop: impl Future<Output = ()>) -> Ended {
    let (story, mut random, mut folder) = (Story::new(say), SplitMix::new(options.seed), None);
    tokio::pin!(stop);
    let course = tokio::select! {
        biased;
        begun = Course::begin(&options, &story, &mut random, &mut folder) => begun,
        () = &mut stop => Err(STOPPED.to_owned()),
    };
    let course = match course {
        Ok(course) => course,
        Err(problem) => return ended(&options, &story, Found::default(), Some(problem), folder),
    };
    let mut found = Found::default();
    let mut followed = tokio::select! {
        biased;
        followed = course.follow(&options, &mut found, random.next_u64()) => followed,
        () = &mut stop => Err(STOPPED.to_owned()),
    };
    if followed.is_err() {
        found.broken = course.workload.broken_so_far();
    }
    found.calls = course.calls();
    if course.own.is_none() && (followed.is_err() || !found.broken.is_empty()) {
        course.withdraw().await;
    }
    found.facts.push(("Calls", course.workload.calls().values().sum::<u64>().to_string()));
    if let Some(own) = &course.own {
        let crashes: u32 = own.nodes.iter().map(|node| node.failures.get()).sum();
        if crashes > 0 {
            followed = followed.and(Err(format!("nodes ended by themselves, {crashes} times")));
        }
        found.facts.extend(restarts(&own.nodes).map(|text| ("Restarts", text)));
        let drill = own.drill.iter().map(|drill| &drill.node);
        join_all(own.nodes.iter().map(Rc::as_ref).chain(drill).map(Node::kill)).await;
        if let Some(pooler) = &own.pooler {
            pooler.kill().await;
        }
        if let Some(database) = &own.database {
            database.remove(followed.is_err() || !found.broken.is_empty()).await;
        }
    }
    ended(&options, &story, found, followed.err(), folder)
}

/// How often nodes came back, and how soon they served.
fn restarts(nodes: &[Rc<Node>]) -> Option<String> {
    // The first start is none.
    let again = |node: &Rc<Node>| node.starts.borrow().iter().skip(1).copied().collect::<Vec<_>>();
    let mut took: Vec<Duration> = nodes.iter().flat_map(again).collect();
    took.sort_unstable();
    let (median, longest) = (took.get(took.len() / 2)?.as_millis(), took.last()?.as_millis());
    Some(format!("{}; served after {median} ms (median), {longest} ms (longest)", took.len()))
}

/// What came out of it.
#[derive(Default)]
struct Found {
    broken: Vec<InvariantViolation>,
    calls: Vec<Call>,
    facts: Vec<(&'static str, String)>,
}

fn ended(options: &Options, story: &Story, found: Found, failed: Option<String>, folder: Option<TempDir>) -> Ended {
    let Found { broken, calls, facts } = found;
    let count = match broken.len() {
        0 => None,
        1 => Some("a promise was broken".to_owned()),
        count => Some(format!("{count} promises were broken")),
    };
    let failed = match (count, failed) {
        (Some(count), Some(why)) => Some(format!("{count}; {why}")),
        (count, why) => count.or(why),
    };
    let verdict = failed.clone().unwrap_or_else(|| "every promise was kept".to_owned());
    story.mark("all", verdict.clone());
    let cluster = match &options.cluster {
        Cluster::Own { .. } if options.plan.database == Kept::File => "one node on a file".to_owned(),
        Cluster::Own { hosts: plan::Hosts::Apart, .. } => format!("{} nodes, each on its host", options.plan.nodes),
        Cluster::Own { hosts: plan::Hosts::Local, .. } => format!("{} nodes on one host", options.plan.nodes),
        Cluster::Users { channels, .. } => format!("one of yours, by {} addresses", channels.len()),
    };
    let first = [("Result", verdict), ("Cluster", cluster), ("Seed", options.seed.to_string())];
    let facts = first.into_iter().chain(facts).map(|(name, text)| (name.to_owned(), text)).collect();
    let (events, spans) = story.taken();
    let kept = folder.filter(|_| failed.as_deref().is_some_and(|why| why != STOPPED)).map(TempDir::keep);
    let page = Page { title: options.plan.name.clone(), facts, events, spans, calls, messages: Vec::new(), broken };
    Ended { page, failed, kept }
}

/// A cluster, and who uses it.
struct Course<'a> {
    story: &'a Story,
    own: Option<Own>,
    channels: Vec<Channel>,
    workload: Workload,
}

impl<'a> Course<'a> {
    /// Makes the cluster, unless it is there already. Its files are in `folder`.
    async fn begin(
        options: &Options,
        story: &'a Story,
        random: &mut SplitMix,
        folder: &mut Option<TempDir>,
    ) -> Result<Self, String> {
        let (own, channels, token) = match &options.cluster {
            Cluster::Users { channels, token } => (None, channels.clone(), token.clone()),
            Cluster::Own { program, hosts } => {
                let folder = folder.insert(new_folder()?).path().to_owned();
                let hosts = Hosts::new(*hosts, options.plan.host_count(), random.next_u64()).await?;
                let files = (program.clone(), folder, options.namespace.clone());
                let own = make(&options.plan, hosts, files, story, random.next_u64()).await?;
                let channels = own.nodes.iter().map(|node| node.channel.clone()).collect();
                (Some(own), channels, None)
            }
        };
        let Plan { workflows, activities, workers, lasts, .. } = options.plan;
        let (calm, lists_lag) = (options.plan.is_calm(), own.is_none());
        let load = Load { workflows, activities, workers, within: lasts, calm, operators: false, lists_lag };
        let counts = Counts::showing(token);
        // Ids are used once: a cluster that is there already may have those of the same seed.
        let fresh = if own.is_some() { 0 } else { SystemClock::new().time_of_day().as_nanos().cast_unsigned() };
        let seed = random.next_u64() ^ fresh;
        let workload = Workload::with(counts, channels.clone(), &options.namespace, load, seed);
        if options.plan.faults.iter().all(|fault| matches!(fault.what, What::Node(ToNode::Restart, _))) {
            workload.expect_planned_moves();
        }
        if options.plan.has(ToDatabase::LossyFailover) {
            workload.expect_lossy_failovers();
        }
        if own.is_none() {
            story.mark(CLIENTS, format!("will also make the namespace {}, and delete it", workload.own_namespace()));
        }
        Ok(Self { story, own, channels, workload })
    }

    /// Leaves nothing running on a user's cluster, or says that it has.
    async fn withdraw(&self) {
        self.story.mark(CLIENTS, "end what they have begun");
        let mut why = "it takes too long".to_owned();
        for channel in &self.channels {
            match timeout(WITHDRAWS_WITHIN, self.workload.withdraw(channel.clone())).await {
                Ok(Ok(())) => return,
                Ok(Err(status)) => status.message().clone_into(&mut why),
                Err(_elapsed) => {}
            }
        }
        let namespace = self.workload.own_namespace();
        self.story.mark(CLIENTS, format!("may have left workflows, a schedule and the namespace {namespace}: {why}"));
    }

    /// Clients, workers and faults, until all has ended; then reads everything back.
    async fn follow(&self, options: &Options, found: &mut Found, seed: u64) -> Result<(), String> {
        let told = BTreeSet::new();
        let told = std::cell::RefCell::new(told);
        tokio::select! {
            biased;
            worked = self.work(&options.plan, seed) => found.broken.extend(worked?),
            minded = self.mind() => minded?,
            () = self.tell(&told) => {}
        }
        let (begun, ended) = self.workload.progress();
        found.facts.push(("Workflows and activities", format!("{ended} of {begun} ended")));
        if let Some(losses) = self.workload.losses() {
            self.story.mark(CLIENTS, format!("failovers have lost {losses}"));
            found.facts.push(("Lost by failovers", losses.to_string()));
        }
        self.story.mark(CLIENTS, "read everything back");
        found.broken.extend(self.workload.audit(AUDIT_WITHIN).await);
        // A user's database may be large, and his server another one.
        if let (Some(_), Some(channel)) = (&self.own, self.channels.first()) {
            found.broken.extend(check_database(channel.clone()).await);
        }
        self.tell_broken(&found.broken, &told);
        Ok(())
    }

    /// Lets clients and faults loose, and waits until all has ended. Gives what has not.
    async fn work(&self, plan: &Plan, seed: u64) -> Result<Vec<InvariantViolation>, String> {
        self.story.mark(CLIENTS, format!("begin {} workflows, {} activities", plan.workflows, plan.activities));
        let workload = self.workload.clone();
        let working = spawn_local(async move { workload.run().await });
        faults::rage(plan, self.story, self.own.as_ref(), &self.workload, seed).await?;
        // Of a user's cluster neither the clocks are known, nor how long a command takes effect.
        if self.own.is_some() {
            let skew = if plan.needs_clocks() { 2 * plan::SHIFT_MAX } else { Duration::ZERO };
            self.workload.hold_timers_to(TimerTolerance::after_faults(SystemClock::new().time_of_day(), skew));
        }
        self.story.mark(CLIENTS, "begin nothing new; everything has to end");
        match timeout(ENDS_WITHIN, working).await {
            Ok(_) => {
                self.story.mark(CLIENTS, "have done everything");
                if let Some(own) = &self.own {
                    agree(&self.channels, own.nodes.len()).await;
                }
                Ok(Vec::new())
            }
            Err(_elapsed) => {
                self.story.mark(CLIENTS, "give up");
                Ok(self.workload.unfinished())
            }
        }
    }

    /// Has nodes of its own started again that end by themselves.
    async fn mind(&self) -> Result<(), String> {
        match &self.own {
            Some(own) => faults::mind(own, self.story).await,
            None => std::future::pending().await,
        }
    }

    /// Tells how it goes, and each broken promise as it turns out. Never ends.
    async fn tell(&self, told: &std::cell::RefCell<BTreeSet<String>>) {
        loop {
            for _ in 0..LOOKS_A_LINE {
                sleep(LOOKED_EVERY).await;
                self.tell_broken(&self.workload.broken_so_far(), told);
            }
            let ((begun, ended), calls) = (self.workload.progress(), self.workload.calls().values().sum::<u64>());
            let text = format!("{ended} of {begun} workflows and activities have ended, with {calls} calls");
            self.story.pass(CLIENTS, &text);
        }
    }

    fn tell_broken(&self, broken: &[InvariantViolation], told: &std::cell::RefCell<BTreeSet<String>>) {
        let mut told = told.borrow_mut();
        for text in broken.iter().map(InvariantViolation::to_string) {
            if told.len() < TOLD_MAX && told.insert(text.clone()) {
                self.story.mark("broken", text);
            }
        }
    }

    fn calls(&self) -> Vec<Call> {
        let began = self.story.began();
        let calls = self.workload.latencies().taken().into_iter();
        let call = |call: crate::workload::latencies::Timed| Call {
            at: call.at.saturating_duration_since(began),
            lane: call.rpc.to_owned(),
            took: call.took,
            ok: call.ok,
        };
        calls.map(call).collect()
    }
}

/// A folder that other users may pass through: the database is not root's.
fn new_folder() -> Result<TempDir, String> {
    use std::os::unix::fs::PermissionsExt;

    let folder = tempfile::Builder::new().prefix("perdure-chaos-").tempdir();
    let folder = folder.map_err(|error| format!("no folder for its files: {error}"))?;
    let passable = std::fs::Permissions::from_mode(0o711);
    std::fs::set_permissions(folder.path(), passable)
        .map_err(|error| format!("{}: {error}", folder.path().display()))?;
    Ok(folder)
}

/// Makes a database and nodes on `hosts`, and waits until all of them serve.
async fn make(
    plan: &Plan,
    hosts: Hosts,
    (program, folder, namespace): (PathBuf, PathBuf, String),
    story: &Story,
    seed: u64,
) -> Result<Own, String> {
    let clocks = plan.needs_clocks().then(|| Clocks::new(folder.clone(), plan.host_count())).transpose()?;
    let database = match plan.database {
        Kept::File => None,
        Kept::Postgresql => {
            story.mark("database", "starts");
            Some(Database::new(folder.join("database"), hosts.database(), plan, seed).await?)
        }
    };
    let pooler = match database.as_ref().filter(|_| plan.needs_pooler()) {
        Some(database) => {
            story.mark("pooler", "starts");
            // PgBouncer answers no login for 15 s after one to a database that is missing.
            database.create(database::NAME).await?;
            Some(Pooler::new(folder.join("pooler"), hosts.database(), &database.password).await?)
        }
        None => None,
    };
    let certificates = if plan.needs_certificates() {
        let nodes = (1..=plan.host_count()).map(|number| hosts.address(number));
        Some(Certificates::new(folder.join("certificates"), nodes)?)
    } else {
        None
    };
    let client = certificates.as_ref().map(Certificates::client).transpose()?.flatten();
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
    let node = |number| Node::new(number, hosts.address(number), hosts.words(number), &common);
    let nodes: Vec<_> = (1..=plan.nodes).map(node).map(Rc::new).collect();
    let drill =
        plan.has(ToDatabase::RestoreDrill).then(|| Drill { node: node(plan.host_count()).on_database(drill::COPY) });
    try_join_all(nodes.iter().map(|node| async move {
        story.mark(&node.name, "starts");
        node.start_once(Instant::now() + STARTS_WITHIN).await?;
        story.mark(&node.name, "serves");
        Ok::<_, String>(())
    }))
    .await?;
    Ok(Own {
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
