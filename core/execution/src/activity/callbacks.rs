//! Completion callbacks of a standalone activity. They are triggered when it closes.

use perdure_kernel::{ServiceError, ServiceResult, Timestamp};
use perdure_proto::{
    api::{
        activity::{
            CallbackInfo,
            activity_execution_outcome::Value,
            callback_info::{ActivityClosed, Trigger, trigger::Variant},
        },
        callback,
        common::{Callback, link},
        enums::CallbackState,
    },
    records::{ActivityStatus, CompletionCallback},
};

use super::{state::ActivityState, step::ActivityDraft};
use crate::{
    Env,
    archetype::Transition,
    completion::{Completion, Outcome, Source},
    delivery,
    workflow::{CallbackId, callbacks::CallbackResult},
};

fn id_of(callback: &CompletionCallback) -> CallbackId {
    CallbackId { request_id: callback.request_id.clone(), index: callback.index }
}

impl ActivityState {
    /// The index of the callback, if it is in flight and has `attempts` completed attempts.
    fn in_flight(&self, id: &CallbackId, attempts: i32) -> Option<usize> {
        self.links.callbacks.iter().position(|callback| {
            (&callback.request_id, callback.index) == (&id.request_id, id.index)
                && callback.progress.as_ref().is_some_and(|progress| delivery::is_in_flight(progress, attempts))
        })
    }

    /// The callback's destination, if it is in flight and has `attempts` completed attempts.
    pub fn callback_to_deliver(&self, id: &CallbackId, attempts: i32) -> Option<&Callback> {
        self.links.callbacks[self.in_flight(id, attempts)?].callback.as_ref()
    }

    /// Records the result of a delivery attempt; `None` if the attempt is no longer in flight.
    pub fn callback_tried(
        &self,
        id: &CallbackId,
        attempts: i32,
        result: CallbackResult,
        env: &mut Env<'_>,
    ) -> Option<Transition<Self>> {
        let index = self.in_flight(id, attempts)?;
        let progress = delivery::after_attempt(attempts, result, env.now, env);
        let mut step = ActivityDraft::new(self, env);
        step.links().callbacks[index].progress = Some(progress);
        Some(step.transition())
    }

    /// The completion that callbacks deliver; `None` while the activity is open.
    pub fn completion(&self, namespace: &str) -> Option<Completion> {
        let outcome = match self.outcome.as_ref()?.value.as_ref()? {
            Value::Result(result) => Outcome::success(Some(result)),
            Value::Failure(failure) if self.status() == ActivityStatus::Canceled => {
                Outcome::Canceled(Box::new(failure.clone()))
            }
            Value::Failure(failure) => Outcome::Failed(Box::new(failure.clone())),
        };
        Some(Completion {
            start_time: Timestamp::from_nanos(self.record.scheduled_time),
            close_time: Timestamp::from_nanos(self.record.close_time),
            link: Source::Activity(link::Activity {
                namespace: namespace.to_owned(),
                activity_id: self.activity_id().to_owned(),
                run_id: self.key.run_id.to_string(),
            }),
            outcome,
        })
    }

    /// The time of the earliest callback retry.
    pub(super) fn next_callback_retry(&self) -> Option<Timestamp> {
        let times =
            self.links.callbacks.iter().filter_map(|callback| Some(callback.progress.as_ref()?.next_attempt_time));
        times.filter(|at| *at != 0).min().map(Timestamp::from_nanos)
    }

    /// Whether this request has attached callbacks.
    pub(super) fn has_callbacks_of(&self, request_id: &str) -> bool {
        self.links.callbacks.iter().any(|callback| callback.request_id == request_id)
    }

    /// The callbacks as `DescribeActivityExecution` shows them.
    pub(super) fn described_callbacks(&self) -> Vec<CallbackInfo> {
        let at = |nanos: i64| Timestamp::from_nanos(nanos).to_proto_opt();
        let described = |callback: &CompletionCallback| {
            let progress = callback.progress.clone().unwrap_or_default();
            let state = if callback.progress.is_some() { progress.state() } else { CallbackState::Standby };
            let info = callback::CallbackInfo {
                callback: callback.callback.clone(),
                registration_time: at(callback.registered_at),
                state: state.into(),
                attempt: progress.attempt,
                last_attempt_complete_time: at(progress.last_attempt_complete_time),
                last_attempt_failure: progress.last_attempt_failure,
                next_attempt_schedule_time: at(progress.next_attempt_time),
                ..Default::default()
            };
            let trigger = Trigger { variant: Some(Variant::ActivityClosed(ActivityClosed {})) };
            CallbackInfo { trigger: Some(trigger), info: Some(info) }
        };
        self.links.callbacks.iter().map(described).collect()
    }
}

impl ActivityDraft<'_, '_> {
    /// Attaches the callbacks of a request.
    pub(super) fn attach_callbacks(&mut self, request_id: &str, callbacks: &[Callback]) -> ServiceResult<()> {
        if self.state.is_closed() {
            return Err(ServiceError::failed_precondition("cannot attach callbacks to a closed activity"));
        }
        let (count, max) = (self.state.links.callbacks.len(), self.env.limits().callbacks_per_execution_max);
        if count + callbacks.len() > max {
            let text =
                format!("cannot attach more than {max} callbacks to an activity ({count} callbacks already attached)");
            return Err(ServiceError::failed_precondition(text));
        }
        let registered_at = self.now().as_nanos();
        let attached =
            CallbackId::each(request_id, callbacks).zip(callbacks).map(|(id, callback)| CompletionCallback {
                request_id: id.request_id,
                index: id.index,
                registered_at,
                callback: Some(callback.clone()),
                ..Default::default()
            });
        self.links().callbacks.extend(attached);
        Ok(())
    }

    /// Schedules a closed activity's callbacks that are on standby or whose backoff has elapsed.
    pub(super) fn schedule_callbacks(&mut self) {
        let now = self.now().as_nanos();
        let is_due = |callback: &CompletionCallback| {
            callback.progress.as_ref().is_none_or(|progress| (1..=now).contains(&progress.next_attempt_time))
        };
        if !self.state.links.callbacks.iter().any(is_due) {
            return;
        }
        let due = self.links().callbacks.iter_mut().filter(|callback| is_due(callback));
        let tasks: Vec<_> = due
            .map(|callback| delivery::schedule(&id_of(callback), callback.progress.get_or_insert_default()))
            .collect();
        self.tasks.extend(tasks);
    }
}
