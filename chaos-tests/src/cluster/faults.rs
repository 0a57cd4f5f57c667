//! Injects the faults of a plan into a cluster, and reverts them.

use std::{rc::Rc, time::Duration};

use futures::future::{join_all, try_join_all};
use perdure_kernel::{Random, random::SplitMix};
use rustix::process::Signal;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{
    TemporaryCluster,
    database::TestDatabase,
    nodes::ClusterNode,
    plan::{ClockSkew, Fault, FaultAction, From, Plan, Target, ToDatabase, ToNetwork, ToNode},
    process::{CommandLine, run},
    timeline::Timeline,
    wires::{DirectedLink, LinkFault},
};
use crate::workload::{Workload, failovers::FailoverPhase};

/// How long nodes may answer from memory after a failover: they read the member table every 12 s at the latest, and
/// their first attempt fails on a connection to the old server.
const NOTICED_WITHIN: Duration = Duration::from_secs(18);

/// Timeout of a user's command.
const COMMAND_LIMIT: Duration = Duration::from_secs(120);

/// Timeline lanes.
const NETWORK: &str = "network";
const DATABASE: &str = "database";
const POOLER: &str = "pooler";
const COMMAND: &str = "command";

/// Injects the faults of a plan until the plan ends. `own` is the cluster, if it is a temporary one.
///
/// # Errors
///
/// A fault could not be injected, or its target did not recover.
pub(super) async fn inject(
    plan: &Plan,
    timeline: &Timeline,
    own: Option<&TemporaryCluster>,
    workload: &Workload,
    seed: u64,
) -> Result<(), String> {
    let (began, mut random) = (Instant::now(), SplitMix::new(seed));
    let until = began + plan.lasts;
    let faults = plan.faults.iter().map(|fault| {
        let fault_runner =
            FaultRunner { timeline, own, workload, random: std::cell::RefCell::new(SplitMix::new(random.next_u64())) };
        async move { fault_runner.run_on_schedule(fault, began, until).await }
    });
    try_join_all(faults).await?;
    sleep_until(until).await;
    Ok(())
}

/// Runs one fault of the plan.
struct FaultRunner<'a> {
    timeline: &'a Timeline,
    own: Option<&'a TemporaryCluster>,
    workload: &'a Workload,
    random: std::cell::RefCell<SplitMix>,
}

impl FaultRunner<'_> {
    async fn run_on_schedule(&self, fault: &Fault, began: Instant, until: Instant) -> Result<(), String> {
        let mut next = began + fault.at;
        while next < until {
            sleep_until(next).await;
            match (&fault.what, self.own) {
                (FaultAction::Node(how, on), Some(own)) => self.to_nodes(own, *how, *on, fault.lasts).await?,
                (FaultAction::Network(how, on, from), Some(own)) => {
                    self.to_network(own, *how, (*on, *from), fault.lasts).await?;
                }
                (FaultAction::Database(how), Some(own)) => self.to_database(own, *how, fault.lasts).await?,
                (FaultAction::Command(run, undo), _) => self.command(run, undo.as_deref(), fault.lasts).await?,
                // `Plan::fits` has rejected this.
                (FaultAction::Node(..) | FaultAction::Network(..) | FaultAction::Database(_), None) => {}
            }
            let Some(every) = fault.every else { return Ok(()) };
            next = (next + every).max(Instant::now());
        }
        Ok(())
    }

    /// The target nodes, as groups that are hit one after another.
    fn targets<'a>(&self, own: &'a TemporaryCluster, target: Target) -> Vec<Vec<&'a Rc<ClusterNode>>> {
        match target {
            Target::Any => {
                let idle: Vec<_> = own.nodes.iter().filter(|node| node.turn.try_lock().is_ok()).collect();
                let among = if idle.is_empty() { own.nodes.iter().collect() } else { idle };
                let drawn = usize::try_from(self.random.borrow_mut().below(among.len() as u64)).unwrap_or(0);
                vec![vec![among[drawn]]]
            }
            Target::Each => own.nodes.iter().map(|node| vec![node]).collect(),
            Target::All => vec![own.nodes.iter().collect()],
            Target::One(number) => vec![own.nodes.iter().filter(|node| node.number == number).collect()],
        }
    }

    async fn to_nodes(
        &self,
        own: &TemporaryCluster,
        how: ToNode,
        target: Target,
        lasts: Duration,
    ) -> Result<(), String> {
        for group in self.targets(own, target) {
            try_join_all(group.into_iter().map(|node| self.to_node(own, node, how, lasts))).await?;
        }
        Ok(())
    }

    async fn to_node(
        &self,
        own: &TemporaryCluster,
        node: &ClusterNode,
        how: ToNode,
        lasts: Duration,
    ) -> Result<(), String> {
        // One fault at a time for each node.
        let _turn = node.turn.lock().await;
        match how {
            ToNode::Kill => {
                let _away = self.timeline.begin(&node.name, "killed");
                node.kill().await;
                sleep(lasts).await;
                node.start(self.timeline).await?;
            }
            ToNode::Hold => {
                let _held = self.timeline.begin(&node.name, "paused");
                node.hold(true);
                sleep(lasts).await;
                node.hold(false);
            }
            ToNode::Restart => {
                let _away = self.timeline.begin(&node.name, "restarts");
                if !node.stop().await {
                    return Err(format!("{} did not stop in time", node.name));
                }
                sleep(lasts).await;
                node.start(self.timeline).await?;
            }
            ToNode::Expire => {
                let _expired = self.timeline.begin(&node.name, "certificate expired");
                if let Some(certificates) = &own.certificates {
                    certificates.renew(own.hosts.address(node.number), true)?;
                    sleep(lasts).await;
                    certificates.renew(own.hosts.address(node.number), false)?;
                }
            }
            ToNode::SetClock(shift) => {
                let _wrong = self.timeline.begin(&node.name, format!("clock is {shift}"));
                if let Some(clocks) = &own.clocks {
                    clocks.set(node.number, shift)?;
                    sleep(lasts).await;
                    clocks.set(node.number, ClockSkew::NONE)?;
                }
            }
        }
        self.timeline.mark(&node.name, "recovered");
        Ok(())
    }

    async fn to_network(
        &self,
        own: &TemporaryCluster,
        how: ToNetwork,
        (on, from): (Target, From),
        lasts: Duration,
    ) -> Result<(), String> {
        for group in self.targets(own, on) {
            let names: Vec<&str> = group.iter().map(|node| node.name.as_str()).collect();
            let names = names.join(", ");
            if from == From::Database {
                let _lost = self.timeline.begin(NETWORK, format!("partition between {names} and the database"));
                try_join_all(group.iter().map(|node| own.hosts.lose_database(node.number, true))).await?;
                sleep(lasts).await;
                try_join_all(group.iter().map(|node| own.hosts.lose_database(node.number, false))).await?;
            } else {
                let ends = match from {
                    From::One(number) => format!("{names} and node-{number}"),
                    From::Others | From::Database if group.len() == own.nodes.len() => "all nodes".to_owned(),
                    From::Others | From::Database => format!("{names} and the others"),
                };
                let (text, link_fault) = match how {
                    ToNetwork::Part => (format!("partition between {ends}"), LinkFault::Lost),
                    ToNetwork::Mute => (format!("one-way partition between {ends}"), LinkFault::Lost),
                    ToNetwork::Delay(by) => (format!("{by:?} delay between {ends}"), LinkFault::Late(by)),
                    ToNetwork::Lose(percent) => {
                        (format!("{percent}% packet loss between {ends}"), LinkFault::LostAtTimes(percent))
                    }
                };
                let _span_guard = self.timeline.begin(NETWORK, text);
                let _link_fault =
                    own.hosts.wires().map(|wires| wires.inject(links(own, &group, how, from), link_fault));
                sleep(lasts).await;
            }
            self.timeline.mark(NETWORK, format!("{names}: recovered"));
        }
        Ok(())
    }

    async fn to_database(&self, own: &TemporaryCluster, how: ToDatabase, lasts: Duration) -> Result<(), String> {
        // `Plan::read` rejects database faults if there is no database server.
        let Some(database) = &own.database else { return Ok(()) };
        let turn = own.database_turn.lock().await;
        match how {
            ToDatabase::RestoreDrill => {
                // Other faults may hit the database while the drill's node runs.
                drop(turn);
                let Some(drill) = &own.drill else { return Ok(()) };
                return drill.run(own, database, lasts, self.timeline).await;
            }
            ToDatabase::KillPooler | ToDatabase::HoldPooler => return self.to_pooler(own, how, lasts).await,
            ToDatabase::LossyFailover => self.fail_over(database, lasts).await?,
            ToDatabase::Restart | ToDatabase::Kill => {
                let (text, signal) =
                    if how == ToDatabase::Kill { ("crashes", Signal::QUIT) } else { ("restarts", Signal::INT) };
                let _away = self.timeline.begin(DATABASE, text);
                database.end(signal).await;
                sleep(lasts).await;
                database.start().await?;
            }
            ToDatabase::Hold => {
                let _held = self.timeline.begin(DATABASE, "paused");
                database.hold(true);
                sleep(lasts).await;
                database.hold(false);
            }
            ToDatabase::Full => {
                let _full = self.timeline.begin(DATABASE, "disk full");
                database.fill().await?;
                sleep(lasts).await;
                database.free_disk()?;
                // PostgreSQL exits when it cannot write its WAL; `supervise` restarts it.
            }
        }
        self.timeline.mark(DATABASE, "recovered");
        Ok(())
    }

    async fn to_pooler(&self, own: &TemporaryCluster, how: ToDatabase, lasts: Duration) -> Result<(), String> {
        let Some(pooler) = &own.pooler else { return Ok(()) };
        if how == ToDatabase::KillPooler {
            let _away = self.timeline.begin(POOLER, "killed");
            pooler.kill().await;
            sleep(lasts).await;
            pooler.start().await?;
        } else {
            let _held = self.timeline.begin(POOLER, "paused");
            pooler.hold(true);
            sleep(lasts).await;
            pooler.hold(false);
        }
        self.timeline.mark(POOLER, "recovered");
        Ok(())
    }

    /// Promotes a replica that is `lag` behind.
    async fn fail_over(&self, database: &TestDatabase, lag: Duration) -> Result<(), String> {
        {
            let _lagging = self.timeline.begin(DATABASE, "replica lags");
            self.workload.enter(FailoverPhase::Lagging);
            database.make_replica().await?;
            sleep(lag).await;
        }
        {
            let _away = self.timeline.begin(DATABASE, "crashes; the replica is promoted, and workers restart");
            database.end(Signal::QUIT).await;
            self.workload.enter(FailoverPhase::FailedOver);
            database.promote_replica().await?;
        }
        self.timeline.mark(DATABASE, format!("replica promoted; nodes must serve from it within {NOTICED_WITHIN:?}"));
        sleep(NOTICED_WITHIN).await;
        self.workload.enter(FailoverPhase::Steady);
        Ok(())
    }

    async fn command(&self, run: &str, undo: Option<&str>, lasts: Duration) -> Result<(), String> {
        {
            let _span_guard = self.timeline.begin(COMMAND, run);
            shell(run).await?;
            sleep(lasts).await;
        }
        if let Some(undo) = undo {
            self.timeline.mark(COMMAND, undo);
            shell(undo).await?;
        }
        Ok(())
    }
}

/// The directed links between a group of nodes and the other end.
fn links(own: &TemporaryCluster, group: &[&Rc<ClusterNode>], how: ToNetwork, from: From) -> Vec<DirectedLink> {
    let is_other = |number: u8| match from {
        From::One(other) => number == other,
        From::Others | From::Database => true,
    };
    let pairs = group.iter().flat_map(|one| own.nodes.iter().map(move |other| (one.number, other.number)));
    let pairs = pairs.filter(|(one, other)| one != other && is_other(*other));
    let mut links: Vec<DirectedLink> = match how {
        ToNetwork::Mute => pairs.collect(),
        ToNetwork::Part | ToNetwork::Delay(_) | ToNetwork::Lose(_) => {
            pairs.flat_map(|(one, other)| [(one, other), (other, one)]).collect()
        }
    };
    links.sort_unstable();
    links.dedup();
    links
}

/// Runs a user's command.
async fn shell(command: &str) -> Result<(), String> {
    let done = timeout(COMMAND_LIMIT, run(CommandLine::new(["sh", "-c", command]).command())).await;
    let done = done.unwrap_or_else(|_elapsed| Err(format!("timed out after {COMMAND_LIMIT:?}")));
    done.map_err(|problem| format!("the command {command:?}: {problem}"))
}

/// Restarts nodes and the database when they exit unexpectedly, until the future is dropped.
pub(super) async fn supervise(own: &TemporaryCluster, timeline: &Timeline) -> Result<(), String> {
    /// Interval between checks.
    const PAUSE: Duration = Duration::from_millis(500);
    loop {
        sleep(PAUSE).await;
        if let (Some(database), Ok(_turn)) = (&own.database, own.database_turn.try_lock())
            && database.has_ended()
        {
            timeline.mark(DATABASE, "exited unexpectedly; restarting");
            database.start().await?;
        }
        let minded = own.nodes.iter().map(|node| async move {
            // A fault that holds the lock restarts the node itself.
            let Ok(_turn) = node.turn.try_lock() else { return Ok(()) };
            match node.failed() {
                Some(end) => {
                    timeline.mark(&node.name, end);
                    node.start(timeline).await
                }
                None => Ok(()),
            }
        });
        join_all(minded).await.into_iter().collect::<Result<(), String>>()?;
    }
}
