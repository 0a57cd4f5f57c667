//! Cluster problems, as seen by this node.

use std::{fmt, mem, sync::Arc, time::Duration};

use arc_swap::ArcSwap;
use perdure_membership::{Service, gossip::Refusal};

/// Clock skew above this is a problem.
const CLOCK_OFF_MAX: Duration = Duration::from_secs(1);

/// Rounds for which a rejected packet is listed as a problem. Gossip reports it only once.
const TRANSIENT_ROUNDS: u32 = 60;

/// Maximum rejections listed at a time.
const REFUSALS_MAX: usize = 64;

/// A problem that an operator should know about. Its message gives the diagnosis and what to check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClusterProblem {
    /// Gossip reaches no other node, although the database shows that others are alive.
    Alone {
        /// This node's internal address.
        address: Arc<str>,
        /// The addresses of the other nodes.
        others: Vec<Arc<str>>,
        /// True if some of them accept connections, which means that they cannot reach this node.
        answered: bool,
    },
    /// The database shows that a node is alive, but gossip does not reach it.
    Apart {
        /// Its internal address.
        address: Arc<str>,
    },
    /// The database shows that a node is alive, but TLS between it and this node fails.
    Tls {
        /// Its internal address.
        address: Arc<str>,
        /// The TLS error.
        reason: String,
    },
    /// A node is trying to join but does not respond at the internal address that it announces.
    OutOfReach {
        /// That address.
        address: Arc<str>,
    },
    /// Another node announces this node's internal address.
    AddressTaken {
        /// The address.
        address: Arc<str>,
    },
    /// A node of another cluster sends gossip to this one.
    OtherCluster {
        /// Its internal address.
        address: Arc<str>,
        /// The id of its cluster.
        cluster: Arc<str>,
    },
    /// A node that is not in this database's member table is trying to join. One of the two nodes runs on a copy.
    OtherDatabase {
        /// Its internal address.
        address: Arc<str>,
    },
    /// A node's clock differs from this node's by more than a second.
    Clock {
        /// Its internal address.
        address: Arc<str>,
        /// The size of the skew.
        off: Duration,
        /// Whether it is behind.
        behind: bool,
    },
    /// The member table cannot be read or written.
    Database {
        /// The store's error.
        error: String,
    },
    /// The database server has changed, and the new one may lack acknowledged writes.
    DatabaseChanged,
    /// No node runs a service.
    Missing {
        /// The service.
        service: Service,
    },
}

impl ClusterProblem {
    /// The problem for a node whose clock is `behind` nanoseconds behind this node's, if that exceeds the limit.
    pub(crate) fn clock(address: &Arc<str>, behind: i64) -> Option<Self> {
        let off = Duration::from_nanos(behind.unsigned_abs());
        (off > CLOCK_OFF_MAX).then(|| Self::Clock { address: Arc::clone(address), off, behind: behind > 0 })
    }

    /// The problem's subject: a node's address or a service.
    fn subject(&self) -> Option<&str> {
        match self {
            Self::Apart { address }
            | Self::Tls { address, .. }
            | Self::OutOfReach { address }
            | Self::OtherCluster { address, .. }
            | Self::OtherDatabase { address }
            | Self::Clock { address, .. } => Some(address),
            Self::Missing { service } => Some(service.name()),
            Self::Alone { .. } | Self::AddressTaken { .. } | Self::Database { .. } | Self::DatabaseChanged => None,
        }
    }

    /// Returns true if both have the same kind and subject. Their details may differ.
    fn is_same(&self, other: &Self) -> bool {
        mem::discriminant(self) == mem::discriminant(other) && self.subject() == other.subject()
    }
}

impl fmt::Display for ClusterProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Alone { address, others, answered } => {
                write!(f, "this node is alone, though the database shows others alive ({}): ", others.join(", "))?;
                if *answered {
                    write!(f, "they can be reached, so they do not reach this node at {address}; ")?;
                    f.write_str("see global.membership.broadcastAddress and firewalls")
                } else {
                    f.write_str("connections to them fail; see firewalls between the nodes")
                }
            }
            Self::Apart { address } => {
                write!(f, "the node at {address} is alive according to the database, but cannot be reached")
            }
            Self::Tls { address, reason } => {
                write!(f, "the node at {address} is running, but the TLS handshake with it fails: {reason}; ")?;
                f.write_str("compare global.tls.internode on both, and use allowPlaintext there to turn TLS on or off")
            }
            Self::OutOfReach { address } => {
                write!(f, "a node is trying to join but is unreachable at its broadcast address, {address}; ")?;
                f.write_str("see its global.membership.broadcastAddress and firewalls")
            }
            Self::AddressTaken { address } => {
                write!(f, "another node announces this node's internal address, {address}; each needs its own")
            }
            Self::OtherCluster { address, cluster } => {
                write!(f, "the node at {address} belongs to another cluster, {cluster}, and is ignored; ")?;
                f.write_str("check whether the clusters share an address or a member table")
            }
            Self::OtherDatabase { address } => {
                write!(f, "the node at {address} has this cluster's id but uses another database, and is rejected; ")?;
                f.write_str("that is expected of a restore drill, otherwise compare the nodes' datastores")
            }
            Self::Clock { address, off, behind } => {
                let direction = if *behind { "behind" } else { "ahead of" };
                write!(f, "the clock of the node at {address} is {:.1} s {direction} this node's", off.as_secs_f64())
            }
            Self::Database { error } => write!(f, "the member table cannot be used: {error}"),
            Self::DatabaseChanged => f.write_str(
                "the database has been failed over, restarted or restored, and all shards and task queues reload; if it may \
                 lack acknowledged writes, run `perdure db check --repair`",
            ),
            Self::Missing { service } => {
                let so = match service {
                    Service::Frontend => "clients cannot connect",
                    Service::History => "every workflow is stalled",
                    Service::Matching => "workers get no tasks",
                    Service::Worker => "namespace deletions and database checks do not run",
                };
                write!(f, "no node runs the service {service}, so {so}; start one that does")
            }
        }
    }
}

/// The current problems. Each is logged once when it appears and once when it is resolved.
#[derive(Debug, Default)]
pub(crate) struct ClusterProblems {
    shown: Arc<ArcSwap<Vec<ClusterProblem>>>,
    /// Problems from one-off events, each with the number of rounds for which it stays listed.
    refusals: Vec<(ClusterProblem, u32)>,
}

impl ClusterProblems {
    pub(crate) fn new(shown: Arc<ArcSwap<Vec<ClusterProblem>>>) -> Self {
        Self { shown, refusals: Vec::new() }
    }

    /// Records that gossip rejected a packet. `me` is this node's address.
    pub(crate) fn refused(&mut self, me: &Arc<str>, refusal: Refusal) {
        let problem = match refusal {
            Refusal::Unreadable => {
                return metrics::counter!("membership_unreadable_packets").increment(1);
            }
            Refusal::OtherCluster { address, cluster } => ClusterProblem::OtherCluster { address, cluster },
            Refusal::OwnAddress => ClusterProblem::AddressTaken { address: Arc::clone(me) },
            Refusal::OutOfReach { address } => ClusterProblem::OutOfReach { address },
        };
        self.add_transient(problem);
    }

    /// Lists a one-off event for [`TRANSIENT_ROUNDS`] rounds.
    pub(crate) fn add_transient(&mut self, problem: ClusterProblem) {
        self.refusals.retain(|(shown, _)| !shown.is_same(&problem));
        if self.refusals.len() < REFUSALS_MAX {
            self.refusals.push((problem, TRANSIENT_ROUNDS));
        }
    }

    /// Replaces the problems at the end of a round. Unexpired one-off events are added to `now`.
    pub(crate) fn set(&mut self, mut now: Vec<ClusterProblem>) {
        for (problem, rounds) in &mut self.refusals {
            *rounds = rounds.saturating_sub(1);
            if !now.iter().any(|known| known.is_same(problem)) {
                now.push(problem.clone());
            }
        }
        self.refusals.retain(|(_, rounds)| *rounds > 0);
        let before = self.shown.load_full();
        let new =
            |problem: &&ClusterProblem, among: &[ClusterProblem]| !among.iter().any(|known| known.is_same(problem));
        for problem in now.iter().filter(|problem| new(problem, &before)) {
            tracing::warn!(%problem, "cluster problem detected");
        }
        for problem in before.iter().filter(|problem| new(problem, &now)) {
            tracing::info!(%problem, "cluster problem resolved");
        }
        metrics::gauge!("membership_problems").set(now.len() as f64);
        self.shown.store(Arc::new(now));
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn shown(problems: &ClusterProblems) -> Vec<String> {
        problems.shown.load().iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_clock_may_be_off_by_a_second() {
        let address = Arc::from("a:1");
        assert_eq!(ClusterProblem::clock(&address, 999_000_000), None);
        let ahead = ClusterProblem::clock(&address, -2_500_000_000).unwrap();
        assert_eq!(ahead.to_string(), "the clock of the node at a:1 is 2.5 s ahead of this node's");
        let more = ClusterProblem::clock(&address, -3_000_000_000).unwrap();
        assert!(ahead.is_same(&more) && !ahead.is_same(&ClusterProblem::Apart { address }));
    }

    #[test]
    fn each_missing_service_is_a_problem_of_its_own() {
        let (history, worker) = (
            ClusterProblem::Missing { service: Service::History },
            ClusterProblem::Missing { service: Service::Worker },
        );
        assert!(history.to_string().starts_with("no node runs the service history, so every workflow"));
        assert!(history.is_same(&history) && !history.is_same(&worker));
    }

    #[test]
    fn a_rejection_is_listed_until_it_expires() {
        let mut problems = ClusterProblems::new(Arc::default());
        problems.refused(&"a:1".into(), Refusal::OtherCluster { address: "b:1".into(), cluster: "two".into() });
        problems.set(Vec::new());
        assert_eq!(shown(&problems).len(), 1);
        for _ in 0..TRANSIENT_ROUNDS {
            problems.set(Vec::new());
        }
        assert!(shown(&problems).is_empty());
    }
}
