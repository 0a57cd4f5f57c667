//! A history shard.
//!
//! In layers, each of which names only those above it:
//!
//! | what | where |
//! |---|---|
//! | executions in memory, and the work that waits for them; their visibility records | `memory`, `listed` |
//! | what is to be written, and which rows are still needed | `batcher` |
//! | what the actor is told | `message` |
//! | work in its order; reading and writing; the lease, its hand-over, and a store that gives none; skipped time | `dispatch`, `load`, `events`, `commit`, `eviction`, `lease`, `handover`, `without_writes`, `refusals`, `time_skipping` |
//! | what is recorded of traced calls | `spans` |
//! | what is asked of executions, and what they ask of others | `calls`, `archetypes`, `immediate`, `timers`, `archives`, `visibility` |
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
mod listed;
mod load;
mod memory;
mod message;
mod refusals;
mod spans;
mod time_skipping;
mod timers;
mod visibility;
mod without_writes;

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
    lease::Claim,
    memory::{Memory, cache::Cache, job::Job, seeded},
    refusals::Refusals,
    time_skipping::News,
    without_writes::only_reads,
};
use crate::{
    HistorySettings,
    budget::Budget,
    destinations::Destinations,
    leases::{Leases, Serving},
    metrics::WorkflowMetrics,
    outage::Outage,
};

/// Requests that may wait for the shard's lease; more are refused.
const WAITING_FOR_LEASE_MAX: usize = 10_000;

/// How often timers are looked at while the machine's clock is behind.
const CLOCK_CHECK: Duration = Duration::from_secs(60);

/// What a shard is made of.
#[derive(Clone)]
pub(crate) struct ShardParts {
    pub(crate) id: ShardId,
    pub(crate) store: SharedStore,
    pub(crate) matching: MatchingClient,
    /// Reaches the other shards, and this one.
    pub(crate) history: HistoryClient,
    pub(crate) namespaces: Arc<dyn NamespaceSnapshots>,
    pub(crate) archetypes: Arc<Registry>,
    pub(crate) callbacks: Arc<dyn CallbackSender>,
    pub(crate) archives: Arc<Archives>,
    pub(crate) destinations: Arc<Destinations>,
    pub(crate) outage: Arc<Outage>,
    pub(crate) leases: Leases,
    pub(crate) metrics: Arc<WorkflowMetrics>,
    /// Answers lists.
    pub(crate) lists: Arc<dyn VisibilityStore>,
    /// Where rows of lists go, if not with the commits.
    pub(crate) visibility: Option<Arc<dyn VisibilityWriter>>,
    /// Whose views say where the shard belongs; `None`: here, for ever.
    pub(crate) peer_client: Option<PeerClient>,
    pub(crate) budget: Arc<Budget>,
    /// Bounds the shards of this node that start at a time.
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
    claim: Claim,
    /// While the lease is here.
    serving: Option<Serving>,
    /// Work that waits for the lease, in order.
    waiting: VecDeque<(Address, Job)>,
    memory: Memory,
    cache: Cache,
    batcher: WriteBatcher<AfterCommit>,
    deliveries: Deliveries,
    batch_tasks: BatchTasks,
    watchers: Watchers,
    waits: Waits,
    update_waiters: UpdateWaiters,
    refusals: Refusals,
    /// For a clock that skips time; `None` for any other.
    news: Option<News>,
    /// Why the store takes no writes, if it does not.
    no_writes: Option<String>,
    /// Whether the shard goes on here.
    ownership: Ownership,
    /// Grows whenever the shard starts anew; answers of the store from before are void.
    epoch: u64,
}

impl Shard {
    pub(crate) fn new(parts: &ShardParts, incarnation: u64) -> Self {
        let visibility = VisibilityQueue::new(parts.visibility.clone(), parts.settings.visibility_tasks_max);
        Self {
            random: SplitMix::new(parts.seed.wrapping_add(incarnation)),
            claim: Claim::new(parts.peer_client.is_some(), incarnation > 1),
            serving: None,
            waiting: VecDeque::new(),
            memory: Memory::with_hasher(seeded(parts.seed)),
            cache: Cache::new(Arc::clone(&parts.budget), parts.settings.lazy_flush),
            batcher: WriteBatcher::new(parts.id, visibility),
            deliveries: Deliveries::default(),
            batch_tasks: BatchTasks::default(),
            watchers: Watchers::default(),
            waits: Waits::default(),
            update_waiters: UpdateWaiters::default(),
            refusals: Refusals::default(),
            news: parts.time.clone().map(News::new),
            no_writes: None,
            ownership: Ownership::Owned,
            epoch: 0,
            parts: parts.clone(),
        }
    }

    /// Takes work in, or lets it wait for the lease.
    fn accept(&mut self, to: Address, job: Job, ctx: &mut Ctx<Self>) {
        if self.has_let_go() {
            self.send_on(to, job);
        } else if self.batcher.is_open() || (self.no_writes.is_some() && only_reads(&job)) {
            self.submit(to, job, ctx);
        } else if let Some(refusal) = self.refusal_of_changes() {
            job.refuse(refusal);
        } else if self.waiting.len() < WAITING_FOR_LEASE_MAX && self.ownership != Ownership::Stopping {
            self.waiting.push_back((to, job));
        } else {
            job.refuse(ServiceError::unavailable(format!("shard {} is not ready; try again", self.parts.id)));
        }
    }

    /// Whether what the shard has in its books may begin.
    fn works(&self) -> bool {
        self.batcher.is_open() && self.ownership != Ownership::Moving
    }

    /// Sets the actor's one timer to whatever comes first. What may not begin sets none: it would be due again at once.
    fn arm_timer(&self, ctx: &mut Ctx<Self>) {
        let work = || {
            [
                self.batcher.timers.first_due().map(|at| by_the_clock(at, ctx)),
                self.batcher.timers.next_page(),
                self.batcher.immediate.next_retry(),
                self.batcher.visibility.next_try(),
                self.cache.flush_due(),
            ]
        };
        let work = self.works().then(work).into_iter().flatten();
        let waits = [self.watchers.next_due(), self.waits.next_due(), self.update_waiters.next_due()];
        let claim = self.claim.due().filter(|_| self.ownership == Ownership::Owned);
        if let Some(at) = work.chain(waits).chain([claim]).flatten().min() {
            ctx.set_timer(at);
        }
    }

    /// The shard can go on no longer (its lease is lost, its store does not answer): it starts anew. The
    /// supervisor builds a fresh one, which takes a new lease and so fences whatever this one left behind.
    fn reload(&mut self, reason: &str, ctx: &mut Ctx<Self>) {
        tracing::debug!(shard = %self.parts.id, reason, "shard starts anew");
        self.epoch += 1;
        self.claim.forget_predecessor();
        self.serving = None;
        self.cache = self.cache.emptied();
        self.batcher = self.batcher.emptied();
        self.deliveries.stop();
        self.deliveries = Deliveries::default();
        self.batch_tasks = BatchTasks::default();
        self.renew_updates(ctx);
        // Reads lose nothing with what was in memory: they wait on for the lease. A caller whose change waited behind the
        // one that failed decides for himself.
        for (to, job) in self.take_back().into_iter().filter(|(_, job)| only_reads(job)) {
            self.accept(to, job, ctx);
        }
        self.watchers = Watchers::default();
        self.waits = Waits::default();
        self.claim_lease(ctx);
    }

    /// Whether a stop now would leave nobody without an answer. Without a lease there is nothing to finish.
    fn is_idle(&self, ctx: &Ctx<Self>) -> bool {
        !self.batcher.is_open() || (self.batcher.is_settled() && ctx.io_in_flight() == 0)
    }

    /// Lets go of those who wait, once nothing is under way any more. Says whether the actor can stop.
    fn let_go(&mut self, ctx: &mut Ctx<Self>) -> bool {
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
            Ownership::Stopping => self.let_go(ctx),
            Ownership::Moving | Ownership::Moved => self.hand_over(ctx),
        };
        if ends {
            ctx.stop();
        }
    }
}

/// The instant at which an actor's timer is set for something that is due at a time of day.
fn by_the_clock(time_of_day: Timestamp, ctx: &Ctx<Shard>) -> Timestamp {
    let at = ctx.at_time_of_day(time_of_day);
    // A clock that was set back may be set right again while nothing happens here.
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
                self.claim.hurry();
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
                let call = self.hold_refusals(self.recorded(&address, call), ctx);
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
            // Answers to what the shard asked under an earlier lease. Tasks were read from the store again, and whoever has
            // taken one over since may rest on what was in memory only.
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
        self.refuse_surely(ctx);
        self.deliver_visibility(ctx);
        self.tell_pending();
        self.arm_timer(ctx);
        self.stop_when_idle(ctx);
    }

    fn timer(&mut self, ctx: &mut Ctx<Self>) {
        let now: Timestamp = ctx.now();
        self.claim_lease(ctx);
        if self.works() {
            self.fire_timers(now, ctx);
            self.retry_tasks(now, ctx);
            self.flush_lazy(now, ctx);
            self.deliver_visibility(ctx);
        }
        self.watchers.expire(now, &mut self.memory);
        self.waits.expire(now, &mut self.memory);
        self.expire_updates(now, ctx);
        self.refuse_surely(ctx);
        self.tell_pending();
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
