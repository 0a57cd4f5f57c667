//! The preconditions of a shard commit, independent of the database.

use std::collections::BTreeMap;

use perdure_kernel::{ExecutionKey, ShardId};

use crate::{
    Operation, StoreError, StoreErrorKind, StoreResult,
    key::RunKey,
    shard::{ExecutionWrite, ShardCommit},
};

/// A commit with the keys of its executions.
#[derive(Debug)]
pub struct Keyed<'a> {
    /// The commit.
    pub commit: &'a ShardCommit,
    keys: Vec<RunKey>,
}

/// The precondition and the result of moving a business id's current-run pointer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PointerMove<'a> {
    /// The expected current run. `None` means that there must be no pointer.
    pub expected: Option<&'a str>,
    /// The new current run. `None` removes the pointer.
    pub becomes: Option<&'a str>,
}

impl<'a> Keyed<'a> {
    /// Encodes the keys of the commit's executions.
    pub fn new(commit: &'a ShardCommit) -> Self {
        let keys = commit.executions.iter().map(|write| RunKey::new(commit.shard, &write.key)).collect();
        Self { commit, keys }
    }

    /// The commit's execution writes with their keys.
    pub fn executions(&self) -> impl Iterator<Item = (&RunKey, &'a ExecutionWrite)> {
        self.keys.iter().zip(&self.commit.executions)
    }

    /// The commit's pointer moves by business id key, with the moves of one pointer merged. Fails if a move does not
    /// start where the previous one ended.
    pub fn moves(&self) -> StoreResult<BTreeMap<&[u8], PointerMove<'a>>> {
        let mut moves: BTreeMap<&[u8], PointerMove<'a>> = BTreeMap::new();
        for (key, write) in self.executions() {
            let Some(current) = &write.current else { continue };
            let (expected, becomes) = (current.expected.as_deref(), current.run_id.as_deref());
            let moved = moves.entry(key.business()).or_insert(PointerMove { expected, becomes: expected });
            if moved.becomes != expected {
                return Err(wrong_pointer(&write.key, moved.becomes, expected));
            }
            moved.becomes = becomes;
        }
        Ok(moves)
    }
}

/// The error for a shard that has another owner.
pub fn lease_lost(shard: ShardId, held: i64, named: i64) -> StoreError {
    let message = format!("shard {shard} has range id {held}, the write named {named}");
    StoreError::new(StoreErrorKind::LeaseLost, Operation::Commit.name(), message)
}

/// The error for a run that is not at the expected version.
pub fn wrong_version(key: &ExecutionKey, held: Option<i64>, expected: Option<i64>) -> StoreError {
    conflict(format!("run {} has version {held:?}, the write expected {expected:?}", key.run_id))
}

/// The error for a business id that does not point to the expected run.
pub fn wrong_pointer(key: &ExecutionKey, held: Option<&str>, expected: Option<&str>) -> StoreError {
    let business_id = &key.business.business_id;
    conflict(format!("current run of {business_id} is {held:?}, the write expected {expected:?}"))
}

/// The error for a failed precondition.
pub fn conflict(message: String) -> StoreError {
    StoreError::new(StoreErrorKind::Conflict, Operation::Commit.name(), message)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::shard::{CurrentRunWrite, ExecutionOp};

    fn commit(moves: &[(&str, Option<&str>, Option<&str>)]) -> ShardCommit {
        let write = |(business_id, expected, run_id): &(&str, Option<&str>, Option<&str>)| ExecutionWrite {
            key: ExecutionKey::workflow(&"namespace".into(), business_id, "run"),
            op: ExecutionOp::Delete,
            current: Some(CurrentRunWrite { expected: expected.map(str::to_owned), run_id: run_id.map(str::to_owned) }),
        };
        ShardCommit { executions: moves.iter().map(write).collect(), ..ShardCommit::new(ShardId(1), 1) }
    }

    #[test]
    fn moves_of_one_pointer_are_merged() {
        let moves = [
            ("a", None, Some("one")),
            ("b", Some("x"), None),
            ("a", Some("one"), Some("two")),
            ("a", Some("two"), None),
            ("a", None, Some("three")),
        ];
        let commit = commit(&moves);
        let keyed = Keyed::new(&commit);
        let folded: Vec<PointerMove<'_>> = keyed.moves().unwrap().into_values().collect();
        let expected = [
            PointerMove { expected: None, becomes: Some("three") },
            PointerMove { expected: Some("x"), becomes: None },
        ];
        assert_eq!(folded, expected);
    }

    #[test]
    fn a_move_starts_where_the_last_one_ended() {
        let commit = commit(&[("a", None, Some("one")), ("a", None, Some("two"))]);
        assert_eq!(Keyed::new(&commit).moves().unwrap_err().kind, StoreErrorKind::Conflict);
    }
}
