//! RPCs on schedules.

use perdure_execution::schedule::{Input, LIST_INFO, PAUSED, Reply, renew};
use perdure_kernel::{
    BusinessKey, ErrorKind, ServiceError, ServiceResult, VisibilityRecord, search_attributes::predefined_type,
    visibility::NAMESPACE_DIVISION,
};
use perdure_proto::api::{
    common::Memo,
    schedule::{ScheduleListEntry, ScheduleListInfo},
    workflowservice as ws,
};
use perdure_rpc::Address;
use perdure_visibility::{ArchetypeNames, Field, Filter, GroupBy, Query};
use prost::Message;

use super::starts::rules;
use crate::{
    call::{Call, Shared},
    validate::{invalid, schedules as check},
    visibility::{count, page, public_attributes, query, require_filters},
};

pub(super) async fn create_schedule(
    shared: &Shared,
    call: Call<()>,
    mut request: ws::CreateScheduleRequest,
) -> ServiceResult<ws::CreateScheduleResponse> {
    require_enabled(&call)?;
    check::create(&mut request, &rules(&call, &|| shared.ids.uuid()))?;
    let id = request.schedule_id.clone();
    match ask(shared, call, &id, Input::Create(Box::new(request))).await? {
        Reply::Created(answer) => Ok(answer),
        Reply::Described(_) | Reply::Times(_) | Reply::Done => Err(unexpected_reply()),
    }
}

pub(super) async fn describe_schedule(
    shared: &Shared,
    call: Call<()>,
    request: ws::DescribeScheduleRequest,
) -> ServiceResult<ws::DescribeScheduleResponse> {
    require_enabled(&call)?;
    match ask(shared, call, &request.schedule_id, Input::Describe).await? {
        Reply::Described(answer) => Ok(*answer),
        Reply::Created(_) | Reply::Times(_) | Reply::Done => Err(unexpected_reply()),
    }
}

pub(super) async fn update_schedule(
    shared: &Shared,
    call: Call<()>,
    mut request: ws::UpdateScheduleRequest,
) -> ServiceResult<ws::UpdateScheduleResponse> {
    require_enabled(&call)?;
    fill_request_id(&mut request.request_id, shared);
    check::update(&mut request, &rules(&call, &|| shared.ids.uuid()))?;
    let id = request.schedule_id.clone();
    ask(shared, call, &id, Input::Update(Box::new(request))).await?;
    Ok(ws::UpdateScheduleResponse {})
}

pub(super) async fn patch_schedule(
    shared: &Shared,
    call: Call<()>,
    mut request: ws::PatchScheduleRequest,
) -> ServiceResult<ws::PatchScheduleResponse> {
    require_enabled(&call)?;
    fill_request_id(&mut request.request_id, shared);
    check::patch(&mut request, &rules(&call, &|| shared.ids.uuid()))?;
    let id = request.schedule_id.clone();
    ask(shared, call, &id, Input::Patch(request)).await?;
    Ok(ws::PatchScheduleResponse {})
}

pub(super) async fn list_schedule_matching_times(
    shared: &Shared,
    call: Call<()>,
    request: ws::ListScheduleMatchingTimesRequest,
) -> ServiceResult<ws::ListScheduleMatchingTimesResponse> {
    require_enabled(&call)?;
    if request.start_time.is_none() || request.end_time.is_none() {
        return Err(invalid("missing or invalid query"));
    }
    let id = request.schedule_id.clone();
    match ask(shared, call, &id, Input::MatchingTimes(request)).await? {
        Reply::Times(answer) => Ok(answer),
        Reply::Created(_) | Reply::Described(_) | Reply::Done => Err(unexpected_reply()),
    }
}

pub(super) async fn delete_schedule(
    shared: &Shared,
    call: Call<()>,
    request: ws::DeleteScheduleRequest,
) -> ServiceResult<ws::DeleteScheduleResponse> {
    require_enabled(&call)?;
    ask(shared, call, &request.schedule_id, Input::Delete).await?;
    Ok(ws::DeleteScheduleResponse {})
}

pub(super) async fn list_schedules(
    shared: &Shared,
    call: Call<()>,
    request: ws::ListSchedulesRequest,
) -> ServiceResult<ws::ListSchedulesResponse> {
    require_enabled(&call)?;
    require_filters(shared, &call)?;
    let query = schedule_query(&call, &request.query)?;
    let size = request.maximum_page_size;
    let (records, next_page_token) = page(shared, &call, &query, size, &request.next_page_token).await?;
    let schedules = records.iter().map(|record| entry(&call, record)).collect();
    Ok(ws::ListSchedulesResponse { schedules, next_page_token })
}

pub(super) async fn count_schedules(
    shared: &Shared,
    call: Call<()>,
    request: ws::CountSchedulesRequest,
) -> ServiceResult<ws::CountSchedulesResponse> {
    require_enabled(&call)?;
    require_filters(shared, &call)?;
    let query = schedule_query(&call, &request.query)?;
    let (count, _) = count(shared, &call, &query).await?;
    Ok(ws::CountSchedulesResponse { count, groups: Vec::new() })
}

/// Sends a request to the schedule and waits for the reply.
async fn ask(shared: &Shared, call: Call<()>, schedule_id: &str, input: Input) -> ServiceResult<Reply> {
    if schedule_id.is_empty() {
        return Err(invalid("Can't load workflow execution.  WorkflowId not set."));
    }
    let to = Address::current(BusinessKey::schedule(call.namespace_id(), schedule_id));
    shared.history.act(to, call.caller, input, call.permit).await
}

fn require_enabled(call: &Call<()>) -> ServiceResult<()> {
    if call.limits().schedules {
        return Ok(());
    }
    Err(ServiceError::new(ErrorKind::PermissionDenied, "Schedules are disabled on this namespace."))
}

/// Generates a missing request id, so that internal retries are deduplicated.
fn fill_request_id(request_id: &mut String, shared: &Shared) {
    if request_id.is_empty() {
        *request_id = shared.ids.uuid();
    }
}

/// Parses a query over schedule attributes. `GROUP BY` is not supported.
fn schedule_query(call: &Call<()>, text: &str) -> ServiceResult<Query> {
    let names = &ArchetypeNames::SCHEDULE;
    let query = query(call, Some(names), text)?;
    let is_unsupported = match &query.group_by {
        Some(GroupBy::ExecutionStatus) => Some("ExecutionStatus"),
        Some(GroupBy::Keyword(name)) => Some(name.as_str()),
        None => {
            // A query without a namespace division defaults to that of schedules.
            let is_ours = query.division() == Some(Some(names.division));
            let fields = query.filter.as_ref().map(Filter::fields).unwrap_or_default();
            let is_known = |field: &Field| match field {
                Field::WorkflowId => true,
                Field::Attribute(attribute) if attribute.name == NAMESPACE_DIVISION => is_ours,
                Field::Attribute(attribute) => attribute.name == PAUSED || predefined_type(&attribute.name).is_none(),
                Field::RunId
                | Field::WorkflowType
                | Field::TaskQueue
                | Field::ParentWorkflowId
                | Field::ParentRunId
                | Field::RootWorkflowId
                | Field::RootRunId
                | Field::ExecutionStatus
                | Field::StartTime
                | Field::ExecutionTime
                | Field::CloseTime
                | Field::ExecutionDuration
                | Field::HistoryLength
                | Field::HistorySizeBytes
                | Field::StateTransitionCount => false,
            };
            fields.into_iter().find(|field| !is_known(field)).map(Field::name)
        }
    };
    match is_unsupported {
        Some(name) => Err(invalid(format!("invalid query filter for schedules: cannot filter on {name:?}"))),
        None => Ok(query),
    }
}

/// Builds a list entry from a schedule's visibility record: user-set fields and upcoming actions.
fn entry(call: &Call<()>, record: &VisibilityRecord) -> ScheduleListEntry {
    let mut memo = Memo::clone(&record.memo);
    let info = memo.fields.remove(LIST_INFO);
    let mut info = info.and_then(|info| ScheduleListInfo::decode(info.data).ok()).unwrap_or_default();
    renew(&mut info, &record.key.business, call.now);
    let mut attributes = public_attributes(call, record);
    attributes.indexed_fields.retain(|name, _| predefined_type(name).is_none());
    ScheduleListEntry {
        schedule_id: record.key.business.business_id.to_string(),
        memo: Some(memo).filter(|memo| !memo.fields.is_empty()),
        search_attributes: Some(attributes).filter(|attributes| !attributes.indexed_fields.is_empty()),
        info: Some(info),
    }
}

fn unexpected_reply() -> ServiceError {
    ServiceError::internal("a schedule returned an unexpected reply")
}
