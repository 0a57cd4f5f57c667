//! Lists a shard's runs, even across very many tombstones.

use std::sync::atomic::{AtomicUsize, Ordering};

use perdure_kernel::{ExecutionKey, ShardId};
use perdure_persistence::{
    Operation, StoreResult,
    key::{self, RunKey},
    shard::ExecutionPage,
};

use super::Shards;
use crate::{
    error::{ReadError, corrupt},
    place,
    pool::Pool,
    rows::{PAGE_ROWS, ReadConsistency},
};

pub(crate) async fn executions(
    pool: &Pool,
    shards: &Shards,
    id: ShardId,
    from: Option<&ExecutionKey>,
    limit: usize,
) -> StoreResult<ExecutionPage> {
    let operation = Operation::ListExecutions;
    let partition = place::shard(id);
    let mut next = place::run(&from.map_or_else(Vec::new, |key| RunKey::new(id, key).into_run()));
    let end = place::runs_end();
    let page = usize::try_from(PAGE_ROWS).unwrap_or(usize::MAX);
    let (mut stride, mut keys) = (shards.stride.last(), Vec::new());
    loop {
        let until = stride.until(&next, &end);
        // Epoch and item rows are interleaved with the records.
        let rows = match pool.read(operation, &partition, (&next, &until), page, ReadConsistency::Notes).await {
            Err(ReadError::GaveUp(error)) => {
                if !stride.shorten(&next) {
                    return Err(error);
                }
                continue;
            }
            rows => rows?,
        };
        stride.passed();
        shards.stride.keep(&stride);
        for row in &rows {
            let run = place::run_of(&row.key).and_then(key::split_run);
            let (key, rest) = run.ok_or_else(|| corrupt(operation, "execution key"))?;
            if !rest.is_empty() {
                continue;
            }
            if keys.len() == limit {
                return Ok(ExecutionPage { keys, next: Some(key) });
            }
            keys.push(key);
        }
        next = match rows.last() {
            Some(last) if rows.len() == page => place::after(&last.key),
            Some(_) | None if until == end => return Ok(ExecutionPage { keys, next: None }),
            Some(_) | None => until,
        };
    }
}

/// Successful strides before a longer one is tried. Together they cost about as much as one aborted read.
const PASSED_BEFORE_LONGER: u32 = 64;

/// Maximum consecutive strides that hosts may abort.
const GIVEN_UP_MAX: u32 = 40;

/// The key range that the next read of a listing covers.
///
/// A deleted row leaves a tombstone for `gc_grace_seconds`. A host aborts a read that scans about 100,000 of them, and
/// does not report how far it got. Their positions are unknown, but nearby keys share a prefix. A stride therefore
/// covers the remaining keys that share a prefix with its start key.
#[derive(Debug)]
struct Stride {
    /// The prefix length. 0 means that the stride runs to the end of the listing.
    same: usize,
    passed: u32,
    given_up: u32,
}

impl Stride {
    fn until(&self, next: &[u8], end: &[u8]) -> Vec<u8> {
        if self.same == 0 {
            return end.to_vec();
        }
        let mut until = next[..self.same.min(next.len())].to_vec();
        until.resize(self.same, 0);
        // Compute the first key without this prefix.
        while let Some(last) = until.pop() {
            if let Some(following) = last.checked_add(1) {
                until.push(following);
                return until.min(end.to_vec());
            }
        }
        end.to_vec()
    }

    /// Shortens the stride after a host aborted a read. Returns false if retrying is pointless.
    fn shorten(&mut self, next: &[u8]) -> bool {
        self.same = if self.same < next.len() { (self.same + next.len()).div_ceil(2) } else { self.same + 1 };
        self.passed = 0;
        self.given_up += 1;
        self.given_up < GIVEN_UP_MAX
    }

    fn passed(&mut self) {
        self.given_up = 0;
        self.passed += 1;
        if self.passed == PASSED_BEFORE_LONGER {
            self.passed = 0;
            self.same = self.same.saturating_sub(1);
        }
    }
}

/// The stride of the last listing, reused by the next one because their keys are similar.
#[derive(Debug, Default)]
pub(crate) struct LastStride {
    same: AtomicUsize,
}

impl LastStride {
    fn last(&self) -> Stride {
        Stride { same: self.same.load(Ordering::Relaxed), passed: 0, given_up: 0 }
    }

    fn keep(&self, stride: &Stride) {
        self.same.store(stride.same, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Simulates a listing where a read may scan `traces_max` tombstones of `deleted`. Returns the keys of `kept` that
    /// it found, and the numbers of successful and aborted reads.
    fn walk(kept: &BTreeSet<Vec<u8>>, deleted: &BTreeSet<Vec<u8>>, traces_max: usize) -> (Vec<Vec<u8>>, u32, u32) {
        let (mut next, end) = (vec![1], vec![2]);
        let (mut stride, mut found, mut passed, mut given_up) = (LastStride::default().last(), Vec::new(), 0, 0);
        while next < end {
            let until = stride.until(&next, &end);
            assert!(next < until && until <= end, "{next:?} {until:?}");
            if deleted.range(next.clone()..until.clone()).count() > traces_max {
                given_up += 1;
                assert!(stride.shorten(&next));
                continue;
            }
            stride.passed();
            passed += 1;
            found.extend(kept.range(next..until.clone()).cloned());
            next = until;
        }
        (found, passed, given_up)
    }

    fn keys(numbers: impl Iterator<Item = u64>, name: impl Fn(u64) -> String) -> BTreeSet<Vec<u8>> {
        numbers
            .map(|number| [&[1][..], b"0018 a namespace id of some length", name(number).as_bytes()].concat())
            .collect()
    }

    #[test]
    fn rows_among_many_tombstones_are_found_cheaply() {
        let numbered = |number| format!("order-{number:07}");
        let random = |number: u64| format!("{:016x}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        for name in [&numbered as &dyn Fn(u64) -> String, &random] {
            let kept = keys((0..200_000).step_by(5_000), name);
            let deleted = keys((0..200_000).filter(|number| number % 5_000 != 0), name);
            let (found, passed, given_up) = walk(&kept, &deleted, 10_000);
            assert!(kept.into_iter().eq(found));
            assert!(passed < 10_000 && given_up < 200, "{} {passed} {given_up}", name(1));
        }
    }

    #[test]
    fn with_few_tombstones_one_read_reaches_the_end() {
        assert_eq!(walk(&BTreeSet::new(), &keys(0..10, |number| number.to_string()), 10), (Vec::new(), 1, 0));
    }

    #[test]
    fn retries_stop_if_a_host_aborts_every_read() {
        let mut stride = LastStride::default().last();
        let given_up = (1..).take_while(|_| stride.shorten(b"a key")).count();
        assert!(given_up < 100);
    }
}
