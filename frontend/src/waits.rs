//! Long polls. When the server drains they return early with what they have, so clients retry on another node.

use std::{future::Future, time::Duration};

use perdure_kernel::{ServiceError, ServiceResult};
use perdure_rpc::{Ask, MatchingCall, QueueName, matching::Poll};
use perdure_runtime::{Delivery, Reply};
use tonic::Response;

use crate::{
    call::{Call, Shared},
    confirmations::DelayedConfirmations,
    connections::hand_over,
};

/// How long a task queue may take to answer a cancelled poll.
const CANCEL_WAIT: Duration = Duration::from_secs(1);

/// A handler's result: a plain message, or one that needs delivery confirmation.
pub(crate) trait HandlerResponse<R> {
    fn into_response(self) -> Response<R>;
}

impl<R> HandlerResponse<R> for R {
    fn into_response(self) -> Response<R> {
        Response::new(self)
    }
}

/// A task for a worker. If it is not delivered, it goes to another worker.
pub(crate) struct PolledTask<R> {
    task: Box<R>,
    delivery: Delivery,
}

impl<R> PolledTask<R> {
    /// Delays the delivery confirmation until the worker has had time to read the task.
    pub(crate) fn confirmed_later(self, confirmations: &DelayedConfirmations) -> Self {
        let delivery = if self.delivery.matters() { confirmations.delay(self.delivery) } else { self.delivery };
        Self { delivery, ..self }
    }
}

impl<R> HandlerResponse<R> for PolledTask<R> {
    fn into_response(self) -> Response<R> {
        let mut response = Response::new(*self.task);
        hand_over(&mut response, self.delivery);
        response
    }
}

impl Shared {
    /// Waits at a queue for a task.
    pub(crate) async fn wait_for_task<Q, R>(
        &self,
        queue: &QueueName,
        call: Call<()>,
        request: Poll<Q>,
    ) -> ServiceResult<PolledTask<R>>
    where
        R: Default + Send + 'static,
        MatchingCall: From<Ask<Poll<Q>, Box<R>>>,
    {
        let nothing = || PolledTask { task: Box::default(), delivery: Delivery::untracked() };
        if self.leaving.has_begun() {
            return Ok(nothing());
        }
        let (reply, answer) = Reply::channel();
        self.matching.send(queue, Ask { caller: call.caller, request, reply, permit: call.permit }.into());
        let mut answer = answer.with_delivery();
        let (answer, delivery) = tokio::select! {
            biased;
            answer = &mut answer => answer,
            () = self.leaving.begun() => {
                // A task that is already in flight still arrives; otherwise the queue responds empty.
                answer.hurry();
                match tokio::time::timeout(CANCEL_WAIT, answer).await {
                    Ok((Ok(Ok(task)), delivery)) => (Ok(Ok(task)), delivery),
                    Ok(_) | Err(_) => return Ok(nothing()),
                }
            }
        };
        let gone = |_| Err(ServiceError::unavailable("the task queue went away; poll again"));
        Ok(PolledTask { task: answer.unwrap_or_else(gone)?, delivery })
    }

    /// Waits for a response, or returns `otherwise` when the server starts draining.
    pub(crate) async fn or_leave<R>(
        &self,
        answer: impl Future<Output = ServiceResult<R>>,
        otherwise: impl FnOnce() -> R,
    ) -> ServiceResult<R> {
        tokio::select! {
            biased;
            answer = answer => answer,
            () = self.leaving.begun() => Ok(otherwise()),
        }
    }
}
