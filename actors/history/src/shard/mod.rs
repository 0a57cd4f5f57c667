//! A history shard.
//!
//! The modules form layers. A module imports from and calls only its own layer and those above it in this table. So a
//! handler never starts another job: it returns the job, or queues it, and the actor routes it.
//!
//! | what | where |
//! |---|---|
//! | the lifecycle; cached executions, their queued jobs and their visibility records | `lifecycle`, `memory`, `listed` |
//! | the write batcher: pending writes, and the queues of tasks, timers and visibility records | `batcher` |
//! | the actor's messages; what a job works on; which durable actors subscribe to a workflow | `message`, `context`, `subscriptions` |
//! | reads, writes and responses | `load`, `events`, `commit`, `eviction`, `lease_checks`, `saved_request`, `time_skipping`, `spans`, `visibility` |
//! | handlers: calls to executions, and the tasks and timers that they create | `calls`, `archetypes`, `immediate`, `timers`, `archives` |
//! | one job at a time for each business id | `dispatch` |
//! | work without a caller | `background` |
//! | stopping and moving | `handover` |
//! | acquiring the lease, and reloading | `lease` |
//! | the result of a commit | `committed` |
//! | the actor | here |

mod archetypes;
mod archives;
mod background;
mod batcher;
mod calls;
mod commit;
mod committed;
mod context;
mod dispatch;
mod events;
mod eviction;
mod handover;
mod immediate;
mod lease;
mod lease_checks;
mod lifecycle;
mod listed;
mod load;
mod memory;
mod message;
mod saved_request;
mod spans;
mod subscriptions;
mod time_skipping;
mod timers;
mod visibility;

use std::{collections::VecDeque, sync::Arc, time::Duration};

use perdure_archive::Archives;
use perdure_execution::archetype::Registry;
use perdure_kernel::{ShardId, Timestamp, random::SplitMix};
use perdure_outbound::CallbackSender;
use perdure_persistence::{SharedStore, VisibilityWriter, visibility::VisibilityStore};
use perdure_rpc::{Address, Addressed, HistoryCall, HistoryClient, MatchingClient, NamespaceSnapshots, PeerClient};
use perdure_runtime::{Actor, Ctx, Drained, TimeSkipper};
use tokio::sync::Semaphore;

pub(crate) use self::message::ShardMsg;
use self::{
    archetypes::Waits,
    batcher::{WriteBatcher, visibility::VisibilityQueue},
    calls::{updates::UpdateWaiters, watch::Watchers},
    commit::AfterCommit,
    immediate::{BatchTasks, Deliveries},
    lease_checks::HeldResponses,
    lifecycle::{Exit, Lifecycle},
    memory::{Memory, cache::ExecutionCache, job::Job, seeded},
    subscriptions::Subscriptions,
    time_skipping::ClockReport,
};
use crate::{
    HistorySettings,
    budget::Budget,
    destinations::Destinations,
    leases::{LeaseGuard, Leases},
    metrics::WorkflowMetrics,
    outage::Outage,
};

/// Maximum requests that may wait for the shard's lease. Further requests are rejected.
const WAITING_FOR_LEASE_MAX: usize = 10_000;

/// How often timers are checked while the machine's clock is behind.
const CLOCK_CHECK: Duration = Duration::from_secs(60);

/// A shard's dependencies.
#[derive(Clone)]
pub(crate) struct ShardParts {
    pub(crate) id: ShardId,
    pub(crate) store: SharedStore,
    pub(crate) matching: MatchingClient,
    /// The client for all shards, including this one.
    pub(crate) history: HistoryClient,
    pub(crate) namespaces: Arc<dyn NamespaceSnapshots>,
    pub(crate) archetypes: Arc<Registry>,
    pub(crate) callbacks: Arc<dyn CallbackSender>,
    pub(crate) archives: Arc<Archives>,
    pub(crate) destinations: Arc<Destinations>,
    pub(crate) outage: Arc<Outage>,
    pub(crate) leases: Leases,
    pub(crate) metrics: Arc<WorkflowMetrics>,
    /// Serves visibility queries.
    pub(crate) visibility_store: Arc<dyn VisibilityStore>,
    /// Writes visibility records, if they are not written with the commits.
    pub(crate) visibility: Option<Arc<dyn VisibilityWriter>>,
    /// Provides the membership views that assign the shard; `None` if it always stays on this node.
    pub(crate) peer_client: Option<PeerClient>,
    pub(crate) budget: Arc<Budget>,
    /// Limits how many of this node's shards start concurrently.
    pub(crate) starts: Arc<Semaphore>,
    pub(crate) settings: HistorySettings,
    /// The clock, if it skips time.
    pub(crate) time: Option<TimeSkipper>,
    pub(crate) seed: u64,
}

/// The actor that owns a history shard.
pub(crate) struct Shard {
    parts: ShardParts,
    random: SplitMix,
    lifecycle: Lifecycle<LeaseGuard>,
    /// Whether an earlier incarnation had the shard on this node.
    restarted: bool,
    /// Jobs that wait for the lease, in order.
    waiting: VecDeque<(Address, Job)>,
    memory: Memory,
    cache: ExecutionCache,
    batcher: WriteBatcher<AfterCommit>,
    deliveries: Deliveries,
    batch_tasks: BatchTasks,
    subscriptions: Subscriptions,
    watchers: Watchers,
    waits: Waits,
    update_waiters: UpdateWaiters,
    held_responses: HeldResponses,
    /// Pending reports to a time-skipping clock; `None` for any other clock.
    clock_report: Option<ClockReport>,
}

impl Shard {
    pub(crate) fn new(parts: &ShardParts, incarnation: u64) -> Self {
        let visibility = VisibilityQueue::new(parts.visibility.clone(), parts.settings.visibility_tasks_max);
        Self {
            random: SplitMix::new(parts.seed.wrapping_add(incarnation)),
            lifecycle: Lifecycle::new(parts.peer_client.is_some()),
            restarted: incarnation > 1,
            waiting: VecDeque::new(),
            memory: Memory::with_hasher(seeded(parts.seed)),
            cache: ExecutionCache::new(Arc::clone(&parts.budget), parts.settings.lazy_flush),
            batcher: WriteBatcher::new(parts.id, visibility),
            deliveries: Deliveries::default(),
            batch_tasks: BatchTasks::default(),
            subscriptions: Subscriptions::default(),
            watchers: Watchers::default(),
            waits: Waits::default(),
            update_waiters: UpdateWaiters::default(),
            held_responses: HeldResponses::default(),
            clock_report: parts.time.clone().map(ClockReport::new),
            parts: parts.clone(),
        }
    }

    /// Starts what a message or a tick has made ready.
    fn finish_message(&mut self, ctx: &mut Ctx<Self>) {
        self.begin_resumed(ctx);
        self.release_held_responses(ctx);
        self.deliver_visibility(ctx);
        self.report_to_clock();
        self.arm_timer(ctx);
        self.stop_when_idle(ctx);
    }

    /// Sets the actor's single timer to the earliest deadline. Work that may not start sets no deadline, because it
    /// would be due again immediately.
    fn arm_timer(&self, ctx: &mut Ctx<Self>) {
        let work = || {
            [
                self.batcher.timers.first_due().map(|at| timer_instant(at, ctx)),
                self.batcher.timers.next_page(),
                self.batcher.immediate.next_retry(),
                self.batcher.visibility.next_try(),
                self.cache.flush_due(),
            ]
        };
        let work = self.lifecycle.may_start_work().then(work).into_iter().flatten();
        let waits = [self.watchers.next_due(), self.waits.next_due(), self.update_waiters.next_due()];
        if let Some(at) = work.chain(waits).chain([self.lifecycle.due()]).flatten().min() {
            ctx.set_timer(at);
        }
    }
}

/// Converts a wall-clock deadline to the instant for the actor's timer.
fn timer_instant(time_of_day: Timestamp, ctx: &Ctx<Shard>) -> Timestamp {
    let at = ctx.at_time_of_day(time_of_day);
    // A clock that was set back may be corrected while this shard is idle.
    if ctx.ahead().is_zero() { at } else { at.min(ctx.now() + CLOCK_CHECK) }
}

impl Actor for Shard {
    type Msg = ShardMsg;
    const KIND: &'static str = "shard";

    fn started(&mut self, ctx: &mut Ctx<Self>) {
        if !self.restarted {
            self.lifecycle.await_predecessor(ctx.now());
        }
        self.claim_lease(ctx);
        self.arm_timer(ctx);
    }

    fn handle(&mut self, msg: ShardMsg, ctx: &mut Ctx<Self>) {
        let current = self.lifecycle.epoch();
        match msg {
            ShardMsg::Call(Addressed { call: HistoryCall::DescribeShard(ask), .. }) => {
                ask.reply.send(Ok(self.describe(ctx.now())));
            }
            ShardMsg::Call(Addressed { call: HistoryCall::TakeOver(ask), .. }) => {
                ask.reply.send(Ok(()));
                self.lifecycle.predecessor_finished();
                self.claim_lease(ctx);
                self.check_lease(ctx);
            }
            ShardMsg::Call(Addressed { call: HistoryCall::AwaitHandOver(ask), .. }) => {
                ask.reply.send(Ok(()));
                self.lifecycle.predecessor_began(ctx.now());
            }
            ShardMsg::CheckLease => self.check_lease(ctx),
            ShardMsg::CacheIsStale => self.evict_all(),
            ShardMsg::Release => self.release(),
            ShardMsg::Trim => self.evict(),
            ShardMsg::Call(Addressed { address, call }) => {
                let call = self.hold_rejections(self.recorded(&address, call), ctx);
                self.accept(address, Job::Call(call), ctx);
            }
            ShardMsg::LeaseTaken(taken) => self.lease_taken(taken, ctx),
            ShardMsg::Loaded(loaded) if loaded.epoch == current => {
                if let Some(key) = self.loaded(*loaded, ctx) {
                    self.advance(&key, ctx);
                }
            }
            ShardMsg::Committed { epoch, result } if epoch == current => self.committed(result, ctx),
            ShardMsg::CallbackTried(tried) => {
                if let Some((id, task_result)) = self.callback_tried(*tried, ctx) {
                    self.on_task_result(id, task_result, ctx);
                }
            }
            ShardMsg::Archived(archived) => {
                if let Some((to, job)) = self.archived(*archived, ctx.now()) {
                    self.submit(to, job, ctx);
                }
            }
            ShardMsg::TaskEnded { epoch, id, task_result } if epoch == current => {
                self.on_task_result(id, task_result, ctx)
            }
            ShardMsg::TimersRead { epoch, rows } if epoch == current => self.timers_read(rows, ctx.now()),
            ShardMsg::VisibilityWritten { epoch, result } if epoch == current => {
                self.visibility().written(result, ctx);
            }
            ShardMsg::VisibilityTasksRead { epoch, rows } if epoch == current => {
                self.visibility().tasks_read(rows, ctx);
            }
            ShardMsg::ResetRead(read) if read.epoch == current => {
                if let Some(key) = self.reset_read(*read) {
                    self.advance(&key, ctx);
                }
            }
            ShardMsg::StickyWorkerGone(task) => self.offer_to_any(*task, ctx),
            ShardMsg::QueryReturned(returned) => {
                if let Some((to, job)) = self.query_returned(*returned, ctx.now()) {
                    self.accept(to, job, ctx);
                }
            }
            // Responses to requests made under an earlier lease. Tasks have been reloaded from the store, and whatever
            // accepted a task since may depend on state that was only in memory.
            ShardMsg::Loaded(_)
            | ShardMsg::Committed { .. }
            | ShardMsg::TaskEnded { .. }
            | ShardMsg::TimersRead { .. }
            | ShardMsg::VisibilityWritten { .. }
            | ShardMsg::VisibilityTasksRead { .. }
            | ShardMsg::ResetRead(_) => {}
            ShardMsg::TimeSkipped => return self.timer(ctx),
            ShardMsg::Answered => {}
        }
        self.finish_message(ctx);
    }

    fn timer(&mut self, ctx: &mut Ctx<Self>) {
        let now: Timestamp = ctx.now();
        self.claim_lease(ctx);
        if self.lifecycle.may_start_work() {
            self.fire_timers(now, ctx);
            self.retry_tasks(now, ctx);
            self.flush_lazy(now, ctx);
        }
        self.watchers.expire(now, &mut self.memory);
        self.waits.expire(now, &mut self.memory);
        while let Some(key) = self.update_waiters.expire_next(now, &mut self.memory, &self.parts, ctx) {
            self.advance(&key, ctx);
        }
        self.finish_message(ctx);
    }

    fn drain(&mut self, ctx: &mut Ctx<Self>) -> Drained {
        self.deliveries.stop();
        self.batcher.visibility.stop();
        self.lifecycle.leave(Exit::Stop);
        self.stop_when_idle(ctx);
        Drained::Later
    }
}
