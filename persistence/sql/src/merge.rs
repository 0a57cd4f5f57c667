//! Group commit: selects the pending writes that may share a transaction.

use std::collections::{BTreeSet, VecDeque};

use perdure_persistence::shard::{ExecutionWrite, ShardCommit};

/// Maximum writes per transaction.
pub(crate) const MAX_MERGED: usize = 256;

/// A transaction takes no further writes once it has this many bytes of values.
const MAX_MERGED_BYTES: usize = 16 << 20;

/// A write that may share a transaction.
pub(crate) trait Mergeable {
    /// The entity that a write's preconditions are about. Preconditions are read once per transaction, so two writes
    /// with the same subject must not share one.
    type Subject<'a>: Ord
    where
        Self: 'a;

    /// The write's subject. `None` if the write is checked individually, in order.
    fn subject(&self) -> Option<Self::Subject<'_>>;

    /// Approximate size of the write's values in bytes.
    fn size(&self) -> usize;
}

/// Removes and returns the writes that may share a transaction, in order. The others keep waiting.
pub(crate) fn take<W: Mergeable>(waiting: &mut VecDeque<W>) -> Vec<W> {
    let mut subjects = BTreeSet::new();
    let mut bytes = 0;
    let taken: Vec<bool> = waiting
        .iter()
        .map(|write| {
            // A deferred write also defers later writes with its subject, which preserves their order.
            let fresh = write.subject().is_none_or(|subject| subjects.insert(subject));
            let fits = bytes < MAX_MERGED_BYTES;
            if fresh && fits {
                bytes += write.size();
            }
            fresh && fits
        })
        .collect();
    drop(subjects);
    if taken.iter().all(|taken| *taken) {
        return waiting.drain(..).collect();
    }
    let (taken, left) = waiting.drain(..).zip(taken).partition::<Vec<_>, _>(|(_, taken)| *taken);
    *waiting = left.into_iter().map(|(write, _)| write).collect();
    taken.into_iter().map(|(write, _)| write).collect()
}

/// Approximate size of a commit's values in bytes.
pub(crate) fn size_of_commit(commit: &ShardCommit) -> usize {
    commit.executions.iter().map(ExecutionWrite::size).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Write(char, Option<u32>, usize);

    impl Mergeable for Write {
        type Subject<'a> = u32;

        fn subject(&self) -> Option<u32> {
            self.1
        }

        fn size(&self) -> usize {
            self.2
        }
    }

    fn rounds(writes: Vec<Write>) -> Vec<String> {
        let mut waiting = VecDeque::from(writes);
        let mut rounds = Vec::new();
        while !waiting.is_empty() {
            rounds.push(take(&mut waiting).iter().map(|write| write.0).collect());
        }
        rounds
    }

    #[test]
    fn writes_with_one_subject_get_separate_transactions() {
        let writes = [('a', Some(1)), ('b', Some(2)), ('c', Some(1)), ('d', None), ('e', None), ('f', Some(1))];
        assert_eq!(rounds(writes.map(|(name, subject)| Write(name, subject, 1)).into()), ["abde", "c", "f"]);
    }

    #[test]
    fn a_full_transaction_takes_no_more() {
        let sizes = [('a', MAX_MERGED_BYTES - 1), ('b', MAX_MERGED_BYTES * 2), ('c', 0), ('d', 0)];
        assert_eq!(rounds(sizes.map(|(name, size)| Write(name, None, size)).into()), ["ab", "cd"]);
    }
}
