//! The liveness probes in flight. A probe is a [`Probe`].

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use perdure_kernel::Timestamp;

use super::peer::Peer;

/// The generation that matches any process at an address.
pub(super) const ANYONE: u64 = 0;

/// Maximum probes in flight. Beyond that, no new ones start.
const QUESTIONS_MAX: usize = 1024;

/// Probes in flight by id, at most one per address.
#[derive(Debug, Default)]
pub(super) struct Probes {
    open: BTreeMap<u32, Probe>,
    last: u32,
}

#[derive(Debug)]
pub(super) struct Probe {
    /// The address being probed.
    pub(super) target: Arc<str>,
    /// The generation that must answer.
    pub(super) generation: u64,
    /// The probe's deadline.
    pub(super) until: Timestamp,
    pub(super) reason: Reason,
}

#[derive(Debug)]
pub(super) enum Reason {
    /// The connection to a member broke. If it does not answer, it is declared dead.
    ConnectionBroken(Peer),
    /// An unknown node sent these packets. They are handled once it answers.
    Stranger(Vec<Bytes>),
}

impl Probes {
    /// Adds a probe and returns its id; `None` if there are too many.
    pub(super) fn add(&mut self, question: Probe) -> Option<u32> {
        if self.open.len() >= QUESTIONS_MAX {
            return None;
        }
        self.last = self.last.wrapping_add(1);
        self.open.insert(self.last, question);
        Some(self.last)
    }

    pub(super) fn get(&self, number: u32) -> Option<&Probe> {
        self.open.get(&number)
    }

    pub(super) fn remove(&mut self, number: u32) -> Option<Probe> {
        self.open.remove(&number)
    }

    pub(super) fn about(&mut self, address: &str) -> Option<&mut Probe> {
        self.open.values_mut().find(|question| *question.target == *address)
    }
}
