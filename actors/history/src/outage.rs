//! Logs a store outage once for all shards of the node, then at long intervals, and once on recovery.

use std::{collections::BTreeSet, sync::Mutex, time::Duration};

use perdure_kernel::{ShardId, Timestamp};
use perdure_persistence::{StoreError, StoreErrorKind};
use perdure_runtime::lock;

/// Interval between log messages about a continuing outage.
const SAID_AGAIN: Duration = Duration::from_secs(5 * 60);

/// The shards that cannot acquire their lease because the store is failing.
#[derive(Debug, Default)]
pub(crate) struct Outage {
    state: Mutex<OutageState>,
}

#[derive(Debug, Default)]
struct OutageState {
    shards: BTreeSet<ShardId>,
    said: Option<(StoreErrorKind, Timestamp)>,
}

impl OutageState {
    /// Records a failure. Returns true if it should be logged.
    fn fails(&mut self, shard: ShardId, kind: StoreErrorKind, now: Timestamp) -> bool {
        self.shards.insert(shard);
        let said = self.said.is_some_and(|(said, at)| said == kind && now.since(at) < SAID_AGAIN);
        if !said {
            self.said = Some((kind, now));
        }
        !said
    }

    /// Records a recovery. Returns true if this was the last failing shard.
    fn works(&mut self, shard: ShardId) -> bool {
        self.shards.remove(&shard) && self.shards.is_empty() && self.said.take().is_some()
    }
}

impl Outage {
    /// Records a transient store error for a shard.
    pub(crate) fn fails(&self, shard: ShardId, error: &StoreError, now: Timestamp) {
        if !lock(&self.state).fails(shard, error.kind, now) {
            tracing::debug!(%shard, %error, "the store is still unavailable");
        } else if error.kind == StoreErrorKind::ReadOnly {
            tracing::error!(
                reason = error.message,
                "the database is read-only; reads are served, and changes are rejected until it accepts writes"
            );
        } else {
            tracing::error!(reason = error.message, "the database does not answer; requests wait for it");
        }
    }

    /// Records that a shard acquired its lease or no longer needs it.
    pub(crate) fn works(&self, shard: ShardId) {
        if lock(&self.state).works(shard) {
            tracing::warn!("the database accepts writes again");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_is_logged_once_for_all_shards_and_then_rarely() {
        use StoreErrorKind::{ReadOnly, Unavailable};
        let now = Timestamp::from_nanos(1_700_000_000_000_000_000);
        let mut state = OutageState::default();
        assert!(!state.works(ShardId(1)), "nothing was wrong");
        assert!(state.fails(ShardId(1), ReadOnly, now));
        for second in 0..299 {
            let at = now + Duration::from_secs(second);
            assert!(!state.fails(ShardId(1), ReadOnly, at) && !state.fails(ShardId(2), ReadOnly, at));
        }
        assert!(state.fails(ShardId(2), ReadOnly, now + SAID_AGAIN));
        assert!(state.fails(ShardId(2), Unavailable, now + SAID_AGAIN), "a different error is logged");
        assert!(!state.works(ShardId(1)), "the other shard is still failing");
        assert!(state.works(ShardId(2)) && !state.works(ShardId(2)));
        assert!(state.fails(ShardId(1), ReadOnly, now + SAID_AGAIN), "the next outage is logged");
    }
}
