//! Reads archived workflows.

use bytes::Bytes;
use perdure_archive::{ArchivedRun, HistoryPlace, RecordQuery, Subject, info};
use perdure_kernel::{Namespace, ServiceResult, search_attributes::built_in_type};
use perdure_proto::{
    api::{history::History, workflowservice as ws},
    tokens,
};
use perdure_rpc::Address;
use prost::Message;

use crate::{
    call::{Call, Shared},
    validate::invalid,
};

/// Reads a page of a deleted run's history from the archive.
pub(super) async fn history(
    shared: &Shared,
    namespace: &Namespace,
    of: &Address,
    token: Option<tokens::HistoryPage>,
    size: i32,
) -> ServiceResult<ws::GetWorkflowExecutionHistoryResponse> {
    let uri = &namespace.history_archive.uri;
    if uri.is_empty() {
        return Err(invalid("Requested workflow history not found, may have passed retention period."));
    }
    let run = ArchivedRun {
        namespace_id: namespace.id.to_string(),
        workflow_id: of.key.business_id.to_string(),
        run_id: of.run_id.to_string(),
    };
    // A read that began before the run was deleted continues at the same event.
    let from = token.map_or_else(HistoryPlace::default, |token| HistoryPlace {
        part: token.archived_part,
        batch: usize::try_from(token.archived_batch).unwrap_or(usize::MAX),
        event_id: token.next_event_id,
    });
    let page = shared.archives.history(uri, &namespace.name, &run, from, usize::try_from(size).unwrap_or(1)).await?;
    let next = page.next.map(|next| tokens::HistoryPage {
        run_id: run.run_id,
        next_event_id: next.event_id,
        archived_part: next.part,
        archived_batch: u32::try_from(next.batch).unwrap_or(u32::MAX),
        ..tokens::HistoryPage::default()
    });
    Ok(ws::GetWorkflowExecutionHistoryResponse {
        history: Some(History { events: page.events }),
        next_page_token: next.map(|next| next.encode_to_vec().into()).unwrap_or_default(),
        archived: true,
        ..Default::default()
    })
}

pub(super) async fn list_archived_workflow_executions(
    shared: &Shared,
    call: Call<()>,
    request: ws::ListArchivedWorkflowExecutionsRequest,
) -> ServiceResult<ws::ListArchivedWorkflowExecutionsResponse> {
    let (archives, namespace) = (&shared.archives, &*call.caller.namespace);
    let max = archives.records_max();
    let size = usize::try_from(request.page_size).ok().filter(|size| *size > 0).unwrap_or(max);
    if size > max {
        return Err(invalid(format!("PageSize is larger than allowed {max}.")));
    }
    if !archives.writes(Subject::Records) {
        return Err(invalid("Cluster is not configured for visibility archival."));
    }
    if !archives.reads(Subject::Records) {
        return Err(invalid("Cluster is not configured for reading archived visibility records."));
    }
    if !namespace.visibility_archive.enabled {
        return Err(invalid("Namespace is not configured for visibility archival."));
    }
    let after = std::str::from_utf8(&request.next_page_token).map_err(|_| invalid("Invalid NextPageToken."))?;
    let query = RecordQuery {
        namespace: &namespace.name,
        namespace_id: namespace.id.as_str(),
        query: &request.query,
        size,
        after: Some(after).filter(|after| !after.is_empty()),
    };
    let page = archives.records(&namespace.visibility_archive.uri, &query).await?;
    let value_type = |name: &str| namespace.search_attributes.get(name).copied().or_else(|| built_in_type(name));
    Ok(ws::ListArchivedWorkflowExecutionsResponse {
        executions: page.records.into_iter().map(|record| info(record, value_type)).collect(),
        next_page_token: page.next.map(Bytes::from).unwrap_or_default(),
    })
}
