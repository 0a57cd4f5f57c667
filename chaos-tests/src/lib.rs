//! Fault injection: checks a cluster's invariants while it is made to fail.
//!
//! - [`workload`]: clients and workers that record what the cluster acknowledged and verify it afterwards. They use
//!   only Temporal's public API.
//! - [`simulate`]: deterministic simulation of a multi-node cluster, on one thread and in virtual time.
//! - [`cluster`]: the same workload on a real cluster, with the faults of a plan.
//! - [`page`] and [`summary`]: the HTML report of a run, and its verdict.
//!
//! The invariants are defined in [`perdure_kernel::invariants`].

pub mod cluster;
mod operators;
pub mod page;
pub mod simulate;
pub mod summary;
pub mod workload;
