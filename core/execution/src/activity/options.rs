//! Changes to an activity's options.

use perdure_kernel::{Timestamp, time::span};
use perdure_proto::api::activity::ActivityOptions;

use super::step::ActivityDraft;

impl ActivityDraft<'_, '_> {
    /// Restores the original options. The start delay is restored only if no attempt has ever started.
    pub(super) fn restore_options(&mut self) {
        let mut options = self.state.start.options.clone().unwrap_or_default();
        if self.state.record.first_started_time != 0 {
            options.start_delay = perdure_kernel::time::span_to_proto_opt(self.state.start_delay());
        }
        self.set_options(options);
    }

    /// Makes `options` the effective options.
    pub(super) fn set_options(&mut self, options: ActivityOptions) {
        let (queue, due) = (options.task_queue.as_ref().map_or("", |queue| &queue.name), self.state.first_dispatch());
        let other_queue = queue != self.state.task_queue();
        let delay = span(options.start_delay.as_ref());
        self.state.record.start_delay = i64::try_from(delay.as_nanos()).unwrap_or(i64::MAX);
        self.state.record.start_delay_unset &= options.start_delay.is_none();
        let first_dispatch = Timestamp::from_nanos(self.state.record.scheduled_time) + delay;
        self.row_changed |= other_queue || first_dispatch != due;
        let scheduled = self.scheduled();
        scheduled.scheduled_time = first_dispatch.as_nanos();
        let effective = scheduled.attributes.get_or_insert_default();
        effective.task_queue = options.task_queue;
        effective.schedule_to_close_timeout = options.schedule_to_close_timeout;
        effective.schedule_to_start_timeout = options.schedule_to_start_timeout;
        effective.start_to_close_timeout = options.start_to_close_timeout;
        effective.heartbeat_timeout = options.heartbeat_timeout;
        effective.retry_policy = options.retry_policy;
        effective.priority = options.priority;
    }
}
