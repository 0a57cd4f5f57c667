//! What a plan says, and what it may.

mod written;

use std::{fmt, time::Duration};

use serde::Deserialize;

use written::Written;

/// Nodes of a cluster that is made for a plan.
pub const NODES_MAX: u8 = 9;

/// How long clients begin new work.
pub const LASTS_MAX: Duration = Duration::from_secs(3600);

/// Workflows and activities that begin in a second, on average.
pub const STARTS_A_SECOND_MAX: u64 = 50;

/// Workflows and activities, all in all: the ledger remembers each.
pub const STARTS_MAX: u64 = 20_000;

/// Workers at a time.
pub const WORKERS_MAX: u32 = 64;

/// Faults of a plan.
pub const FAULTS_MAX: usize = 100;

/// How long a fault lasts: clients wait longer than that.
pub const FAULT_LASTS_MAX: Duration = Duration::from_secs(120);

/// Between two turns of a fault, at least.
pub const EVERY_MIN: Duration = Duration::from_secs(1);

/// How late the network may be.
pub const DELAY_MAX: Duration = Duration::from_secs(5);

/// How wrong a clock may be.
pub const SHIFT_MAX: Duration = Duration::from_secs(30);

/// What is done to a cluster, and what it has to do meanwhile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// What the report is called.
    pub name: String,
    /// Nodes of a cluster that is made for the plan.
    pub nodes: u8,
    /// Where they are; without it apart if they can be.
    pub hosts: Option<Hosts>,
    /// What keeps their state.
    pub database: Kept,
    /// How long clients begin new work, and faults begin.
    pub lasts: Duration,
    /// Workflows, all in all.
    pub workflows: u32,
    /// Standalone activities, all in all.
    pub activities: u32,
    /// Workers at a time.
    pub workers: u32,
    /// What befalls the cluster.
    pub faults: Vec<Fault>,
}

/// Where the nodes of a plan's own cluster are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Hosts {
    /// Each on a host of its own: a network namespace.
    Apart,
    /// All on this machine's loopback addresses, where no network can fail.
    Local,
}

/// What keeps the state of a plan's own cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kept {
    /// A server that all nodes share.
    #[default]
    Postgresql,
    /// A file, which is for one node.
    File,
}

/// Something that befalls the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// After the clients have begun.
    pub at: Duration,
    /// Again and again, so long after the last beginning.
    pub every: Option<Duration>,
    /// Until it is mended.
    pub lasts: Duration,
    /// What.
    pub what: What,
}

/// What befalls it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum What {
    /// Processes of nodes.
    Node(ToNode, Target),
    /// The network between nodes.
    Network(ToNetwork, Target, From),
    /// The database.
    Database(ToDatabase),
    /// A command of the user's, and one that mends what it did.
    Command(String, Option<String>),
}

/// What is done to a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ToNode {
    /// It dies without a word, and is started again.
    Kill,
    /// It stands still, and goes on.
    Hold,
    /// It is asked to stop, and started again.
    Restart,
    /// Its certificate has expired: nobody connects to it any more, and it to nobody.
    Expire,
    /// Its clock is set wrong, and right again.
    SetClock(Shift),
}

/// How wrong a clock is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shift {
    /// It shows a later time.
    Ahead(Duration),
    /// It shows an earlier one.
    Behind(Duration),
}

impl Shift {
    /// It is right.
    pub(super) const NONE: Self = Self::Ahead(Duration::ZERO);
}

impl fmt::Display for Shift {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ahead(by) => write!(f, "{by:?} ahead"),
            Self::Behind(by) => write!(f, "{by:?} behind"),
        }
    }
}

/// What is done to the network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ToNetwork {
    /// Nothing arrives.
    Part,
    /// What the node sends does not arrive; what others send does.
    Mute,
    /// Everything is late by so much, each way.
    Delay(Duration),
    /// So many packets of a hundred get lost.
    Lose(u8),
}

/// What is done to the database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ToDatabase {
    /// It is asked to stop, and started again.
    Restart,
    /// It dies, and recovers.
    Kill,
    /// It stands still, and goes on.
    Hold,
    /// Its disk is full.
    Full,
    /// It dies, and a replica is promoted that lacks what was committed while the fault lasted.
    LossyFailover,
    /// A dump of it is restored into another database, and a further node runs on that copy.
    RestoreDrill,
    /// The pooler in front of it dies, and is started again.
    KillPooler,
    /// The pooler in front of it stands still, and goes on.
    HoldPooler,
}

/// Which nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// One of them, drawn anew each time.
    Any,
    /// One after the other.
    Each,
    /// All at once.
    All,
    /// This one; the first is 1.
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
    /// What is wrong with it, with its line.
    pub fn read(text: &str) -> Result<Self, String> {
        if text.lines().all(|line| line.trim_start().is_empty() || line.trim_start().starts_with('#')) {
            return Err("it is empty".to_owned());
        }
        let written: Written = serde_saphyr::from_str(text).map_err(|error| {
            let error = error.without_snippet();
            error.to_string().replace('\n', " ")
        })?;
        written.checked()
    }

    /// Whether nothing is made to fail.
    pub fn is_calm(&self) -> bool {
        self.faults.is_empty()
    }

    /// Whether its nodes have to be on hosts of their own, and for what.
    pub fn needs_hosts(&self) -> Option<&'static str> {
        self.faults.iter().find_map(|fault| match fault.what {
            What::Network(..) => Some("faults of the network"),
            What::Database(ToDatabase::Full) => Some("a full disk"),
            What::Node(..) | What::Database(_) | What::Command(..) => None,
        })
    }

    /// What a node on a file cannot suffer.
    fn needs_server(&self) -> Option<&Fault> {
        self.faults.iter().find(|fault| match fault.what {
            What::Node(ToNode::Expire, _) | What::Network(..) | What::Database(_) => true,
            What::Node(ToNode::Kill | ToNode::Hold | ToNode::Restart | ToNode::SetClock(_), _) | What::Command(..) => {
                false
            }
        })
    }

    /// Whether it has this fault of the database.
    pub(super) fn has(&self, how: ToDatabase) -> bool {
        self.faults.iter().any(|fault| fault.what == What::Database(how))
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
        self.faults.iter().any(|fault| matches!(fault.what, What::Node(ToNode::Expire, _)))
    }

    /// Whether its nodes need clocks of their own.
    pub(super) fn needs_clocks(&self) -> bool {
        self.faults.iter().any(|fault| matches!(fault.what, What::Node(ToNode::SetClock(_), _)))
    }

    /// Whether it can be held against a cluster that was made for it, or (`users`) one of the user's.
    ///
    /// # Errors
    ///
    /// The fault that cannot be, and why.
    pub fn fits(&self, users: bool) -> Result<(), String> {
        for fault in &self.faults {
            match (&fault.what, users) {
                (What::Command(command, _), false) => {
                    return Err(format!(
                        "the command {command:?} is for a cluster of yours, which --i-own-this-cluster names"
                    ));
                }
                (What::Node(..) | What::Network(..) | What::Database(_), true) => {
                    return Err(format!(
                        "{fault} is for a cluster that this command starts by itself; to yours do it with a command, \
                         such as {{at: 10s, do: command, run: kubectl delete pod perdure-0}}"
                    ));
                }
                (What::Command(..), true) | (What::Node(..) | What::Network(..) | What::Database(_), false) => {}
            }
        }
        Ok(())
    }
}

/// What the fault does, in words.
impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.what {
            What::Node(ToNode::Kill, _) => f.write_str("to kill a node"),
            What::Node(ToNode::Hold, _) => f.write_str("to hold a node"),
            What::Node(ToNode::Restart, _) => f.write_str("to restart a node"),
            What::Node(ToNode::Expire, _) => f.write_str("an expired certificate"),
            What::Node(ToNode::SetClock(_), _) => f.write_str("to set a clock"),
            What::Network(..) => f.write_str("a fault of the network"),
            What::Database(_) => f.write_str("a fault of the database"),
            What::Command(..) => f.write_str("a command"),
        }
    }
}

#[cfg(test)]
mod tests;
