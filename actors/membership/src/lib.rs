//! A node's cluster membership.
//!
//! [`Membership`] runs the gossip state machine of `perdure-membership` and publishes the current members
//! ([`Membership::views`]). Nodes discover each other through the member table in the database. Each node rewrites its
//! own row every ten seconds as a heartbeat, and reads all rows. A node counts as alive if its row is seen to change;
//! clocks are never compared.
//!
//! A node reads the table for as long as it runs. So a node that found no peers at startup joins them later, and a node
//! can detect a network partition: the table shows live nodes that gossip does not reach. The larger side of a
//! partition continues, and the smaller side owns nothing. Each problem is logged once, and is listed in
//! [`Membership::problems`] while it lasts.

mod actor;
mod admission;
mod joining;
mod problems;
mod service;
mod table;

pub use problems::ClusterProblem;
pub use service::{Membership, Options, TlsProbe};
