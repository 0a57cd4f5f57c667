//! The interface shared by workflow task polls and activity task polls.

use std::sync::Arc;

use perdure_kernel::ServiceResult;
use perdure_proto::{
    api::{taskqueue::PollerScalingDecision, workflowservice as ws},
    records::QueuedTask,
};
use perdure_rpc::{
    Ask, HistoryCall, MatchingCall, QueueName,
    history::{ActivityTaskStart, WorkflowTaskStart},
    matching::Poll,
};
use perdure_task_queue::{PollId, StartId};

use super::{QueueMsg, asks::PollAsk, forward::ParentResponse};

/// A poll's request and reply channel.
pub(super) type AskOf<K> = Ask<Poll<<K as PollKind>::Request>, Box<<K as PollKind>::Response>>;

/// History's response to a task start.
pub(super) type AnswerOf<K> = ServiceResult<Box<<K as PollKind>::Response>>;

/// A kind of poll.
pub(super) trait PollKind: Sized + 'static
where
    MatchingCall: From<AskOf<Self>>,
    HistoryCall: From<Ask<Box<Self::Start>, Box<Self::Response>>>,
{
    type Request: Send + Sync + 'static;
    type Response: Send + 'static;
    /// The start request that is sent to history.
    type Start: Send + 'static;

    /// Returns the request if it is of this kind.
    fn ask(poll: PollAsk) -> Result<AskOf<Self>, Box<PollAsk>>;

    /// Whether the response has no task.
    fn is_empty(response: &Self::Response) -> bool;

    /// Adds the queue's backlog count and scaling advice to history's response.
    fn complete(response: &mut Self::Response, backlog: i64, advice: Option<PollerScalingDecision>);

    fn start(poll: Arc<Self::Request>, task: QueuedTask, request_id: String, queue: QueueName) -> Self::Start;

    /// Wraps history's response in an actor message.
    fn started(start: StartId, answer: AnswerOf<Self>) -> QueueMsg;

    /// Wraps the parent's response in an actor message. `answer` is `None` if the forwarded poll was cancelled.
    fn forwarded(poll: PollId, answer: Option<ParentResponse<Self::Response>>) -> QueueMsg;
}

/// Polls for workflow tasks and queries.
pub(super) enum WorkflowPoll {}

/// Polls for activity tasks.
pub(super) enum ActivityPoll {}

macro_rules! poll_kind {
    ($kind:ident, $variant:ident, $request:ty, $response:ty, $start:ident, $started:ident, $forwarded:ident, $hint:expr) => {
        impl PollKind for $kind {
            type Request = $request;
            type Response = $response;
            type Start = $start;

            fn ask(poll: PollAsk) -> Result<AskOf<Self>, Box<PollAsk>> {
                if let PollAsk::$variant(ask) = poll { Ok(ask) } else { Err(Box::new(poll)) }
            }

            fn is_empty(response: &Self::Response) -> bool {
                response.task_token.is_empty()
            }

            fn complete(response: &mut Self::Response, backlog: i64, advice: Option<PollerScalingDecision>) {
                response.poller_scaling_decision = advice;
                let hint: fn(&mut Self::Response, i64) = $hint;
                hint(response, backlog);
            }

            fn start(poll: Arc<Self::Request>, task: QueuedTask, request_id: String, queue: QueueName) -> Self::Start {
                $start { task, request_id, queue, poll }
            }

            fn started(start: StartId, answer: AnswerOf<Self>) -> QueueMsg {
                QueueMsg::$started(start, answer)
            }

            fn forwarded(poll: PollId, answer: Option<ParentResponse<Self::Response>>) -> QueueMsg {
                QueueMsg::$forwarded(poll, answer)
            }
        }
    };
}

poll_kind!(
    WorkflowPoll,
    Workflow,
    ws::PollWorkflowTaskQueueRequest,
    ws::PollWorkflowTaskQueueResponse,
    WorkflowTaskStart,
    WorkflowTaskStarted,
    WorkflowPollForwarded,
    |response, backlog| response.backlog_count_hint = backlog
);
poll_kind!(
    ActivityPoll,
    Activity,
    ws::PollActivityTaskQueueRequest,
    ws::PollActivityTaskQueueResponse,
    ActivityTaskStart,
    ActivityTaskStarted,
    ActivityPollForwarded,
    |_response, _backlog| {}
);
