//! A history shard.
//!
//! The modules form layers. Each layer uses only those above it in this table:
//!
//! | what | where |
//! |---|---|
//! | cached executions, their queued jobs and their visibility records | `memory`, `listed` |
//! | the write batcher: pending writes, and the rows that are still needed | `batcher` |
//! | which durable actors subscribe to a workflow | `subscriptions` |
//! | the actor's messages | `message` |
//! | job dispatch; reads and writes; the lease, its handover and read-only mode; time skipping | `dispatch`, `load`, `events`, `commit`, `eviction`, `lease`, `handover`, `read_only`, `lease_checks`, `time_skipping` |
//! | trace spans | `spans` |
//! | calls to executions, and the tasks and timers that they create | `calls`, `archetypes`, `immediate`, `timers`, `archives`, `visibility` |
//! | the actor | here |

mod archetypes;
mod archives;
mod batcher;
mod calls;
mod commit;
mod dispatch;
mod events;
mod eviction;
mod handover;
mod immediate;
mod lease;
mod lease_checks;
mod listed;
mod load;
mod memory;
mod message;
mod read_only;
mod spans;
mod subscriptions;
mod time_skipping;
mod timers;
mod visibility;

use std::{collections::VecDeque, sync::Arc, time::Duration};

use perdure_archive::Archives;
use perdure_execution::archetype::Registry;
use perdure_kernel::{ServiceError, ShardId, Timestamp, random::SplitMix};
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
    handover::Ownership,
    immediate::{BatchTasks, Deliveries},
    lease::LeaseClaim,
    lease_checks::HeldResponses,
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
    claim: LeaseClaim,
    /// Set while the lease is held.
    serving: Option<LeaseGuard>,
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
    /// The reason why the store is read-only, if it is.
    read_only_reason: Option<String>,
    /// Whether the shard stays on this node.
    ownership: Ownership,
    /// Incremented on every reload. Store responses from earlier epochs are ignored.
    epoch: u64,
}

impl Shard {
    pub(crate) fn new(parts: &ShardParts, incarnation: u64) -> Self {
        let visibility = VisibilityQueue::new(parts.visibility.clone(), parts.settings.visibility_tasks_max);
        Self {
            random: SplitMix::new(parts.seed.wrapping_add(incarnation)),
            claim: LeaseClaim::new(parts.peer_client.is_some(), incarnation > 1),
            serving: None,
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
            read_only_reason: None,
            ownership: Ownership::Owned,
            epoch: 0,
            parts: parts.clone(),
        }
    }

    /// Submits a job, or queues it until the lease is acquired.
    fn accept(&mut self, to: Address, job: Job, ctx: &mut Ctx<Self>) {
        if self.has_moved() {
            self.forward_job(to, job);
        } else if self.batcher.is_open() || (self.read_only_reason.is_some() && job.only_reads()) {
            self.submit(to, job, ctx);
        } else if let Some(refusal) = self.read_only_error() {
            job.refuse(refusal);
        } else if self.waiting.len() < WAITING_FOR_LEASE_MAX && self.ownership != Ownership::Stopping {
            self.waiting.push_back((to, job));
        } else {
            job.refuse(ServiceError::unavailable(format!("shard {} is not ready; try again", self.parts.id)));
        }
    }

    /// Whether the shard's pending tasks and timers may start.
    fn may_start_work(&self) -> bool {
        self.batcher.is_open() && self.ownership != Ownership::Moving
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
        let work = self.may_start_work().then(work).into_iter().flatten();
        let waits = [self.watchers.next_due(), self.waits.next_due(), self.update_waiters.next_due()];
        let claim = self.claim.due().filter(|_| self.ownership == Ownership::Owned);
        if let Some(at) = work.chain(waits).chain([claim]).flatten().min() {
            ctx.set_timer(at);
        }
    }

    /// Reloads the shard after it lost its lease or its store stopped responding. The shard drops its in-memory state
    /// and acquires a new lease, which fences any write still in flight.
    fn reload(&mut self, reason: &str, ctx: &mut Ctx<Self>) {
        tracing::debug!(shard = %self.parts.id, reason, "shard reloads");
        self.epoch += 1;
        self.claim.forget_predecessor();
        self.serving = None;
        self.cache = self.cache.emptied();
        self.batcher = self.batcher.emptied();
        self.deliveries.stop();
        self.deliveries = Deliveries::default();
        self.batch_tasks = BatchTasks::default();
        self.renew_updates(ctx);
        // Reads do not depend on the lost state, so they keep waiting for the lease. A caller whose change was queued
        // behind the failed one decides for itself whether to retry.
        for (to, job) in self.take_waiting_jobs().into_iter().filter(|(_, job)| job.only_reads()) {
            self.accept(to, job, ctx);
        }
        self.watchers = Watchers::default();
        self.waits = Waits::default();
        self.claim_lease(ctx);
    }

    /// Whether the shard can stop without leaving a request unanswered. Without a lease there is nothing to finish.
    fn is_idle(&self, ctx: &Ctx<Self>) -> bool {
        !self.batcher.is_open() || (self.batcher.is_settled() && ctx.io_in_flight() == 0)
    }

    /// Releases waiting callers once nothing is in flight. Returns true if the actor can stop.
    fn release_callers(&mut self, ctx: &mut Ctx<Self>) -> bool {
        if !self.store_started_tasks(ctx) || !self.is_idle(ctx) || self.write_acks(ctx) {
            return false;
        }
        for (_, job) in std::mem::take(&mut self.waiting) {
            job.refuse(ServiceError::unavailable(format!("shard {} is stopping; try again", self.parts.id)));
        }
        self.watchers.release_all(&mut self.memory);
        self.waits.expire(Timestamp::MAX, &mut self.memory);
        self.release_updates();
        true
    }

    fn stop_when_idle(&mut self, ctx: &mut Ctx<Self>) {
        let ends = match self.ownership {
            Ownership::Owned => false,
            Ownership::Stopping => self.release_callers(ctx),
            Ownership::Moving | Ownership::Moved => self.hand_over(ctx),
        };
        if ends {
            ctx.stop();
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
        self.claim.wait_for_predecessor(ctx.now());
        self.claim_lease(ctx);
        self.arm_timer(ctx);
    }

    fn handle(&mut self, msg: ShardMsg, ctx: &mut Ctx<Self>) {
        match msg {
            ShardMsg::Call(Addressed { call: HistoryCall::DescribeShard(ask), .. }) => {
                ask.reply.send(Ok(self.describe(ctx.now())));
            }
            ShardMsg::Call(Addressed { call: HistoryCall::TakeOver(ask), .. }) => {
                ask.reply.send(Ok(()));
                self.claim.end_wait();
                self.claim_lease(ctx);
                self.check_lease(ctx);
            }
            ShardMsg::Call(Addressed { call: HistoryCall::AwaitHandOver(ask), .. }) => {
                ask.reply.send(Ok(()));
                self.claim.wait_longer(ctx.now());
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
            ShardMsg::Loaded(loaded) if loaded.epoch == self.epoch => self.loaded(*loaded, ctx),
            ShardMsg::Committed { epoch, result } if epoch == self.epoch => self.committed(result, ctx),
            ShardMsg::CallbackTried(tried) => self.callback_tried(*tried, ctx),
            ShardMsg::Archived(archived) => self.archived(*archived, ctx),
            ShardMsg::TaskEnded { epoch, id, task_result } if epoch == self.epoch => {
                self.on_task_result(id, task_result, ctx)
            }
            ShardMsg::TimersRead { epoch, rows } if epoch == self.epoch => self.timers_read(rows, ctx.now()),
            ShardMsg::VisibilityWritten { epoch, result } if epoch == self.epoch => {
                self.visibility_written(result, ctx);
            }
            ShardMsg::VisibilityTasksRead { epoch, rows } if epoch == self.epoch => {
                self.visibility_tasks_read(rows, ctx);
            }
            ShardMsg::ResetRead(read) if read.epoch == self.epoch => self.reset_read(*read, ctx),
            ShardMsg::StickyWorkerGone(task) => self.offer_to_any(*task, ctx),
            ShardMsg::QueryReturned(returned) => self.query_returned(*returned, ctx),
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
        self.release_held_responses(ctx);
        self.deliver_visibility(ctx);
        self.report_to_clock();
        self.arm_timer(ctx);
        self.stop_when_idle(ctx);
    }

    fn timer(&mut self, ctx: &mut Ctx<Self>) {
        let now: Timestamp = ctx.now();
        self.claim_lease(ctx);
        if self.may_start_work() {
            self.fire_timers(now, ctx);
            self.retry_tasks(now, ctx);
            self.flush_lazy(now, ctx);
            self.deliver_visibility(ctx);
        }
        self.watchers.expire(now, &mut self.memory);
        self.waits.expire(now, &mut self.memory);
        self.expire_updates(now, ctx);
        self.release_held_responses(ctx);
        self.report_to_clock();
        self.arm_timer(ctx);
        self.stop_when_idle(ctx);
    }

    fn drain(&mut self, ctx: &mut Ctx<Self>) -> Drained {
        self.deliveries.stop();
        self.batcher.visibility.stop();
        if self.ownership == Ownership::Owned {
            self.ownership = Ownership::Stopping;
        }
        self.stop_when_idle(ctx);
        Drained::Later
    }
}
