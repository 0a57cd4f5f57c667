//! Handling of a run's due deadlines.

use perdure_kernel::Timestamp;
use perdure_proto::api::history::{TimerFiredEventAttributes, history_event::Attributes};

use super::{
    change::{Durability, NewTask, Transition},
    deadline::Deadline,
    draft::{Draft, EventExtras},
    state::WorkflowState,
    task::TaskScheduling,
};
use crate::Env;

/// Maximum deadlines handled in one transition. The rest are handled in the next.
const DUE_MAX: usize = 1000;

/// The result of a wake-up.
#[derive(Clone, Debug)]
pub enum Woken {
    /// Nothing was due.
    TooEarly,
    /// The due deadlines were handled.
    Changed(Box<Transition>),
    /// The run is closed and due for archival. Report the result to [`super::calls::archived`].
    Archive,
    /// The run is closed and its retention has expired: delete it.
    Delete,
}

/// Handles the deadlines that are due.
pub fn decide(state: &WorkflowState, env: &mut Env<'_>) -> Woken {
    let due = |state: &WorkflowState, now: Timestamp| state.next_deadline().filter(|(at, _)| *at <= now);
    let Some((_, first)) = due(state, env.now) else { return Woken::TooEarly };
    if first == Deadline::Archive {
        return Woken::Archive;
    }
    if first == Deadline::Delete {
        return Woken::Delete;
    }
    let now = env.now;
    let mut draft = Draft::new(state, env);
    let mut wake = false;
    for _ in 0..DUE_MAX {
        let next = due(&draft.state, now).map(|(_, deadline)| deadline);
        let Some(deadline) = next.filter(|next| draft.state.is_open() || *next == Deadline::Callbacks) else { break };
        wake |= draft.reach(deadline);
    }
    if wake && draft.state.is_open() {
        draft.schedule_task(TaskScheduling::Dispatch);
        draft.force_close_on_overflow();
    }
    Woken::Changed(Box::new(draft.finish(Durability::BeforeReply)))
}

impl Draft<'_, '_> {
    /// Handles one deadline. Returns whether a workflow task is needed.
    fn reach(&mut self, deadline: Deadline) -> bool {
        match deadline {
            Deadline::FirstTask => {
                self.state.volatile.run.first_task_at = 0;
                true
            }
            Deadline::AskParent => {
                // The task is retried until the parent responds.
                self.state.volatile.run.ask_parent_at = 0;
                self.tasks.push(NewTask::AskParent);
                false
            }
            Deadline::Timer(started_event_id) => self.fire_timer(started_event_id),
            Deadline::ActivityTimeout(scheduled_event_id, kind) => self.time_out_activity(scheduled_event_id, kind),
            Deadline::ActivityRetry(scheduled_event_id) => {
                self.dispatch_retry(scheduled_event_id);
                false
            }
            Deadline::TaskScheduleToStart => {
                self.time_out_sticky_task();
                true
            }
            Deadline::TaskStartToClose => {
                self.time_out_task();
                // Schedule immediately, so that buffered events precede those of later deadlines.
                self.schedule_task(TaskScheduling::Dispatch);
                false
            }
            Deadline::FastForward => {
                self.end_fast_forward();
                false
            }
            Deadline::Run => {
                self.time_out();
                false
            }
            Deadline::Callbacks => {
                self.retry_callbacks();
                false
            }
            Deadline::Archive | Deadline::Delete => false,
        }
    }

    fn fire_timer(&mut self, started_event_id: i64) -> bool {
        let Some(timer) = self.state.timers.get(&started_event_id).cloned() else { return false };
        let attributes = TimerFiredEventAttributes { timer_id: timer.timer_id.clone(), started_event_id };
        self.emit_or_buffer(Attributes::TimerFiredEventAttributes(attributes), EventExtras::default());
        true
    }
}
