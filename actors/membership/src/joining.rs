//! Decides when a starting node may take shards.
//!
//! The node waits for the nodes in the member table, and continues alone if they are down. A node with which TLS fails
//! may also be down (another process has its address), or may use another database (a restore drill). Only a rewritten
//! row proves that it runs on this database. In that case the new node is rejected before it takes anything.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use perdure_kernel::Timestamp;
use perdure_membership::Member;

use crate::{
    ClusterProblem,
    actor::{ROUND_EVERY, ROUND_JITTER},
    table::MemberRow,
};

/// How long a starting node waits for a response from the nodes in the table.
const JOIN_WITHIN: Duration = Duration::from_secs(2);

/// Within this time every running node has read the table and rewritten its row.
const ROUND_WITHIN: Duration = ROUND_EVERY.saturating_add(ROUND_JITTER).saturating_add(JOIN_WITHIN);

/// Interval between table reads while watching rows.
const READ_EVERY: Duration = Duration::from_secs(1);

/// TLS probe results for the addresses to which connections failed.
#[derive(Debug, Default)]
pub(crate) struct TlsProbes {
    pub(crate) in_flight: BTreeSet<Arc<str>>,
    /// Reasons by address.
    pub(crate) mismatches: BTreeMap<Arc<str>, String>,
}

/// What a joining node does next.
#[derive(Debug)]
pub(crate) enum JoinStep {
    Wait,
    /// Read the table, and give it to [`Joining::read`].
    Read,
    Join,
    Reject(ClusterProblem),
}

/// The state of a node that is waiting to join.
#[derive(Debug)]
pub(crate) struct Joining {
    began: Timestamp,
    /// The other nodes' rows as first read.
    rows: BTreeMap<Arc<str>, MemberRow>,
    /// The nodes that may still respond.
    awaited: BTreeSet<Arc<str>>,
    /// The nodes that have joined and were seen to rewrite their rows.
    running: BTreeSet<Arc<str>>,
    /// The deadline for responses.
    until: Timestamp,
    /// When the table may be read next; `None` while it is being read.
    read_at: Option<Timestamp>,
    /// Whether a read that began after [`ROUND_WITHIN`] has succeeded.
    has_watched_enough: bool,
    read_began: Timestamp,
    decided_at: Timestamp,
}

impl Joining {
    pub(crate) fn new(others: Vec<MemberRow>, now: Timestamp) -> Self {
        // Nodes that do not check their peers are not contacted. They find this node's row in their next round.
        let all_check = others.iter().all(|row| row.checks_peers);
        let awaited = others.iter().filter(|row| all_check || !row.checks_peers);
        Self {
            began: now,
            awaited: awaited.map(|row| Arc::clone(&row.member.address)).collect(),
            rows: others.into_iter().map(|row| (Arc::clone(&row.member.address), row)).collect(),
            running: BTreeSet::new(),
            until: now + if all_check { JOIN_WITHIN } else { ROUND_WITHIN },
            // Any reachable node has responded by then.
            read_at: Some(now + JOIN_WITHIN),
            has_watched_enough: false,
            read_began: now,
            decided_at: now,
        }
    }

    /// A connection to this address has failed.
    pub(crate) fn unreachable(&mut self, address: &str) {
        self.awaited.remove(address);
    }

    pub(crate) fn read(&mut self, rows: &[MemberRow], now: Timestamp) {
        self.read_at = Some(now + READ_EVERY);
        self.has_watched_enough = self.read_began >= self.began + ROUND_WITHIN;
        for row in rows.iter().filter(|row| row.has_joined()) {
            if self.rows.get(&row.member.address).is_some_and(|first| first.version != row.version) {
                self.running.insert(Arc::clone(&row.member.address));
            }
        }
    }

    /// `gossip_members`: the members that gossip knows.
    pub(crate) fn decide(&mut self, gossip_members: &[Arc<Member>], probes: &TlsProbes, now: Timestamp) -> JoinStep {
        self.decided_at = now;
        let is_in_gossip = |address: &Arc<str>| gossip_members.iter().any(|member| member.address == *address);
        // A response from another new node proves nothing: it may have the same wrong settings.
        let has_joined = |address: &Arc<str>| {
            self.running.contains(address) || self.rows.get(address).is_some_and(MemberRow::has_joined)
        };
        if self.awaited.iter().any(|address| is_in_gossip(address) && has_joined(address)) {
            return JoinStep::Join;
        }
        // If a member of the running cluster is reachable, then the other node has the wrong settings.
        let is_backed = gossip_members.iter().any(|member| has_joined(&member.address));
        let mismatches =
            || probes.mismatches.iter().filter(|(address, _)| !is_backed && self.rows.contains_key(*address));
        if let Some((address, reason)) = mismatches().find(|(address, _)| self.running.contains(*address)) {
            return JoinStep::Reject(ClusterProblem::Tls { address: Arc::clone(address), reason: reason.clone() });
        }
        if mismatches().next().is_some() && !self.has_watched_enough {
            if self.read_at.take_if(|at| *at <= now).is_none() {
                return JoinStep::Wait;
            }
            self.read_began = now;
            return JoinStep::Read;
        }
        let is_probed = probes.in_flight.iter().any(|address| self.rows.contains_key(address));
        if !is_probed && (self.until <= now || self.awaited.iter().all(is_in_gossip)) {
            JoinStep::Join
        } else {
            JoinStep::Wait
        }
    }

    /// When to decide again if nothing happens before.
    pub(crate) fn next_wake(&self) -> Option<Timestamp> {
        self.read_at.into_iter().chain([self.until]).filter(|at| *at > self.decided_at).min()
    }
}
