//! What a history shard can be asked.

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
    peer_client::{Destination, NotHere, carry},
};

/// The execution that a caller means.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Address {
    /// The id, which also says which shard it is.
    pub key: BusinessKey,
    /// The run; empty for the one that the id points to when the call's turn comes.
    pub run_id: Arc<str>,
}

impl Address {
    /// One run of an id; the current one when `run_id` is empty.
    pub fn new(key: BusinessKey, run_id: &str) -> Self {
        // An empty one needs no allocation.
        Self { key, run_id: if run_id.is_empty() { Arc::default() } else { run_id.into() } }
    }

    /// The run that an id points to when the call's turn comes.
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

/// A call on its way to the execution that it is about.
pub struct Addressed {
    /// Whom it is about. Of no meaning for [`HistoryCall::DescribeShard`].
    pub address: Address,
    /// What is asked.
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

/// A poller took a workflow task: record the start and say what the worker needs.
#[derive(Clone, Debug, PartialEq)]
pub struct WorkflowTaskStart {
    /// The task as matching held it.
    pub task: QueuedTask,
    /// Fresh for every match; the same id again gets the same answer.
    pub request_id: String,
    /// Queue the poller polled.
    pub queue: QueueName,
    /// The poll.
    pub poll: Arc<ws::PollWorkflowTaskQueueRequest>,
}

/// A poller took an activity task: record the start and say what the worker needs.
#[derive(Clone, Debug, PartialEq)]
pub struct ActivityTaskStart {
    /// The task as matching held it.
    pub task: QueuedTask,
    /// Fresh for every match; the same id again gets the same answer.
    pub request_id: String,
    /// Queue the poller polled.
    pub queue: QueueName,
    /// The poll.
    pub poll: Arc<ws::PollActivityTaskQueueRequest>,
}

/// A direct query reached a worker: give it the history it needs. Nothing is recorded.
#[derive(Clone, Debug, PartialEq)]
pub struct QueryTaskStart {
    /// Whether the poller polled the run's sticky queue.
    pub sticky: bool,
}

/// Something asked of an execution of another archetype than workflow.
pub struct Act {
    /// An input of the archetype's machine. Its answer is one of that machine's replies.
    pub input: Box<dyn Any + Send>,
}

/// The reply of an archetype's machine.
pub struct Acted(pub Box<dyn Any + Send>);

/// An update of a workflow.
#[derive(Clone, Debug, PartialEq)]
pub struct UpdateWorkflow {
    /// The request, validated, with an update id.
    pub request: ws::UpdateWorkflowExecutionRequest,
    /// How often a shard has made it anew, because what it had in memory was lost.
    pub renewals: u32,
}

/// An update of a workflow that is started for it if need be.
#[derive(Clone, Debug, PartialEq)]
pub struct UpdateWithStart {
    /// The start, validated, with a request id.
    pub start: ws::StartWorkflowExecutionRequest,
    /// The update, validated, with an update id.
    pub update: ws::UpdateWorkflowExecutionRequest,
    /// As in [`UpdateWorkflow::renewals`].
    pub renewals: u32,
    /// A run closed over the update once: the next time its caller must try again.
    pub aborted_once: bool,
}

calls! {
    /// A request to the shard that holds its execution.
    HistoryCall("history", "HistoryClient") {
        /// An input for an execution of another archetype than workflow.
        1 Act(Box<Act>) -> Acted;
        /// Starts a run, or resolves the id by its policies.
        2 StartWorkflow(Box<ws::StartWorkflowExecutionRequest>) -> ws::StartWorkflowExecutionResponse;
        /// Signals the open run, or starts one with the signal.
        3 SignalWithStart(Box<ws::SignalWithStartWorkflowExecutionRequest>) -> ws::SignalWithStartWorkflowExecutionResponse;
        /// Adds a signal.
        4 Signal(Box<ws::SignalWorkflowExecutionRequest>) -> ws::SignalWorkflowExecutionResponse;
        /// Asks the workflow to cancel.
        5 RequestCancel(Box<ws::RequestCancelWorkflowExecutionRequest>) -> ws::RequestCancelWorkflowExecutionResponse;
        /// Asks the workflow for an update and waits for it.
        6 UpdateWorkflow(Box<UpdateWorkflow>) -> ws::UpdateWorkflowExecutionResponse;
        /// Waits for an update that was asked for.
        7 PollUpdate(Box<ws::PollWorkflowExecutionUpdateRequest>) -> ws::PollWorkflowExecutionUpdateResponse;
        /// Starts a run, or resolves the id by its policies, and asks it for an update.
        8 UpdateWithStart(Box<UpdateWithStart>) -> ws::ExecuteMultiOperationResponse;
        /// Ends the run.
        9 Terminate(Box<ws::TerminateWorkflowExecutionRequest>) -> ws::TerminateWorkflowExecutionResponse;
        /// Ends the run, if it is open, and removes it.
        10 Delete(Box<ws::DeleteWorkflowExecutionRequest>) -> ws::DeleteWorkflowExecutionResponse;
        /// Makes a new run that goes on from an earlier point of the run.
        11 Reset(Box<ws::ResetWorkflowExecutionRequest>) -> ws::ResetWorkflowExecutionResponse;
        /// Changes the run's options.
        12 UpdateOptions(Box<ws::UpdateWorkflowExecutionOptionsRequest>) -> ws::UpdateWorkflowExecutionOptionsResponse;
        /// Pauses the run.
        13 Pause(Box<ws::PauseWorkflowExecutionRequest>) -> ws::PauseWorkflowExecutionResponse;
        /// Ends the run's pause.
        14 Unpause(Box<ws::UnpauseWorkflowExecutionRequest>) -> ws::UnpauseWorkflowExecutionResponse;
        /// Tells about a run.
        15 DescribeWorkflow(ws::DescribeWorkflowExecutionRequest) -> ws::DescribeWorkflowExecutionResponse;
        /// A page of events, or the wait for one. The token of the request is already checked and decoded.
        16 ReadHistory(WithToken<Option<tokens::HistoryPage>, ws::GetWorkflowExecutionHistoryRequest>) -> ws::GetWorkflowExecutionHistoryResponse;
        /// A page of events, newest first.
        17 ReadHistoryReverse(WithToken<Option<tokens::HistoryPage>, ws::GetWorkflowExecutionHistoryReverseRequest>) -> ws::GetWorkflowExecutionHistoryReverseResponse;
        /// Queries a workflow.
        18 Query(Box<ws::QueryWorkflowRequest>) -> ws::QueryWorkflowResponse;
        /// A worker's decisions.
        19 WorkflowTaskCompleted(Box<WithToken<tokens::WorkflowTask, ws::RespondWorkflowTaskCompletedRequest>>) -> ws::RespondWorkflowTaskCompletedResponse;
        /// A worker could not make its decisions.
        20 WorkflowTaskFailed(Box<WithToken<tokens::WorkflowTask, ws::RespondWorkflowTaskFailedRequest>>) -> ws::RespondWorkflowTaskFailedResponse;
        /// An activity's outcome.
        21 ActivityOutcome(Box<WithToken<tokens::ActivityTask, ActivityOutcome>>) -> ();
        /// An activity's sign of life.
        22 ActivityHeartbeat(Box<WithToken<tokens::ActivityTask, ws::RecordActivityTaskHeartbeatRequest>>) -> ws::RecordActivityTaskHeartbeatResponse;
        /// Pauses activities of a workflow.
        23 PauseActivity(Box<ws::PauseActivityRequest>) -> ws::PauseActivityResponse;
        /// Lets paused activities go on.
        24 UnpauseActivity(Box<ws::UnpauseActivityRequest>) -> ws::UnpauseActivityResponse;
        /// Sets activities back to their first attempt.
        25 ResetActivity(Box<ws::ResetActivityRequest>) -> ws::ResetActivityResponse;
        /// Changes options of activities.
        26 UpdateActivityOptions(Box<ws::UpdateActivityOptionsRequest>) -> ws::UpdateActivityOptionsResponse;
        /// Forgets the sticky queue.
        27 ResetSticky(ws::ResetStickyTaskQueueRequest) -> ws::ResetStickyTaskQueueResponse;
        /// From matching: a poller took a workflow task.
        28 StartWorkflowTask(Box<WorkflowTaskStart>) -> Box<ws::PollWorkflowTaskQueueResponse>;
        /// From matching: a poller took an activity task.
        29 StartActivityTask(Box<ActivityTaskStart>) -> Box<ws::PollActivityTaskQueueResponse>;
        /// From matching: a poller took a direct query.
        30 StartQueryTask(QueryTaskStart) -> Box<ws::PollWorkflowTaskQueueResponse>;
        /// From a parent: starts a child without its first workflow task. Answers with its run id.
        31 StartChild(Box<ChildStart>) -> String;
        /// From a parent: lets a started child begin. A child that has begun is left alone.
        32 FirstTask(FirstTask) -> ();
        /// From another workflow: adds a signal.
        33 SignalExternal(Box<ExternalSignal>) -> ();
        /// From another workflow: asks the workflow to cancel.
        34 CancelExternal(Box<ExternalCancel>) -> ();
        /// From a child: it has closed for good.
        35 ChildClosed(Box<ChildClosed>) -> ();
        /// From a parent that has closed: its policy is applied.
        36 ParentClosed(ParentClosed) -> ();
        /// From the server itself: removes a run. Answers whether it was there; it is gone soon after.
        37 RemoveRun(RemoveRun) -> bool;
        /// From the server itself: writes anew what is derived from the run's record.
        38 RepairRun(RepairRun) -> ();
        /// About the shard as a whole; answered at once, whatever else it does.
        39 DescribeShard(DescribeShard) -> ShardDescription;
        /// To a shard's new owner from the last one.
        40 TakeOver(TakeOver) -> ();
        /// From matching: whether a worker is still to get a task that an earlier owner of its queue has stored.
        41 AwaitsWorker(AwaitsWorker) -> bool;
        /// From matching: gives back a task that was started and has reached no worker, since its queue moves to another
        /// node. Answers whether it was taken; if not, whoever offered it is to hear of it.
        42 ReturnTask(Box<ReturnTask>) -> bool;
        /// Waits for the end of a run's fast-forward.
        43 PollTimeSkipping(ws::PollWorkflowExecutionTimeSkippingRequest) -> ws::PollWorkflowExecutionTimeSkippingResponse;
        /// To a shard's new owner from the last one. Release 41bf351 rejects it, and waits half a second as always.
        44 AwaitHandOver(AwaitHandOver) -> ();
    }
}

/// An answer to a direct query, as matching passes it on.
pub type QueryAnswer = WorkflowQueryResult;

/// Finds a shard's actor.
pub trait HistoryDirectory: Send + Sync + 'static {
    /// The way to the actor that owns `shard` now.
    fn shard(&self, shard: ShardId) -> Route<Addressed>;

    /// The ranges in force.
    fn shard_map(&self) -> Arc<ShardMap>;

    /// Who carries calls to other nodes; `None` where there are none.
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

    /// Sends a call to the shard of the execution that it is about, wherever that is. A call that nobody takes is
    /// answered `UNAVAILABLE` in the end; nothing happened then.
    pub fn send(&self, to: Address, call: HistoryCall) {
        let shard = self.directory.shard_map().shard_of(&to.key);
        self.send_to_shard(shard, Addressed { address: to, call });
    }

    fn send_to_shard(&self, shard: ShardId, call: Addressed) {
        if let Some((Addressed { address, call }, owner)) = self.directory.shard(shard).offer(call) {
            let to = ToShard { client: self.clone(), shard, address };
            carry(self.directory.peer_client(), NotHere { to, call, owner });
        }
    }

    /// Asks an execution of another archetype than workflow and waits for its answer.
    ///
    /// # Errors
    ///
    /// The machine's refusal; `Unimplemented` where its archetype is not registered; `Internal` when input or
    /// reply are not of the machine's types.
    pub async fn act<I, R>(&self, to: Address, caller: Caller, input: I, permit: Option<Permit>) -> ServiceResult<R>
    where
        I: Send + 'static,
        R: Send + 'static,
    {
        let act = Act { input: Box::new(input) };
        let Acted(reply) = self.ask(to, caller, Box::new(act), permit).await?;
        let foreign = |_| ServiceError::new(ErrorKind::Internal, "an execution of another archetype answered");
        reply.downcast().map(|reply| *reply).map_err(foreign)
    }

    /// The ranges in force.
    pub fn shard_map(&self) -> Arc<ShardMap> {
        self.directory.shard_map()
    }

    /// Asks a shard about itself.
    ///
    /// # Errors
    ///
    /// `Unavailable` when it has no owner or is restarting.
    pub async fn describe_shard(&self, shard: ShardId, caller: Caller) -> ServiceResult<ShardDescription> {
        let address = Address::workflow(&caller.namespace.id, "", "");
        let (ask, answer) = Ask::new(caller, DescribeShard, None);
        self.send_to_shard(shard, Addressed { address, call: HistoryCall::DescribeShard(ask) });
        answer.await
    }

    /// Tells the new owner of a shard that its last one has let it go.
    pub fn pass_on(&self, shard: ShardId) {
        self.tell_shard(shard, TakeOver);
    }

    /// Tells the new owner of a shard that its last one is alive and has begun to let it go.
    pub fn announce_hand_over(&self, shard: ShardId) {
        self.tell_shard(shard, AwaitHandOver);
    }

    fn tell_shard<Q>(&self, shard: ShardId, request: Q)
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

/// A shard and the execution in it that is meant, as calls to other nodes name them.
struct ToShard {
    client: HistoryClient,
    shard: ShardId,
    address: Address,
}

impl Destination for ToShard {
    type Calls = HistoryCall;

    fn offer(self, call: HistoryCall) -> Option<NotHere<Self>> {
        let Self { client, shard, address } = self;
        let (Addressed { address, call }, owner) = client.directory.shard(shard).offer(Addressed { address, call })?;
        Some(NotHere { to: Self { client, shard, address }, call, owner })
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

    fn nobody(&self) -> ServiceError {
        ServiceError::unavailable(format!("shard {} has no owner or is restarting; try again", self.shard))
    }
}
