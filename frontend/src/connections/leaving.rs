//! Word that this server goes away, and who is still there.

use std::sync::Arc;

use perdure_runtime::StopSignal;
use tokio::sync::watch;

/// Tells connections and long polls that this server goes away, and counts those that have not ended.
#[derive(Clone, Debug)]
pub(crate) struct Leaving {
    begun: Arc<StopSignal>,
    /// Every guest holds a receiver.
    connection_guards: Arc<watch::Sender<()>>,
}

/// Something that [`Leaving::ended`] waits for, until it is dropped.
#[derive(Debug)]
pub(crate) struct ConnectionGuard(#[expect(dead_code, reason = "counted, not read")] watch::Receiver<()>);

impl Leaving {
    pub(crate) fn new() -> Self {
        Self { begun: Arc::default(), connection_guards: Arc::new(watch::Sender::new(())) }
    }

    /// Tells everybody.
    pub(crate) fn begin(&self) {
        self.begun.raise();
    }

    pub(crate) fn has_begun(&self) -> bool {
        self.begun.is_raised()
    }

    /// Resolves when the server goes away.
    pub(crate) async fn begun(&self) {
        self.begun.raised().await;
    }

    pub(crate) fn connection_guard(&self) -> ConnectionGuard {
        ConnectionGuard(self.connection_guards.subscribe())
    }

    /// Resolves when there is no guest.
    pub(crate) async fn ended(&self) {
        self.connection_guards.closed().await;
    }

    pub(crate) fn connection_guards(&self) -> usize {
        self.connection_guards.receiver_count()
    }
}
