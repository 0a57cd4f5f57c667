//! The visibility record of a schedule.

use std::sync::Arc;

use bytes::Bytes;
use perdure_kernel::{
    BusinessKey, Timestamp, VisibilityRecord, search_attributes::integer, visibility::NAMESPACE_DIVISION,
};
use perdure_proto::api::{
    common::{Memo, Payload, SearchAttributes},
    enums::WorkflowExecutionStatus,
    schedule::{ScheduleListInfo, ScheduleSpec},
};
use prost::Message;

use super::{
    requests::{datetime, typed},
    spec::Spec,
    state::{ScheduleState, at},
};
use crate::workflow::calls::terminate::json;

/// The namespace division of schedules: Temporal's id for their archetype.
const DIVISION: &str = "403648407";

/// The memo field that holds the `ScheduleListInfo`, next to the user's memo fields.
pub const LIST_INFO: &str = "ScheduleInfo";

/// The search attribute that says whether it is paused.
pub const PAUSED: &str = "TemporalSchedulePaused";

/// Maximum recent actions and future times in a list entry.
const LISTED_MAX: usize = 5;

/// Maximum elements of each spec field in a list entry.
const SPEC_PARTS_MAX: usize = 10;

/// Builds the visibility record, leaving workflow-only columns empty.
pub(super) fn visibility_record(run: &ScheduleState) -> VisibilityRecord {
    let next = run.future_times(at(run.record.done_until), LISTED_MAX);
    let mut fields = run.search_attributes.indexed_fields.clone();
    let paused = if run.switches().paused { "true" } else { "false" };
    let mut own = vec![
        (NAMESPACE_DIVISION, typed(json(DIVISION), "Keyword")),
        (PAUSED, typed(Payload { data: Bytes::from_static(paused.as_bytes()), ..json("") }, "Bool")),
        ("TemporalInt01", count(usize::from(run.running().is_some()))),
        ("TemporalInt02", count(run.waiting().count())),
    ];
    own.extend(next.first().filter(|_| run.acts()).map(|next| ("TemporalDatetime01", datetime(*next))));
    own.extend(run.removal().map(|removal| ("TemporalDatetime02", datetime(removal))));
    fields.extend(own.into_iter().map(|(name, value)| (name.to_owned(), value)));
    let mut memo = run.memo.fields.clone();
    memo.insert(LIST_INFO.to_owned(), list_info(run, &next));
    let created = at(run.record.created_at);
    VisibilityRecord {
        key: run.key.clone(),
        type_name: String::new(),
        status: WorkflowExecutionStatus::Running,
        start_time: created,
        execution_time: created,
        task_queue: String::new(),
        closed: None,
        parent: None,
        root: Some((String::new(), String::new())),
        memo: Arc::new(Memo { fields: memo }),
        search_attributes: Arc::new(SearchAttributes { indexed_fields: fields }),
    }
}

/// Refreshes a list entry's future times, which go stale while the schedule is paused.
pub fn renew(info: &mut ScheduleListInfo, key: &BusinessKey, now: Timestamp) {
    let times = &mut info.future_action_times;
    if times.first().is_none_or(|first| Timestamp::from_proto(first) > now) {
        return;
    }
    let seed = format!("{}-{}", key.namespace_id, key.business_id);
    let Ok(spec) = Spec::new(&info.spec.clone().unwrap_or_default(), seed) else { return };
    let mut last = now;
    for time in times {
        let Ok(Some(due)) = spec.next_after(last) else { return };
        last = due.at;
        *time = last.to_proto();
    }
}

fn count(number: usize) -> Payload {
    integer(i64::try_from(number).unwrap_or(i64::MAX))
}

fn list_info(run: &ScheduleState, next: &[Timestamp]) -> Payload {
    let switches = run.switches();
    let recent = run.recent.actions.iter().rev().take(LISTED_MAX).rev();
    let info = ScheduleListInfo {
        spec: Some(short(run.definition.spec.clone().unwrap_or_default())),
        workflow_type: run.action().and_then(|workflow| workflow.workflow_type.clone()),
        notes: switches.notes.clone(),
        paused: switches.paused,
        recent_actions: recent.cloned().collect(),
        future_action_times: next.iter().map(|time| time.to_proto()).collect(),
        ..Default::default()
    };
    let metadata = [("encoding".to_owned(), Bytes::from_static(b"binary/plain"))].into();
    Payload { metadata, data: info.encode_to_vec().into(), ..Default::default() }
}

fn short(mut spec: ScheduleSpec) -> ScheduleSpec {
    spec.structured_calendar.truncate(SPEC_PARTS_MAX);
    spec.exclude_structured_calendar.truncate(SPEC_PARTS_MAX);
    spec.interval.truncate(SPEC_PARTS_MAX);
    spec.timezone_data.clear();
    spec
}
