//! When a node that starts may take shards.
//!
//! It waits for the nodes in the member table, and goes on alone if they are down. One that TLS keeps it from may be down too
//! (its address has gone to another process), or may use another database (a restore drill). Only a row that is rewritten
//! proves that it runs on this database; then the newcomer is rejected before it takes anything.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use perdure_kernel::Timestamp;
use perdure_membership::Member;

use crate::{
    Problem,
    actor::{ROUND_EVERY, ROUND_JITTER},
    table::Row,
};

/// How long a node that starts waits for an answer of those in the table.
const JOIN_WITHIN: Duration = Duration::from_secs(2);

/// Within this time every running node has read the table and rewritten its row.
const ROUND_WITHIN: Duration = ROUND_EVERY.saturating_add(ROUND_JITTER).saturating_add(JOIN_WITHIN);

/// Pause between two readings of the table while rows are watched.
const READ_EVERY: Duration = Duration::from_secs(1);

/// What the TLS probe has found out about the addresses to which connections failed.
#[derive(Debug, Default)]
pub(crate) struct Probes {
    pub(crate) in_flight: BTreeSet<Arc<str>>,
    /// Reasons by address.
    pub(crate) mismatches: BTreeMap<Arc<str>, String>,
}

/// What a joining node does next.
#[derive(Debug)]
pub(crate) enum Verdict {
    Wait,
    /// Read the table, and give it to [`Joining::read`].
    Read,
    Join,
    Reject(Problem),
}

/// A node's wait for the others.
#[derive(Debug)]
pub(crate) struct Joining {
    began: Timestamp,
    /// The others' rows as they were first read.
    rows: BTreeMap<Arc<str>, Row>,
    /// Those of them that may still answer.
    awaited: BTreeSet<Arc<str>>,
    /// Those that were seen to be rewritten by a node that has joined.
    running: BTreeSet<Arc<str>>,
    /// The end of the wait for answers.
    until: Timestamp,
    /// When the table may be read next; `None` while it is being read.
    read_at: Option<Timestamp>,
    /// Whether a reading that began after [`ROUND_WITHIN`] has succeeded.
    has_watched_enough: bool,
    read_began: Timestamp,
    decided_at: Timestamp,
}

impl Joining {
    pub(crate) fn new(others: Vec<Row>, now: Timestamp) -> Self {
        // Nodes that let anybody in are not told of this one, and find its row in their next round.
        let all_check = others.iter().all(|row| row.checks_peers);
        let awaited = others.iter().filter(|row| all_check || !row.checks_peers);
        Self {
            began: now,
            awaited: awaited.map(|row| Arc::clone(&row.member.address)).collect(),
            rows: others.into_iter().map(|row| (Arc::clone(&row.member.address), row)).collect(),
            running: BTreeSet::new(),
            until: now + if all_check { JOIN_WITHIN } else { ROUND_WITHIN },
            // Not before: a node that can be reached has answered by then.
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

    pub(crate) fn read(&mut self, rows: &[Row], now: Timestamp) {
        self.read_at = Some(now + READ_EVERY);
        self.has_watched_enough = self.read_began >= self.began + ROUND_WITHIN;
        for row in rows.iter().filter(|row| row.has_joined()) {
            if self.rows.get(&row.member.address).is_some_and(|first| first.version != row.version) {
                self.running.insert(Arc::clone(&row.member.address));
            }
        }
    }

    /// `heard`: the members that gossip knows.
    pub(crate) fn decide(&mut self, heard: &[Arc<Member>], probes: &Probes, now: Timestamp) -> Verdict {
        self.decided_at = now;
        let is_heard = |address: &Arc<str>| heard.iter().any(|member| member.address == *address);
        // An answer of another newcomer proves nothing: it may have the same wrong settings.
        let has_joined =
            |address: &Arc<str>| self.running.contains(address) || self.rows.get(address).is_some_and(Row::has_joined);
        if self.awaited.iter().any(|address| is_heard(address) && has_joined(address)) {
            return Verdict::Join;
        }
        // With a member of the running cluster on its side, it is the other node that has the wrong settings.
        let is_backed = heard.iter().any(|member| has_joined(&member.address));
        let mismatches =
            || probes.mismatches.iter().filter(|(address, _)| !is_backed && self.rows.contains_key(*address));
        if let Some((address, reason)) = mismatches().find(|(address, _)| self.running.contains(*address)) {
            return Verdict::Reject(Problem::Tls { address: Arc::clone(address), reason: reason.clone() });
        }
        if mismatches().next().is_some() && !self.has_watched_enough {
            if self.read_at.take_if(|at| *at <= now).is_none() {
                return Verdict::Wait;
            }
            self.read_began = now;
            return Verdict::Read;
        }
        let is_probed = probes.in_flight.iter().any(|address| self.rows.contains_key(address));
        if !is_probed && (self.until <= now || self.awaited.iter().all(is_heard)) {
            Verdict::Join
        } else {
            Verdict::Wait
        }
    }

    /// When to decide again if nothing happens before.
    pub(crate) fn next_wake(&self) -> Option<Timestamp> {
        self.read_at.into_iter().chain([self.until]).filter(|at| *at > self.decided_at).min()
    }
}
