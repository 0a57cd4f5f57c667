//! Responses and errors.

use perdure_kernel::{ErrorKind, ServiceError, ServiceResult};
use perdure_proto::{
    api::enums::{ResourceExhaustedCause, ResourceExhaustedScope},
    peer::ReturnTask,
    records::QueuedTask,
};
use perdure_rpc::{Ask, TaskType};
use perdure_runtime::Reply;
use perdure_task_queue::{AddRefusal, AskId, PollId, QueryId, QueryRefusal};

use super::{TaskQueue, asks::PendingPoll};

fn overloaded(cause: ResourceExhaustedCause, message: &'static str) -> ServiceError {
    ServiceError::exhausted(cause, ResourceExhaustedScope::Namespace, message)
}

fn sticky_worker_unavailable() -> ServiceError {
    ServiceError::new(ErrorKind::StickyWorkerUnavailable, "sticky worker unavailable, please use original task queue.")
}

fn stopping() -> ServiceError {
    ServiceError::unavailable("the task queue is being stopped on this node; try again")
}

impl TaskQueue {
    pub(super) fn answer_poll_empty(&mut self, poll: PollId) {
        self.forwarded.remove(&poll);
        if let Some(waiting) = self.polls.remove(&poll) {
            self.count(|metrics| &metrics.poll_timeouts);
            waiting.ask.answer_empty();
        }
    }

    pub(super) fn refuse_poll(&mut self, poll: PollId) {
        if let Some(PendingPoll { ask, .. }) = self.polls.remove(&poll) {
            ask.refuse(overloaded(ResourceExhaustedCause::ConcurrentLimit, "too many polls wait on the task queue"));
        }
    }

    pub(super) fn acknowledge(&mut self, ask: AskId) {
        if let Some(reply) = self.adds.remove(&ask) {
            reply.send(Ok(()));
        }
    }

    pub(super) fn refuse_add(&mut self, ask: AskId, refusal: AddRefusal) {
        let Some(reply) = self.adds.remove(&ask) else { return };
        reply.send(Err(match refusal {
            AddRefusal::StickyWorkerUnavailable => sticky_worker_unavailable(),
            AddRefusal::Overloaded => {
                overloaded(ResourceExhaustedCause::SystemOverloaded, "Too many outstanding appends to the task queue")
            }
            AddRefusal::NotStored => {
                ServiceError::unavailable("the task could not be written to the task queue; try again")
            }
            AddRefusal::NoPoller => {
                self.count(|metrics| &metrics.tasks_no_poller);
                ServiceError::new(ErrorKind::DeadlineExceeded, "timed out waiting for a poller")
            }
            AddRefusal::Stopping => stopping(),
        }));
    }

    /// Returns a task to its run. A waiting add request gets an error, unless the run offers the task again itself.
    pub(super) fn return_to_run(&mut self, task: &QueuedTask, ask: Option<AskId>) {
        let reply = ask.and_then(|ask| self.adds.remove(&ask)).unwrap_or_else(Reply::ignored);
        let (Some(caller), Some(run)) = (self.caller.clone(), self.address_of(task)) else {
            return reply.send(Err(stopping()));
        };
        let request = Box::new(ReturnTask {
            task: Some(task.clone()),
            is_workflow_task: self.name.task_type == TaskType::Workflow,
            task_queue: self.name.name.to_string(),
        });
        let ask = Ask::with_callback(caller, request, |taken: ServiceResult<bool>| {
            reply.send(if matches!(taken, Ok(true)) { Ok(()) } else { Err(stopping()) });
        });
        self.shared.history.send(run, ask.into());
    }

    pub(super) fn fail_query(&mut self, query: QueryId, refusal: QueryRefusal) {
        let Some(ask) = self.queries.remove(&query) else { return };
        ask.refuse(match refusal {
            QueryRefusal::StickyWorkerUnavailable => sticky_worker_unavailable(),
            QueryRefusal::NoPoller => {
                ServiceError::failed_precondition("no poller seen for task queue recently, worker may be down")
            }
            QueryRefusal::DeadlineExceeded => {
                ServiceError::new(ErrorKind::DeadlineExceeded, "query timed out before a worker could process it")
            }
            QueryRefusal::Overloaded => {
                overloaded(ResourceExhaustedCause::ConcurrentLimit, "too many queries wait on the task queue")
            }
            QueryRefusal::Stopping => stopping(),
        });
    }
}
