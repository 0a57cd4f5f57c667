//! Whom a node is asking whether it is there, and why.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use perdure_kernel::Timestamp;

use super::peer::Peer;

/// Stands for whoever is at an address.
pub(super) const ANYONE: u64 = 0;

/// Questions that are open at a time; beyond, no more are asked.
const QUESTIONS_MAX: usize = 1024;

/// Questions that are open, by their numbers. One for each address.
#[derive(Debug, Default)]
pub(super) struct Questions {
    open: BTreeMap<u32, Question>,
    last: u32,
}

#[derive(Debug)]
pub(super) struct Question {
    /// The address that is to answer.
    pub(super) target: Arc<str>,
    /// Who is to answer there.
    pub(super) generation: u64,
    /// When no answer is one.
    pub(super) until: Timestamp,
    pub(super) reason: Reason,
}

#[derive(Debug)]
pub(super) enum Reason {
    /// The connection to a member broke. Without an answer it is dead.
    InvariantViolation(Peer),
    /// Somebody unknown said this. It is listened to when it has answered.
    Stranger(Vec<Bytes>),
}

impl Questions {
    /// The number of a new question, unless there are too many.
    pub(super) fn add(&mut self, question: Question) -> Option<u32> {
        if self.open.len() >= QUESTIONS_MAX {
            return None;
        }
        self.last = self.last.wrapping_add(1);
        self.open.insert(self.last, question);
        Some(self.last)
    }

    pub(super) fn get(&self, number: u32) -> Option<&Question> {
        self.open.get(&number)
    }

    pub(super) fn remove(&mut self, number: u32) -> Option<Question> {
        self.open.remove(&number)
    }

    pub(super) fn about(&mut self, address: &str) -> Option<&mut Question> {
        self.open.values_mut().find(|question| *question.target == *address)
    }
}
