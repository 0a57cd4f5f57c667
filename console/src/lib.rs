//! The console: a web UI to inspect a cluster and act on its workflows.
//!
//! A [`Console`] serves HTTP on its own listener and calls the public gRPC services in process
//! ([`perdure_frontend::InProcessChannel`]) with the browser's credentials. It can therefore see and do only what the
//! authorizer allows the user.
//!
//! | module | contents |
//! |---|---|
//! | `listener`, `connection` | sockets, TLS, limits |
//! | `visit`, `access` | the parsed request; CSRF and host checks |
//! | `caller` | calls to the services |
//! | `route`, `page/` | routing; one file per page |
//! | `waits`, `spans`, `events` | an execution's diagnosis, timeline and event summaries; pure |
//! | `state`, `effects` | the state after any event; pure |
//! | `codec` | codec server settings |
//! | `failures` | failure aggregation; pure |
//! | `file` | history file parsing |
//! | `payload`, `values`, `json`, `display`, `address` | formatting of payloads, messages, times and URLs; pure |
//!
//! The console keeps no state between requests, and makes no calls while no page is open.

mod access;
mod address;
mod assets;
mod caller;
mod codec;
mod connection;
mod display;
mod effects;
mod events;
mod failures;
mod file;
mod history;
mod json;
mod listener;
mod page;
mod page_request;
mod payload;
mod reply;
mod route;
mod spans;
mod state;
mod values;
mod waits;

use std::{fmt, sync::Arc};

use perdure_frontend::Frontend;
use perdure_kernel::Clock;

pub use codec::Codec;

/// A source of cryptographically secure random numbers.
pub type Secrets = Arc<dyn Fn() -> u128 + Send + Sync>;

/// The console and its dependencies. Cheap to clone; clones share everything.
#[derive(Clone)]
pub struct Console {
    /// The services that it calls.
    pub frontend: Frontend,
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// Generates CSRF tokens and request ids.
    pub secrets: Secrets,
    /// The server's gRPC address, shown in the getting-started hint.
    pub server: String,
    /// The default codec server, for browsers that have not set one.
    pub codec: Option<Codec>,
    /// The version shown in the page footer.
    pub version: &'static str,
}

impl fmt::Debug for Console {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Console").field("version", &self.version).finish_non_exhaustive()
    }
}
