//! The console: web pages that show what a cluster does, and let people do something about it.
//!
//! A [`Console`] serves HTTP on a listener of its own and asks the public gRPC services within the process
//! ([`perdure_frontend::InProcessChannel`]), with the credentials that the browser shows. So it sees and does what the authorizer
//! allows to whoever looks at it, and nothing else.
//!
//! | folder or file | what |
//! |---|---|
//! | `listener`, `connection` | sockets, TLS, bounds |
//! | `visit`, `access` | a request as pages see it; which requests are let in |
//! | `caller` | calls to the services |
//! | `route`, `page/` | what stands at which address: a file a page |
//! | `waits`, `spans`, `events` | what an execution waits for, its time line, its events in words; pure |
//! | `state`, `effects` | how things stood after any event; pure |
//! | `codec` | the codec server that a person has named |
//! | `failures` | what fails most; pure |
//! | `file` | history files as people have them |
//! | `payload`, `values`, `json`, `words`, `address` | payloads, messages, times and addresses as people read them; pure |
//!
//! Nothing is kept between requests, and nobody is asked anything while no page is open.

mod access;
mod address;
mod assets;
mod caller;
mod codec;
mod connection;
mod effects;
mod events;
mod failures;
mod file;
mod history;
mod json;
mod listener;
mod page;
mod payload;
mod reply;
mod route;
mod spans;
mod state;
mod values;
mod visit;
mod waits;
mod words;

use std::{fmt, sync::Arc};

use perdure_frontend::Frontend;
use perdure_kernel::Clock;

pub use codec::Codec;

/// Gives numbers that nobody can guess.
pub type Secrets = Arc<dyn Fn() -> u128 + Send + Sync>;

/// What a console is made of. Cheap to clone; clones share everything.
#[derive(Clone)]
pub struct Console {
    /// The services that it asks.
    pub frontend: Frontend,
    /// Tells the time.
    pub clock: Arc<dyn Clock>,
    /// Gives the tokens by which a form is known to be its own.
    pub secrets: Secrets,
    /// Where clients reach the server, for those who have not connected yet.
    pub server: String,
    /// The codec server of browsers that have named none.
    pub codec: Option<Codec>,
    /// The release, for the foot of each page.
    pub version: &'static str,
}

impl fmt::Debug for Console {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Console").field("version", &self.version).finish_non_exhaustive()
    }
}
