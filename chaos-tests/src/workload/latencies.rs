//! Call latencies, for the report.

use std::{any::type_name, cell::RefCell, collections::VecDeque, rc::Rc, time::Duration};

use tokio::time::Instant;

/// How many of the most recent calls are kept.
const KEPT_MAX: usize = 50_000;

/// A finished call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimedCall {
    /// When it was made.
    pub at: Instant,
    /// The name of its RPC.
    pub rpc: &'static str,
    /// How long it took.
    pub took: Duration,
    /// True if it succeeded or failed with a non-retryable error.
    pub ok: bool,
}

/// The recorded calls. Cheap to clone; clones share them.
#[derive(Clone, Debug, Default)]
pub struct Latencies(Rc<RefCell<VecDeque<TimedCall>>>);

impl Latencies {
    /// Records a finished call whose request has the type `Q`.
    pub(super) fn note<Q>(&self, at: Instant, ok: bool) {
        let mut kept = self.0.borrow_mut();
        if kept.len() == KEPT_MAX {
            kept.pop_front();
        }
        kept.push_back(TimedCall { at, rpc: rpc::<Q>(), took: at.elapsed(), ok });
    }

    /// Takes the recorded calls, in the order in which they finished.
    pub fn taken(&self) -> Vec<TimedCall> {
        self.0.take().into()
    }
}

/// The RPC that takes a request of this type.
pub(super) fn rpc<Q>() -> &'static str {
    let name = type_name::<Q>();
    let name = name.rsplit("::").next().unwrap_or(name);
    name.strip_suffix("Request").unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use perdure_proto::api::workflowservice::StartWorkflowExecutionRequest;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn calls_have_the_name_of_their_rpc() {
        let (latencies, at) = (Latencies::default(), Instant::now());
        tokio::time::advance(Duration::from_millis(3)).await;
        latencies.note::<StartWorkflowExecutionRequest>(at, true);
        let expected = TimedCall { at, rpc: "StartWorkflowExecution", took: Duration::from_millis(3), ok: true };
        assert_eq!(latencies.taken(), [expected]);
        assert_eq!(latencies.taken(), []);
    }
}
