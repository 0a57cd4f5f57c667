//! A member's gossip identity, which distinguishes it from its earlier incarnations.

use std::sync::Arc;

use crate::Member;

/// One incarnation of a member. Equality compares only address, generation and life, so fields added by a later release
/// do not change the identity.
#[derive(Clone, Debug)]
pub(crate) struct Peer {
    pub(crate) member: Arc<Member>,
    /// Incremented each time the member rejoins after being declared dead, and when it leaves.
    pub(crate) life: u32,
    /// It owns nothing any more, though it can still be reached.
    pub(crate) leaving: bool,
}

impl Peer {
    pub(crate) fn new(member: Arc<Member>) -> Self {
        Self { member, life: 0, leaving: false }
    }

    /// The member's next incarnation.
    pub(crate) fn renewed(&self) -> Self {
        Self { life: self.life.saturating_add(1), ..self.clone() }
    }

    fn age(&self) -> (u64, u32) {
        (self.member.generation, self.life)
    }
}

impl PartialEq for Peer {
    fn eq(&self, other: &Self) -> bool {
        self.age() == other.age() && self.member.address == other.member.address
    }
}

impl Eq for Peer {}

impl foca::Identity for Peer {
    type Addr = Arc<str>;

    /// Disables automatic renewal. [`super::Gossip`] renews with a backoff, in case two nodes share an address.
    fn renew(&self) -> Option<Self> {
        None
    }

    fn addr(&self) -> Arc<str> {
        Arc::clone(&self.member.address)
    }

    fn win_addr_conflict(&self, adversary: &Self) -> bool {
        self.age() > adversary.age()
    }
}
