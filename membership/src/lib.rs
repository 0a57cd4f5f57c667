//! Cluster membership and the assignment of owners.
//!
//! A [`View`] is a snapshot of the members. Ownership is a pure function of the view, so nodes that see the same
//! members agree without coordination. Views may differ between nodes for a while, so correctness never depends on
//! them. The store decides which node may write, by fencing with range ids.

pub mod gossip;
pub mod member;
pub mod ring;
pub mod view;

pub use member::{Member, Service, Services};
pub use view::View;
