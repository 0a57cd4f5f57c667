//! The drain signal, and the count of connections that are still open.

use std::sync::Arc;

use perdure_runtime::StopSignal;
use tokio::sync::watch;

/// Signals connections and long polls that the server is draining, and counts those still open.
#[derive(Clone, Debug)]
pub(crate) struct Drain {
    begun: Arc<StopSignal>,
    /// Every [`ConnectionGuard`] holds a receiver.
    connection_guards: Arc<watch::Sender<()>>,
}

/// Keeps [`Drain::ended`] pending until dropped.
#[derive(Debug)]
pub(crate) struct ConnectionGuard(#[expect(dead_code, reason = "counted, not read")] watch::Receiver<()>);

impl Drain {
    pub(crate) fn new() -> Self {
        Self { begun: Arc::default(), connection_guards: Arc::new(watch::Sender::new(())) }
    }

    /// Starts draining.
    pub(crate) fn begin(&self) {
        self.begun.raise();
    }

    pub(crate) fn has_begun(&self) -> bool {
        self.begun.is_raised()
    }

    /// Resolves when draining has started.
    pub(crate) async fn begun(&self) {
        self.begun.raised().await;
    }

    pub(crate) fn connection_guard(&self) -> ConnectionGuard {
        ConnectionGuard(self.connection_guards.subscribe())
    }

    /// Resolves when all connection guards are dropped.
    pub(crate) async fn ended(&self) {
        self.connection_guards.closed().await;
    }

    pub(crate) fn connection_guards(&self) -> usize {
        self.connection_guards.receiver_count()
    }
}
