//! A request to pause activities.

use perdure_kernel::{ServiceError, ServiceResult};
use perdure_proto::{
    api::workflowservice::{PauseActivityRequest, pause_activity_request::Activity},
    records,
};

use super::{
    activity_target::{ActivityTarget, not_named},
    require_open,
};
use crate::{
    Env,
    request_id::is_repeated,
    workflow::{Decision, WorkflowState, change::Durability, draft::Draft},
};

/// Pauses all matching activities or none. A retry of an activity's last pause request is a no-op.
pub fn decide(state: &WorkflowState, request: PauseActivityRequest, env: &mut Env<'_>) -> ServiceResult<Decision<()>> {
    require_open(state)?;
    let target = match &request.activity {
        Some(Activity::Id(id)) => ActivityTarget::Id(id),
        Some(Activity::Type(name)) => ActivityTarget::Type(name),
        None => return Err(not_named()),
    };
    let mut fresh = Vec::new();
    for id in target.find(state)? {
        let Some(attempt) = state.attempt(id) else { continue };
        let last = attempt.pause.as_ref().map_or(&attempt.ended_pause_request_id, |pause| &pause.request_id);
        if is_repeated(&request.request_id, last) {
            continue;
        }
        if attempt.pause.is_some() {
            return Err(ServiceError::failed_precondition("activity is already paused"));
        }
        fresh.push(id);
    }
    if fresh.is_empty() {
        return Ok(Decision::nothing(()));
    }
    let pause = records::ActivityPause {
        time: state.in_own_time(env.now).as_nanos(),
        request_id: request.request_id,
        identity: request.identity,
        reason: request.reason,
        rule_id: String::new(),
    };
    let mut draft = Draft::new(state, env);
    for id in fresh {
        draft.pause_activity(id, pause.clone());
    }
    Ok(Decision::change(draft.finish(Durability::BeforeReply), ()))
}
