//! Protobuf JSON for the API's messages. Converts directly between JSON and the protobuf wire format, using
//! descriptors.
//!
//! The HTTP API and the archives of closed workflows use this format.

mod payloads;
mod read;
pub mod scalars;
pub mod schema;
mod text;
mod write;

pub use read::{Leniency, read};
pub use schema::Schema;
pub use text::indent;
pub use write::{Unreadable, write};
