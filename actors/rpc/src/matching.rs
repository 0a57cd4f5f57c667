//! What a task queue can be asked.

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
    Ask, Caller, PeerClient, Place, QueueKind, QueueName, Route, WorkersCall,
    ask::calls,
    peer_client::{Destination, NotHere, carry},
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

/// A task that a child partition offers to its parent and goes on answering for.
#[derive(Clone, Debug, PartialEq)]
pub struct OfferTask {
    /// The parent.
    pub queue: QueueName,
    /// The task.
    pub task: QueuedTask,
    /// How long the parent keeps it.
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

/// A poll as a queue sees it.
#[derive(Clone, Debug, PartialEq)]
pub struct Poll<Q> {
    /// The queue that is polled.
    pub queue: QueueName,
    /// The request as the worker sent it.
    pub request: Arc<Q>,
}

/// A question about a queue.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribeQueue {
    /// The queue.
    pub queue: QueueName,
    /// The request as the client sent it.
    pub request: ws::DescribeTaskQueueRequest,
}

/// Word that the worker behind a sticky queue has gone.
#[derive(Clone, Debug, PartialEq)]
pub struct WorkerGone {
    /// The worker's queue.
    pub queue: QueueName,
}

/// A change of what is set for a queue, by an operator.
#[derive(Clone, Debug, PartialEq)]
pub struct Configure {
    /// The queue's root.
    pub queue: QueueName,
    /// The request, checked.
    pub request: ws::UpdateTaskQueueConfigRequest,
    /// Weights that may be set.
    pub overrides_max: usize,
}

/// A child partition asks its root what is set for the queue.
#[derive(Clone, Debug, PartialEq)]
pub struct FetchConfig {
    /// The root.
    pub queue: QueueName,
}

/// The root tells a child what is set for the queue.
#[derive(Clone, Debug, PartialEq)]
pub struct TakeConfig {
    /// The child.
    pub queue: QueueName,
    /// What is set.
    pub settings: TaskQueueSettings,
}

/// Word that a partition has left a node, and tasks in its backlog.
#[derive(Clone, Debug, PartialEq)]
pub struct TakeQueueOver {
    /// The partition.
    pub queue: QueueName,
    /// The lease under which the tasks were stored; 0 where that is not known, and the store is to be asked.
    pub range_id: i64,
}

/// Word that a worker shuts down.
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
        /// From history: offer a task. Answered once the task was handed to a poller or is in the backlog:
        /// from then on matching answers for it. `StickyWorkerUnavailable` when the queue is sticky and nobody polls it.
        1 AddTask(AddTask) -> ();
        /// From a child partition: offer a task. Answered once a poller has it; `DEADLINE_EXCEEDED` when none
        /// came in time. Never stored.
        2 OfferTask(OfferTask) -> ();
        /// From history: ask a worker. Never stored.
        3 Query(Box<DirectQuery>) -> ws::QueryWorkflowResponse;
        /// Waits for a workflow task or a query. An empty response (no task token) when there was none in time.
        4 PollWorkflowTask(Poll<ws::PollWorkflowTaskQueueRequest>) -> Box<ws::PollWorkflowTaskQueueResponse>;
        /// Waits for an activity task. An empty response when there was none in time.
        5 PollActivityTask(Poll<ws::PollActivityTaskQueueRequest>) -> Box<ws::PollActivityTaskQueueResponse>;
        /// A worker answers a direct query.
        6 AnswerQuery(Box<AnswerQuery>) -> ws::RespondQueryTaskCompletedResponse;
        /// The worker behind a sticky queue has gone: the queue leaves memory, and what waited there goes elsewhere.
        7 WorkerGone(WorkerGone) -> ();
        /// Ends the polls of a worker that shuts down, and for a while those it still sends. Answers how many.
        8 CancelPolls(CancelPolls) -> u32;
        /// Changes what is set for the queue, on all its partitions. Answers what is set now.
        9 Configure(Box<Configure>) -> Box<TaskQueueConfig>;
        /// Answers what is set for the queue.
        10 FetchConfig(FetchConfig) -> Box<TaskQueueSettings>;
        /// Takes on what is set for the queue.
        11 TakeConfig(TakeConfig) -> ();
        /// Tells about the queue.
        12 Describe(DescribeQueue) -> Box<ws::DescribeTaskQueueResponse>;
        /// Looks after the tasks that another node has stored under its lease.
        13 TakeOver(TakeQueueOver) -> ();
    }
}

/// Finds or starts a task queue's actor.
pub trait MatchingDirectory: Send + Sync + 'static {
    /// The way to exactly this partition, whose actor is started if it belongs here. [`Route::Nowhere`] when no
    /// more can be started.
    fn queue(&self, queue: &QueueName) -> Route<MatchingCall>;

    /// The partition that should take `call`, which names the normal queue `queue` as a whole.
    fn partition_for(&self, _queue: &QueueName, _call: &MatchingCall) -> u32 {
        0
    }

    /// Partitions of a normal queue in the namespace of that name: those that polls go to, and those that tasks
    /// go to.
    fn partitions(&self, _namespace: &str, _queue: &QueueName) -> (u32, u32) {
        (1, 1)
    }

    /// The way to the registry that knows a namespace's workers.
    fn workers(&self, _namespace_id: &NamespaceId) -> Route<WorkersCall> {
        Route::Nowhere
    }

    /// Who carries calls to other nodes; `None` where there are none.
    fn peer_client(&self) -> Option<PeerClient> {
        None
    }
}

/// Delivers calls to task queues.
#[derive(Clone)]
pub struct MatchingClient {
    directory: Arc<dyn MatchingDirectory>,
}

/// Times a call is sent again when the queue's actor went to rest just before it arrived.
const DELIVERY_ATTEMPTS_MAX: usize = 3;

impl MatchingClient {
    /// A client that finds queues through `directory`.
    pub fn new(directory: Arc<dyn MatchingDirectory>) -> Self {
        Self { directory }
    }

    /// Sends a call to `queue`. Tasks, queries and polls for the root of a normal queue go to one of its
    /// partitions. A call that nobody takes is answered `UNAVAILABLE` in the end; nothing happened then.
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
            carry(self.directory.peer_client(), NotHere { to, call, owner });
        }
    }

    /// Tells the new owner of a partition that this node has left tasks there.
    pub fn pass_on(&self, caller: Caller, left: TakeQueueOver) {
        let is_elsewhere = |peer_client: PeerClient| {
            matches!(queue_place(&peer_client.views().current(), &left.queue), Place::There(_))
        };
        if self.directory.peer_client().is_some_and(is_elsewhere) {
            let queue = left.queue.clone();
            let ask = Ask { caller, request: left, reply: Reply::ignored(), permit: None };
            self.send_to_partition(&queue, ask.into());
        }
    }

    /// Hands a call to a partition on this node. Gives it back, with the owner, when there is none.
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

    /// Asks exactly this partition. The question is on its way when this returns: several partitions are asked at once by
    /// asking all of them first.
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

    /// Partitions of a normal queue: those that polls go to, and those that tasks go to.
    pub fn partitions(&self, namespace: &str, queue: &QueueName) -> (u32, u32) {
        self.directory.partitions(namespace, queue)
    }

    /// Internal address of the node that has a partition; `None` where this node is all there is, or nobody has it.
    pub fn owner(&self, queue: &QueueName) -> Option<Arc<str>> {
        let peer_client = self.directory.peer_client()?;
        match queue_place(&peer_client.views().current(), queue) {
            Place::Here => Some(Arc::clone(peer_client.peers().me())),
            Place::There(owner) => Some(Arc::clone(&owner.address)),
            Place::Nowhere => None,
        }
    }

    /// Asks the registry that knows a namespace's workers.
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
            carry(self.directory.peer_client(), not_here);
        }
        answer.await
    }
}

/// A partition as calls to other nodes name it.
struct ToQueue {
    client: MatchingClient,
    queue: QueueName,
}

impl Destination for ToQueue {
    type Calls = MatchingCall;

    fn offer(self, call: MatchingCall) -> Option<NotHere<Self>> {
        let (call, owner) = self.client.offer(&self.queue, call)?;
        Some(NotHere { to: self, call, owner })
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

    fn nobody(&self) -> ServiceError {
        ServiceError::unavailable(format!("task queue {} is not ready; try again", self.queue))
    }
}

/// The registry of a namespace's workers.
struct ToWorkers {
    client: MatchingClient,
    namespace_id: NamespaceId,
}

impl Destination for ToWorkers {
    type Calls = WorkersCall;

    fn offer(self, call: WorkersCall) -> Option<NotHere<Self>> {
        let (call, owner) = self.client.directory.workers(&self.namespace_id).offer(call)?;
        Some(NotHere { to: self, call, owner })
    }

    fn to(&self, _call: &WorkersCall) -> To {
        To::Workers(self.namespace_id.to_string())
    }

    fn spread(&self) -> u64 {
        0
    }

    fn nobody(&self) -> ServiceError {
        ServiceError::unavailable("the worker registry is not ready; try again")
    }
}
