//! Builds the store write for a run.

use std::sync::Arc;

use bytes::Bytes;
use perdure_execution::{
    items::{WorkflowItem, encode_record},
    workflow::visibility_record,
};
use perdure_persistence::shard::{
    CurrentRunWrite, ExecutionOp, ExecutionWrite, HistoryBatch, ItemKey, VisibilityWrite,
};
use perdure_proto::api::history::HistoryEvent;
use perdure_rpc::NamespaceSnapshots;
use prost::{Message, length_delimiter_len};

use super::run::Run;
use crate::shard::listed::listed;

/// Maximum events in a history batch. Readers decode whole batches.
const BATCH_EVENTS_MAX: usize = 256;

impl Run {
    /// Builds the write that stores the run's unsaved changes and its id's current-run pointer.
    pub(in crate::shard) fn write(
        &mut self,
        current: Option<CurrentRunWrite>,
        namespaces: &dyn NamespaceSnapshots,
    ) -> ExecutionWrite {
        let unsaved = std::mem::take(&mut self.unsaved);
        let mut items_put = Vec::new();
        let mut items_deleted = Vec::new();
        for item in &unsaved.items {
            let key = stored_key(item);
            match item.encode(&self.state) {
                Some(bytes) => items_put.push((key, bytes)),
                None if self.version > 0 => items_deleted.push(key),
                None => {}
            }
        }
        let batch = |events: &[Arc<HistoryEvent>]| match (events.first(), events.last()) {
            (Some(first), Some(last)) => Some(HistoryBatch {
                first_event_id: first.event_id,
                last_event_id: last.event_id,
                events: encode_events(events),
            }),
            _ => None,
        };
        let history = unsaved.events.chunks(BATCH_EVENTS_MAX).filter_map(batch).collect();
        let expected_version = (self.version > 0).then_some(self.version);
        self.version += 1;
        let op = ExecutionOp::Put {
            expected_version,
            version: self.version,
            record: encode_record(&self.state),
            items_put,
            items_deleted,
            history,
            visibility: unsaved.shown.map(|attributes_changed| VisibilityWrite {
                record: listed(visibility_record(&self.state), namespaces),
                attributes_changed,
            }),
        };
        ExecutionWrite { key: self.state.key.clone(), op, current }
    }
}

fn stored_key(item: &WorkflowItem) -> ItemKey {
    let (kind, name) = item.stored_key();
    ItemKey { kind, name }
}

/// Encodes a `temporal.api.history.v1.History` without collecting the events first. Uses a `Vec`, because varints are
/// written byte by byte, which costs twice as much with `BytesMut`.
fn encode_events(events: &[Arc<HistoryEvent>]) -> Bytes {
    const EVENTS_FIELD: u32 = 1;
    let size = |event: &Arc<HistoryEvent>| {
        let length = event.encoded_len();
        1 + length_delimiter_len(length) + length
    };
    let mut buffer = Vec::with_capacity(events.iter().map(size).sum());
    for event in events {
        prost::encoding::message::encode(EVENTS_FIELD, &**event, &mut buffer);
    }
    buffer.into()
}
