//! Forwarding from a child partition to its parent.

use std::sync::Arc;

use perdure_kernel::{ErrorKind, ServiceError, ServiceResult, Timestamp};
use perdure_proto::records::QueuedTask;
use perdure_rpc::{
    Ask, Caller, HistoryCall, MatchingCall, QueueName,
    matching::{OfferTask, Poll},
};
use perdure_runtime::{Ctx, Delivery, Reply, WithDelivery};
use perdure_task_queue::{ForwardId, Forwarded as Outcome, Input, PollId, QueryId};
use tokio::sync::oneshot;

use super::{
    QueueMsg, TaskQueue,
    asks::PollAsk,
    kinds::{ActivityPoll, AskOf, PollKind, WorkflowPoll},
};

/// The parent's response to a forwarded poll, with the handle that reports its delivery to the worker.
pub(crate) struct ParentResponse<R> {
    answer: ServiceResult<Box<R>>,
    delivery: Delivery,
}

/// Waits for a response until the sender of `cancelled` is dropped. Dropping the response tells the parent that its
/// poller left.
async fn until_cancelled<R>(
    answer: WithDelivery<ServiceResult<Box<R>>>,
    cancelled: oneshot::Receiver<()>,
) -> Option<ParentResponse<R>> {
    let gone = |_| Err(ServiceError::unavailable("the parent partition is gone"));
    tokio::select! {
        biased;
        (answer, delivery) = answer => Some(ParentResponse { answer: answer.unwrap_or_else(gone), delivery }),
        _ = cancelled => None,
    }
}

impl TaskQueue {
    pub(super) fn forward_poll(&mut self, poll: PollId, ctx: &mut Ctx<Self>) {
        let Some(parent) = self.name.parent() else { return };
        self.count(|metrics| &metrics.forwarded);
        match self.polls.get(&poll).map(|waiting| &waiting.ask) {
            Some(PollAsk::Workflow(ask)) => {
                let (caller, request) = (ask.caller.clone(), ask.request.request.clone());
                self.forward_poll_as::<WorkflowPoll>(poll, parent, caller, request, ctx);
            }
            Some(PollAsk::Activity(ask)) => {
                let (caller, request) = (ask.caller.clone(), ask.request.request.clone());
                self.forward_poll_as::<ActivityPoll>(poll, parent, caller, request, ctx);
            }
            None => self.inputs.push_back(Input::PollGone { poll }),
        }
    }

    fn forward_poll_as<K: PollKind>(
        &mut self,
        poll: PollId,
        parent: QueueName,
        caller: Caller,
        request: Arc<K::Request>,
        ctx: &mut Ctx<Self>,
    ) where
        MatchingCall: From<AskOf<K>>,
        HistoryCall: From<Ask<Box<K::Start>, Box<K::Response>>>,
    {
        let (keep, cancelled) = oneshot::channel();
        let (reply, answer) = Reply::channel();
        let ask = Ask { caller, request: Poll { queue: parent.clone(), request }, reply, permit: None };
        self.shared.matching.send_to_partition(&parent, ask.into());
        let answered = until_cancelled(answer.with_delivery(), cancelled);
        ctx.spawn_io(answered, move |answer| K::forwarded(poll, answer));
        self.forwarded.insert(poll, keep);
    }

    pub(super) fn poll_forwarded<K: PollKind>(
        &mut self,
        poll: PollId,
        forwarded: Option<ParentResponse<K::Response>>,
        ctx: &mut Ctx<Self>,
    ) where
        MatchingCall: From<AskOf<K>>,
        HistoryCall: From<Ask<Box<K::Start>, Box<K::Response>>>,
    {
        self.forwarded.remove(&poll);
        let Some(ParentResponse { answer, delivery }) = forwarded else { return };
        let outcome = match answer {
            Err(_) => Outcome::Failed,
            Ok(response) if K::is_empty(&response) => Outcome::Empty,
            Ok(response) => {
                // If the poll is gone, the delivery is dropped here and the parent gives the task to another poller.
                if let Some(ask) = self.polls.remove(&poll).and_then(|waiting| K::ask(waiting.ask).ok()) {
                    ask.reply.deliver(Ok(response), delivery);
                }
                Outcome::Done
            }
        };
        self.feed(Input::PollForwarded { poll, outcome }, ctx);
    }

    pub(super) fn forward_task(&mut self, forward: ForwardId, task: &QueuedTask, until: Timestamp, ctx: &Ctx<Self>) {
        let (Some(parent), Some(caller)) = (self.name.parent(), &self.caller) else {
            // No request has arrived yet, and the namespace comes with the first request.
            return self.inputs.push_back(Input::TaskForwarded { forward, outcome: Outcome::Failed });
        };
        self.count(|metrics| &metrics.forwarded);
        let request = OfferTask { queue: parent.clone(), task: task.clone(), until };
        let caller = Caller { deadline: Some(until), ..caller.clone() };
        let myself = ctx.incarnation();
        let ask = Ask::with_callback(caller, request, move |result| {
            let _ = myself.tell(QueueMsg::TaskForwarded(forward, result));
        });
        self.shared.matching.send_to_partition(&parent, ask.into());
    }

    pub(super) fn task_forwarded(&mut self, forward: ForwardId, result: &ServiceResult<()>, ctx: &mut Ctx<Self>) {
        let outcome = match result {
            Ok(()) => Outcome::Done,
            Err(ServiceError { kind: ErrorKind::DeadlineExceeded, .. }) => Outcome::Empty,
            Err(_) => {
                self.count(|metrics| &metrics.forward_errors);
                Outcome::Failed
            }
        };
        self.feed(Input::TaskForwarded { forward, outcome }, ctx);
    }

    pub(super) fn forward_query(&mut self, query: QueryId, ctx: &Ctx<Self>) {
        let (Some(parent), Some(ask)) = (self.name.parent(), self.queries.remove(&query)) else {
            return self.inputs.push_back(Input::QueryAnswered { query });
        };
        self.count(|metrics| &metrics.forwarded);
        let myself = ctx.incarnation();
        let mut request = ask.request;
        request.queue = parent.clone();
        let (reply, permit) = (ask.reply, ask.permit);
        let forwarded = Ask::with_callback(ask.caller, request, move |result| {
            reply.send(result);
            drop(permit);
            let _ = myself.tell(QueueMsg::QueryForwarded(query));
        });
        self.shared.matching.send_to_partition(&parent, forwarded.into());
    }
}
