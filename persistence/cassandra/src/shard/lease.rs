//! Shard acquisition.

use std::sync::atomic::Ordering;

use perdure_kernel::{ShardId, Timestamp};
use perdure_persistence::{Operation, StoreResult, shard::ShardLease};

use super::{Shards, WriterState};
use crate::{
    lease::{take, version},
    place::{self, IMMEDIATE_ACK, TIMER_ACK, TIMER_FLOOR},
    pool::Pool,
};

pub(crate) async fn acquire(pool: &Pool, shards: &Shards, id: ShardId, owner: &str) -> StoreResult<ShardLease> {
    let operation = Operation::AcquireShard;
    let shard = shards.get_or_make(id);
    let mut writing = shard.turn(operation, pool.write_timeout()).await?;
    let owner = owner.as_bytes();
    let (range_id, head) = take(pool, operation, &place::shard(id), owner, Some(owner)).await?;
    let floor = version(&head, TIMER_FLOOR).unwrap_or(i64::MIN);
    *writing = WriterState { range_id, stored_floor: Some(floor), ..WriterState::default() };
    shard.timer_floor.store(floor, Ordering::Release);
    Ok(ShardLease {
        range_id,
        immediate_ack: version(&head, IMMEDIATE_ACK).unwrap_or(0),
        timer_ack: Timestamp::from_nanos(version(&head, TIMER_ACK).unwrap_or(0)),
    })
}
