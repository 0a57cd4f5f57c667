//! RPCs that read histories.

use std::{sync::Arc, time::Duration};

use perdure_archive::Subject;
use perdure_kernel::{ErrorKind, Limits, ServiceResult};
use perdure_proto::{
    api::{enums::HistoryEventFilterType, workflowservice as ws},
    tokens,
};
use perdure_rpc::{Address, history::WithToken};
use prost::Message;

use super::{archives, executions::address_of, old_clients};
use crate::{
    call::{Call, Shared},
    validate::invalid,
};

/// History ends a long poll this long before the deadline, so with this much time left it returns immediately.
const NO_TIME_TO_WAIT: Duration = Duration::from_secs(1);

pub(super) async fn get_workflow_execution_history(
    shared: &Shared,
    call: Call<()>,
    mut request: ws::GetWorkflowExecutionHistoryRequest,
) -> ServiceResult<ws::GetWorkflowExecutionHistoryResponse> {
    let mut to = address_of(&call, request.execution.as_ref())?;
    request.maximum_page_size = page_size(request.maximum_page_size, call.limits());
    if request.history_event_filter_type == i32::from(HistoryEventFilterType::Unspecified) {
        request.history_event_filter_type = HistoryEventFilterType::AllEvent.into();
    }
    let (filter, follows_runs) = (request.history_event_filter_type(), call.follows_runs);
    // A read of the close event always waits, but without `wait_new_event` only once.
    let waits_unasked = filter == HistoryEventFilterType::CloseEvent && !request.wait_new_event;
    request.wait_new_event |= waits_unasked;
    let token = page_token(&request.next_page_token, &mut to)?;
    let (asked, namespace, size) = (to.clone(), Arc::clone(&call.caller.namespace), request.maximum_page_size);
    let (skips_archives, place) = (request.skip_archival || to.run_id.is_empty(), token.clone());
    let mut answer = match read(shared, call, to, WithToken { token, request }).await {
        Err(error)
            if error.kind == ErrorKind::NotFound && !skips_archives && shared.archives.reads(Subject::Histories) =>
        {
            archives::history(shared, &namespace, &asked, place, size).await?
        }
        answer => answer?,
    };
    if waits_unasked && !answer.archived {
        answer.next_page_token.clear();
    }
    Ok(old_clients::as_continued_as_new(filter, follows_runs, answer))
}

async fn read(
    shared: &Shared,
    call: Call<()>,
    to: Address,
    request: WithToken<Option<tokens::HistoryPage>, ws::GetWorkflowExecutionHistoryRequest>,
) -> ServiceResult<ws::GetWorkflowExecutionHistoryResponse> {
    if !request.request.wait_new_event {
        return shared.history.ask(to, call.caller, request, call.permit).await;
    }
    let (mut caller, again, same) = (call.caller.clone(), request.clone(), to.clone());
    tokio::select! {
        biased;
        answer = shared.history.ask(to, call.caller, request, call.permit) => answer,
        () = shared.leaving.begun() => {
            // Return the available events, with a token to continue on another node.
            caller.deadline = Some(shared.clock.now() + NO_TIME_TO_WAIT);
            shared.history.ask(same, caller, again, None).await
        }
    }
}

pub(super) async fn get_workflow_execution_history_reverse(
    shared: &Shared,
    call: Call<()>,
    mut request: ws::GetWorkflowExecutionHistoryReverseRequest,
) -> ServiceResult<ws::GetWorkflowExecutionHistoryReverseResponse> {
    let mut to = address_of(&call, request.execution.as_ref())?;
    request.maximum_page_size = page_size(request.maximum_page_size, call.limits());
    let token = page_token(&request.next_page_token, &mut to)?;
    shared.history.ask(to, call.caller, WithToken { token, request }, call.permit).await
}

/// An unset or excessive page size becomes the maximum.
fn page_size(asked: i32, limits: &Limits) -> i32 {
    let max = i32::try_from(limits.history_page_size_max).unwrap_or(i32::MAX);
    if asked <= 0 { max } else { asked.min(max) }
}

/// A token pins the run that its first page showed.
fn page_token(token: &[u8], to: &mut Address) -> ServiceResult<Option<tokens::HistoryPage>> {
    if token.is_empty() {
        return Ok(None);
    }
    let token = tokens::HistoryPage::decode(token)
        .ok()
        .filter(|token| !token.run_id.is_empty())
        .ok_or_else(|| invalid("Invalid NextPageToken."))?;
    if !to.run_id.is_empty() && *to.run_id != *token.run_id {
        return Err(invalid("RunId in the request does not match the NextPageToken."));
    }
    to.run_id = token.run_id.as_str().into();
    Ok(Some(token))
}
