//! What operators see of a durable actor: its description and its visibility record.

use std::sync::Arc;

use perdure_kernel::{
    CallbackUrl, ClosedRecord, Timestamp, VisibilityRecord, search_attributes::keyword, visibility::NAMESPACE_DIVISION,
};
use perdure_proto::{
    actor::{ActorInfo, DescribeActorResponse, PendingEffectInfo},
    api::{common::SearchAttributes, enums::WorkflowExecutionStatus},
    records::{ActorEffect, ActorEffectKind as Kind, ActorEffectState as State},
};

use super::{payload, state::ActorState};

/// The namespace division of durable actors in visibility.
pub const DIVISION: &str = "PerdureActor";

/// Maximum pending effects in a description.
const DESCRIBED_MAX: usize = 100;

pub(super) fn describe(run: &ActorState) -> DescribeActorResponse {
    let time = |nanos| Timestamp::from_nanos(nanos).to_proto_opt();
    let effect = |effect: &Arc<ActorEffect>| PendingEffectInfo {
        id: effect.id,
        kind: kind(effect).to_owned(),
        target: target(effect),
        state: state(effect).to_owned(),
        due_time: time(effect.due_at),
        attempt: effect.attempt,
    };
    DescribeActorResponse {
        info: Some(info(&visibility_record(run))),
        state: Some(payload(run.record.state.clone())),
        update_time: time(run.record.updated_at),
        next_wake_time: run.next_due().map(Timestamp::to_proto),
        pending_effect_count: i32::try_from(run.effects.len()).unwrap_or(i32::MAX),
        pending_effects: run.effects.values().take(DESCRIBED_MAX).map(effect).collect(),
        last_error: run.record.last_error.clone(),
    }
}

pub(super) fn kind(effect: &ActorEffect) -> &'static str {
    match effect.kind() {
        Kind::Send => "send",
        Kind::StartWorkflow => "start_workflow",
        Kind::SignalWorkflow => "signal_workflow",
        Kind::CancelWorkflow => "cancel_workflow",
        Kind::RunActivity => "run_activity",
        Kind::Post => "post",
        Kind::Unspecified => "unknown",
    }
}

pub(super) fn target(effect: &ActorEffect) -> String {
    match effect.kind() {
        Kind::Send => format!("{}/{}", effect.name, effect.target),
        Kind::RunActivity => effect.name.clone(),
        // The rest of a URL often holds a secret.
        Kind::Post => CallbackUrl::parse(&effect.target).map(|url| url.destination()).unwrap_or_default(),
        Kind::StartWorkflow | Kind::SignalWorkflow | Kind::CancelWorkflow | Kind::Unspecified => effect.target.clone(),
    }
}

fn state(effect: &ActorEffect) -> &'static str {
    match effect.state() {
        State::Delayed => "delayed",
        State::Queued => "queued",
        State::InFlight => "in_flight",
        State::AwaitingResult => "awaiting_result",
    }
}

/// The visibility record. It is written when the run begins and when it ends.
pub(super) fn visibility_record(run: &ActorState) -> VisibilityRecord {
    let (start_time, close_time) =
        (Timestamp::from_nanos(run.record.created_at), Timestamp::from_nanos(run.record.ended_at));
    let closed = run.has_ended().then(|| ClosedRecord {
        close_time,
        history_length: 0,
        history_size_bytes: 0,
        execution_duration: close_time.nanos_since(start_time),
        state_transition_count: 0,
    });
    VisibilityRecord {
        key: run.key.clone(),
        type_name: run.record.actor_type.clone(),
        status: if run.has_ended() { WorkflowExecutionStatus::Completed } else { WorkflowExecutionStatus::Running },
        start_time,
        execution_time: start_time,
        task_queue: String::new(),
        closed,
        parent: None,
        root: None,
        memo: Arc::default(),
        search_attributes: Arc::new(SearchAttributes {
            indexed_fields: [(NAMESPACE_DIVISION.to_owned(), keyword(DIVISION))].into(),
        }),
    }
}

/// Converts a visibility record to a `ListActors` entry.
pub fn info(record: &VisibilityRecord) -> ActorInfo {
    ActorInfo {
        actor_type: record.type_name.clone(),
        actor_id: record.key.business.business_id.to_string(),
        create_time: Some(record.start_time.to_proto()),
    }
}
