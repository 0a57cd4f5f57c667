//! Nodes cooperate only if they use the same live database.
//!
//! A copy of a database has the cluster's id and the rows of its members, so a node that is started on it finds them. But it
//! has written its own row, with a fresh generation, into the copy alone. Packets of an unknown node therefore wait until the
//! table has been read again, and are dropped unless that shows the node.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use perdure_membership::Member;

use crate::table::Row;

/// Packets that wait for a reading; more are lost, and their senders repeat them.
const HELD_MAX: usize = 256;

/// Senders that are remembered as missing from the table.
const MISSING_MAX: usize = 64;

/// A packet, and who sent it.
pub(crate) type Held = (Arc<Member>, Bytes);

/// Packets of nodes that are not known yet.
#[derive(Debug, Default)]
pub(crate) struct Admission {
    held: Vec<Held>,
    reading: bool,
    /// Generations by address.
    missing: BTreeMap<Arc<str>, u64>,
}

/// What a reading says of the packets that came before it began.
#[derive(Debug, Default)]
pub(crate) struct Verdicts {
    pub(crate) admitted: Vec<Bytes>,
    /// Addresses of nodes that use another database.
    pub(crate) foreign: Vec<Arc<str>>,
}

impl Admission {
    pub(crate) fn hold(&mut self, sender: Arc<Member>, packet: Bytes) {
        if self.held.len() < HELD_MAX {
            self.held.push((sender, packet));
        }
    }

    /// The packets for which a reading is to begin now, if one is.
    pub(crate) fn begin_reading(&mut self) -> Option<Vec<Held>> {
        if self.reading || self.held.is_empty() {
            return None;
        }
        self.reading = true;
        Some(std::mem::take(&mut self.held))
    }

    /// `rows` is `None` if the table could not be read.
    pub(crate) fn end_reading(&mut self, packets: Vec<Held>, rows: Option<&[Row]>) -> Verdicts {
        self.reading = false;
        let (mut verdicts, mut missing) = (Verdicts::default(), BTreeMap::new());
        let Some(rows) = rows else { return verdicts };
        for (sender, packet) in packets {
            match rows.iter().find(|row| row.member.address == sender.address).map(|row| row.member.generation) {
                Some(generation) if generation == sender.generation => verdicts.admitted.push(packet),
                // A late packet of an earlier process at that address.
                Some(generation) if generation > sender.generation => {}
                Some(_) | None => drop(missing.insert(Arc::clone(&sender.address), sender.generation)),
            }
        }
        if self.missing.len() >= MISSING_MAX {
            self.missing.clear();
        }
        for (address, generation) in missing {
            // Once may be the last packet of a node that has left and removed its row.
            if self.missing.insert(Arc::clone(&address), generation) == Some(generation) {
                verdicts.foreign.push(address);
            }
        }
        verdicts
    }
}
