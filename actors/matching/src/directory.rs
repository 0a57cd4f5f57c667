//! Finds and starts the actors of task queues.

use std::sync::{
    Arc, Mutex, Weak,
    atomic::{AtomicU32, AtomicU64, Ordering},
};

use perdure_kernel::{NamespaceId, Random, random::SplitMix, shard_map::Fnv};
use perdure_membership::View;
use perdure_persistence::TaskQueueStore;
use perdure_rpc::{
    Assignment, HistoryClient, MatchingCall, MatchingClient, MatchingDirectory, PeerClient, QueueKind, QueueName,
    Route, WorkersCall, routes,
};
use perdure_runtime::{ActorRef, ActorSystem, Placement, Recipient, Registry, Supervision, lock};
use perdure_task_queue::fairness;

use crate::{
    poller_counts::PollerCounts,
    queue::{QueueMsg, TaskQueue},
    settings::{Partitions, SettingsSource},
    workers::Workers,
};

/// The number of lock segments that the queues are spread over.
const SEGMENTS: usize = 16;

/// The number of round-robin counters that distribute tasks to partitions. The fairness keys of all queues share them
/// by hash.
const DEALS: usize = 4096;

/// The matching service's dependencies.
pub struct MatchingParts {
    /// The actor system.
    pub system: ActorSystem,
    /// Records task starts.
    pub history: HistoryClient,
    /// The client for queues on other nodes; `None` on a single node.
    pub peer_client: Option<PeerClient>,
    /// Stores leases and backlogs.
    pub store: Arc<dyn TaskQueueStore>,
    /// Settings of queues.
    pub settings: Arc<dyn SettingsSource>,
    /// Maximum task queue partitions in memory. Requests for more are rejected.
    pub queues_max: usize,
    /// The actors' shutdown stage. It must be higher than that of the history shards.
    pub stage: u32,
    /// Seeds the ids that distinguish actor incarnations. It must differ between processes.
    pub seed: u64,
}

/// State shared by all queue actors.
pub(crate) struct Shared {
    pub(crate) history: HistoryClient,
    pub(crate) matching: MatchingClient,
    pub(crate) store: Arc<dyn TaskQueueStore>,
    pub(crate) settings: Arc<dyn SettingsSource>,
    pub(crate) lines: Arc<PollerCounts>,
    random: Mutex<SplitMix>,
}

impl Shared {
    /// A fresh id.
    pub(crate) fn uuid(&self) -> String {
        lock(&self.random).uuid()
    }
}

/// All task queues of this node. Clones are cheap and share the same queues.
#[derive(Clone)]
pub struct Matching(Arc<MatchingInner>);

struct MatchingInner {
    system: ActorSystem,
    stage: u32,
    shared: Arc<Shared>,
    segments: Vec<Mutex<Registry<QueueName, QueueMsg>>>,
    calls: AtomicU64,
    /// How often other nodes have declared this node dead, as of the last view.
    deaths: AtomicU64,
    /// Round-robin counters, by queue and fairness key.
    deals: Vec<AtomicU32>,
    workers: ActorRef<WorkersCall>,
    peer_client: Option<PeerClient>,
}

impl Matching {
    /// Creates the service with no queue loaded.
    pub fn new(parts: MatchingParts) -> Self {
        let per_segment = parts.queues_max.div_ceil(SEGMENTS).max(1);
        let settings = Arc::clone(&parts.settings);
        let supervision = Supervision::new("workers", parts.stage);
        let workers = parts.system.spawn(Placement::Hash(0), supervision, move || Workers::new(Arc::clone(&settings)));
        let inner = Arc::new_cyclic(|inner: &Weak<MatchingInner>| MatchingInner {
            workers,
            peer_client: parts.peer_client,
            system: parts.system,
            stage: parts.stage,
            shared: Arc::new(Shared {
                history: parts.history,
                // The actors hold this, so a strong pointer would create a reference cycle.
                matching: MatchingClient::new(Arc::new(Directory(inner.clone()))),
                store: parts.store,
                settings: parts.settings,
                lines: Arc::default(),
                random: Mutex::new(SplitMix::new(parts.seed)),
            }),
            segments: (0..SEGMENTS).map(|_| Mutex::new(Registry::new(per_segment))).collect(),
            calls: AtomicU64::new(parts.seed),
            deaths: AtomicU64::new(0),
            deals: (0..DEALS).map(|_| AtomicU32::new(0)).collect(),
        });
        if let Some(peer_client) = &inner.peer_client {
            let queues = Arc::downgrade(&inner);
            peer_client.views().clone().follow(&inner.system, Placement::Thread(0), "queues' owners", move |view| {
                if let Some(inner) = queues.upgrade() {
                    inner.release(view);
                }
            });
        }
        Self(inner)
    }

    /// A client for these queues.
    pub fn client(&self) -> MatchingClient {
        MatchingClient::new(Arc::new(self.clone()))
    }

    /// The number of loaded partitions. Some may have just been unloaded.
    pub fn queue_count(&self) -> usize {
        self.0.segments.iter().map(|segment| lock(segment).iter().filter(|(_, queue)| !queue.has_ended()).count()).sum()
    }
}

impl MatchingDirectory for Matching {
    fn queue(&self, queue: &QueueName) -> Route<MatchingCall> {
        self.0.route(queue)
    }

    fn partition_for(&self, queue: &QueueName, call: &MatchingCall) -> u32 {
        self.0.partition_for(queue, call)
    }

    fn partitions(&self, namespace: &str, queue: &QueueName) -> (u32, u32) {
        self.0.partitions(namespace, queue)
    }

    fn workers(&self, namespace_id: &NamespaceId) -> Route<WorkersCall> {
        match self.0.place(|view| routes::workers_place(view, namespace_id)) {
            Assignment::Here => Route::Here(self.0.workers.recipient()),
            elsewhere @ (Assignment::There(_) | Assignment::Nowhere) => PeerClient::elsewhere(elsewhere),
        }
    }

    fn peer_client(&self) -> Option<PeerClient> {
        self.0.peer_client.clone()
    }
}

impl MatchingInner {
    /// Stops the partitions that now belong to other nodes. Polls get empty responses, so workers poll the new owners.
    /// Tasks are in the backlog, or their shards offer them again.
    ///
    /// All partitions stop if this node was declared dead, because other nodes may have written to their backlogs.
    fn release(&self, view: &View) {
        let was_dead = self.deaths.swap(view.deaths(), Ordering::Relaxed) != view.deaths();
        for segment in &self.segments {
            for (queue, actor) in lock(segment).iter() {
                if was_dead || routes::queue_place(view, queue) != Assignment::Here {
                    actor.drain();
                } else if queue.partition == 0 && queue.kind == QueueKind::Normal {
                    // A root that was just unloaded has no polls that wait for its children.
                    let _ = actor.tell(QueueMsg::ClusterChanged);
                }
            }
        }
    }

    /// Resolves an owner from the view. On a single node the owner is always this node.
    fn place(&self, place: impl FnOnce(&View) -> Assignment) -> Assignment {
        self.peer_client.as_ref().map_or(Assignment::Here, |peer_client| place(&peer_client.views().current()))
    }

    fn route(&self, queue: &QueueName) -> Route<MatchingCall> {
        match self.place(|view| routes::queue_place(view, queue)) {
            Assignment::Here => self.queue(queue).into(),
            elsewhere @ (Assignment::There(_) | Assignment::Nowhere) => PeerClient::elsewhere(elsewhere),
        }
    }

    fn queue(&self, queue: &QueueName) -> Option<Recipient<MatchingCall>> {
        let hash = hash_of(queue);
        let segment = &self.segments[usize::try_from(hash % SEGMENTS as u64).unwrap_or(0)];
        let found = lock(segment).get_or_spawn(queue, || {
            let (name, shared) = (queue.clone(), Arc::clone(&self.shared));
            let supervision = Supervision::new(queue.to_string(), self.stage);
            let clock = Arc::clone(self.system.clock());
            self.system.spawn(Placement::Hash(hash), supervision, move || {
                TaskQueue::new(name.clone(), Arc::clone(&shared), clock.now())
            })
        });
        match found {
            Ok(queue) => Some(queue.recipient()),
            Err(full) => {
                tracing::warn!(%queue, limit = full.limit, "no more task queues can be started");
                None
            }
        }
    }

    fn partitions(&self, namespace: &str, queue: &QueueName) -> (u32, u32) {
        let Partitions { read, write } = self.shared.settings.partitions(namespace, queue);
        (read, write)
    }

    /// Picks a random partition, so that consecutive calls to one queue do not fall into lockstep.
    fn partition_for(&self, queue: &QueueName, call: &MatchingCall) -> u32 {
        let (read, write) = self.partitions(&call.caller().namespace.name, queue);
        let count = match call {
            MatchingCall::PollWorkflowTask(_) | MatchingCall::PollActivityTask(_) => read,
            MatchingCall::AddTask(_)
            | MatchingCall::OfferTask(_)
            | MatchingCall::Query(_)
            | MatchingCall::AnswerQuery(_)
            | MatchingCall::WorkerGone(_)
            | MatchingCall::CancelPolls(_)
            | MatchingCall::Configure(_)
            | MatchingCall::FetchConfig(_)
            | MatchingCall::TakeConfig(_)
            | MatchingCall::Describe(_)
            | MatchingCall::TakeOver(_) => write,
        };
        if count <= 1 {
            return 0;
        }
        // Tasks of one fairness key go round-robin, so that a key's share of each partition is its share of the queue.
        if let MatchingCall::AddTask(ask) = call {
            let lane = hash_of(queue) ^ fairness::key_number(ask.request.task.priority.as_ref());
            let lane = &self.deals[usize::try_from(lane % DEALS as u64).unwrap_or(0)];
            let dealt = lane.fetch_add(1, Ordering::Relaxed) % count;
            // Prefer a local partition with a waiting poller: neither the task nor its start then leaves this node. No
            // poller waits while there is a backlog, so fairness is preserved.
            let near = self.peer_client.as_ref().and_then(|_| self.shared.lines.take(queue, count, dealt));
            return near.unwrap_or(dealt);
        }
        let call = self.calls.fetch_add(1, Ordering::Relaxed);
        u32::try_from(SplitMix::new(call).below(u64::from(count))).unwrap_or(0)
    }
}

/// The actors' weak reference to the directory.
struct Directory(Weak<MatchingInner>);

impl MatchingDirectory for Directory {
    fn queue(&self, queue: &QueueName) -> Route<MatchingCall> {
        self.0.upgrade().map_or(Route::Nowhere, |inner| inner.route(queue))
    }

    fn partition_for(&self, queue: &QueueName, call: &MatchingCall) -> u32 {
        self.0.upgrade().map_or(0, |inner| inner.partition_for(queue, call))
    }

    fn partitions(&self, namespace: &str, queue: &QueueName) -> (u32, u32) {
        self.0.upgrade().map_or((1, 1), |inner| inner.partitions(namespace, queue))
    }

    fn peer_client(&self) -> Option<PeerClient> {
        self.0.upgrade()?.peer_client.clone()
    }
}

fn hash_of(queue: &QueueName) -> u64 {
    let mut hash = Fnv::default();
    hash.write(queue.namespace_id.as_str().as_bytes());
    hash.write(queue.name.as_bytes());
    hash.write(&queue.partition.to_le_bytes());
    hash.write(&[queue.task_type as u8]);
    hash.finish64()
}
