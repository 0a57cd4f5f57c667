//! Checks for orphaned visibility records and other orphaned data.

use perdure_kernel::ExecutionKey;
use perdure_persistence::StoreResult;
use perdure_rpc::jobs::{Finding, RepairOutcome};

use super::check::{Check, CheckTally, PAGE};
use crate::pace::RateLimiter;

impl Check {
    /// Checks that every visibility record belongs to a run.
    pub(super) async fn rows(&self, tally: &mut CheckTally, pace: &mut RateLimiter) -> StoreResult<()> {
        let mut after: Option<ExecutionKey> = None;
        loop {
            let rows = self.store.scan_visibility(after.as_ref(), PAGE).await?;
            let Some(last) = rows.last() else { return Ok(()) };
            after = Some(last.key.clone());
            for row in rows {
                let outside =
                    self.scope.namespace.as_ref().is_some_and(|namespace| row.key.business.namespace_id != *namespace);
                if outside {
                    continue;
                }
                tally.summary.rows += 1;
                pace.step().await;
                let shard = self.shard_map.shard_of(&row.key.business);
                if self.store.load_execution(shard, &row.key).await?.is_none() {
                    self.row_without_run(row.key, tally).await?;
                }
            }
        }
    }

    async fn row_without_run(&self, key: ExecutionKey, tally: &mut CheckTally) -> StoreResult<()> {
        // One commit deletes both the run and its record, so a record that was read before that commit is gone now.
        if self.store.load_visibility(std::slice::from_ref(&key)).await?.pop().flatten().is_none() {
            return Ok(());
        }
        let outcome = if self.scope.repair {
            match self.store.remove_visibility(std::slice::from_ref(&key)).await {
                Ok(()) => RepairOutcome::Repaired,
                Err(error) => RepairOutcome::Failed(error.message),
            }
        } else {
            RepairOutcome::Left
        };
        let text = "it has a visibility record, but does not exist".to_owned();
        tally.add(Finding { run: Some(key), problem: "row_without_run", text, outcome }).await;
        Ok(())
    }

    /// Has the store check for its own orphaned data.
    pub(super) async fn remains(&self, tally: &mut CheckTally) -> StoreResult<()> {
        for remains in self.store.verify(self.scope.repair).await? {
            let outcome = if remains.removed { RepairOutcome::Repaired } else { RepairOutcome::Left };
            tally.add(Finding { run: None, problem: remains.problem, text: remains.text, outcome }).await;
        }
        Ok(())
    }
}
