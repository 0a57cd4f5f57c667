//! Applies a batch's operation to the targets of its current page.

use std::{rc::Rc, time::Duration};

use futures::{StreamExt, stream};
use perdure_execution::{activity, batch::TargetRequest};
use perdure_kernel::{BusinessKey, ErrorKind, ServiceError, ServiceResult, Timestamp, backoff, error::Retry};
use perdure_proto::{
    api::{enums::WorkflowExecutionStatus, workflowservice as ws},
    peer::{BatchWorked, batch_report::Outcome},
    records::BatchTarget,
};
use perdure_rpc::{Address, Ask, HistoryCall};
use tokio::time::{sleep, timeout};

use super::{RunningStep, reset::execution};

/// Maximum attempts per target. With backoff they take about twenty seconds; then the target counts as failed.
const TRIES_MAX: i32 = 10;

/// Backoff after the first attempt. It doubles with every attempt.
const RETRY_INITIAL: Duration = Duration::from_millis(100);

/// Maximum backoff.
const RETRY_MAX: Duration = Duration::from_secs(5);

/// Timeout of one attempt.
const TRY_TIME: Duration = Duration::from_secs(30);

impl RunningStep {
    /// Processes targets concurrently until the step ends. The reported progress has no gaps.
    pub(super) async fn process_targets(self: Rc<Self>) -> Outcome {
        let concurrency = self.caller.namespace.limits.batch_concurrency;
        let start_request_id = stream::unfold((Rc::clone(&self), 0), |(work, index)| async move {
            let target = work.batch.remaining_in_page().get(index)?.clone();
            let has_turn = work.pace.turn(index == 0).await;
            has_turn.then(|| ((Rc::clone(&work), target), (work, index + 1)))
        });
        let done = start_request_id
            .map(|(work, target)| async move { work.process_target(&target).await })
            .buffered(concurrency);
        let worked = done.fold(BatchWorked::default(), |mut worked, is_done| async move {
            *(if is_done { &mut worked.succeeded } else { &mut worked.failed }) += 1;
            worked
        });
        let worked = worked.await;
        Outcome::Worked(BatchWorked { next_turn: self.pace.next_turn().as_nanos(), ..worked })
    }

    /// Retries a target until its outcome is final or its attempts are exhausted. Returns true on success.
    async fn process_target(&self, target: &BatchTarget) -> bool {
        for attempt in 1..=TRIES_MAX {
            let result = timeout(TRY_TIME, Box::pin(self.ask(target))).await;
            let error = match result {
                Ok(Ok(())) => return true,
                // There is nothing to do, or it was already done, perhaps by a lost step.
                Ok(Err(error)) if error.kind == ErrorKind::NotFound => return true,
                Ok(Err(error)) => error,
                Err(_elapsed) => ServiceError::new(ErrorKind::DeadlineExceeded, "the call timed out"),
            };
            if attempt == TRIES_MAX || error.kind.retry() == Retry::No {
                let (job_id, id, run_id) = (self.batch.job_id(), &*target.business_id, &*target.run_id);
                tracing::info!(job_id, id, run_id, %error, "a batch operation has failed for one of its executions");
                return false;
            }
            sleep(backoff::exponential(RETRY_INITIAL, 2.0, RETRY_MAX, attempt)).await;
        }
        false
    }

    async fn ask(&self, target: &BatchTarget) -> ServiceResult<()> {
        let Some(call) = self.batch.call(target, &self.caller.namespace.name) else {
            return Err(ServiceError::internal("the batch operation is unknown to this server"));
        };
        match call {
            TargetRequest::Terminate(mut request) => {
                match self.tell::<_, ws::TerminateWorkflowExecutionResponse>(target, request.clone()).await {
                    Err(error) if error.kind == ErrorKind::NotFound => {}
                    on_response => return on_response.map(drop),
                }
                let Some((current, first_run_id)) = self.successor(target).await? else { return Ok(()) };
                (request.workflow_execution, request.first_execution_run_id) = (execution(&current), first_run_id);
                self.tell::<_, ws::TerminateWorkflowExecutionResponse>(&current, request).await.map(drop)
            }
            TargetRequest::Cancel(mut request) => {
                // A closed run accepts the request and ignores it.
                self.tell::<_, ws::RequestCancelWorkflowExecutionResponse>(target, request.clone()).await?;
                let Some((current, first_run_id)) = self.successor(target).await? else { return Ok(()) };
                (request.workflow_execution, request.first_execution_run_id) = (execution(&current), first_run_id);
                self.tell::<_, ws::RequestCancelWorkflowExecutionResponse>(&current, request).await.map(drop)
            }
            TargetRequest::Signal(request) => {
                self.tell::<_, ws::SignalWorkflowExecutionResponse>(target, request).await.map(drop)
            }
            TargetRequest::Delete(request) => {
                self.tell::<_, ws::DeleteWorkflowExecutionResponse>(target, request).await.map(drop)
            }
            TargetRequest::Reset(reset) => self.reset(target, *reset).await,
            TargetRequest::UpdateOptions(request) => {
                self.tell::<_, ws::UpdateWorkflowExecutionOptionsResponse>(target, request).await.map(drop)
            }
            TargetRequest::UnpauseActivities(request) => {
                self.tell::<_, ws::UnpauseActivityResponse>(target, request).await.map(drop)
            }
            TargetRequest::ResetActivities(request) => {
                self.tell::<_, ws::ResetActivityResponse>(target, request).await.map(drop)
            }
            TargetRequest::UpdateActivityOptions(request) => {
                self.tell::<_, ws::UpdateActivityOptionsResponse>(target, request).await.map(drop)
            }
            TargetRequest::Activity(input) => {
                let key = BusinessKey::activity(&self.caller.namespace.id, &target.business_id);
                let to = Address::new(key, &target.run_id);
                self.history.act::<_, activity::Reply>(to, self.caller.clone(), *input, None).await.map(drop)
            }
        }
    }

    /// If a run has continued as new since the batch began, returns a target for the id's current run and the chain's
    /// first run id. The latter keeps the request from reaching a later workflow with the same id.
    async fn successor(&self, target: &BatchTarget) -> ServiceResult<Option<(BatchTarget, String)>> {
        let run = self.describe(target).await?;
        let closed_at = run.close_time.as_ref().map_or(Timestamp::EPOCH, Timestamp::from_proto);
        let has_continued = run.status() == WorkflowExecutionStatus::ContinuedAsNew
            && closed_at.as_nanos() >= self.batch.record.started_at;
        Ok(has_continued.then(|| (BatchTarget { run_id: String::new(), ..target.clone() }, run.first_run_id)))
    }

    /// Calls a workflow.
    pub(super) async fn tell<Q, R>(&self, target: &BatchTarget, request: Q) -> ServiceResult<R>
    where
        R: Send + 'static,
        HistoryCall: From<Ask<Q, R>>,
    {
        let to = Address::workflow(&self.caller.namespace.id, &target.business_id, &target.run_id);
        self.history.ask(to, self.caller.clone(), request, None).await
    }
}
