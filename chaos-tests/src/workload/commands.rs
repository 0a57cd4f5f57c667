//! Computes the next commands of a run. This is deterministic, so any worker decides as the previous one would have.

use std::time::Duration;

use perdure_proto::api::{
    command::{
        CancelTimerCommandAttributes, CancelWorkflowExecutionCommandAttributes, Command,
        CompleteWorkflowExecutionCommandAttributes, ContinueAsNewWorkflowExecutionCommandAttributes,
        FailWorkflowExecutionCommandAttributes, ModifyWorkflowPropertiesCommandAttributes,
        RecordMarkerCommandAttributes, RequestCancelActivityTaskCommandAttributes,
        RequestCancelExternalWorkflowExecutionCommandAttributes, ScheduleActivityTaskCommandAttributes,
        SignalExternalWorkflowExecutionCommandAttributes, StartChildWorkflowExecutionCommandAttributes,
        StartTimerCommandAttributes, UpsertWorkflowSearchAttributesCommandAttributes, command::Attributes,
    },
    common::{ActivityType, Memo, Payload, Payloads, RetryPolicy, SearchAttributes, WorkflowType},
    enums::CommandType,
};

use super::{
    messages,
    progress::{Progress, cancel_of, signal_of},
    script::{ActivityScript, PlannedEnd, Script, Step},
};

/// The type of every workflow and activity.
pub(super) const TYPE: &str = "chaos";

/// The start-to-close timeout of activities.
pub(super) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);

/// The heartbeat timeout of activities.
pub(super) const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(2);

/// The workflow task timeout.
pub(super) const TASK_TIMEOUT: Duration = Duration::from_secs(2);

/// The schedule-to-start timeout of an activity on a queue that no worker polls.
const UNWANTED_TIMEOUT: Duration = Duration::from_secs(1);

/// The run timeout of a child that waits forever.
const CHILD_TIMEOUT: Duration = Duration::from_millis(1500);

/// A search attribute that every namespace has and workflows may set: a list of keywords.
const ATTRIBUTE: &str = "TemporalChangeVersion";

/// The retry interval of activities.
const RETRY_AFTER: Duration = Duration::from_millis(200);

impl Progress {
    /// The run's next commands. `result` produces the result that it completes with.
    pub(super) fn next(&self, workflow_id: &str, queue: &str, result: impl FnOnce() -> String) -> Vec<Command> {
        if self.cancel_asked {
            let details = CancelWorkflowExecutionCommandAttributes::default();
            let order = Attributes::CancelWorkflowExecutionCommandAttributes(details);
            return vec![messages::command(CommandType::CancelWorkflowExecution, order)];
        }
        let mut all = Vec::new();
        for (number, step) in self.script.steps.iter().enumerate() {
            let (commands, waits) = self.step(number, step, workflow_id, queue);
            all.extend(commands);
            if waits {
                return all;
            }
        }
        all.push(if self.script.planned_end == PlannedEnd::Fails {
            let order = FailWorkflowExecutionCommandAttributes { failure: Some(messages::failure()) };
            let order = Attributes::FailWorkflowExecutionCommandAttributes(order);
            messages::command(CommandType::FailWorkflowExecution, order)
        } else {
            let result = Some(messages::payloads(&result()));
            let order = CompleteWorkflowExecutionCommandAttributes { result };
            let order = Attributes::CompleteWorkflowExecutionCommandAttributes(order);
            messages::command(CommandType::CompleteWorkflowExecution, order)
        });
        all
    }

    /// The commands that a step still needs, and whether the run must wait for the step.
    fn step(&self, number: usize, step: &Step, workflow_id: &str, queue: &str) -> (Vec<Command>, bool) {
        match step {
            Step::Activities(tasks) => {
                let ids = (0..tasks.len()).map(|index| format!("{number}.{index}"));
                let all: Vec<(String, &ActivityScript)> = ids.zip(tasks).collect();
                let new = all.iter().filter(|(id, _)| !self.begun.contains(id));
                let commands = new.map(|(id, task)| schedule(id, task, queue)).collect();
                (commands, all.iter().any(|(id, _)| !self.ended.contains(id)))
            }
            Step::Timer(millis) => self.timer(number.to_string(), *millis),
            Step::Limited(task, millis) => self.limited(number, task, *millis, queue),
            Step::Notes => (self.notes(format!("notes {number}")), false),
            Step::Strangers => {
                let nobody = format!("{workflow_id}/{}.{number}/nobody", self.script.chapter);
                let (mut commands, waits) = self.signal(&nobody, false);
                let (others, wait) = self.cancel(&nobody, false);
                commands.extend(others);
                (commands, waits || wait)
            }
            Step::Child(script) => {
                let id = format!("{workflow_id}/{}.{number}", self.script.chapter);
                let order = StartChildWorkflowExecutionCommandAttributes {
                    workflow_id: id.clone(),
                    workflow_type: Some(WorkflowType { name: TYPE.to_owned() }),
                    task_queue: Some(messages::normal_queue(queue)),
                    input: Some(input(script)),
                    workflow_task_timeout: Some(messages::duration(TASK_TIMEOUT)),
                    workflow_run_timeout: (script.planned_end == PlannedEnd::TimesOut)
                        .then(|| messages::duration(CHILD_TIMEOUT)),
                    ..Default::default()
                };
                let order = Attributes::StartChildWorkflowExecutionCommandAttributes(order);
                let runs = self.started.contains(&id) && !self.ended.contains(&id);
                let (mut commands, waits) = self.once(id.clone(), CommandType::StartChildWorkflowExecution, order);
                match script.planned_end {
                    PlannedEnd::IsCancelled if runs => commands.extend(self.cancel(&id, true).0),
                    PlannedEnd::IsSignaled if runs => commands.extend(self.signal(&id, true).0),
                    _ => {}
                }
                (commands, waits)
            }
            Step::Signals(all) => (Vec::new(), self.signals() < *all),
            Step::ContinueAsNew => {
                let order = ContinueAsNewWorkflowExecutionCommandAttributes {
                    workflow_type: Some(WorkflowType { name: TYPE.to_owned() }),
                    task_queue: Some(messages::normal_queue(queue)),
                    input: Some(input(&self.script.rest(number + 1, self.signals.clone()))),
                    workflow_task_timeout: Some(messages::duration(TASK_TIMEOUT)),
                    ..Default::default()
                };
                let order = Attributes::ContinueAsNewWorkflowExecutionCommandAttributes(order);
                (vec![messages::command(CommandType::ContinueAsNewWorkflowExecution, order)], true)
            }
        }
    }

    fn timer(&self, id: String, millis: u64) -> (Vec<Command>, bool) {
        let wait = Some(messages::duration(Duration::from_millis(millis)));
        let order = StartTimerCommandAttributes { timer_id: id.clone(), start_to_fire_timeout: wait };
        self.once(id, CommandType::StartTimer, Attributes::StartTimerCommandAttributes(order))
    }

    /// Races an activity against a timer and cancels the loser. The step waits until the activity is resolved.
    fn limited(&self, number: usize, task: &ActivityScript, millis: u64, queue: &str) -> (Vec<Command>, bool) {
        let (activity, timer) = (format!("{number}.0"), format!("{number}.limit"));
        let (mut commands, in_time) = self.timer(timer.clone(), millis);
        if !self.begun.contains(&activity) {
            commands.push(schedule(&activity, task, queue));
        } else if self.ended.contains(&activity) && in_time {
            let order = Attributes::CancelTimerCommandAttributes(CancelTimerCommandAttributes { timer_id: timer });
            commands.push(messages::command(CommandType::CancelTimer, order));
        } else if !self.ended.contains(&activity) && !in_time && !self.begun.contains(&cancel_of(&activity)) {
            let scheduled = self.names.iter().find(|(_, name)| **name == activity);
            let scheduled_event_id = scheduled.map_or(0, |(event_id, _)| *event_id);
            let order = RequestCancelActivityTaskCommandAttributes { scheduled_event_id };
            let order = Attributes::RequestCancelActivityTaskCommandAttributes(order);
            commands.push(messages::command(CommandType::RequestCancelActivityTask, order));
        }
        (commands, !self.ended.contains(&activity))
    }

    /// Records a marker and upserts a search attribute and a memo, once.
    fn notes(&self, name: String) -> Vec<Command> {
        if self.begun.contains(&name) {
            return Vec::new();
        }
        let noted = |value: &str| {
            let metadata = [("encoding".to_owned(), "json/plain".into())].into();
            Payload { metadata, data: value.to_owned().into(), ..Default::default() }
        };
        let memo = Memo { fields: [("chaos".to_owned(), noted(&format!("{name:?}")))].into() };
        let attributes =
            SearchAttributes { indexed_fields: [(ATTRIBUTE.to_owned(), noted(&format!("[{name:?}]")))].into() };
        let marker = RecordMarkerCommandAttributes { marker_name: name, ..Default::default() };
        let upsert = UpsertWorkflowSearchAttributesCommandAttributes { search_attributes: Some(attributes) };
        let modify = ModifyWorkflowPropertiesCommandAttributes { upserted_memo: Some(memo) };
        vec![
            messages::command(CommandType::RecordMarker, Attributes::RecordMarkerCommandAttributes(marker)),
            messages::command(
                CommandType::UpsertWorkflowSearchAttributes,
                Attributes::UpsertWorkflowSearchAttributesCommandAttributes(upsert),
            ),
            messages::command(
                CommandType::ModifyWorkflowProperties,
                Attributes::ModifyWorkflowPropertiesCommandAttributes(modify),
            ),
        ]
    }

    /// A signal to another workflow.
    fn signal(&self, workflow_id: &str, is_child: bool) -> (Vec<Command>, bool) {
        let name = signal_of(workflow_id);
        let order = SignalExternalWorkflowExecutionCommandAttributes {
            execution: Some(messages::execution(workflow_id, "")),
            signal_name: TYPE.to_owned(),
            input: Some(messages::payloads(&name)),
            child_workflow_only: is_child,
            ..Default::default()
        };
        let order = Attributes::SignalExternalWorkflowExecutionCommandAttributes(order);
        self.once(name, CommandType::SignalExternalWorkflowExecution, order)
    }

    /// A cancellation request to another workflow.
    fn cancel(&self, workflow_id: &str, is_child: bool) -> (Vec<Command>, bool) {
        let order = RequestCancelExternalWorkflowExecutionCommandAttributes {
            workflow_id: workflow_id.to_owned(),
            child_workflow_only: is_child,
            ..Default::default()
        };
        let order = Attributes::RequestCancelExternalWorkflowExecutionCommandAttributes(order);
        self.once(cancel_of(workflow_id), CommandType::RequestCancelExternalWorkflowExecution, order)
    }

    /// Issues a command once for its id, and waits until it is resolved.
    fn once(&self, id: String, kind: CommandType, order: Attributes) -> (Vec<Command>, bool) {
        let commands = if self.begun.contains(&id) { Vec::new() } else { vec![messages::command(kind, order)] };
        (commands, !self.ended.contains(&id))
    }
}

/// A script as a payload.
pub(super) fn input(script: &Script) -> Payloads {
    messages::payloads(&serde_json::to_string(script).unwrap_or_default())
}

/// The retry policy of activities.
pub(super) fn retries(tries_max: u32) -> RetryPolicy {
    RetryPolicy {
        initial_interval: Some(messages::duration(RETRY_AFTER)),
        backoff_coefficient: 1.0,
        maximum_attempts: i32::try_from(tries_max).unwrap_or(0),
        ..Default::default()
    }
}

fn schedule(id: &str, task: &ActivityScript, queue: &str) -> Command {
    let queue = if task.unwanted { format!("{queue}-unwanted") } else { queue.to_owned() };
    let order = ScheduleActivityTaskCommandAttributes {
        activity_id: id.to_owned(),
        activity_type: Some(ActivityType { name: TYPE.to_owned() }),
        task_queue: Some(messages::normal_queue(&queue)),
        input: Some(messages::payloads(&serde_json::to_string(task).unwrap_or_default())),
        schedule_to_start_timeout: task.unwanted.then(|| messages::duration(UNWANTED_TIMEOUT)),
        start_to_close_timeout: Some(messages::duration(ATTEMPT_TIMEOUT)),
        heartbeat_timeout: (task.beats > 0).then(|| messages::duration(HEARTBEAT_TIMEOUT)),
        retry_policy: Some(retries(task.tries_max)),
        ..Default::default()
    };
    messages::command(CommandType::ScheduleActivityTask, Attributes::ScheduleActivityTaskCommandAttributes(order))
}
