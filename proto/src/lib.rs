//! Perdure's own stored and internode messages. Temporal's API is re-exported from `perdure-api`, a crate of its own so
//! that a change to our files does not rebuild it.
//!
//! Nothing here has behaviour. Everything is generated in `build.rs`: see there for where the
//! descriptions come from. `bytes` fields are [`bytes::Bytes`], so payloads are shared, not copied.

// Generated code: the lints of the house do not apply to it.
#![allow(clippy::all, clippy::pedantic, missing_docs, unreachable_pub, clippy::unwrap_used, dead_code)]
#![allow(rustdoc::all)]

mod generated {
    tonic::include_proto!("mod");
}

/// Stored records.
pub mod records {
    pub use crate::perdure::persistence::v1::*;
}

/// What operators ask of a running server beyond Temporal's API.
pub mod admin {
    pub use crate::perdure::admin::v1::*;
}

/// What archives of closed workflows hold.
pub mod archive {
    pub use crate::perdure::archive::v1::*;
}

/// What nodes of a cluster say to each other.
pub mod peer {
    pub use crate::perdure::peer::v1::*;
}

/// Tokens that clients hand back.
pub mod tokens {
    pub use crate::perdure::token::v1::*;
}

pub use generated::perdure;
pub use perdure_api as api;
pub use perdure_api::{Any, Duration, FieldMask, HTTP_RULES, HttpRule, RPCS, Timestamp, google, temporal};

/// The encoded descriptor set of our messages and of Temporal's API.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));
