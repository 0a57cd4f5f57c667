//! TLS for listeners and clients, built from the configuration.
//!
//! A [`ServerSide`] accepts connections and a [`ClientSide`] opens them. Both are built from `global.tls` and reload
//! their files on request ([`ServerSide::renew`]). A reload affects only new connections. An unusable file is reported
//! as a [`Problem`](perdure_config::Problem) that names the configuration key and the remedy ([`check`]).
//!
//! This crate does not listen, schedule reloads or log. The owner of the connections does that.

mod certificate;
mod chain;
mod check;
mod client;
mod database;
mod expiry;
mod issue;
mod masked;
mod material;
mod messages;
mod peers;
mod server;
mod stream;
pub mod trust;
mod uri_constraints;

use std::sync::Arc;

use rustls::crypto::{CryptoProvider, aws_lc_rs};

pub use certificate::Certificate;
pub use check::{check, connect};
pub use client::{ClientSide, Dialing, dial, dialer};
pub use database::DatabaseTls;
pub use expiry::{Expiry, ExpiryWindows};
pub use issue::{Authority, IssueError, Issued, Purpose};
pub use messages::{reason, speaks_no_tls};
pub use peers::{check_client, check_node};
pub use server::{Refusal, Secured, ServerSide, Speaks};
pub use stream::{Opening, Stream};

/// The result of [`ServerSide::renew`] and [`ClientSide::renew`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Renewed {
    /// The files have not changed.
    Unchanged,
    /// New connections use the new files.
    Changed,
}

/// The crypto provider. It is chosen explicitly, because an embedding program may link another.
fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}
