//! Splits long history batches at event boundaries. A batch is one value, and no value may exceed `max_allowed_packet`.

use bytes::Bytes;
use perdure_persistence::shard::HistoryBatch;
use prost::Message;

/// Maximum bytes of events per row, unless a single event is larger. Well below the minimum `max_allowed_packet`.
const ROW_BYTES_MAX: usize = 512 << 10;

/// `temporal.api.history.v1.History`, with its events left encoded.
#[derive(Message)]
struct RawHistory {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    events: Vec<Bytes>,
}

/// The rows of a batch. It stays whole if it is short, or does not hold one event for each of its ids.
pub(super) fn rows(batch: &HistoryBatch) -> Vec<HistoryBatch> {
    let ids = batch.first_event_id..=batch.last_event_id;
    let history = (batch.events.len() > ROW_BYTES_MAX).then(|| RawHistory::decode(batch.events.clone()).ok()).flatten();
    let Some(history) = history.filter(|history| ids.size_hint().1 == Some(history.events.len())) else {
        return vec![batch.clone()];
    };
    let (mut rows, mut first_event_id, mut row) = (Vec::new(), batch.first_event_id, Vec::new());
    for (id, event) in ids.zip(history.events) {
        if !row.is_empty() && row.len() + event.len() > ROW_BYTES_MAX {
            rows.push(HistoryBatch { first_event_id, last_event_id: id - 1, events: std::mem::take(&mut row).into() });
            first_event_id = id;
        }
        // Concatenated protobuf messages decode as one message with all their events.
        row.extend(RawHistory { events: vec![event] }.encode_to_vec());
    }
    rows.push(HistoryBatch { first_event_id, last_event_id: batch.last_event_id, events: row.into() });
    rows
}
