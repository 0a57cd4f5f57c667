//! A node's part in its cluster.
//!
//! [`Membership`] runs the gossip machine of `perdure-membership` and shows the rest of the node who is there
//! ([`Membership::views`]). It finds the others through the database: each node keeps a row there that it rewrites
//! every ten seconds, and reads those of all. Whether a node lives is seen by whether its row moves while one
//! watches, never by comparing clocks.
//!
//! The table is read for as long as the node runs. So a node that found nobody when it started joins later by itself,
//! and one that is cut off knows it: when the table shows that others live whom gossip does not reach, the larger of
//! the sides goes on and the smaller one owns nothing. Whatever is not as it should be is logged once, and listed in
//! [`Membership::problems`] for as long as it is so.

mod actor;
mod admission;
mod joining;
mod problems;
mod service;
mod table;

pub use problems::Problem;
pub use service::{Membership, Options, TlsProbe};
