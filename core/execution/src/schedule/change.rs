//! Creating, updating and patching a schedule.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use perdure_kernel::{
    BusinessKey, ErrorKind, ExecutionKey, ServiceError, ServiceResult, Timestamp,
    search_attributes::add_types,
    time::{span, span_to_proto},
};
use perdure_proto::{
    api::{
        common::SearchAttributes,
        enums::ScheduleOverlapPolicy,
        schedule::{Schedule, SchedulePatch, SchedulePolicies, schedule_action::Action},
        workflowservice::{CreateScheduleRequest, CreateScheduleResponse, PatchScheduleRequest, UpdateScheduleRequest},
    },
    records,
};

use super::{
    Reply, ScheduleVerdict,
    state::{Item, ScheduleState},
    step::{NewStart, ScheduleDraft},
};
use crate::{
    Env,
    archetype::{NewRun, Verdict},
    request_id::is_repeated,
    workflow::fields::is_null,
};

/// The default catch-up window.
const CATCHUP_DEFAULT: Duration = Duration::from_secs(365 * 24 * 3600);

/// The minimum catch-up window.
const CATCHUP_MIN: Duration = Duration::from_secs(10);

/// Creates a schedule. A retry of the request that created it gets the same response.
pub(super) fn create(
    key: &BusinessKey,
    run: Option<&ScheduleState>,
    request: &CreateScheduleRequest,
    env: &mut Env<'_>,
) -> ServiceResult<ScheduleVerdict> {
    if let Some(run) = run {
        if run.record.create_request_id == request.request_id {
            return Ok(Verdict::Reply(created(FIRST_CHANGE)));
        }
        let kind = ErrorKind::WorkflowExecutionAlreadyStarted {
            start_request_id: run.record.create_request_id.clone(),
            run_id: run.key.run_id.to_string(),
            first_execution_run_id: run.key.run_id.to_string(),
        };
        return Err(ServiceError::new(kind, format!("schedule {:?} is already registered", &*key.business_id)));
    }
    let run_id = env.run_id();
    let mut state = ScheduleState::empty(ExecutionKey { business: key.clone(), run_id: run_id.as_str().into() });
    let now = env.now.as_nanos();
    state.record = records::Schedule {
        created_at: now,
        create_request_id: request.request_id.clone(),
        changes: FIRST_CHANGE,
        done_until: now,
        ..Default::default()
    };
    state.memo = Arc::new(request.memo.clone().unwrap_or_default());
    state.search_attributes = Arc::new(own_attributes(request.search_attributes.as_ref(), env));
    let mut step = ScheduleDraft::first(state, env);
    step.define(request.schedule.clone().unwrap_or_default());
    if let Some(patch) = &request.initial_patch {
        step.patch(patch);
    }
    Ok(Verdict::Begin(NewRun { run_id, transition: step.transition() }, created(FIRST_CHANGE)))
}

/// The change count of a new schedule.
const FIRST_CHANGE: i64 = 1;

fn created(changes: i64) -> Reply {
    Reply::Created(CreateScheduleResponse { conflict_token: token(changes) })
}

/// The conflict token for a change count.
pub(super) fn token(changes: i64) -> Bytes {
    Bytes::copy_from_slice(&changes.to_be_bytes())
}

/// Replaces all client-settable fields.
pub(super) fn update(
    run: &ScheduleState,
    request: &UpdateScheduleRequest,
    env: &mut Env<'_>,
) -> ServiceResult<ScheduleVerdict> {
    if is_repeated(&request.request_id, &run.record.update_request_id) {
        return Ok(Verdict::Reply(Reply::Done));
    }
    if !request.conflict_token.is_empty() && request.conflict_token != token(run.record.changes) {
        return Err(ServiceError::failed_precondition("mismatched conflict token"));
    }
    let mut step = ScheduleDraft::new(run, env);
    // Actions that were due before the update are taken under the old definition.
    let is_up_to_date = step.take_due();
    step.define(request.schedule.clone().unwrap_or_default());
    if is_up_to_date {
        step.skip_until_now();
    }
    if let Some(memo) = &request.memo {
        step.state.memo = Arc::new(memo.clone());
        step.touch(Item::Memo);
    }
    if request.search_attributes.is_some() {
        step.state.search_attributes = Arc::new(own_attributes(request.search_attributes.as_ref(), step.env));
        step.touch(Item::SearchAttributes);
    }
    step.state.record.update_request_id.clone_from(&request.request_id);
    step.changed();
    Ok(step.finish(Reply::Done))
}

/// Pauses, unpauses, triggers or backfills, in any combination.
pub(super) fn patch(
    run: &ScheduleState,
    request: &PatchScheduleRequest,
    env: &mut Env<'_>,
) -> ServiceResult<ScheduleVerdict> {
    if is_repeated(&request.request_id, &run.record.patch_request_id) {
        return Ok(Verdict::Reply(Reply::Done));
    }
    let mut step = ScheduleDraft::new(run, env);
    step.take_due();
    if let Some(patch) = &request.patch {
        step.patch(patch);
    }
    step.state.record.patch_request_id.clone_from(&request.request_id);
    step.changed();
    Ok(step.finish(Reply::Done))
}

/// Normalizes search attributes for storage: adds types and drops null values.
fn own_attributes(given: Option<&SearchAttributes>, env: &Env<'_>) -> SearchAttributes {
    let mut attributes = given.cloned().unwrap_or_default();
    attributes.indexed_fields.retain(|_, payload| !is_null(payload));
    add_types(&mut attributes, env.namespace);
    attributes
}

impl ScheduleDraft<'_, '_> {
    fn changed(&mut self) {
        self.state.record.changes += 1;
        self.state.record.updated_at = self.now().as_nanos();
    }

    fn define(&mut self, mut schedule: Schedule) {
        self.state.record.state = schedule.state.take();
        fill_policies(schedule.policies.get_or_insert_default());
        let action = schedule.action.as_mut().and_then(|action| action.action.as_mut());
        if let Some(Action::StartWorkflow(workflow)) = action
            && let Some(attributes) = &mut workflow.search_attributes
        {
            add_types(attributes, self.env.namespace);
        }
        self.state.define(schedule);
        self.touch(Item::Definition);
    }

    /// Pauses the schedule, so that its spec starts no actions.
    pub(super) fn pause(&mut self, notes: String) {
        let switches = self.switches();
        switches.paused = true;
        switches.notes = notes;
    }

    fn patch(&mut self, patch: &SchedulePatch) {
        if let Some(trigger) = &patch.trigger_immediately {
            let now = self.now();
            let nominal = trigger.scheduled_time.as_ref().map_or(now, Timestamp::from_proto);
            let overlap_policy = trigger.overlap_policy();
            self.add(NewStart { nominal, due_at: nominal, manual: true, overlap_policy });
        }
        for backfill in &patch.backfill_request {
            let edge = |time: Option<&perdure_proto::Timestamp>| time.map(Timestamp::from_proto).unwrap_or_default();
            let id = self.next_id();
            let rest = records::ScheduleBackfill {
                id,
                // The range includes its start.
                done_until: (edge(backfill.start_time.as_ref()) - Duration::from_nanos(1)).as_nanos(),
                end_time: edge(backfill.end_time.as_ref()).as_nanos(),
                overlap_policy: backfill.overlap_policy,
            };
            self.set_backfill(id, Some(rest));
        }
        if !patch.pause.is_empty() {
            self.pause(patch.pause.clone());
        }
        if !patch.unpause.is_empty() {
            let switches = self.switches();
            switches.paused = false;
            switches.notes.clone_from(&patch.unpause);
        }
    }
}

fn fill_policies(policies: &mut SchedulePolicies) {
    if policies.overlap_policy() == ScheduleOverlapPolicy::Unspecified {
        policies.set_overlap_policy(ScheduleOverlapPolicy::Skip);
    }
    let window = span(policies.catchup_window.as_ref());
    let window = if window.is_zero() { CATCHUP_DEFAULT } else { window.max(CATCHUP_MIN) };
    policies.catchup_window = Some(span_to_proto(window));
}
