//! Summarizes a backlog before a new owner serves it.
//!
//! Counting takes time proportional to the backlog, and fails beyond a few million tasks. A slow count is therefore
//! replaced by an estimate from both ends of each level, which takes a bounded number of index lookups.

use std::{sync::Arc, time::Duration};

use futures::future::try_join_all;
use perdure_kernel::Timestamp;
use perdure_persistence::{
    StoreResult, TaskQueueStore,
    task_queue::{BacklogNote, BacklogSummary, LevelSummary, QueueKey, TaskPosition},
};
use perdure_task_queue::{fairness::KEYS_MAX, settings::LEVELS_MAX};

/// How long a count may take before the estimate starts.
const COUNT_WAIT: Duration = Duration::from_secs(1);

/// Tasks sampled at each end of a level.
const SAMPLE: usize = 200;

/// The number of creation time buckets that the unsampled tasks are spread over.
const SPANS: u32 = 100;

pub(super) async fn survey(store: Arc<dyn TaskQueueStore>, key: QueueKey) -> StoreResult<BacklogSummary> {
    let estimated = async {
        tokio::time::sleep(COUNT_WAIT).await;
        let levels = (0..).take(LEVELS_MAX).map(|level| LevelEstimate { store: &*store, key: &key, level }.estimate());
        let levels = try_join_all(levels).await?.into_iter().flatten().collect();
        tracing::info!(queue = %key.name, "counting the backlog takes too long; its size is estimated");
        Ok(BacklogSummary { levels })
    };
    tokio::select! {
        biased;
        counted = store.summarize_backlog(&key, KEYS_MAX) => counted,
        estimated = estimated => estimated,
    }
}

struct LevelEstimate<'a> {
    store: &'a dyn TaskQueueStore,
    key: &'a QueueKey,
    level: i32,
}

impl LevelEstimate<'_> {
    /// Estimates a level. Returns `None` if it is empty. The result is exact if the level is smaller than one sample.
    async fn estimate(self) -> StoreResult<Option<LevelSummary>> {
        let mut seen = self.read(TaskPosition::start_of(self.level), SAMPLE).await?;
        let (Some(&first), Some(&sampled)) = (seen.first(), seen.last()) else { return Ok(None) };
        let head = LevelSummary::of(self.level, &seen, KEYS_MAX);
        if seen.len() < SAMPLE {
            return Ok(Some(head));
        }
        let last = self.last(sampled).await?;
        // New tasks are queued behind the last task of their fairness key, and most keys have a task near the end.
        let sample_passes = sampled.pass.saturating_sub(first.pass).max(1);
        seen.extend(self.read(self.behind(last.pass.saturating_sub(sample_passes)), SAMPLE).await?);
        seen.push(last);
        let last_passes = LevelSummary::of(self.level, &seen, KEYS_MAX).last_passes;
        let hidden = (last.pass as f64 - sampled.pass as f64) / sample_passes as f64 * (SAMPLE - 1) as f64;
        let mut ages = head.ages;
        ages.extend(spread(hidden.round() as u64, sampled.created_at, last.created_at));
        Ok(Some(LevelSummary { ages, last_passes, ..head }))
    }

    /// Finds a task of the last pass by bisection, because stores only read forwards. Each step halves a range of at
    /// most 2^64.
    async fn last(&self, mut last: BacklogNote) -> StoreResult<BacklogNote> {
        let mut pass_max = i64::MAX;
        while last.pass < pass_max {
            let middle = last.pass.saturating_add_unsigned(pass_max.abs_diff(last.pass) / 2);
            match self.read(self.behind(middle), 1).await?.pop() {
                Some(later) => last = later,
                None => pass_max = middle,
            }
        }
        Ok(last)
    }

    fn behind(&self, pass: i64) -> TaskPosition {
        TaskPosition { level: self.level, pass, id: i64::MAX }
    }

    async fn read(&self, after: TaskPosition, limit: usize) -> StoreResult<Vec<BacklogNote>> {
        let tasks = self.store.read_tasks(self.key, after, limit).await?.into_iter();
        Ok(tasks
            .map(|task| BacklogNote { pass: task.position.pass, fair_key: task.fair_key, created_at: task.created_at })
            .collect())
    }
}

/// Spreads `count` tasks evenly between two creation times.
fn spread(count: u64, from: Timestamp, until: Timestamp) -> impl Iterator<Item = (Timestamp, u64)> {
    let (each, rest) = (count / u64::from(SPANS), count % u64::from(SPANS));
    let step = until.since(from) / SPANS;
    (0..SPANS).map(move |span| (from + step * span, each + u64::from(u64::from(span) < rest)))
}
