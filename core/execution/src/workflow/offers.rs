//! Recovery of worker tasks after a restart.

use perdure_proto::api::enums::WorkflowExecutionStatus;

use super::{NewTask, WorkflowState, activity_control::with_matching, task};

impl WorkflowState {
    /// The tasks that must be stored with the shard or in a backlog, or the run is stuck. This excludes a workflow task
    /// with a schedule-to-start timeout, because the timeout reschedules it.
    pub fn undelivered_tasks(&self) -> Vec<NewTask> {
        if self.status() != WorkflowExecutionStatus::Running {
            return Vec::new();
        }
        let waiting = self.task().filter(|task| self.started_task().is_none() && task.schedule_to_start_at == 0);
        let workflow = waiting.map(|waiting| NewTask::Workflow(task::dispatch(self, waiting)));
        let waiting =
            self.activities.keys().filter(|id| self.attempt(**id).is_some_and(|attempt| with_matching(attempt)));
        workflow.into_iter().chain(waiting.filter_map(|id| self.activity_task(*id))).collect()
    }

    /// Whether the task still needs a worker. Tasks that finished under an earlier shard owner are not dispatched
    /// again, because they would sit in the backlog and inflate its count until a worker polls. A workflow task is
    /// finished only when it completes: it may be unknown whether a started one reached its worker.
    pub fn awaits_worker(&self, task: &NewTask) -> bool {
        match task {
            NewTask::Workflow(task) => {
                self.is_open()
                    && self.task().is_some_and(|pending| {
                        let same =
                            pending.scheduled_event_id == task.scheduled_event_id && pending.attempt == task.attempt;
                        same && pending.stamp == task.stamp
                    })
            }
            NewTask::Activity(task) => {
                self.is_open()
                    && self.attempt(task.scheduled_event_id).is_some_and(|attempt| {
                        let same = attempt.attempt == task.attempt && attempt.stamp == task.stamp;
                        same && attempt.started_time == 0 && attempt.pause.is_none()
                    })
            }
            // The server runs these itself.
            NewTask::StartChild(_)
            | NewTask::SignalExternal(_)
            | NewTask::CancelExternal(_)
            | NewTask::ReportClose(_)
            | NewTask::CloseChild(_)
            | NewTask::AskParent
            | NewTask::Callback(_)
            | NewTask::Schedule(_)
            | NewTask::Batch(_)
            | NewTask::Effect(_) => false,
        }
    }
}
