//! Admits only nodes that use the same live database.
//!
//! A copy of a database has the cluster's id and its member rows, so a node started on the copy finds the live nodes.
//! But that node has written its own row, with a new generation, only to the copy. Packets from an unknown node are
//! therefore held until the table has been reread, and are dropped unless it contains the node.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use perdure_membership::Member;

use crate::table::MemberRow;

/// Maximum packets held for a table read. Further packets are dropped, and their senders resend them.
const HELD_MAX: usize = 256;

/// Maximum senders remembered as missing from the table.
const MISSING_MAX: usize = 64;

/// A packet and its sender.
pub(crate) type HeldPacket = (Arc<Member>, Bytes);

/// Holds the packets of unknown nodes.
#[derive(Debug, Default)]
pub(crate) struct PeerAdmission {
    held: Vec<HeldPacket>,
    reading: bool,
    /// Generations by address.
    missing: BTreeMap<Arc<str>, u64>,
}

/// The result of a table read for the packets that arrived before it began.
#[derive(Debug, Default)]
pub(crate) struct AdmissionResults {
    pub(crate) admitted: Vec<Bytes>,
    /// Addresses of nodes that use another database.
    pub(crate) foreign: Vec<Arc<str>>,
}

impl PeerAdmission {
    pub(crate) fn hold(&mut self, sender: Arc<Member>, packet: Bytes) {
        if self.held.len() < HELD_MAX {
            self.held.push((sender, packet));
        }
    }

    /// Returns the packets to verify if a table read should start now.
    pub(crate) fn begin_reading(&mut self) -> Option<Vec<HeldPacket>> {
        if self.reading || self.held.is_empty() {
            return None;
        }
        self.reading = true;
        Some(std::mem::take(&mut self.held))
    }

    /// `rows` is `None` if the table could not be read.
    pub(crate) fn end_reading(&mut self, packets: Vec<HeldPacket>, rows: Option<&[MemberRow]>) -> AdmissionResults {
        self.reading = false;
        let (mut verdicts, mut missing) = (AdmissionResults::default(), BTreeMap::new());
        let Some(rows) = rows else { return verdicts };
        for (sender, packet) in packets {
            match rows.iter().find(|row| row.member.address == sender.address).map(|row| row.member.generation) {
                Some(generation) if generation == sender.generation => verdicts.admitted.push(packet),
                // A late packet from an earlier process at that address.
                Some(generation) if generation > sender.generation => {}
                Some(_) | None => drop(missing.insert(Arc::clone(&sender.address), sender.generation)),
            }
        }
        if self.missing.len() >= MISSING_MAX {
            self.missing.clear();
        }
        for (address, generation) in missing {
            // Report only on the second miss: the first may be the last packet of a node that left and deleted its row.
            if self.missing.insert(Arc::clone(&address), generation) == Some(generation) {
                verdicts.foreign.push(address);
            }
        }
        verdicts
    }
}
