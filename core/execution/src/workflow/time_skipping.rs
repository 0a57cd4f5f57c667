//! A run's time-skipping state, and how events change it.
//!
//! A run's clock is wall-clock time plus an offset, and each skip increases the offset. `skip` decides when to skip.

use std::time::Duration;

use perdure_kernel::{
    Timestamp,
    time::{nanos_to_proto, span, span_to_proto},
};
use perdure_proto::{
    api::{
        common::{TimeSkippingConfig, TimeSkippingFastForwardInfo, TimeSkippingInfo, TimeSkippingStatePropagation},
        history::{
            WorkflowExecutionOptionsUpdatedEventAttributes, WorkflowExecutionStartedEventAttributes,
            WorkflowExecutionTimeSkippingTransitionedEventAttributes,
        },
    },
    records,
};

use super::state::WorkflowState;

/// The time-skipping configuration and state that one run propagates to another.
pub(crate) type PropagatedSkipping = (Option<TimeSkippingConfig>, Option<TimeSkippingStatePropagation>);

/// The initial clock offset of a run that inherits another run's time.
pub fn begins_ahead(state: Option<&TimeSkippingStatePropagation>) -> Duration {
    span(state.and_then(|state| state.initial_skipped_duration.as_ref()))
}

/// How far the first event's timestamp is behind the run's clock. As in Temporal, a child's first event has wall-clock
/// time.
pub(super) fn first_event_behind(start: &WorkflowExecutionStartedEventAttributes) -> Duration {
    if start.continued_execution_run_id.is_empty() {
        begins_ahead(start.time_skipping_state_propagation.as_ref())
    } else {
        Duration::ZERO
    }
}

fn nanos(span: Duration) -> i64 {
    i64::try_from(span.as_nanos()).unwrap_or(i64::MAX)
}

fn is_enabled(skipping: &records::WorkflowTimeSkipping) -> bool {
    skipping.config.as_ref().is_some_and(|config| config.enabled)
}

fn stop(skipping: &mut records::WorkflowTimeSkipping) {
    if let Some(config) = &mut skipping.config {
        config.enabled = false;
    }
}

/// The state for a configuration that takes effect at `at`. `target` is the end of its fast-forward, if already known.
fn configured(
    config: Option<TimeSkippingConfig>,
    at: Timestamp,
    target: Option<Timestamp>,
) -> records::WorkflowTimeSkipping {
    let fast_forward = config.as_ref().and_then(|config| config.fast_forward_config.as_ref());
    let end = fast_forward.map(|forward| target.unwrap_or_else(|| at + span(forward.duration.as_ref())));
    let mut skipping = records::WorkflowTimeSkipping {
        fast_forward_target: end.map_or(0, Timestamp::as_nanos),
        fast_forward_reached: end.is_some_and(|end| end <= at),
        skips: 0,
        config,
    };
    if skipping.fast_forward_reached {
        stop(&mut skipping);
    }
    skipping
}

impl WorkflowState {
    /// Applies the first event. `at` is the start time on the run's clock.
    pub(super) fn time_skipping_started(&mut self, start: &WorkflowExecutionStartedEventAttributes, at: Timestamp) {
        let before = start.time_skipping_state_propagation.as_ref();
        if start.time_skipping_config.is_none() && before.is_none() {
            return;
        }
        let ahead = nanos(begins_ahead(before));
        self.volatile.run.ahead = self.volatile.run.ahead.max(ahead);
        if start.time_skipping_config.is_none() && ahead == 0 {
            return;
        }
        let target = before.and_then(|before| before.fast_forward_target_time.as_ref()).map(Timestamp::from_proto);
        let mut skipping = configured(start.time_skipping_config.clone(), at, target);
        skipping.skips = before.map_or(0, |before| before.initial_skip_count);
        self.record.time_skipping = Some(Box::new(skipping));
    }

    /// Applies an options update made at `at`. Idempotent.
    pub(super) fn time_skipping_updated(
        &mut self,
        updated: &WorkflowExecutionOptionsUpdatedEventAttributes,
        at: Timestamp,
    ) {
        if updated.time_skipping_config_updated {
            let skipping = configured(updated.time_skipping_config.clone(), at, None);
            self.record.time_skipping = Some(Box::new(skipping));
        }
    }

    /// Advances the run's clock if the event has a target time. Not applied while the event is buffered.
    pub(super) fn time_skipped(
        &mut self,
        skip: &WorkflowExecutionTimeSkippingTransitionedEventAttributes,
        at: Timestamp,
    ) {
        let (Some(target), Some(skipping)) = (&skip.target_time, &mut self.record.time_skipping) else { return };
        let skipped = nanos(Timestamp::from_proto(target).since(at));
        self.volatile.run.ahead = self.volatile.run.ahead.saturating_add(skipped);
        skipping.skips = skipping.skips.saturating_add(1);
        if skipping.config.as_ref().is_some_and(|config| skipping.skips >= config.max_session_skip_count) {
            stop(skipping);
        }
    }

    /// Ends the fast-forward if the event marks its end. Idempotent, even if another fast-forward was requested since.
    pub(super) fn fast_forward_ended(
        &mut self,
        skip: &WorkflowExecutionTimeSkippingTransitionedEventAttributes,
        at: Timestamp,
    ) {
        let Some(skipping) = self.record.time_skipping.as_mut().filter(|_| skip.disabled_after_fast_forward) else {
            return;
        };
        let reached = skip.target_time.as_ref().map_or(at, Timestamp::from_proto);
        if skipping.fast_forward_target != 0 && skipping.fast_forward_target <= reached.as_nanos() {
            skipping.fast_forward_reached = true;
            stop(skipping);
        }
    }

    /// The effective configuration.
    pub(super) fn time_skipping_config(&self) -> Option<&TimeSkippingConfig> {
        self.record.time_skipping.as_ref().and_then(|skipping| skipping.config.as_ref())
    }

    /// Whether the run skips time when it can.
    pub(super) fn skips_time(&self) -> bool {
        self.record.time_skipping.as_deref().is_some_and(is_enabled)
    }

    /// The target time of the fast-forward in progress.
    pub(super) fn fast_forward_end(&self) -> Option<Timestamp> {
        let skipping = self.record.time_skipping.as_deref().filter(|skipping| is_enabled(skipping))?;
        let pending = skipping.fast_forward_target != 0 && !skipping.fast_forward_reached;
        pending.then(|| Timestamp::from_nanos(skipping.fast_forward_target))
    }

    /// The time-skipping state for the next run of the chain, which continues this run's clock.
    pub(super) fn time_skipping_for_next_run(&self) -> PropagatedSkipping {
        let Some(skipping) = &self.record.time_skipping else { return (None, None) };
        let target = Timestamp::from_nanos(skipping.fast_forward_target);
        let state = TimeSkippingStatePropagation {
            initial_skipped_duration: Some(nanos_to_proto(self.volatile.run.ahead)),
            fast_forward_target_time: target.to_proto_opt(),
            initial_skip_count: skipping.skips,
        };
        (skipping.config.clone(), Some(state))
    }

    /// The time-skipping state for a child. It inherits this run's clock and, unless propagation is disabled, the
    /// configuration without the fast-forward.
    pub(super) fn time_skipping_for_child(&self) -> PropagatedSkipping {
        let Some(skipping) = &self.record.time_skipping else { return (None, None) };
        let ahead = self.volatile.run.ahead;
        let state = (ahead > 0).then(|| TimeSkippingStatePropagation {
            initial_skipped_duration: Some(nanos_to_proto(ahead)),
            ..Default::default()
        });
        let config = skipping.config.as_ref().filter(|config| !config.disable_propagation);
        (config.map(|config| TimeSkippingConfig { fast_forward_config: None, ..config.clone() }), state)
    }

    /// The time-skipping info for clients at wall-clock time `now`; `None` if the run never used time skipping.
    pub fn time_skipping_info(&self, now: Timestamp) -> Option<TimeSkippingInfo> {
        let skipping = self.record.time_skipping.as_ref()?;
        Some(TimeSkippingInfo {
            current_time: Some(self.in_own_time(now).to_proto()),
            effective_config: skipping.config.clone(),
            fast_forward_info: self.fast_forward_info(),
            current_session_skip_count: skipping.skips,
        })
    }

    /// The effective configuration's fast-forward, even if it has ended.
    pub(super) fn fast_forward_info(&self) -> Option<TimeSkippingFastForwardInfo> {
        let skipping = self.record.time_skipping.as_ref()?;
        let forward = skipping.config.as_ref()?.fast_forward_config.as_ref()?;
        Some(TimeSkippingFastForwardInfo {
            fast_forward_duration: Some(span_to_proto(span(forward.duration.as_ref()))),
            fast_forward_id: forward.id.clone(),
            target_time: Some(Timestamp::from_nanos(skipping.fast_forward_target).to_proto()),
            has_completed: skipping.fast_forward_reached,
        })
    }
}
