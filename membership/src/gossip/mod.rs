//! How members find out about each other: SWIM, by `foca`, as a machine.
//!
//! [`Gossip`] takes [`Input`]s with the present time and answers with [`Output`]s. It has no sockets, reads no
//! clock, and its randomness is a seed. What it adds to `foca`:
//!
//! - Every packet names its cluster. Another cluster's is refused, and told once.
//! - A broken connection to a member is a question: is it there? It and three others are asked at once, and a
//!   member that answers nobody within a second is taken for dead. Without such a hint that takes about six.
//! - Who wants in has to answer at the address that it gives. One that others cannot reach stays out.
//! - A member that leaves says so to all at once. It owns nothing from then on, and still hears who does.
//! - A member that was taken for dead comes back by itself, at a pace with a bound, so that two nodes at one
//!   address do not drive each other round.
//! - Time in which the process stood still does not count against others.
//!
//! Dead members are forgotten after a minute, and nothing is sent to them: who was cut off for longer is found
//! again through [`Input::Seeds`].

mod alarms;
mod clocks;
mod machine;
mod packet;
mod peer;
mod questions;
mod swim;

use std::sync::Arc;

use bytes::Bytes;

pub use machine::Gossip;
pub use packet::{PACKET_MAX, parties};

use crate::Member;

/// What a node is told.
#[derive(Clone, Debug)]
pub enum Input {
    /// [`Gossip::next_wake`] has come.
    Tick,
    /// A packet from another node.
    Packet(Bytes),
    /// Members that there should be, by what somebody else knows (the database). Those that are not known here
    /// are asked to let this node in.
    Seeds(Vec<Arc<Member>>),
    /// The connection to the member at this address broke, or it refused one.
    InvariantViolation(Arc<str>),
    /// The node owns nothing from now on. It goes on to hear and to be heard.
    Leave,
    /// The node ends. Nothing comes out of the machine after this.
    Stop,
}

/// What a node wants done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// To be delivered to the node at this address, or lost.
    Send {
        /// Where to.
        to: Arc<str>,
        /// At most [`PACKET_MAX`] bytes.
        packet: Bytes,
    },
    /// The members are these now, ascending by address, this node among them unless it is leaving.
    Members(Vec<Arc<Member>>),
    /// This node comes back, after the others had taken it for dead. What it owns may have been theirs meanwhile.
    CameBack,
    /// A packet was refused.
    Refused(Refusal),
}

/// Why a packet was refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// It makes no sense.
    Unreadable,
    /// It comes from a node of another cluster. Told once for each address.
    OtherCluster {
        /// The node's address, by what it says.
        address: Arc<str>,
        /// The id of its cluster.
        cluster: Arc<str>,
    },
    /// It comes from a node that says it has this node's own address. Told once.
    OwnAddress,
    /// It comes from a node that does not answer at the address that it gives. Told once, until it does.
    OutOfReach {
        /// The address.
        address: Arc<str>,
    },
}
