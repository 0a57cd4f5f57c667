//! Traits that decouple gossip from the connections between nodes.

use std::sync::Arc;

use bytes::Bytes;

/// Sends gossip packets to other nodes.
pub trait GossipWire: Send + Sync + 'static {
    /// Sends a packet to the node at this internal address. Never blocks; the packet may be lost. A packet has at most
    /// `perdure_membership::gossip::PACKET_MAX` bytes.
    fn send(&self, to: &Arc<str>, packet: Bytes);
}

/// Receives connection events on behalf of gossip. Its methods never block.
pub trait GossipEvents: Send + Sync + 'static {
    /// A packet arrived from another node.
    fn packet(&self, packet: Bytes);

    /// A connection to the node at this internal address broke or could not be established. May be called for every
    /// failure.
    fn connection_lost(&self, address: &Arc<str>);
}
