//! Load generator and server comparison. Both use only the public gRPC API, so they can measure Perdure, Temporal's
//! development server or any other implementation.
//!
//! - [`run`]: runs one [`scenario::Scenario`] against one address and returns a [`report::Report`].
//! - [`compare`]: starts servers and sweeps concurrency over them.

pub mod child;
pub mod client;
pub mod compare;
pub mod credentials;
pub mod options;
pub mod process;
pub mod report;
pub mod run;
pub mod scenario;
pub mod tally;
pub mod worker;

pub use perdure_chaos::workload::{messages, updates};
