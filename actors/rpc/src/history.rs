//! Requests to history shards, and the client that routes them.

use std::{any::Any, sync::Arc};

use perdure_kernel::{
    Archetype, BusinessKey, ErrorKind, ExecutionKey, Namespace, NamespaceId, ServiceError, ServiceResult, ShardId,
    ShardMap,
};
use perdure_proto::{
    api::{query::WorkflowQueryResult, workflowservice as ws},
    peer::{AwaitsWorker, ReturnTask, call::To},
    records::QueuedTask,
    tokens,
};
use perdure_runtime::{Permit, Reply};

use crate::{
    Ask, Caller, PeerClient, QueueName, Route,
    ask::calls,
    maintenance::{AwaitHandOver, DescribeShard, RemoveRun, RepairRun, ShardDescription, TakeOver},
    other_workflows::{ChildClosed, ChildStart, ExternalCancel, ExternalSignal, FirstTask, ParentClosed},
    peer_client::{Destination, UnownedCall, forward_unowned},
};

/// Identifies the target execution of a call.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Address {
    /// The business key, which determines the shard.
    pub key: BusinessKey,
    /// The run id. Empty means the run that is current when the call is handled.
    pub run_id: Arc<str>,
}

impl Address {
    /// One run of an id; the current one when `run_id` is empty.
    pub fn new(key: BusinessKey, run_id: &str) -> Self {
        // An empty run id needs no allocation.
        Self { key, run_id: if run_id.is_empty() { Arc::default() } else { run_id.into() } }
    }

    /// The run that is current when the call is handled.
    pub fn current(key: BusinessKey) -> Self {
        Self { key, run_id: Arc::default() }
    }

    /// One run of a workflow id; the current one when `run_id` is empty.
    pub fn workflow(namespace_id: &NamespaceId, workflow_id: &str, run_id: &str) -> Self {
        Self::new(BusinessKey::workflow(namespace_id, workflow_id), run_id)
    }
}

impl From<ExecutionKey> for Address {
    fn from(run: ExecutionKey) -> Self {
        Self { key: run.business, run_id: run.run_id }
    }
}

/// A call and its target execution.
pub struct Addressed {
    /// The target. Ignored for [`HistoryCall::DescribeShard`].
    pub address: Address,
    /// The call.
    pub call: HistoryCall,
}

/// A request with the token that names the task it answers.
#[derive(Clone, Debug, PartialEq)]
pub struct WithToken<T, Q> {
    /// Decoded token.
    pub token: T,
    /// The request as the client sent it.
    pub request: Q,
}

/// The outcome that a worker reports for an activity, by token or by id (then `scheduled_event_id` of
/// the token is 0 and `activity_id` is set).
#[derive(Clone, Debug, PartialEq)]
pub enum ActivityOutcome {
    /// It succeeded.
    Completed(ws::RespondActivityTaskCompletedRequest),
    /// The attempt failed.
    Failed(Box<ws::RespondActivityTaskFailedRequest>),
    /// It confirmed its cancellation.
    Canceled(ws::RespondActivityTaskCanceledRequest),
}

/// A poller was matched with a workflow task: record the start and build the poll response.
#[derive(Clone, Debug, PartialEq)]
pub struct WorkflowTaskStart {
    /// The task as matching held it.
    pub task: QueuedTask,
    /// Unique to each match. A retry with the same id gets the same response.
    pub request_id: String,
    /// Queue the poller polled.
    pub queue: QueueName,
    /// The poll.
    pub poll: Arc<ws::PollWorkflowTaskQueueRequest>,
}

/// A poller was matched with an activity task: record the start and build the poll response.
#[derive(Clone, Debug, PartialEq)]
pub struct ActivityTaskStart {
    /// The task as matching held it.
    pub task: QueuedTask,
    /// Unique to each match. A retry with the same id gets the same response.
    pub request_id: String,
    /// Queue the poller polled.
    pub queue: QueueName,
    /// The poll.
    pub poll: Arc<ws::PollActivityTaskQueueRequest>,
}

/// A poller was matched with a direct query: return the history that the worker needs. Nothing is recorded.
#[derive(Clone, Debug, PartialEq)]
pub struct QueryTaskStart {
    /// Whether the poller polled the run's sticky queue.
    pub sticky: bool,
}

/// A request to an execution whose archetype is not workflow.
pub struct Act {
    /// An input of the archetype's state machine. The response is one of that machine's replies.
    pub input: Box<dyn Any + Send>,
}

/// The reply of an archetype's state machine.
pub struct Acted(pub Box<dyn Any + Send>);

/// An update of a workflow.
#[derive(Clone, Debug, PartialEq)]
pub struct UpdateWorkflow {
    /// The request, validated, with an update id.
    pub request: ws::UpdateWorkflowExecutionRequest,
    /// How many times the shard has resubmitted the update because its in-memory state was lost.
    pub renewals: u32,
}

/// An Update-With-Start request: starts the workflow if necessary, then updates it.
#[derive(Clone, Debug, PartialEq)]
pub struct UpdateWithStart {
    /// The start, validated, with a request id.
    pub start: ws::StartWorkflowExecutionRequest,
    /// The update, validated, with an update id.
    pub update: ws::UpdateWorkflowExecutionRequest,
    /// As in [`UpdateWorkflow::renewals`].
    pub renewals: u32,
    /// True if a closing run has already aborted the update once. After a second abort the client must retry.
    pub aborted_once: bool,
}

calls! {
    /// A request to the shard that holds its execution.
    HistoryCall("history", "HistoryClient") {
        /// Applies an input to an execution whose archetype is not workflow.
        1 Act(Box<Act>) -> Acted, Depends, by_machine;
        /// Starts a run, subject to the workflow id reuse and conflict policies.
        2 StartWorkflow(Box<ws::StartWorkflowExecutionRequest>) -> ws::StartWorkflowExecutionResponse, Writes, by_request_id;
        /// Signals the open run, or starts one with the signal.
        3 SignalWithStart(Box<ws::SignalWithStartWorkflowExecutionRequest>) -> ws::SignalWithStartWorkflowExecutionResponse, Writes, by_request_id_unless_replacing;
        /// Adds a signal.
        4 Signal(Box<ws::SignalWorkflowExecutionRequest>) -> ws::SignalWorkflowExecutionResponse, Writes, by_request_id;
        /// Asks the workflow to cancel.
        5 RequestCancel(Box<ws::RequestCancelWorkflowExecutionRequest>) -> ws::RequestCancelWorkflowExecutionResponse, Writes, by_request_id;
        /// Sends an update to the workflow and waits for it.
        6 UpdateWorkflow(Box<UpdateWorkflow>) -> ws::UpdateWorkflowExecutionResponse, Writes, by_identity;
        /// Waits for an update that was sent earlier.
        7 PollUpdate(Box<ws::PollWorkflowExecutionUpdateRequest>) -> ws::PollWorkflowExecutionUpdateResponse, Reads, always;
        /// Starts a run, subject to the workflow id policies, and sends it an update.
        8 UpdateWithStart(Box<UpdateWithStart>) -> ws::ExecuteMultiOperationResponse, Writes, by_identity;
        /// Terminates the run.
        9 Terminate(Box<ws::TerminateWorkflowExecutionRequest>) -> ws::TerminateWorkflowExecutionResponse, Writes, never;
        /// Terminates the run if it is open, then deletes it.
        10 Delete(Box<ws::DeleteWorkflowExecutionRequest>) -> ws::DeleteWorkflowExecutionResponse, Writes, never;
        /// Creates a new run that continues from an earlier point of this run.
        11 Reset(Box<ws::ResetWorkflowExecutionRequest>) -> ws::ResetWorkflowExecutionResponse, Writes, by_request_id;
        /// Changes the run's options.
        12 UpdateOptions(Box<ws::UpdateWorkflowExecutionOptionsRequest>) -> ws::UpdateWorkflowExecutionOptionsResponse, Writes, always;
        /// Pauses the run.
        13 Pause(Box<ws::PauseWorkflowExecutionRequest>) -> ws::PauseWorkflowExecutionResponse, Writes, by_request_id;
        /// Unpauses the run.
        14 Unpause(Box<ws::UnpauseWorkflowExecutionRequest>) -> ws::UnpauseWorkflowExecutionResponse, Writes, by_request_id;
        /// Describes a run.
        15 DescribeWorkflow(ws::DescribeWorkflowExecutionRequest) -> ws::DescribeWorkflowExecutionResponse, Reads, always;
        /// Reads a page of events, or long-polls for one. The page token is already validated and decoded.
        16 ReadHistory(WithToken<Option<tokens::HistoryPage>, ws::GetWorkflowExecutionHistoryRequest>) -> ws::GetWorkflowExecutionHistoryResponse, Reads, always;
        /// A page of events, newest first.
        17 ReadHistoryReverse(WithToken<Option<tokens::HistoryPage>, ws::GetWorkflowExecutionHistoryReverseRequest>) -> ws::GetWorkflowExecutionHistoryReverseResponse, Reads, always;
        /// Queries a workflow.
        18 Query(Box<ws::QueryWorkflowRequest>) -> ws::QueryWorkflowResponse, Reads, always;
        /// A worker completed a workflow task with commands.
        19 WorkflowTaskCompleted(Box<WithToken<tokens::WorkflowTask, ws::RespondWorkflowTaskCompletedRequest>>) -> ws::RespondWorkflowTaskCompletedResponse, Writes, by_identity;
        /// A worker failed a workflow task.
        20 WorkflowTaskFailed(Box<WithToken<tokens::WorkflowTask, ws::RespondWorkflowTaskFailedRequest>>) -> ws::RespondWorkflowTaskFailedResponse, Writes, by_identity;
        /// An activity's outcome.
        21 ActivityOutcome(Box<WithToken<tokens::ActivityTask, ActivityOutcome>>) -> (), Writes, by_identity;
        /// Records an activity heartbeat.
        22 ActivityHeartbeat(Box<WithToken<tokens::ActivityTask, ws::RecordActivityTaskHeartbeatRequest>>) -> ws::RecordActivityTaskHeartbeatResponse, Writes, by_identity;
        /// Pauses activities of a workflow.
        23 PauseActivity(Box<ws::PauseActivityRequest>) -> ws::PauseActivityResponse, Writes, always;
        /// Unpauses activities.
        24 UnpauseActivity(Box<ws::UnpauseActivityRequest>) -> ws::UnpauseActivityResponse, Writes, always;
        /// Sets activities back to their first attempt.
        25 ResetActivity(Box<ws::ResetActivityRequest>) -> ws::ResetActivityResponse, Writes, never;
        /// Changes options of activities.
        26 UpdateActivityOptions(Box<ws::UpdateActivityOptionsRequest>) -> ws::UpdateActivityOptionsResponse, Writes, always;
        /// Clears the run's sticky queue.
        27 ResetSticky(ws::ResetStickyTaskQueueRequest) -> ws::ResetStickyTaskQueueResponse, Writes, always;
        /// From matching: a poller took a workflow task.
        28 StartWorkflowTask(Box<WorkflowTaskStart>) -> Box<ws::PollWorkflowTaskQueueResponse>, Writes, by_identity;
        /// From matching: a poller took an activity task.
        29 StartActivityTask(Box<ActivityTaskStart>) -> Box<ws::PollActivityTaskQueueResponse>, Writes, by_identity;
        /// From matching: a poller took a direct query.
        30 StartQueryTask(QueryTaskStart) -> Box<ws::PollWorkflowTaskQueueResponse>, Reads, always;
        /// From a parent: starts a child without scheduling its first workflow task. Returns the child's run id.
        31 StartChild(Box<ChildStart>) -> String, Writes, by_identity;
        /// From a parent: schedules a started child's first workflow task. Does nothing if that has happened already.
        32 FirstTask(FirstTask) -> (), Writes, by_identity;
        /// From another workflow: adds a signal.
        33 SignalExternal(Box<ExternalSignal>) -> (), Writes, by_identity;
        /// From another workflow: asks the workflow to cancel.
        34 CancelExternal(Box<ExternalCancel>) -> (), Writes, by_identity;
        /// From a child: its last run has closed.
        35 ChildClosed(Box<ChildClosed>) -> (), Writes, by_identity;
        /// From a closed parent: applies the parent close policy.
        36 ParentClosed(ParentClosed) -> (), Writes, by_identity;
        /// Internal: deletes a run. Returns true if the run existed. The deletion completes shortly afterwards.
        37 RemoveRun(RemoveRun) -> bool, Writes, always;
        /// Internal: rewrites the rows that are derived from the run's record.
        38 MendRun(RepairRun) -> (), Writes, always;
        /// Describes the shard itself. Answered immediately, whatever the shard is doing.
        39 DescribeShard(DescribeShard) -> ShardDescription, Reads, always;
        /// From a shard's previous owner to its new owner: the shard has been released.
        40 TakeOver(TakeOver) -> (), Reads, always;
        /// From matching: returns true if a task stored by a previous owner of its queue still needs a worker.
        41 AwaitsWorker(AwaitsWorker) -> bool, Reads, always;
        /// From matching: returns a task that was started but reached no worker, because its queue is moving to another
        /// node. The response is true if the shard took the task back. If not, matching must notify the task's sender.
        42 ReturnTask(Box<ReturnTask>) -> bool, Writes, never;
        /// Waits for the end of a run's fast-forward.
        43 PollTimeSkipping(ws::PollWorkflowExecutionTimeSkippingRequest) -> ws::PollWorkflowExecutionTimeSkippingResponse, Reads, always;
        /// From a shard's previous owner to its new owner: the handover has begun. Release 41bf351 rejects this call
        /// and waits its usual half second.
        44 AwaitHandOver(AwaitHandOver) -> (), Reads, always;
    }
}

/// The result of a direct query, as matching forwards it.
pub type QueryAnswer = WorkflowQueryResult;

/// Finds a shard's actor.
pub trait HistoryDirectory: Send + Sync + 'static {
    /// The route to the actor that currently owns `shard`.
    fn shard(&self, shard: ShardId) -> Route<Addressed>;

    /// The current shard map.
    fn shard_map(&self) -> Arc<ShardMap>;

    /// The client for calls to other nodes; `None` on a single node.
    fn peer_client(&self) -> Option<PeerClient> {
        None
    }
}

/// Delivers calls to history shards.
#[derive(Clone)]
pub struct HistoryClient {
    directory: Arc<dyn HistoryDirectory>,
}

impl HistoryClient {
    /// A client that finds shards through `directory`.
    pub fn new(directory: Arc<dyn HistoryDirectory>) -> Self {
        Self { directory }
    }

    /// Sends a call to the shard of its target execution, on whichever node owns it. If no owner accepts the call, it
    /// eventually fails with `UNAVAILABLE` and has had no effect.
    pub fn send(&self, to: Address, call: HistoryCall) {
        let shard = self.directory.shard_map().shard_of(&to.key);
        self.send_to_shard(shard, Addressed { address: to, call });
    }

    fn send_to_shard(&self, shard: ShardId, call: Addressed) {
        if let Some((Addressed { address, call }, owner)) = self.directory.shard(shard).offer(call) {
            let to = ToShard { client: self.clone(), shard, address };
            forward_unowned(self.directory.peer_client(), UnownedCall { to, call, owner });
        }
    }

    /// Sends an input to an execution whose archetype is not workflow, and waits for the reply.
    ///
    /// # Errors
    ///
    /// The state machine's error; `Unimplemented` if the archetype is not registered; `Internal` if the input or reply
    /// type does not match the machine's.
    pub async fn act<I, R>(&self, to: Address, caller: Caller, input: I, permit: Option<Permit>) -> ServiceResult<R>
    where
        I: Send + 'static,
        R: Send + 'static,
    {
        let act = Act { input: Box::new(input) };
        let Acted(reply) = self.ask(to, caller, Box::new(act), permit).await?;
        let foreign = |_| ServiceError::new(ErrorKind::Internal, "the reply belongs to another archetype");
        reply.downcast().map(|reply| *reply).map_err(foreign)
    }

    /// The current shard map.
    pub fn shard_map(&self) -> Arc<ShardMap> {
        self.directory.shard_map()
    }

    /// Describes a shard.
    ///
    /// # Errors
    ///
    /// `Unavailable` if the shard has no owner or is restarting.
    pub async fn describe_shard(&self, shard: ShardId, caller: Caller) -> ServiceResult<ShardDescription> {
        let address = Address::workflow(&caller.namespace.id, "", "");
        let (ask, answer) = Ask::new(caller, DescribeShard, None);
        self.send_to_shard(shard, Addressed { address, call: HistoryCall::DescribeShard(ask) });
        answer.await
    }

    /// Notifies a shard's new owner that the previous owner has released it.
    pub fn announce_release(&self, shard: ShardId) {
        self.notify_shard(shard, TakeOver);
    }

    /// Notifies a shard's new owner that the previous owner is alive and has begun to release it.
    pub fn announce_hand_over(&self, shard: ShardId) {
        self.notify_shard(shard, AwaitHandOver);
    }

    fn notify_shard<Q>(&self, shard: ShardId, request: Q)
    where
        HistoryCall: From<Ask<Q, ()>>,
    {
        let caller = Caller::server(Arc::new(Namespace::new(NamespaceId::from(""), "")));
        let address = Address::workflow(&caller.namespace.id, "", "");
        let ask = Ask { caller, request, reply: Reply::ignored(), permit: None };
        self.send_to_shard(shard, Addressed { address, call: ask.into() });
    }

    /// Sends a request and waits for its answer.
    pub async fn ask<Q, R>(&self, to: Address, caller: Caller, request: Q, permit: Option<Permit>) -> ServiceResult<R>
    where
        R: Send + 'static,
        HistoryCall: From<Ask<Q, R>>,
    {
        let (ask, answer) = Ask::new(caller, request, permit);
        self.send(to, ask.into());
        answer.await
    }
}

/// The [`Destination`] of a history call: a shard and an execution in it.
struct ToShard {
    client: HistoryClient,
    shard: ShardId,
    address: Address,
}

impl Destination for ToShard {
    type Calls = HistoryCall;

    fn offer(self, call: HistoryCall) -> Option<UnownedCall<Self>> {
        let Self { client, shard, address } = self;
        let (Addressed { address, call }, owner) = client.directory.shard(shard).offer(Addressed { address, call })?;
        Some(UnownedCall { to: Self { client, shard, address }, call, owner })
    }

    fn to(&self, call: &HistoryCall) -> To {
        match call {
            HistoryCall::DescribeShard(_) | HistoryCall::TakeOver(_) | HistoryCall::AwaitHandOver(_) => {
                To::Shard(self.shard.0)
            }
            _about_an_execution => To::Execution((&self.address).into()),
        }
    }

    fn archetype(&self) -> Archetype {
        self.address.key.archetype
    }

    fn spread(&self) -> u64 {
        self.shard.0.into()
    }

    fn no_owner_error(&self) -> ServiceError {
        ServiceError::unavailable(format!("shard {} has no owner or is restarting; try again", self.shard))
    }
}
