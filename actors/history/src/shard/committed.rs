//! Handles the result of a commit.
//!
//! No result is visible before it is durable. If a write fails or its outcome is unknown, the shard reloads under a new
//! range id, which fences any write still in flight. Later decisions depend on that write and are aborted too.

use perdure_kernel::{
    ServiceError, ShardId,
    invariants::{Invariant, InvariantViolation},
};
use perdure_persistence::{StoreError, StoreErrorKind};
use perdure_runtime::Ctx;

use super::{
    Shard,
    batcher::{AbortedWrites, Stored},
    memory::run::Run,
};

impl Shard {
    /// Handles the result of a commit.
    pub(super) fn committed(&mut self, result: Result<(), StoreError>, ctx: &mut Ctx<Self>) {
        match result {
            Ok(()) => self.acknowledge(ctx),
            Err(error) => self.commit_failed(&error, ctx),
        }
    }

    fn acknowledge(&mut self, ctx: &mut Ctx<Self>) {
        let stored = self.batcher.committed();
        // Send the next batch first, so that the store works while the responses go out.
        self.flush(ctx);
        let mut keys = Vec::with_capacity(stored.size_hint().0);
        for Stored { key, tasks, trace, after } in stored {
            self.with_trace(trace, |shard| {
                for id in tasks {
                    shard.begin_task(id, ctx);
                }
                after(shard, Ok(()), ctx);
            });
            keys.extend(key);
        }
        // A run and its successor are consecutive writes. Handling their id twice would allow a second change while the
        // first is still in the open batch.
        keys.dedup();
        for key in keys {
            if let Some(executions) = self.memory.get_mut(&key) {
                executions.uncommitted = false;
                self.watchers.notify(executions);
                self.waits.notify(executions);
                if executions.runs.iter().any(Run::has_update_changes)
                    && let Some(mut executions) = self.memory.remove(&key)
                {
                    self.update_waiters.settle(&mut executions, &self.parts, ctx);
                    self.memory.insert(key.clone(), executions);
                }
            }
            self.advance(&key, ctx);
        }
        if self.batcher.is_settled() && self.batcher.is_used_up() {
            self.reload("the range's task ids are used up", ctx);
        }
    }

    fn commit_failed(&mut self, error: &StoreError, ctx: &mut Ctx<Self>) {
        if error.kind == StoreErrorKind::LeaseLost {
            self.lifecycle.lose_lease(ctx.now());
        }
        if let Some(violation) = state_mismatch(error, self.parts.id) {
            ctx.system().report_violation(violation);
        }
        let AbortedWrites { sent, unsent } = self.batcher.give_up();
        if error.kind.may_pass() || error.kind == StoreErrorKind::OutcomeUnknown {
            self.parts.outage.fails(self.parts.id, error, ctx.now());
        } else if !sent.is_empty() || error.kind != StoreErrorKind::LeaseLost {
            tracing::warn!(shard = %self.parts.id, %error, executions = sent.len(), "commit failed");
        }
        for after in sent {
            after(self, Err(unwritten(error)), ctx);
        }
        for after in unsent {
            let unsent = format!("the write before this one failed, nothing changed; try again: {}", error.message);
            after(self, Err(ServiceError::unavailable(unsent)), ctx);
        }
        self.reload("a commit failed", ctx);
    }
}

/// Detects an error which shows that the stored state differs from the shard's, although the lease was held and no
/// other node can have written.
fn state_mismatch(error: &StoreError, shard: ShardId) -> Option<InvariantViolation> {
    match error.kind {
        StoreErrorKind::Conflict | StoreErrorKind::AlreadyExists | StoreErrorKind::NotFound => {
            Some(InvariantViolation {
                invariant: Invariant::StoredStateAgrees,
                about: format!("shard {shard}"),
                found: format!("its cached state differs from the stored state: {}", error.message),
            })
        }
        StoreErrorKind::LeaseLost
        | StoreErrorKind::Unavailable
        | StoreErrorKind::ReadOnly
        | StoreErrorKind::OutcomeUnknown
        | StoreErrorKind::Corrupt => None,
    }
}

/// The error that a client gets when its write was not confirmed.
fn unwritten(error: &StoreError) -> ServiceError {
    match error.kind {
        StoreErrorKind::OutcomeUnknown => ServiceError::unavailable(
            "the database did not confirm the write, which may have been applied; try again with the same request id",
        ),
        StoreErrorKind::LeaseLost
        | StoreErrorKind::Conflict
        | StoreErrorKind::AlreadyExists
        | StoreErrorKind::NotFound
        | StoreErrorKind::Unavailable
        | StoreErrorKind::ReadOnly
        | StoreErrorKind::Corrupt => ServiceError::unavailable(format!(
            "the database rejected the write and nothing changed; try again: {}",
            error.message
        )),
    }
}
