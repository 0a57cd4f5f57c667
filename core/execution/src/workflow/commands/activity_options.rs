//! Validation and defaults for activity options.

use std::time::Duration;

use perdure_kernel::{Limits, retry_policy};
use perdure_proto::{
    Duration as ProtoDuration,
    api::{
        activity::ActivityOptions, command::ScheduleActivityTaskCommandAttributes, enums::TaskQueueKind,
        history::ActivityTaskScheduledEventAttributes,
    },
};

use super::duration;
use crate::workflow::{apply::event_duration, priority, queue_name};

/// Builds the scheduled event for a command, or returns the validation error.
///
/// Missing timeouts are derived from the given ones and from `run_timeout` (zero for none). An activity always has a
/// schedule-to-close or a start-to-close timeout, and never outlives its run.
pub(super) fn scheduled_event(
    command: ScheduleActivityTaskCommandAttributes,
    run_timeout: Duration,
    workflow_queue: &str,
    limits: &Limits,
) -> Result<ActivityTaskScheduledEventAttributes, String> {
    let Some(mut queue) = command.task_queue else { return Err("taskQueue is not set".to_owned()) };
    if let Some(validation_error) = queue_name::validation_error(&queue.name, workflow_queue, limits) {
        return Err(validation_error);
    }
    if queue.kind == i32::from(TaskQueueKind::Unspecified) {
        queue.kind = TaskQueueKind::Normal.into();
    }
    let id = &command.activity_id;
    let kind = command.activity_type.as_ref().map_or("", |kind| &kind.name);
    let names = [("activityId", id.as_str()), ("activityType", kind)];
    if let Some((field, _)) = names.iter().find(|(_, value)| value.is_empty()) {
        return Err(format!("{field} is not set"));
    }
    let mut policy = command.retry_policy.unwrap_or_default();
    retry_policy::fill_defaults(&mut policy, &retry_policy::RetryDefaults::default());
    retry_policy::validate_and_cap(&mut policy, limits.duration_max).map_err(|error| error.message.into_owned())?;
    let max = limits.id_length_max;
    if let Some((field, value)) = names.iter().find(|(_, value)| value.len() > max) {
        return Err(format!("{field} exceeds length limit. Length={} Limit={max}", value.len()));
    }
    if let Some(validation_error) = priority::validation_error(command.priority.as_ref()) {
        return Err(format!("invalid priorities: {validation_error}"));
    }
    let given = [
        command.schedule_to_close_timeout.as_ref(),
        command.schedule_to_start_timeout.as_ref(),
        command.start_to_close_timeout.as_ref(),
        command.heartbeat_timeout.as_ref(),
    ];
    let timeouts =
        Timeouts::checked(given, limits.duration_max).map_err(|(field, why)| format!("invalid {field}: {why}"))?;
    let Some(timeouts) = timeouts.filled(run_timeout) else {
        return Err(format!(
            "a valid StartToCloseTimeout or ScheduleToCloseTimeout must be set on the activity. ActivityId={id} ActivityType={kind}"
        ));
    };
    Ok(ActivityTaskScheduledEventAttributes {
        activity_id: command.activity_id,
        activity_type: command.activity_type,
        task_queue: Some(queue),
        header: command.header,
        input: command.input,
        schedule_to_close_timeout: event_duration(timeouts.to_close),
        schedule_to_start_timeout: event_duration(timeouts.to_start),
        start_to_close_timeout: event_duration(timeouts.start_to_close),
        heartbeat_timeout: event_duration(timeouts.heartbeat),
        retry_policy: Some(policy),
        use_workflow_build_id: command.use_workflow_build_id,
        priority: command.priority,
        ..Default::default()
    })
}

/// Timeouts of an activity; zero is "not set".
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Timeouts {
    pub(crate) to_close: Duration,
    pub(crate) to_start: Duration,
    pub(crate) start_to_close: Duration,
    pub(crate) heartbeat: Duration,
}

impl Timeouts {
    /// Validates the schedule-to-close, schedule-to-start, start-to-close and heartbeat timeouts, in that order. The
    /// error holds the field name and the reason.
    pub(crate) fn checked(
        given: [Option<&ProtoDuration>; 4],
        longest: Duration,
    ) -> Result<Self, (&'static str, &'static str)> {
        let [to_close, to_start, start_to_close, heartbeat] = given;
        let bounded =
            |field: &'static str, value: Option<&ProtoDuration>| duration(value, longest).map_err(|why| (field, why));
        Ok(Self {
            to_close: bounded("ScheduleToCloseTimeout", to_close)?,
            to_start: bounded("ScheduleToStartTimeout", to_start)?,
            start_to_close: bounded("StartToCloseTimeout", start_to_close)?,
            heartbeat: bounded("HeartbeatTimeout", heartbeat)?,
        })
    }

    /// Writes all four timeouts into `options`.
    pub(crate) fn write(self, options: &mut ActivityOptions) {
        options.schedule_to_close_timeout = event_duration(self.to_close);
        options.schedule_to_start_timeout = event_duration(self.to_start);
        options.start_to_close_timeout = event_duration(self.start_to_close);
        options.heartbeat_timeout = event_duration(self.heartbeat);
    }

    /// Derives the missing timeouts; `None` if neither schedule-to-close nor start-to-close is set. `run` is the run
    /// timeout, zero for none.
    pub(crate) fn filled(self, run: Duration) -> Option<Self> {
        let or = |value: Duration, other: Duration| if value.is_zero() { other } else { value };
        let capped = |value: Duration, cap: Duration| {
            if cap.is_zero() { value } else { or(value, cap).min(cap) }
        };
        let mut filled = self;
        if !self.to_close.is_zero() {
            filled.to_start = capped(self.to_start, self.to_close);
            filled.start_to_close = capped(self.start_to_close, self.to_close);
        } else if !self.start_to_close.is_zero() {
            filled.to_close = run;
            filled.to_start = or(self.to_start, run);
        } else {
            return None;
        }
        if !run.is_zero() {
            filled.to_close = filled.to_close.min(run);
            filled.to_start = filled.to_start.min(run);
            filled.start_to_close = filled.start_to_close.min(run);
            filled.heartbeat = filled.heartbeat.min(run);
        }
        filled.heartbeat = filled.heartbeat.min(filled.start_to_close);
        Some(filled)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(to_close: u64, to_start: u64, start_to_close: u64, heartbeat: u64) -> Timeouts {
        let [to_close, to_start, start_to_close, heartbeat] =
            [to_close, to_start, start_to_close, heartbeat].map(Duration::from_secs);
        Timeouts { to_close, to_start, start_to_close, heartbeat }
    }

    #[test]
    fn timeouts_follow_from_each_other() {
        // (given, run timeout in seconds, expected)
        let cases = [
            (seconds(10, 0, 0, 0), 0, Some(seconds(10, 10, 10, 0))),
            (seconds(10, 20, 5, 7), 0, Some(seconds(10, 10, 5, 5))),
            (seconds(0, 0, 10, 3), 0, Some(seconds(0, 0, 10, 3))),
            (seconds(0, 0, 10, 0), 60, Some(seconds(60, 60, 10, 0))),
            (seconds(100, 100, 100, 100), 30, Some(seconds(30, 30, 30, 30))),
            (seconds(0, 5, 0, 5), 30, None),
        ];
        for (given, run, expected) in cases {
            assert_eq!(given.filled(Duration::from_secs(run)), expected, "{given:?} in a run of {run} s");
        }
    }
}
