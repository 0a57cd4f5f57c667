//! Metrics and logs for schedules. Every start is counted, including those that were missed, skipped or rejected.

use perdure_execution::{archetype::AnyState, schedule::ScheduleState};
use perdure_kernel::BusinessKey;

use crate::shard::Shard;

impl Shard {
    /// Emits metrics and logs for a schedule's transition.
    pub(super) fn report_schedule(&self, key: &BusinessKey, before: &AnyState, after: &AnyState) {
        let (Some(before), Some(after)) =
            (before.downcast_ref::<ScheduleState>(), after.downcast_ref::<ScheduleState>())
        else {
            return;
        };
        let (before, after) = (&before.record, &after.record);
        let since = |now: i64, then: i64| u64::try_from(now - then).unwrap_or(0);
        let started = since(after.actions, before.actions);
        let missed = since(after.missed, before.missed);
        let skipped = since(after.skipped, before.skipped);
        let dropped = since(after.dropped, before.dropped);
        let refused = since(after.refused, before.refused);
        if started + missed + skipped + dropped + refused == 0 {
            return;
        }
        let namespace = self.parts.namespaces.by_id(&key.namespace_id);
        let labels = [("namespace", namespace.map(|namespace| namespace.name.clone()).unwrap_or_default())];
        metrics::counter!("schedule_action_success", &labels).increment(started);
        metrics::counter!("schedule_missed_catchup_window", &labels).increment(missed);
        metrics::counter!("schedule_overlap_skipped", &labels).increment(skipped);
        metrics::counter!("schedule_buffer_overruns", &labels).increment(dropped);
        metrics::counter!("schedule_action_errors", &labels).increment(refused);
        let schedule_id = &*key.business_id;
        if refused > 0 {
            let reason = &*after.last_refusal;
            tracing::warn!(schedule_id, namespace = labels[0].1, reason, "a scheduled workflow start was rejected");
        }
        if missed + dropped > 0 {
            tracing::warn!(
                schedule_id,
                namespace = labels[0].1,
                missed,
                dropped,
                "scheduled workflow starts were missed or dropped"
            );
        }
        if skipped > 0 {
            tracing::info!(
                schedule_id,
                namespace = labels[0].1,
                skipped,
                "scheduled workflow starts were skipped because another run was open"
            );
        }
    }
}
