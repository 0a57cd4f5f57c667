//! The state of a batch and its storage encoding.

use std::sync::Arc;

use bytes::Bytes;
use perdure_kernel::{ExecutionKey, Limits, Timestamp};
use perdure_proto::{
    api::{
        enums::WorkflowExecutionStatus,
        workflowservice::{StartBatchOperationRequest, start_batch_operation_request::Operation},
    },
    records,
};
use prost::Message;

use super::OperationKind;
use crate::{archetype::ItemName, items::Damaged};

/// A batch. Cheap to clone: large fields are shared.
#[derive(Clone, Debug, PartialEq)]
pub struct BatchState {
    /// The batch's key.
    pub key: ExecutionKey,
    /// Its progress.
    pub record: records::Batch,
    /// The request that started it.
    pub request: Arc<StartBatchOperationRequest>,
    /// The current page of targets.
    pub page: Arc<records::BatchPage>,
}

/// Kinds of stored items. Never reuse a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Item {
    Request = 1,
    Page = 2,
}

impl Item {
    /// The item's name in the store.
    pub(super) fn name(self) -> ItemName {
        (self as u16, String::new())
    }
}

impl BatchState {
    /// The job id.
    pub fn job_id(&self) -> &str {
        &self.key.business.business_id
    }

    /// Whether the batch is running.
    pub fn is_open(&self) -> bool {
        self.record.status() == WorkflowExecutionStatus::Running
    }

    /// The kind of operation; `None` only if the record is corrupt.
    pub fn kind(&self) -> Option<OperationKind> {
        self.request.operation.as_ref().map(OperationKind::of)
    }

    /// Targets per second. The request may set any rate.
    pub fn rate(&self, limits: &Limits) -> f64 {
        let asked = f64::from(self.request.max_operations_per_second);
        if asked.is_finite() && asked > 0.0 { asked } else { limits.batch_rate as f64 }
    }

    /// The requester's identity.
    pub(super) fn identity(&self) -> &str {
        match &self.request.operation {
            Some(Operation::TerminationOperation(operation)) => &operation.identity,
            Some(Operation::CancellationOperation(operation)) => &operation.identity,
            Some(Operation::SignalOperation(operation)) => &operation.identity,
            Some(Operation::DeletionOperation(operation)) => &operation.identity,
            Some(Operation::ResetOperation(operation)) => &operation.identity,
            Some(Operation::UpdateWorkflowOptionsOperation(operation)) => &operation.identity,
            Some(Operation::UnpauseActivitiesOperation(operation)) => &operation.identity,
            Some(Operation::ResetActivitiesOperation(operation)) => &operation.identity,
            Some(Operation::UpdateActivityOptionsOperation(operation)) => &operation.identity,
            Some(Operation::TerminateActivitiesOperation(operation)) => &operation.identity,
            Some(Operation::CancelActivitiesOperation(operation)) => &operation.identity,
            Some(Operation::DeleteActivitiesOperation(_)) | None => "",
        }
    }

    /// The unprocessed targets of the current page.
    pub fn remaining_in_page(&self) -> &[records::BatchTarget] {
        let done = usize::try_from(self.record.done_of_page).unwrap_or(usize::MAX);
        self.page.targets.get(done..).unwrap_or_default()
    }

    /// When to wake the batch, to resume or to delete it.
    pub(super) fn wake_at(&self) -> Option<Timestamp> {
        let at = if self.is_open() { self.record.resume_at } else { self.record.remove_at };
        (at != 0).then(|| Timestamp::from_nanos(at))
    }

    /// Approximate size in bytes.
    pub(super) fn size(&self) -> usize {
        self.record.encoded_len() + self.request.encoded_len() + self.page.encoded_len()
    }
}

/// The current encoding of a stored item; `None` if it is empty.
pub(super) fn encode_item(state: &BatchState, (kind, _): &ItemName) -> Option<Bytes> {
    let bytes = if *kind == Item::Request as u16 { state.request.encode_to_vec() } else { state.page.encode_to_vec() };
    (!bytes.is_empty()).then(|| bytes.into())
}

/// Decodes a batch from its stored record and items.
pub(super) fn decode(key: ExecutionKey, record: Bytes, items: Vec<(ItemName, Bytes)>) -> Result<BatchState, Damaged> {
    let record = records::Batch::decode(record)?;
    let mut state = BatchState { key, record, request: Arc::default(), page: Arc::default() };
    for ((kind, _), bytes) in items {
        if kind == Item::Request as u16 {
            state.request = Arc::new(StartBatchOperationRequest::decode(bytes)?);
        } else if kind == Item::Page as u16 {
            state.page = Arc::new(records::BatchPage::decode(bytes)?);
        } else {
            return Err(Damaged::UnknownItem(kind));
        }
    }
    Ok(state)
}
