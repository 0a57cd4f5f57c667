//! Loads executions from the store.

mod archetype;

use std::{sync::Arc, time::Duration};

use perdure_execution::{archetype::Registry, items};
use perdure_kernel::{
    Archetype, BusinessKey, ErrorKind, ExecutionKey, ServiceError, ShardId, Timestamp,
    invariants::{Invariant, InvariantViolation},
};
use perdure_persistence::{SharedStore, StoreError, StoreErrorKind, shard::StoredExecution};
use perdure_runtime::{ActorSystem, Ctx};

use super::{
    Shard,
    batcher::timers::TimerQueue,
    memory::{
        executions::{CurrentRun, Executions},
        job::{Job, Selector},
        run::Run,
    },
    message::{LoadResult, LoadedRun, ShardMsg},
};

/// Delay before a wake-up is retried if its run could not be loaded.
const WAKE_RETRY_DELAY: Duration = Duration::from_secs(1);

impl Shard {
    /// Starts to load a run. Jobs for its business id wait meanwhile.
    pub(super) fn load(&self, key: &BusinessKey, executions: &mut Executions, selector: Selector, ctx: &mut Ctx<Self>) {
        executions.loading = true;
        let asked = match (&selector, &executions.current) {
            (Selector::Run(run_id), _) | (Selector::Current, CurrentRun::Run(run_id)) => Some(Arc::clone(run_id)),
            (Selector::Current, CurrentRun::Unknown | CurrentRun::Absent) => None,
        };
        let known = executions.current.clone();
        let (store, shard, key, epoch) = (self.parts.store.clone(), self.parts.id, key.clone(), self.lifecycle.epoch());
        ctx.spawn_io(
            async move {
                let result = read(&store, shard, &key, asked, known).await;
                LoadResult { key, epoch, result }
            },
            |loaded| ShardMsg::Loaded(Box::new(loaded)),
        );
    }

    /// Handles the result of a load. Returns the business id, whose jobs can continue.
    pub(super) fn loaded(&mut self, loaded: LoadResult, ctx: &Ctx<Self>) -> Option<BusinessKey> {
        let executions = self.memory.get_mut(&loaded.key).filter(|executions| executions.loading)?;
        executions.loading = false;
        let failed_task = match loaded.result {
            Ok(found) => {
                executions.current = found.current;
                let (timers, now) = (&self.batcher.timers, ctx.latest());
                let will_wake = |entry| timers.will_wake(entry, now);
                if let Err(error) = place(&self.parts.archetypes, executions, &loaded.key, found.run, &will_wake) {
                    ctx.system().report_violation(InvariantViolation {
                        invariant: Invariant::StoredStateAgrees,
                        about: loaded.key.business_id.to_string(),
                        found: format!("it cannot be read: {error}"),
                    });
                    refuse_first(
                        executions,
                        &mut self.batcher.timers,
                        ctx.time_of_day(),
                        ServiceError::new(ErrorKind::DataLoss, error),
                    )
                } else {
                    None
                }
            }
            Err(error) => {
                let workflow_id = &*loaded.key.business_id;
                tracing::warn!(shard = %self.parts.id, workflow_id, %error, throttled = true, "execution cannot be read");
                refuse_first(executions, &mut self.batcher.timers, ctx.time_of_day(), unreadable(&error))
            }
        };
        if let Some(id) = failed_task {
            self.retry_task(id, ctx);
        }
        Some(loaded.key)
    }
}

fn place(
    archetypes: &Registry,
    executions: &mut Executions,
    key: &BusinessKey,
    found: Option<(Arc<str>, Option<StoredExecution>)>,
    will_wake: &dyn Fn((Timestamp, i64)) -> bool,
) -> Result<(), String> {
    let Some((run_id, stored)) = found else { return Ok(()) };
    let Some(stored) = stored else {
        executions.missing = Some(run_id);
        return Ok(());
    };
    if executions.position(&run_id).is_some() {
        // The run was loaded by its id earlier, and now again as the current run.
        return Ok(());
    }
    let key = ExecutionKey { business: key.clone(), run_id };
    if key.business.archetype == Archetype::WORKFLOW {
        let items = stored.items.into_iter().map(|(item, bytes)| ((item.kind, item.name), bytes));
        let state = items::decode(key, &stored.record, items).map_err(|damage| damage.to_string())?;
        executions.add(Run::new(state, stored.version));
    } else {
        archetype::place(archetypes, executions, key, stored)?;
    }
    let index = executions.runs.len() + executions.archetype_runs.len() - 1;
    // A timer row that is missing or due may be the one that triggered this load.
    let timer = executions.timer(index);
    if !will_wake(timer.entry()) {
        executions.set_timer(index, timer.to_be_replaced());
    }
    Ok(())
}

/// Fails the job that caused the load; the jobs behind it start their own loads. A wake-up is rescheduled. For a task,
/// the id is returned so that it can be retried.
fn refuse_first(
    executions: &mut Executions,
    timers: &mut TimerQueue,
    now: Timestamp,
    error: ServiceError,
) -> Option<i64> {
    match executions.waiting.pop_front() {
        Some((_, Job::Task { id, .. })) => return Some(id),
        Some((_, Job::Wake { key, entry, .. })) if error.kind == ErrorKind::Unavailable => {
            timers.postpone(entry, now + WAKE_RETRY_DELAY, key);
        }
        Some((_, job)) => job.refuse(error),
        None => {}
    }
    None
}

/// The error that a client gets when the store cannot be read.
pub(super) fn unreadable(error: &StoreError) -> ServiceError {
    match error.kind {
        StoreErrorKind::Corrupt => ServiceError::new(ErrorKind::DataLoss, error.message.clone()),
        StoreErrorKind::NotFound => ServiceError::not_found(error.message.clone()),
        StoreErrorKind::LeaseLost
        | StoreErrorKind::Conflict
        | StoreErrorKind::AlreadyExists
        | StoreErrorKind::Unavailable
        | StoreErrorKind::ReadOnly
        | StoreErrorKind::OutcomeUnknown => {
            ServiceError::unavailable(format!("the database is not responding: {}", error.message))
        }
    }
}

async fn read(
    store: &SharedStore,
    shard: ShardId,
    key: &BusinessKey,
    asked: Option<Arc<str>>,
    known: CurrentRun,
) -> Result<LoadedRun, StoreError> {
    // Read the current-run pointer even if a specific run is requested. If that run gets a successor or is deleted, the
    // pointer moves, and that write is conditional on the pointer's present value.
    let current = match known {
        CurrentRun::Unknown => {
            store.current_run(shard, key).await?.map_or(CurrentRun::Absent, |id| CurrentRun::Run(id.into()))
        }
        known @ (CurrentRun::Absent | CurrentRun::Run(_)) => known,
    };
    let run_id = match (asked, &current) {
        (Some(run_id), _) => run_id,
        (None, CurrentRun::Run(run_id)) => Arc::clone(run_id),
        (None, CurrentRun::Unknown | CurrentRun::Absent) => return Ok(LoadedRun { current, run: None }),
    };
    let execution = ExecutionKey { business: key.clone(), run_id: Arc::clone(&run_id) };
    let stored = store.load_execution(shard, &execution).await?;
    Ok(LoadedRun { current, run: Some((run_id, stored)) })
}

/// The error for an unreadable history. Gaps and corruption are not transient, so they are reported as invariant
/// violations.
pub(super) fn unreadable_history(system: &ActorSystem, key: &ExecutionKey, error: &StoreError) -> ServiceError {
    if error.kind == StoreErrorKind::Corrupt {
        system.report_violation(InvariantViolation {
            invariant: Invariant::EventsAreContiguous,
            about: key.business.business_id.to_string(),
            found: error.message.clone(),
        });
    }
    unreadable(error)
}
