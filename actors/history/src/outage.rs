//! Logs a store outage once for all shards of the node, then at long intervals, and once on recovery.

use std::{collections::BTreeSet, sync::Mutex, time::Duration};

use perdure_kernel::{ShardId, Timestamp};
use perdure_persistence::{StoreError, StoreErrorKind};
use perdure_runtime::lock;

/// Interval between log messages about a continuing outage.
const LOG_INTERVAL: Duration = Duration::from_secs(5 * 60);

/// The shards that cannot acquire their lease because the store is failing.
#[derive(Debug, Default)]
pub(crate) struct Outage {
    state: Mutex<OutageState>,
}

#[derive(Debug, Default)]
struct OutageState {
    shards: BTreeSet<ShardId>,
    last_logged: Option<(StoreErrorKind, Timestamp)>,
}

impl OutageState {
    /// Records a failure. Returns true if it should be logged.
    fn fails(&mut self, shard: ShardId, kind: StoreErrorKind, now: Timestamp) -> bool {
        self.shards.insert(shard);
        let last_logged =
            self.last_logged.is_some_and(|(last_logged, at)| last_logged == kind && now.since(at) < LOG_INTERVAL);
        if !last_logged {
            self.last_logged = Some((kind, now));
        }
        !last_logged
    }

    /// Records a recovery. Returns true if this was the last failing shard.
    fn may_start_work(&mut self, shard: ShardId) -> bool {
        self.shards.remove(&shard) && self.shards.is_empty() && self.last_logged.take().is_some()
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
            tracing::error!(reason = error.message, "the database is not responding; requests are waiting for it");
        }
    }

    /// Records that a shard acquired its lease or no longer needs it.
    pub(crate) fn may_start_work(&self, shard: ShardId) {
        if lock(&self.state).may_start_work(shard) {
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
        assert!(!state.may_start_work(ShardId(1)), "nothing was wrong");
        assert!(state.fails(ShardId(1), ReadOnly, now));
        for second in 0..299 {
            let at = now + Duration::from_secs(second);
            assert!(!state.fails(ShardId(1), ReadOnly, at) && !state.fails(ShardId(2), ReadOnly, at));
        }
        assert!(state.fails(ShardId(2), ReadOnly, now + LOG_INTERVAL));
        assert!(state.fails(ShardId(2), Unavailable, now + LOG_INTERVAL), "a different error is logged");
        assert!(!state.may_start_work(ShardId(1)), "the other shard is still failing");
        assert!(state.may_start_work(ShardId(2)) && !state.may_start_work(ShardId(2)));
        assert!(state.fails(ShardId(1), ReadOnly, now + LOG_INTERVAL), "the next outage is logged");
    }
}
