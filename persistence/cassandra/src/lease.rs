//! Lease acquisition for any partition.

use perdure_persistence::{Operation, StoreError, StoreErrorKind, StoreResult};

use crate::{
    place::{HEAD_END, LEASE},
    pool::Pool,
    rows::{Cells, PartitionWrite, ReadConsistency, Row, RowCondition},
};

/// Maximum attempts under contention.
const TRIES: usize = 100;

/// Increments a partition's range id, and returns it with the partition's head rows. Those are read afterwards, so
/// their lease row may already be another owner's. `new` is the value of a newly created lease row. `always` replaces
/// the value of an existing one.
pub(crate) async fn take(
    pool: &Pool,
    operation: Operation,
    place: &[u8],
    new: &[u8],
    always: Option<&[u8]>,
) -> StoreResult<(i64, Vec<Row>)> {
    for _ in 0..TRIES {
        // The condition of the transaction decides, not this read.
        let held = pool.row(operation, place, LEASE, ReadConsistency::Notes).await?.map(|row| row.version);
        let range_id = held.unwrap_or(0) + 1;
        let mut cells = Cells::version(range_id);
        let value = if held.is_none() { Some(new) } else { always };
        if let Some(value) = value {
            cells = cells.value(value);
        }
        let change = PartitionWrite::PutIf(LEASE.to_vec(), RowCondition::Version(held), cells);
        if pool.change(operation, place, vec![change]).await? {
            return Ok((
                range_id,
                pool.read(operation, place, (LEASE, HEAD_END), usize::MAX, ReadConsistency::Answered).await?,
            ));
        }
    }
    let reason_text = "other nodes keep acquiring the lease";
    Err(StoreError::new(StoreErrorKind::Unavailable, operation.name(), reason_text))
}

/// The version of a row of the head.
pub(crate) fn version(head: &[Row], key: &[u8]) -> Option<i64> {
    head.iter().find(|row| row.key == key).map(|row| row.version)
}

/// The partition's current range id, or 0 if it was never acquired.
pub(crate) async fn held(pool: &Pool, operation: Operation, place: &[u8]) -> StoreResult<i64> {
    Ok(pool.row(operation, place, LEASE, ReadConsistency::Decided).await?.map_or(0, |row| row.version))
}

/// The condition that a lease is still held.
pub(crate) fn is_held(range_id: i64) -> PartitionWrite<'static> {
    PartitionWrite::PutIf(LEASE.to_vec(), RowCondition::Version(Some(range_id)), Cells::version(range_id))
}
