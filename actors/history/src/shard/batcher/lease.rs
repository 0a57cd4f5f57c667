//! The shard's lease, which fences its writes and allocates its task ids.

use perdure_persistence::shard::ShardLease;

/// The number of low bits of a task id that count within one range id. This is enough for years of work per range and
/// leaves eight million range ids.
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

    /// Allocates a task id that is unique across all owners of the shard.
    pub(super) fn take_id(&mut self) -> i64 {
        let id = self.next_id;
        self.next_id += 1;
        id
    }

    /// Whether this lease allocated a task id.
    pub(super) fn gave(&self, id: i64) -> bool {
        id >> IDS_PER_RANGE_BITS == self.range_id
    }

    /// Whether the range's ids are nearly exhausted, so that a new lease is needed.
    pub(super) fn is_used_up(&self) -> bool {
        const SPARE: i64 = 1 << 20;
        self.next_id + SPARE >= (self.range_id + 1) << IDS_PER_RANGE_BITS
    }

    /// The id that the next task will get.
    pub(super) fn next_id(&self) -> i64 {
        self.next_id
    }
}
