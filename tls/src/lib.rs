//! TLS as a configuration asks for it.
//!
//! A [`ServerSide`] takes connections, a [`ClientSide`] makes them. Both are made from the keys of `global.tls`, and read
//! their files again when they are told to ([`ServerSide::renew`]): connections made from then on go by what is new,
//! those that are there live on. What is wrong with a file is told as a [`Problem`](perdure_config::Problem) that names
//! the key of the configuration and what to do ([`check`]).
//!
//! Nothing here listens, waits for a time of day or logs: that is for whoever holds the connections.

mod certificate;
mod chain;
mod check;
mod client;
mod database;
mod expiry;
mod issue;
mod masked;
mod material;
mod peers;
mod server;
mod stream;
pub mod trust;
mod uri_constraints;
mod words;

use std::sync::Arc;

use rustls::crypto::{CryptoProvider, aws_lc_rs};

pub use certificate::Certificate;
pub use check::{check, connect};
pub use client::{ClientSide, dial};
pub use database::DatabaseTls;
pub use expiry::{Expiry, ExpiryWindows};
pub use issue::{Authority, IssueError, Issued, Purpose};
pub use peers::{check_client, check_node};
pub use server::{Refusal, Secured, ServerSide, Speaks};
pub use stream::{Opening, Stream};
pub use words::{reason, speaks_no_tls};

/// What [`ServerSide::renew`] and [`ClientSide::renew`] found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Renewed {
    /// The files say what they said before.
    Unchanged,
    /// New connections go by what the files say now.
    Changed,
}

/// The one library of ciphers. Named, because programs that embed a server may link another.
fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}
