//! Chaos plans and their limits.

mod raw;

use std::{fmt, time::Duration};

use serde::Deserialize;

use raw::RawPlan;

/// The most nodes of a temporary cluster.
pub const NODES_MAX: u8 = 9;

/// The longest duration of a plan.
pub const LASTS_MAX: Duration = Duration::from_secs(3600);

/// The highest average rate of workflow and activity starts, per second.
pub const STARTS_A_SECOND_MAX: u64 = 50;

/// The most workflows and activities in total: the ledger keeps each in memory.
pub const STARTS_MAX: u64 = 20_000;

/// The most concurrent workers.
pub const WORKERS_MAX: u32 = 64;

/// The most faults in a plan.
pub const FAULTS_MAX: usize = 100;

/// The longest duration of a fault. Clients retry for longer than this.
pub const FAULT_LASTS_MAX: Duration = Duration::from_secs(120);

/// The shortest interval at which a fault repeats.
pub const EVERY_MIN: Duration = Duration::from_secs(1);

/// The largest network delay.
pub const DELAY_MAX: Duration = Duration::from_secs(5);

/// The largest clock skew.
pub const SHIFT_MAX: Duration = Duration::from_secs(30);

/// The faults and the load of a chaos run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The title of the report.
    pub name: String,
    /// The number of nodes of a temporary cluster.
    pub nodes: u8,
    /// Where the nodes run. By default on separate hosts, if namespaces are available.
    pub hosts: Option<Hosts>,
    /// The database.
    pub database: DatabaseKind,
    /// How long clients start new work and new faults begin.
    pub lasts: Duration,
    /// The total number of workflows.
    pub workflows: u32,
    /// The total number of standalone activities.
    pub activities: u32,
    /// The number of concurrent workers.
    pub workers: u32,
    /// The faults to inject.
    pub faults: Vec<Fault>,
}

/// Where the nodes of a temporary cluster run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Hosts {
    /// Each in its own network namespace.
    Apart,
    /// All on this machine's loopback addresses, which rules out network faults.
    Local,
}

/// The database of a temporary cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DatabaseKind {
    /// A PostgreSQL server that all nodes share.
    #[default]
    Postgresql,
    /// A SQLite file, for a single node.
    File,
}

/// A fault and its schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// When it first begins, counted from the start of the load.
    pub at: Duration,
    /// The interval at which it repeats, from start to start.
    pub every: Option<Duration>,
    /// How long until it is reverted.
    pub lasts: Duration,
    /// Its kind and target.
    pub what: FaultAction,
}

/// The kind and target of a fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FaultAction {
    /// A fault of node processes.
    Node(ToNode, Target),
    /// A fault of the network.
    Network(ToNetwork, Target, From),
    /// A fault of the database.
    Database(ToDatabase),
    /// A user's command, and an optional command that undoes it.
    Command(String, Option<String>),
}

/// A fault of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ToNode {
    /// The node gets SIGKILL and is restarted.
    Kill,
    /// The node is paused with SIGSTOP and resumed.
    Hold,
    /// The node is stopped gracefully and restarted.
    Restart,
    /// The node's certificate expires, so new connections to and from it fail.
    Expire,
    /// The node's clock is skewed and then corrected.
    SetClock(ClockSkew),
}

/// A clock skew.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockSkew {
    /// The clock is ahead.
    Ahead(Duration),
    /// The clock is behind.
    Behind(Duration),
}

impl ClockSkew {
    /// No skew.
    pub(super) const NONE: Self = Self::Ahead(Duration::ZERO);
}

impl fmt::Display for ClockSkew {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ahead(by) => write!(f, "{by:?} ahead"),
            Self::Behind(by) => write!(f, "{by:?} behind"),
        }
    }
}

/// A network fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ToNetwork {
    /// A partition: no packet arrives.
    Part,
    /// A one-way partition: the node receives packets, but those it sends are dropped.
    Mute,
    /// Added latency in each direction.
    Delay(Duration),
    /// Packet loss, in percent.
    Lose(u8),
}

/// A database fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ToDatabase {
    /// The database is shut down cleanly and restarted.
    Restart,
    /// The database crashes and recovers.
    Kill,
    /// The database is paused and resumed.
    Hold,
    /// The database's disk is full.
    Full,
    /// The database crashes, and a replica is promoted that lacks the commits made while the fault lasted.
    LossyFailover,
    /// A dump is restored into another database, and an extra node runs on that copy.
    RestoreDrill,
    /// The connection pooler is killed and restarted.
    KillPooler,
    /// The connection pooler is paused and resumed.
    HoldPooler,
}

/// The nodes that a fault targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// One node, chosen at random each time.
    Any,
    /// Every node in turn.
    Each,
    /// All at once.
    All,
    /// The node with this number, counting from 1.
    One(u8),
}

/// The other end of a network fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum From {
    /// Every other node.
    Others,
    /// This node.
    One(u8),
    /// The database.
    Database,
}

impl Plan {
    /// Reads a plan from YAML.
    ///
    /// # Errors
    ///
    /// All errors in the plan, one a line, each with its line number.
    pub fn read(text: &str) -> Result<Self, String> {
        if text.lines().all(|line| line.trim_start().is_empty() || line.trim_start().starts_with('#')) {
            return Err("it is empty".to_owned());
        }
        RawPlan::read(text).map_err(|problems| problems.join("\n"))
    }

    /// True if the plan has no faults.
    pub fn is_calm(&self) -> bool {
        self.faults.is_empty()
    }

    /// The reason why the nodes need separate hosts, if they do.
    pub fn needs_hosts(&self) -> Option<&'static str> {
        self.faults.iter().find_map(|fault| match fault.what {
            FaultAction::Network(..) => Some("network faults"),
            FaultAction::Database(ToDatabase::Full) => Some("a full disk"),
            FaultAction::Node(..) | FaultAction::Database(_) | FaultAction::Command(..) => None,
        })
    }

    /// The first fault that a single node on SQLite does not support.
    fn needs_server(&self) -> Option<&Fault> {
        self.faults.iter().find(|fault| match fault.what {
            FaultAction::Node(ToNode::Expire, _) | FaultAction::Network(..) | FaultAction::Database(_) => true,
            FaultAction::Node(ToNode::Kill | ToNode::Hold | ToNode::Restart | ToNode::SetClock(_), _)
            | FaultAction::Command(..) => false,
        })
    }

    /// True if the plan has this database fault.
    pub(super) fn has(&self, how: ToDatabase) -> bool {
        self.faults.iter().any(|fault| fault.what == FaultAction::Database(how))
    }

    /// Whether its nodes reach the database through a pooler.
    pub(super) fn needs_pooler(&self) -> bool {
        self.has(ToDatabase::KillPooler) || self.has(ToDatabase::HoldPooler)
    }

    /// One host for each node, and one for the node of a restore drill.
    pub(super) fn host_count(&self) -> u8 {
        self.nodes.saturating_add(self.has(ToDatabase::RestoreDrill).into())
    }

    /// Whether its nodes need certificates.
    pub(super) fn needs_certificates(&self) -> bool {
        self.faults.iter().any(|fault| matches!(fault.what, FaultAction::Node(ToNode::Expire, _)))
    }

    /// Whether its nodes need clocks of their own.
    pub(super) fn needs_clocks(&self) -> bool {
        self.faults.iter().any(|fault| matches!(fault.what, FaultAction::Node(ToNode::SetClock(_), _)))
    }

    /// Checks that the plan can run against a temporary cluster or, if `users` is set, an existing one.
    ///
    /// # Errors
    ///
    /// Each fault that cannot, and why, one a line.
    pub fn fits(&self, users: bool) -> Result<(), String> {
        let problem = |(fault, number): (&Fault, usize)| match (&fault.what, users) {
            (FaultAction::Command(command, _), false) => Some(format!(
                "fault {number}: the command {command:?} needs an existing cluster; name it with --i-own-this-cluster"
            )),
            (FaultAction::Node(..) | FaultAction::Network(..) | FaultAction::Database(_), true) => Some(format!(
                "fault {number}: {fault} needs a cluster that this command starts; on an existing cluster use a \
                 command, such as {{at: 10s, do: command, run: kubectl delete pod perdure-0}}"
            )),
            (FaultAction::Command(..), true)
            | (FaultAction::Node(..) | FaultAction::Network(..) | FaultAction::Database(_), false) => None,
        };
        let problems: Vec<String> = self.faults.iter().zip(1..).filter_map(problem).collect();
        if problems.is_empty() { Ok(()) } else { Err(problems.join("\n")) }
    }
}

/// The kind of the fault, for error messages.
impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.what {
            FaultAction::Node(ToNode::Kill, _) => f.write_str("killing a node"),
            FaultAction::Node(ToNode::Hold, _) => f.write_str("pausing a node"),
            FaultAction::Node(ToNode::Restart, _) => f.write_str("restarting a node"),
            FaultAction::Node(ToNode::Expire, _) => f.write_str("an expired certificate"),
            FaultAction::Node(ToNode::SetClock(_), _) => f.write_str("setting a clock"),
            FaultAction::Network(..) => f.write_str("a network fault"),
            FaultAction::Database(_) => f.write_str("a database fault"),
            FaultAction::Command(..) => f.write_str("a command"),
        }
    }
}

#[cfg(test)]
mod tests;
