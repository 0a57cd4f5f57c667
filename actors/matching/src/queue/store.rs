//! Store calls and their results.

use std::sync::Arc;

use metrics::Histogram;
use perdure_kernel::{ServiceError, ServiceResult, Timestamp};
use perdure_persistence::{
    StoreError, StoreErrorKind, StoreResult, TaskQueueStore,
    task_queue::{BacklogSummary, BacklogTask, QueueKey, TaskPosition},
};
use perdure_proto::records::{QueuedTask, TaskQueueSettings};
use perdure_rpc::{Caller, MatchingClient, QueueName, matching::FetchConfig};
use perdure_runtime::Ctx;
use perdure_task_queue::{BacklogSurvey, Input, LevelSurvey, Position, StoredTask};
use prost::Message;
use tokio::time::Instant;

use super::{QueueMsg, TaskQueue, survey::survey};

type SharedQueueStore = Arc<dyn TaskQueueStore>;

/// An acquired lease and the queue's configuration.
pub(crate) struct AcquiredQueue {
    range_id: i64,
    settings: TaskQueueSettings,
}

/// The root from which a child fetches its configuration.
struct Root {
    matching: MatchingClient,
    queue: QueueName,
    caller: Caller,
}

/// Acquires the lease. A child fetches the root's configuration first, because a queue that is configured to stop
/// dispatching must not serve tasks.
async fn acquire(store: SharedQueueStore, key: QueueKey, root: Option<Root>) -> ServiceResult<AcquiredQueue> {
    let settings = match root {
        None => None,
        Some(Root { matching, queue, caller }) => {
            let request = FetchConfig { queue: queue.clone() };
            let settings: Box<TaskQueueSettings> = matching.ask_partition(&queue, caller, request).await?;
            Some(*settings)
        }
    };
    let failed = |error: &dyn std::fmt::Display| ServiceError::unavailable(error.to_string());
    let lease = store.acquire_queue(&key).await.map_err(|error| {
        // The shards already log a database outage, once per node.
        if !error.kind.may_pass() {
            tracing::warn!(queue = %key.name, %error, "the task queue's lease could not be taken");
        }
        if error.kind == StoreErrorKind::ReadOnly { ServiceError::not_stored(&error.message) } else { failed(&error) }
    })?;
    let settings = match settings {
        Some(settings) => settings,
        None => TaskQueueSettings::decode(lease.record).map_err(|error| failed(&error))?,
    };
    Ok(AcquiredQueue { range_id: lease.range_id, settings })
}

async fn append(
    store: SharedQueueStore,
    key: QueueKey,
    range_id: i64,
    rows: Vec<BacklogTask>,
    written: Option<Histogram>,
) -> StoreResult<()> {
    let began = Instant::now();
    let result = store.append_tasks(&key, range_id, rows).await;
    if let Some(written) = written {
        written.record(began.elapsed());
    }
    result
}

async fn read(
    store: SharedQueueStore,
    key: QueueKey,
    after: TaskPosition,
    limit: usize,
) -> StoreResult<Vec<BacklogTask>> {
    store.read_tasks(&key, after, limit).await
}

pub(super) async fn ack(
    store: SharedQueueStore,
    key: QueueKey,
    range_id: i64,
    through: Vec<TaskPosition>,
) -> StoreResult<()> {
    store.ack_tasks(&key, range_id, through).await
}

fn position_of(place: Position) -> TaskPosition {
    TaskPosition { level: i32::try_from(place.level).unwrap_or(i32::MAX), pass: place.pass, id: place.id }
}

fn place_of(position: TaskPosition) -> Position {
    Position { level: usize::try_from(position.level).unwrap_or(0), pass: position.pass, id: position.id }
}

impl TaskQueue {
    pub(super) fn acquire_lease(&self, ctx: &mut Ctx<Self>) {
        self.count(|metrics| &metrics.lease_requests);
        let (store, key) = (Arc::clone(&self.shared.store), self.key.clone());
        let root = (self.name.partition > 0).then_some(self.caller.clone()).flatten().map(|caller| Root {
            matching: self.shared.matching.clone(),
            queue: self.name.with_partition(0),
            caller,
        });
        ctx.spawn_io(acquire(store, key, root), QueueMsg::Leased);
    }

    pub(super) fn leased(&mut self, result: ServiceResult<AcquiredQueue>, ctx: &mut Ctx<Self>) {
        match result {
            Ok(AcquiredQueue { range_id, settings }) => {
                tracing::debug!(queue = %self.name, of = ?self.name.task_type, range_id, "task queue lease acquired");
                self.limits.range_id = Some(range_id);
                self.adopt(settings);
                self.feed(Input::LeaseAcquired { range_id }, ctx);
                self.answer_fetches();
                self.configure_next(ctx);
                self.check_lease(ctx);
            }
            Err(error) => {
                tracing::debug!(queue = %self.name, %error, "the task queue has no lease");
                self.count(|metrics| &metrics.lease_failures);
                self.feed(Input::LeaseFailed, ctx);
                self.answer_describes(ctx);
                self.refuse_config_asks(error);
            }
        }
    }

    pub(super) fn append(&self, range_id: i64, tasks: Vec<StoredTask>, ctx: &mut Ctx<Self>) {
        tracing::debug!(queue = %self.name, of = ?self.name.task_type, range_id, tasks = tasks.len(), "tasks are stored");
        let rows = tasks
            .into_iter()
            .map(|StoredTask { place, key, task }| BacklogTask {
                position: position_of(place),
                fair_key: key.cast_signed(),
                created_at: Timestamp::from_nanos(task.created_at),
                expires_at: Timestamp::from_nanos(task.expires_at),
                task: task.encode_to_vec().into(),
            })
            .collect();
        let (store, key) = (Arc::clone(&self.shared.store), self.key.clone());
        let written = self.metrics.as_ref().map(|metrics| metrics.task_write.clone());
        ctx.spawn_io(append(store, key, range_id, rows, written), QueueMsg::Appended);
    }

    pub(super) fn appended(&mut self, result: StoreResult<()>, ctx: &mut Ctx<Self>) {
        match result {
            Ok(()) => self.feed(Input::Appended, ctx),
            Err(error) => {
                self.feed(Input::AppendFailed, ctx);
                self.store_failed(&error, ctx);
            }
        }
    }

    pub(super) fn survey(&self, ctx: &mut Ctx<Self>) {
        let (store, key) = (Arc::clone(&self.shared.store), self.key.clone());
        ctx.spawn_io(survey(store, key), QueueMsg::Surveyed);
    }

    pub(super) fn surveyed(&mut self, result: StoreResult<BacklogSummary>, ctx: &mut Ctx<Self>) {
        match result {
            Ok(summary) => {
                let left = summary.levels.iter().filter(|found| !found.ages.is_empty());
                self.inherited = left.map(|found| usize::try_from(found.level).unwrap_or(0)).collect();
                let levels = summary.levels.into_iter().map(|found| LevelSurvey {
                    level: usize::try_from(found.level).unwrap_or(0),
                    first_pass: found.first_pass,
                    ages: found.ages,
                    last_passes: found.last_passes.into_iter().map(|(key, pass)| (key.cast_unsigned(), pass)).collect(),
                });
                self.feed(Input::Surveyed(BacklogSurvey { levels: levels.collect() }), ctx);
            }
            Err(error) => {
                tracing::warn!(queue = %self.name, %error, throttled = true, "the task queue serves nothing until its backlog can be read");
                self.feed(Input::ReadFailed, ctx);
                self.store_failed(&error, ctx);
            }
        }
    }

    pub(super) fn read(&self, after: Position, limit: usize, ctx: &mut Ctx<Self>) {
        let (store, key) = (Arc::clone(&self.shared.store), self.key.clone());
        ctx.spawn_io(read(store, key, position_of(after), limit), move |rows| {
            QueueMsg::PageRead(rows, after.level, limit)
        });
    }

    pub(super) fn page_read(
        &mut self,
        result: StoreResult<Vec<BacklogTask>>,
        level: usize,
        limit: usize,
        ctx: &mut Ctx<Self>,
    ) {
        match result {
            Ok(rows) => {
                let (last, full) = (rows.last().map(|row| place_of(row.position)), rows.len() >= limit);
                let tasks: Vec<StoredTask> = rows.into_iter().filter_map(|row| self.decode(row)).collect();
                if self.inherited.contains(&level) {
                    self.check_inherited(level, &tasks, ctx);
                }
                self.feed(Input::PageRead { tasks, last, full }, ctx);
            }
            Err(error) => {
                self.inherited.clear();
                self.feed(Input::ReadFailed, ctx);
                self.store_failed(&error, ctx);
            }
        }
    }

    fn decode(&self, row: BacklogTask) -> Option<StoredTask> {
        match QueuedTask::decode(row.task) {
            Ok(task) => Some(StoredTask {
                place: place_of(row.position),
                key: row.fair_key.cast_unsigned(),
                task: Arc::new(task),
            }),
            Err(error) => {
                tracing::error!(queue = %self.name, id = row.position.id, %error, "dropping a task that cannot be read");
                None
            }
        }
    }

    pub(super) fn ack(&self, range_id: i64, through: &[Position], ctx: &mut Ctx<Self>) {
        let (store, key) = (Arc::clone(&self.shared.store), self.key.clone());
        ctx.spawn_io(ack(store, key, range_id, through.iter().copied().map(position_of).collect()), QueueMsg::Acked);
    }

    pub(super) fn acked(&mut self, result: StoreResult<()>, ctx: &mut Ctx<Self>) {
        match result {
            Ok(()) => self.feed(Input::Acked, ctx),
            Err(error) => {
                self.feed(Input::AckFailed, ctx);
                self.store_failed(&error, ctx);
            }
        }
    }

    fn store_failed(&mut self, error: &StoreError, ctx: &mut Ctx<Self>) {
        match error.kind {
            StoreErrorKind::LeaseLost | StoreErrorKind::Corrupt => {
                tracing::warn!(queue = %self.name, %error, "the task queue stops");
                self.stopping = true;
                self.feed(Input::Drain, ctx);
            }
            // The shards already log this, once per node.
            StoreErrorKind::Unavailable | StoreErrorKind::ReadOnly => {
                tracing::debug!(queue = %self.name, %error, "a store call of the task queue failed");
            }
            StoreErrorKind::Conflict
            | StoreErrorKind::AlreadyExists
            | StoreErrorKind::NotFound
            | StoreErrorKind::OutcomeUnknown => {
                tracing::warn!(queue = %self.name, %error, "a store call of the task queue failed");
            }
        }
    }
}
