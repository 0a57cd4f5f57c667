//! Member discovery and failure detection: the SWIM protocol, implemented by `foca`, as a sans-IO state machine.
//!
//! [`Gossip`] takes [`Input`]s with the current time and produces [`Output`]s. It has no sockets, reads no clock, and
//! draws its randomness from a seed. It adds the following to `foca`:
//!
//! - Every packet names its cluster. Packets of another cluster are rejected, and reported once.
//! - A broken connection to a member starts a probe, sent directly and through three other members. A member that does
//!   not answer within a second is declared dead. Without this hint, detection takes about six seconds.
//! - A joining node must answer at the address that it announces. An unreachable node is not admitted.
//! - A leaving member notifies all members at once. It then owns nothing, but still receives membership changes.
//! - A member that was declared dead rejoins automatically, with backoff, so that two nodes at one address do not evict
//!   each other in a tight loop.
//! - Time during which the process was paused does not count against other members.
//!
//! Dead members are forgotten after a minute, and nothing is sent to them. A node that was partitioned for longer is
//! rediscovered through [`Input::Seeds`].

mod alarms;
mod clocks;
mod machine;
mod packet;
mod peer;
mod probes;
mod swim;

use std::sync::Arc;

use bytes::Bytes;

pub use machine::Gossip;
pub use packet::{PACKET_MAX, parties};

use crate::Member;

/// An event for the state machine.
#[derive(Clone, Debug)]
pub enum Input {
    /// The time of [`Gossip::next_wake`] has been reached.
    Tick,
    /// A packet from another node.
    Packet(Bytes),
    /// Expected members, from an external source (the database). This node announces itself to those it does not know.
    Seeds(Vec<Arc<Member>>),
    /// The connection to the member at this address broke or was refused.
    ConnectionBroken(Arc<str>),
    /// The node owns nothing from now on, but keeps gossiping.
    Leave,
    /// The node stops. The machine produces no output after handling this.
    Stop,
}

/// An action or event for the caller to handle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Send a packet. Delivery is best effort.
    Send {
        /// The destination address.
        to: Arc<str>,
        /// At most [`PACKET_MAX`] bytes.
        packet: Bytes,
    },
    /// The current members, sorted by address. Includes this node unless it is leaving.
    Members(Vec<Arc<Member>>),
    /// This node rejoined after being declared dead. Other nodes may have owned its shards and queues meanwhile.
    CameBack,
    /// A packet was rejected.
    Refused(Refusal),
}

/// Why a packet was rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The packet is malformed.
    Unreadable,
    /// The sender belongs to another cluster. Reported once per address.
    OtherCluster {
        /// The address that the sender claims.
        address: Arc<str>,
        /// The id of its cluster.
        cluster: Arc<str>,
    },
    /// The sender claims this node's own address. Reported once.
    OwnAddress,
    /// The sender does not answer at the address that it announces. Reported once, until it does.
    OutOfReach {
        /// The address.
        address: Arc<str>,
    },
}
