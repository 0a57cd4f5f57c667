//! An independent model of shard leases, used to check fencing in the store and the nodes.

use std::collections::BTreeMap;

use perdure_kernel::{
    ShardId,
    invariants::{Invariant, InvariantViolation},
};

/// A lease held by a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct HeldLease {
    /// The process's seed, which is unique.
    pub(super) process: u64,
    pub(super) range_id: i64,
}

/// The leases that the store granted, and the writes that it should have fenced.
#[derive(Debug, Default)]
pub(super) struct LeaseLog {
    latest: BTreeMap<ShardId, HeldLease>,
    /// The first violation of each shard.
    broken: BTreeMap<ShardId, InvariantViolation>,
}

impl LeaseLog {
    pub(super) fn acquired(&mut self, shard: ShardId, holder: HeldLease) {
        self.latest.insert(shard, holder);
    }

    pub(super) fn committed(&mut self, shard: ShardId, writer: HeldLease) {
        let found = match self.latest.get(&shard) {
            Some(holder) if *holder == writer => return,
            Some(holder) if holder.range_id > writer.range_id => {
                format!("written under range id {} after {} was granted", writer.range_id, holder.range_id)
            }
            Some(_) | None => format!("written under range id {}, which its writer was not granted", writer.range_id),
        };
        let about = format!("shard {shard}");
        self.broken.entry(shard).or_insert(InvariantViolation {
            invariant: Invariant::OldLeasesWriteNothing,
            about,
            found,
        });
    }

    pub(super) fn broken(&self) -> impl Iterator<Item = InvariantViolation> {
        self.broken.values().cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_holder_of_the_latest_lease_may_write() {
        for (process, range_id, broken) in [(8, 2, 0), (7, 1, 1), (7, 2, 1), (8, 1, 1), (8, 3, 1)] {
            let mut leases = LeaseLog::default();
            leases.acquired(ShardId(1), HeldLease { process: 7, range_id: 1 });
            leases.acquired(ShardId(1), HeldLease { process: 8, range_id: 2 });
            leases.acquired(ShardId(2), HeldLease { process: 7, range_id: 5 });
            leases.committed(ShardId(1), HeldLease { process, range_id });
            assert_eq!(leases.broken().count(), broken, "process {process}, range id {range_id}");
        }
    }
}
