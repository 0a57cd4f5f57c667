//! Requests to task queues, and the client that routes them.

use std::sync::Arc;

use perdure_kernel::{ExecutionKey, NamespaceId, ServiceError, ServiceResult, Timestamp, shard_map::Fnv};
use perdure_membership::Member;
use perdure_proto::{
    api::{query::WorkflowQuery, taskqueue::TaskQueueConfig, workflowservice as ws},
    peer::call::To,
    records::{QueuedTask, TaskQueueSettings},
};
use perdure_runtime::{Permit, Reply};

use crate::{
    Ask, Assignment, Caller, PeerClient, QueueKind, QueueName, Route, WorkersCall,
    ask::calls,
    peer_client::{Destination, UnownedCall, forward_unowned},
    routes::queue_place,
};

/// A task for a queue.
#[derive(Clone, Debug, PartialEq)]
pub struct AddTask {
    /// The queue's root or a partition; the queue's owner spreads tasks over partitions.
    pub queue: QueueName,
    /// The task.
    pub task: QueuedTask,
}

/// A task that a child partition offers to its parent. The child remains responsible for it.
#[derive(Clone, Debug, PartialEq)]
pub struct OfferTask {
    /// The parent.
    pub queue: QueueName,
    /// The task.
    pub task: QueuedTask,
    /// The time until which the parent keeps the offer.
    pub until: Timestamp,
}

/// A query that goes straight to a worker.
#[derive(Clone, Debug, PartialEq)]
pub struct DirectQuery {
    /// Queue to offer it on.
    pub queue: QueueName,
    /// The run that is queried.
    pub run: ExecutionKey,
    /// The query.
    pub query: WorkflowQuery,
}

/// A worker's poll of a queue.
#[derive(Clone, Debug, PartialEq)]
pub struct Poll<Q> {
    /// The queue that is polled.
    pub queue: QueueName,
    /// The request as the worker sent it.
    pub request: Arc<Q>,
}

/// A request to describe a queue.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribeQueue {
    /// The queue.
    pub queue: QueueName,
    /// The request as the client sent it.
    pub request: ws::DescribeTaskQueueRequest,
}

/// A notification that the worker of a sticky queue has gone.
#[derive(Clone, Debug, PartialEq)]
pub struct WorkerGone {
    /// The worker's queue.
    pub queue: QueueName,
}

/// An operator's change to a queue's configuration.
#[derive(Clone, Debug, PartialEq)]
pub struct Configure {
    /// The queue's root.
    pub queue: QueueName,
    /// The validated request.
    pub request: ws::UpdateTaskQueueConfigRequest,
    /// Maximum number of fairness weight overrides.
    pub overrides_max: usize,
}

/// A child partition fetches the queue's configuration from the root.
#[derive(Clone, Debug, PartialEq)]
pub struct FetchConfig {
    /// The root.
    pub queue: QueueName,
}

/// The root pushes the queue's configuration to a child partition.
#[derive(Clone, Debug, PartialEq)]
pub struct TakeConfig {
    /// The child.
    pub queue: QueueName,
    /// The configuration.
    pub settings: TaskQueueSettings,
}

/// A notification that a partition has moved off a node and has tasks in its backlog.
#[derive(Clone, Debug, PartialEq)]
pub struct TakeQueueOver {
    /// The partition.
    pub queue: QueueName,
    /// The range id under which the tasks were stored; 0 if unknown, in which case it is read from the store.
    pub range_id: i64,
}

/// A notification that a worker is shutting down.
#[derive(Clone, Debug, PartialEq)]
pub struct CancelPolls {
    /// A partition that the worker may poll.
    pub queue: QueueName,
    /// The key that the worker's polls carry.
    pub worker_instance_key: String,
    /// Its identity, under which the partition remembers it as a poller.
    pub identity: String,
}

/// A worker's answer to a direct query. `query_id` and queue come from its token.
#[derive(Clone, Debug, PartialEq)]
pub struct AnswerQuery {
    /// Queue partition that holds the query.
    pub queue: QueueName,
    /// Which query.
    pub query_id: String,
    /// The answer.
    pub request: ws::RespondQueryTaskCompletedRequest,
}

calls! {
    /// A request to a task queue partition.
    MatchingCall("matching", "MatchingClient") {
        /// From history: adds a task. Succeeds once the task was handed to a poller or is in the backlog; from then on
        /// matching is responsible for it. `StickyWorkerUnavailable` if the queue is sticky and has no pollers.
        1 AddTask(AddTask) -> (), Writes, by_identity;
        /// From a child partition: offer a task. Answered once a poller has it; `DEADLINE_EXCEEDED` when none
        /// came in time. Never stored.
        2 OfferTask(OfferTask) -> (), Reads, by_identity;
        /// From history: dispatches a query to a worker. Never stored.
        3 Query(Box<DirectQuery>) -> ws::QueryWorkflowResponse, Reads, always;
        /// Waits for a workflow task or a query. An empty response (no task token) when there was none in time.
        4 PollWorkflowTask(Poll<ws::PollWorkflowTaskQueueRequest>) -> Box<ws::PollWorkflowTaskQueueResponse>, Reads, always;
        /// Waits for an activity task. An empty response when there was none in time.
        5 PollActivityTask(Poll<ws::PollActivityTaskQueueRequest>) -> Box<ws::PollActivityTaskQueueResponse>, Reads, always;
        /// A worker answers a direct query.
        6 AnswerQuery(Box<AnswerQuery>) -> ws::RespondQueryTaskCompletedResponse, Reads, always;
        /// The worker of a sticky queue has gone: the queue is unloaded and its waiting tasks are redirected.
        7 WorkerGone(WorkerGone) -> (), Reads, always;
        /// Cancels the polls of a worker that is shutting down and, for a while, any new ones. Returns the count.
        8 CancelPolls(CancelPolls) -> u32, Reads, always;
        /// Changes the queue's configuration on all its partitions. Returns the new configuration.
        9 Configure(Box<Configure>) -> Box<TaskQueueConfig>, Writes, always;
        /// Returns the queue's configuration.
        10 FetchConfig(FetchConfig) -> Box<TaskQueueSettings>, Reads, always;
        /// Applies the configuration pushed by the root.
        11 TakeConfig(TakeConfig) -> (), Reads, always;
        /// Describes the queue.
        12 Describe(DescribeQueue) -> Box<ws::DescribeTaskQueueResponse>, Reads, always;
        /// Takes over the tasks that another node stored under its lease.
        13 TakeOver(TakeQueueOver) -> (), Writes, always;
    }
}

/// Finds or starts a task queue's actor.
pub trait MatchingDirectory: Send + Sync + 'static {
    /// The route to this exact partition. Starts its actor if this node owns it. [`Route::Nowhere`] if no more actors
    /// can be started.
    fn queue(&self, queue: &QueueName) -> Route<MatchingCall>;

    /// Chooses the partition for `call`, which is addressed to the normal queue `queue` as a whole.
    fn partition_for(&self, _queue: &QueueName, _call: &MatchingCall) -> u32 {
        0
    }

    /// The read (poll) and write (task) partition counts of a normal queue in the named namespace.
    fn partitions(&self, _namespace: &str, _queue: &QueueName) -> (u32, u32) {
        (1, 1)
    }

    /// The route to a namespace's worker registry.
    fn workers(&self, _namespace_id: &NamespaceId) -> Route<WorkersCall> {
        Route::Nowhere
    }

    /// The client for calls to other nodes; `None` on a single node.
    fn peer_client(&self) -> Option<PeerClient> {
        None
    }
}

/// Delivers calls to task queues.
#[derive(Clone)]
pub struct MatchingClient {
    directory: Arc<dyn MatchingDirectory>,
}

/// Maximum attempts to deliver a call when the queue's actor passivates just before it arrives.
const DELIVERY_ATTEMPTS_MAX: usize = 3;

impl MatchingClient {
    /// A client that finds queues through `directory`.
    pub fn new(directory: Arc<dyn MatchingDirectory>) -> Self {
        Self { directory }
    }

    /// Sends a call to `queue`. Tasks, queries and polls for the root of a normal queue go to one of its partitions. If
    /// no owner accepts the call, it eventually fails with `UNAVAILABLE` and has had no effect.
    pub fn send(&self, queue: &QueueName, call: MatchingCall) {
        let spreads = match &call {
            MatchingCall::AddTask(_)
            | MatchingCall::Query(_)
            | MatchingCall::PollWorkflowTask(_)
            | MatchingCall::PollActivityTask(_) => queue.kind == QueueKind::Normal && queue.partition == 0,
            MatchingCall::OfferTask(_)
            | MatchingCall::AnswerQuery(_)
            | MatchingCall::WorkerGone(_)
            | MatchingCall::CancelPolls(_)
            | MatchingCall::Configure(_)
            | MatchingCall::FetchConfig(_)
            | MatchingCall::TakeConfig(_)
            | MatchingCall::Describe(_)
            | MatchingCall::TakeOver(_) => false,
        };
        match if spreads { self.directory.partition_for(queue, &call) } else { 0 } {
            0 => self.send_to_partition(queue, call),
            partition => self.send_to_partition(&queue.with_partition(partition), call),
        }
    }

    /// Sends a call to exactly this partition; otherwise as [`MatchingClient::send`].
    pub fn send_to_partition(&self, queue: &QueueName, call: MatchingCall) {
        if let Some((call, owner)) = self.offer(queue, call) {
            let to = ToQueue { client: self.clone(), queue: queue.clone() };
            forward_unowned(self.directory.peer_client(), UnownedCall { to, call, owner });
        }
    }

    /// Notifies a partition's new owner that this node has left tasks in its backlog.
    pub fn announce_release(&self, caller: Caller, left: TakeQueueOver) {
        let is_elsewhere = |peer_client: PeerClient| {
            matches!(queue_place(&peer_client.views().current(), &left.queue), Assignment::There(_))
        };
        if self.directory.peer_client().is_some_and(is_elsewhere) {
            let queue = left.queue.clone();
            let ask = Ask { caller, request: left, reply: Reply::ignored(), permit: None };
            self.send_to_partition(&queue, ask.into());
        }
    }

    /// Delivers a call to a local partition. If there is none, returns the call and the remote owner, if known.
    fn offer(&self, queue: &QueueName, mut call: MatchingCall) -> Option<(MatchingCall, Option<Arc<Member>>)> {
        for _ in 0..DELIVERY_ATTEMPTS_MAX {
            match self.directory.queue(queue) {
                Route::Here(recipient) => match recipient.tell(call) {
                    Ok(()) => return None,
                    Err(gone) => call = gone.0,
                },
                Route::There(owner) => return Some((call, Some(owner))),
                Route::Nowhere => break,
            }
        }
        Some((call, None))
    }

    /// Sends a request and waits for its answer.
    pub async fn ask<Q, R>(
        &self,
        queue: &QueueName,
        caller: Caller,
        request: Q,
        permit: Option<Permit>,
    ) -> ServiceResult<R>
    where
        R: Send + 'static,
        MatchingCall: From<Ask<Q, R>>,
    {
        let (ask, answer) = Ask::new(caller, request, permit);
        self.send(queue, ask.into());
        answer.await
    }

    /// Sends a request to this exact partition. The request is sent before the future is polled, so several partitions
    /// can be queried concurrently by creating all the futures first.
    pub fn ask_partition<Q, R>(
        &self,
        queue: &QueueName,
        caller: Caller,
        request: Q,
    ) -> impl Future<Output = ServiceResult<R>> + use<Q, R>
    where
        R: Send + 'static,
        MatchingCall: From<Ask<Q, R>>,
    {
        let (ask, answer) = Ask::new(caller, request, None);
        self.send_to_partition(queue, ask.into());
        answer
    }

    /// The read (poll) and write (task) partition counts of a normal queue.
    pub fn partitions(&self, namespace: &str, queue: &QueueName) -> (u32, u32) {
        self.directory.partitions(namespace, queue)
    }

    /// Internal address of the node that owns a partition; `None` on a single node or if there is no owner.
    pub fn owner(&self, queue: &QueueName) -> Option<Arc<str>> {
        let peer_client = self.directory.peer_client()?;
        match queue_place(&peer_client.views().current(), queue) {
            Assignment::Here => Some(Arc::clone(peer_client.peers().me())),
            Assignment::There(owner) => Some(Arc::clone(&owner.address)),
            Assignment::Nowhere => None,
        }
    }

    /// Sends a request to a namespace's worker registry and waits for the response.
    pub async fn ask_workers<Q, R>(
        &self,
        namespace_id: &NamespaceId,
        caller: Caller,
        request: Q,
        permit: Option<Permit>,
    ) -> ServiceResult<R>
    where
        R: Send + 'static,
        WorkersCall: From<Ask<Q, R>>,
    {
        let (ask, answer) = Ask::new(caller, request, permit);
        let to = ToWorkers { client: self.clone(), namespace_id: namespace_id.clone() };
        if let Some(not_here) = to.offer(ask.into()) {
            forward_unowned(self.directory.peer_client(), not_here);
        }
        answer.await
    }
}

/// The [`Destination`] of a call to a partition.
struct ToQueue {
    client: MatchingClient,
    queue: QueueName,
}

impl Destination for ToQueue {
    type Calls = MatchingCall;

    fn offer(self, call: MatchingCall) -> Option<UnownedCall<Self>> {
        let (call, owner) = self.client.offer(&self.queue, call)?;
        Some(UnownedCall { to: self, call, owner })
    }

    fn to(&self, _call: &MatchingCall) -> To {
        To::Queue((&self.queue).into())
    }

    fn spread(&self) -> u64 {
        let mut hash = Fnv::default();
        hash.write(self.queue.name.as_bytes());
        hash.write(&self.queue.partition.to_le_bytes());
        hash.finish64()
    }

    fn no_owner_error(&self) -> ServiceError {
        ServiceError::unavailable(format!("task queue {} is not ready; try again", self.queue))
    }
}

/// The [`Destination`] of a call to a namespace's worker registry.
struct ToWorkers {
    client: MatchingClient,
    namespace_id: NamespaceId,
}

impl Destination for ToWorkers {
    type Calls = WorkersCall;

    fn offer(self, call: WorkersCall) -> Option<UnownedCall<Self>> {
        let (call, owner) = self.client.directory.workers(&self.namespace_id).offer(call)?;
        Some(UnownedCall { to: self, call, owner })
    }

    fn to(&self, _call: &WorkersCall) -> To {
        To::Workers(self.namespace_id.to_string())
    }

    fn spread(&self) -> u64 {
        0
    }

    fn no_owner_error(&self) -> ServiceError {
        ServiceError::unavailable("the worker registry is not ready; try again")
    }
}
