//! The shard's lease: the fence of its writes and the source of its task ids.

use perdure_persistence::shard::ShardLease;

/// Task ids that one range id gives: so many low bits of an id count within it. Enough for years of work, with
/// eight million range ids beside them.
const IDS_PER_RANGE_BITS: u32 = 40;

/// A held lease.
pub(super) struct Lease {
    pub(super) range_id: i64,
    next_id: i64,
}

impl Lease {
    pub(super) fn new(lease: &ShardLease) -> Self {
        Self { range_id: lease.range_id, next_id: lease.range_id << IDS_PER_RANGE_BITS }
    }

    /// A task id that no owner of the shard ever gave.
    pub(super) fn take_id(&mut self) -> i64 {
        let id = self.next_id;
        self.next_id += 1;
        id
    }

    /// Whether a task has its id from this lease.
    pub(super) fn gave(&self, id: i64) -> bool {
        id >> IDS_PER_RANGE_BITS == self.range_id
    }

    /// Whether the range's ids run out: then a new lease is due.
    pub(super) fn is_used_up(&self) -> bool {
        const SPARE: i64 = 1 << 20;
        self.next_id + SPARE >= (self.range_id + 1) << IDS_PER_RANGE_BITS
    }

    /// The id that the next task will get.
    pub(super) fn next_id(&self) -> i64 {
        self.next_id
    }
}
