//! Checks each run's stored data against its record.

use perdure_execution::audit::{Inconsistency, StoredFacts};
use perdure_kernel::{ExecutionKey, ShardId, Timestamp};
use perdure_persistence::{
    StoreResult,
    shard::{Direction, StoredExecution},
};
use perdure_rpc::jobs::{Finding, RepairOutcome};

use super::{
    check::{Check, CheckTally, PAGE},
    tasks::TaskSearch,
};
use crate::{cursor::ExecutionCursor, expected::expected, pace::RateLimiter};

/// Maximum attempts to check a run that keeps changing.
const LOOKS_MAX: usize = 5;

/// History batches per read.
const BATCHES: usize = 256;

/// The result of checking a run.
enum RunCheck {
    /// The run is consistent or gone.
    Well,
    /// The run changed during every attempt.
    Unsettled,
    /// The run is inconsistent.
    Wrong(Vec<Inconsistency>),
}

impl Check {
    pub(super) async fn runs(&self, tally: &mut CheckTally, pace: &mut RateLimiter) -> StoreResult<()> {
        let mut tasks = TaskSearch::default();
        for shard in self.shard_map.shards() {
            let mut walk = ExecutionCursor::new(shard, self.scope.namespace.as_ref());
            loop {
                let keys = walk.next(&self.store, PAGE).await?;
                if keys.is_empty() {
                    break;
                }
                for key in &keys {
                    pace.step().await;
                    self.check_run(shard, key, &mut tasks, tally).await?;
                }
                self.find_missing_tasks(&mut tasks, false, tally, pace).await?;
            }
        }
        self.find_missing_tasks(&mut tasks, true, tally, pace).await
    }

    async fn check_run(
        &self,
        shard: ShardId,
        key: &ExecutionKey,
        tasks: &mut TaskSearch,
        tally: &mut CheckTally,
    ) -> StoreResult<()> {
        tally.summary.runs += 1;
        metrics::counter!("scavenger_validation_requests").increment(1);
        let problems = match self.inspect(shard, key, Some(tasks)).await? {
            RunCheck::Well => return Ok(()),
            RunCheck::Unsettled => {
                tally.summary.unsettled += 1;
                metrics::counter!("scavenger_validation_skips").increment(1);
                return Ok(());
            }
            RunCheck::Wrong(problems) => problems,
        };
        let repairable = problems.iter().any(Inconsistency::is_repairable);
        let repaired = match &self.repairer {
            Some(repairer) if self.scope.repair && repairable => Some(self.repair(shard, key, repairer.as_ref()).await),
            Some(_) | None => None,
        };
        for problem in problems {
            let outcome = match &repaired {
                Some(result) if problem.is_repairable() => match result {
                    Ok(()) => RepairOutcome::Repaired,
                    Err(why) => RepairOutcome::Failed(why.clone()),
                },
                Some(_) | None => RepairOutcome::Left,
            };
            tally
                .add(Finding { run: Some(key.clone()), problem: problem.name(), text: problem.to_string(), outcome })
                .await;
        }
        Ok(())
    }

    /// Repairs a run and verifies the result.
    async fn repair(&self, shard: ShardId, key: &ExecutionKey, repairer: &dyn super::Repairer) -> Result<(), String> {
        repairer.repair(key).await.map_err(|error| error.message.to_string())?;
        match self.inspect(shard, key, None).await {
            Ok(RunCheck::Well | RunCheck::Unsettled) => Ok(()),
            Ok(RunCheck::Wrong(problems)) if !problems.iter().any(Inconsistency::is_repairable) => Ok(()),
            Ok(RunCheck::Wrong(_)) => Err("the problem remains after its shard rewrote it".to_owned()),
            Err(error) => Err(error.message),
        }
    }

    /// Checks a run, and retries if it changes during the check.
    async fn inspect(
        &self,
        shard: ShardId,
        key: &ExecutionKey,
        mut tasks: Option<&mut TaskSearch>,
    ) -> StoreResult<RunCheck> {
        for _ in 0..LOOKS_MAX {
            let Some(stored) = self.store.load_execution(shard, key).await? else { return Ok(RunCheck::Well) };
            if let Some(tasks) = tasks.take() {
                self.note_tasks(tasks, shard, key, &stored);
            }
            let version = stored.version;
            let problems = self.compare(shard, key, stored).await?;
            if problems.is_empty() {
                return Ok(RunCheck::Well);
            }
            let again = self.store.load_execution(shard, key).await?;
            if again.is_some_and(|again| again.version == version) {
                return Ok(RunCheck::Wrong(problems));
            }
        }
        Ok(RunCheck::Unsettled)
    }

    async fn compare(
        &self,
        shard: ShardId,
        key: &ExecutionKey,
        stored: StoredExecution,
    ) -> StoreResult<Vec<Inconsistency>> {
        let mut expected = match expected(&self.store, &self.archetypes, key, stored).await? {
            Ok(expected) => expected,
            Err(problem) => return Ok(vec![problem]),
        };
        let shown = if self.checks_visibility {
            self.store.load_visibility(std::slice::from_ref(key)).await?.pop().flatten()
        } else {
            expected.shown = None;
            None
        };
        let history = match expected.last_event_id {
            Some(_) if self.scope.histories => Some(self.spans(shard, key).await?),
            Some(_) | None => None,
        };
        let wake_is_there = match expected.wake {
            Some(wake) => self.has_timer(shard, wake).await?,
            None => false,
        };
        let found =
            StoredFacts { current: self.store.current_run(shard, &key.business).await?, history, shown, wake_is_there };
        Ok(expected.compare(&found, &key.run_id, self.clock.time_of_day()))
    }

    /// First and last event ids of a history's batches.
    async fn spans(&self, shard: ShardId, key: &ExecutionKey) -> StoreResult<Vec<(i64, i64)>> {
        let mut spans = Vec::new();
        let mut next = 1;
        loop {
            let batches = self.store.read_history(shard, key, next, i64::MAX, Direction::Forward, BATCHES).await?;
            let full = batches.len() == BATCHES;
            spans.extend(batches.iter().map(|batch| (batch.first_event_id, batch.last_event_id)));
            match spans.last() {
                Some((_, last)) if full => next = last + 1,
                Some(_) | None => return Ok(spans),
            }
        }
    }

    async fn has_timer(&self, shard: ShardId, (at, id): (Timestamp, i64)) -> StoreResult<bool> {
        let until = Timestamp::from_nanos(at.as_nanos().saturating_add(1));
        let rows = self.store.read_timers(shard, (at, id - 1), until, 1).await?;
        Ok(rows.first().is_some_and(|row| row.id == id))
    }
}
