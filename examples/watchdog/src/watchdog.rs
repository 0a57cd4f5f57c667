//! Counts failed workflows by type. Three failures within ten minutes of the first start an `alert` workflow on the
//! task queue `alerts`, with the failed workflows' ids as its argument.

use std::time::Duration;

use perdure_server::{Context, DurableActor, ServiceResult, WorkflowEvent};
use serde::{Deserialize, Serialize};

const THRESHOLD: usize = 3;
const WINDOW: Duration = Duration::from_secs(600);

/// The failures of one workflow type.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Watchdog {
    failures: u64,
    /// The first workflows that failed in this window.
    recent: Vec<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Message {
    /// Changes nothing.
    Count,
    /// The watchdog sends this to itself.
    EndWindow,
}

impl DurableActor for Watchdog {
    const NAME: &'static str = "watchdog";
    const SUBSCRIPTION: Option<&'static str> = Some("ExecutionStatus = 'Failed' AND WorkflowType != 'alert'");
    type Message = Message;
    /// The number of failures so far.
    type Reply = u64;

    fn subscriber(event: &WorkflowEvent) -> String {
        event.workflow_type.clone()
    }

    fn on_workflow(&mut self, event: WorkflowEvent, context: &mut Context<'_>) {
        self.failures += 1;
        if self.recent.is_empty() {
            context.send::<Self>(context.id(), &Message::EndWindow).after(WINDOW);
        }
        if self.recent.len() < THRESHOLD {
            self.recent.push(event.workflow_id);
            if self.recent.len() == THRESHOLD {
                context.start_workflow("alert", &format!("alert-{}", event.run_id), "alerts", &self.recent);
            }
        }
    }

    fn handle(&mut self, message: Message, _context: &mut Context<'_>) -> ServiceResult<u64> {
        match message {
            Message::Count => {}
            Message::EndWindow => self.recent.clear(),
        }
        Ok(self.failures)
    }
}
