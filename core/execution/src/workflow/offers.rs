//! Tasks for workers that come back after a restart.

use perdure_proto::api::enums::WorkflowExecutionStatus;

use super::{NewTask, WorkflowState, activity_control::with_matching, task};

impl WorkflowState {
    /// The tasks that must be stored with the shard or in a backlog, or else the run stands still. A workflow task with a
    /// schedule-to-start timeout is not among them: its timer replaces it.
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

    /// Whether a worker that takes the task now would be given work. What was done under an earlier owner of the
    /// shard is not offered again: it would wait in its queue, and be counted there, until a worker comes. A workflow
    /// task is done when it is completed: whether the worker it was given to ever got it nobody may know.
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
            // Nobody but the server works on these.
            NewTask::StartChild(_)
            | NewTask::SignalExternal(_)
            | NewTask::CancelExternal(_)
            | NewTask::ReportClose(_)
            | NewTask::CloseChild(_)
            | NewTask::AskParent
            | NewTask::Callback(_)
            | NewTask::Schedule(_)
            | NewTask::Batch(_) => false,
        }
    }
}
