//! Logs why a client's calls are reset. The `h2` crate rejects an `:authority` that is not a valid URI authority before
//! the server sees the request, and reports it only in a debug event.

use std::fmt::{self, Write};

use tracing::{
    Event, Level, Subscriber,
    field::{Field, Visit},
};
use tracing_subscriber::layer::{Context, Layer};

/// The target whose debug events are inspected.
pub(super) const TARGET: &str = "h2::server";

/// Turns that event into a warning, and drops the other debug events of its target.
pub(super) struct AuthorityWarning;

impl<S: Subscriber> Layer<S> for AuthorityWarning {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        if event.metadata().target() != TARGET || *event.metadata().level() <= Level::WARN {
            return true;
        }
        let mut cause = MessageVisitor::default();
        event.record(&mut cause);
        if cause.0.contains("malformed authority") {
            tracing::warn!(
                throttled = true,
                cause = cause.0,
                "a call is reset because its :authority is not host:port; set the client's channel option \
                 grpc.default_authority, for example to localhost"
            );
        }
        false
    }
}

#[derive(Default)]
struct MessageVisitor(String);

impl Visit for MessageVisitor {
    fn record_debug(&mut self, _: &Field, value: &dyn fmt::Debug) {
        // Writing to a String cannot fail.
        let _ = write!(self.0, "{value:?}");
    }
}
