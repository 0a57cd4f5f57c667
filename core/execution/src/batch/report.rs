//! Handling of a step's result.

use std::time::Duration;

use perdure_kernel::{Timestamp, backoff};
use perdure_proto::{
    api::enums::WorkflowExecutionStatus,
    peer::{BatchListed, BatchReport, BatchTrouble, BatchWorked, batch_report::Outcome},
};

use super::{BatchVerdict, Reply, state::BatchState, step::BatchDraft};
use crate::{Env, archetype::Verdict};

/// Maximum consecutive attempts to read a page of targets. With backoff they take about four minutes; then the batch
/// fails.
pub const LIST_TRIES_MAX: i32 = 10;

/// The initial backoff. It doubles with every attempt.
const LIST_RETRY_INITIAL: Duration = Duration::from_secs(1);

/// The maximum backoff.
const LIST_RETRY_MAX: Duration = Duration::from_secs(60);

/// Maximum stored length of a listing error, in bytes.
const TROUBLE_MAX: usize = 1000;

/// Applies a step's result. A report from an earlier step is a duplicate and is ignored.
pub(super) fn take(run: &BatchState, report: &BatchReport, env: &mut Env<'_>) -> BatchVerdict {
    let is_awaited = run.is_open() && report.errand == run.record.errand && run.record.resume_at == 0;
    let Some(outcome) = report.outcome.as_ref().filter(|_| is_awaited) else { return Verdict::Reply(Reply::Done) };
    let mut step = BatchDraft::new(run);
    match outcome {
        Outcome::Listed(listed) => step.listed(listed, env),
        Outcome::Worked(worked) => step.worked(worked, env),
        Outcome::Trouble(trouble) => step.trouble(trouble, env),
    }
    step.finish(Reply::Done)
}

impl BatchDraft {
    fn listed(&mut self, listed: &BatchListed, env: &mut Env<'_>) {
        let record = &mut self.state.record;
        record.failures = 0;
        record.trouble.clear();
        record.next = listed.next.clone();
        record.is_last_page = listed.next.is_empty();
        if listed.expected > 0 {
            record.expected = listed.expected;
        }
        self.set_page(listed.page.clone().unwrap_or_default());
        self.next(env.now, env);
    }

    fn worked(&mut self, worked: &BatchWorked, env: &mut Env<'_>) {
        let record = &mut self.state.record;
        record.succeeded += worked.succeeded;
        record.failed += worked.failed;
        record.done_of_page += worked.succeeded + worked.failed;
        record.next_turn = worked.next_turn;
        self.next(Timestamp::from_nanos(worked.next_turn), env);
    }

    fn trouble(&mut self, trouble: &BatchTrouble, env: &mut Env<'_>) {
        let mut reason = trouble.reason.clone();
        reason.truncate(reason.floor_char_boundary(TROUBLE_MAX));
        let record = &mut self.state.record;
        record.trouble = reason;
        record.failures += 1;
        if trouble.is_final || record.failures >= LIST_TRIES_MAX {
            return self.close(WorkflowExecutionStatus::Failed, env);
        }
        let wait = backoff::exponential(LIST_RETRY_INITIAL, 2.0, LIST_RETRY_MAX, record.failures);
        self.schedule_next_step(env.now + wait, env.now);
    }

    /// Schedules the next step for `at`, or completes the batch if no targets are left.
    fn next(&mut self, at: Timestamp, env: &mut Env<'_>) {
        if self.state.remaining_in_page().is_empty() && self.state.record.is_last_page {
            self.close(WorkflowExecutionStatus::Completed, env);
        } else {
            self.schedule_next_step(at, env.now);
        }
    }
}
