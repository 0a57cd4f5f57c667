//! Perdure's own stored and internode messages. Temporal's API is re-exported from `perdure-api`, a separate crate so
//! that a change to our files does not rebuild it.
//!
//! This crate has no logic. `build.rs` generates everything and names the source files. `bytes` fields are
//! [`bytes::Bytes`], so payloads are shared, not copied.

// The workspace lints do not apply to generated code.
#![allow(clippy::all, clippy::pedantic, missing_docs, unreachable_pub, clippy::unwrap_used, dead_code)]
#![allow(rustdoc::all)]

mod generated {
    tonic::include_proto!("mod");
}

/// Stored records.
pub mod records {
    pub use crate::perdure::persistence::v1::*;
}

/// The public API of durable actors.
pub mod actor {
    pub use crate::perdure::actor::v1::*;
}

/// The operator API that Perdure adds to Temporal's.
pub mod admin {
    pub use crate::perdure::admin::v1::*;
}

/// The archive format of closed workflows.
pub mod archive {
    pub use crate::perdure::archive::v1::*;
}

/// The protocol between nodes.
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
