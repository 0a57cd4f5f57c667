//! The kinds of update callers, and the response that each kind gets.

use perdure_execution::workflow::{calls::update::id_of, updates::aborted_by_server};
use perdure_kernel::{ErrorKind, ExecutionKey, ServiceError, ServiceResult};
use perdure_proto::api::{
    common::{Link, WorkflowExecution, link},
    enums::{EventType, UpdateWorkflowExecutionLifecycleStage as ApiStage},
    update::{Outcome, UpdateRef, WaitPolicy, outcome},
    workflowservice::{self as ws, execute_multi_operation_response as multi},
};
use perdure_rpc::{
    Ask, Caller, HistoryCall,
    history::{UpdateWithStart, UpdateWorkflow},
};

use crate::shard::memory::job::Selector;

pub(in crate::shard) type UpdateAsk = Ask<Box<UpdateWorkflow>, ws::UpdateWorkflowExecutionResponse>;
pub(in crate::shard) type UpdatePollAsk =
    Ask<Box<ws::PollWorkflowExecutionUpdateRequest>, ws::PollWorkflowExecutionUpdateResponse>;
pub(in crate::shard) type WithStartAsk = Ask<Box<UpdateWithStart>, ws::ExecuteMultiOperationResponse>;

/// Maximum internal retries of one request.
const RENEWALS_MAX: u32 = 10;

/// A caller of an update.
pub(in crate::shard) enum UpdateCaller {
    /// Requests the update.
    Update {
        /// The request.
        ask: UpdateAsk,
        /// The target run.
        of: Selector,
    },
    /// Polls for an update that was requested earlier.
    Poll {
        /// The request.
        ask: UpdatePollAsk,
        /// The target run.
        of: Selector,
    },
    /// Requests the update together with a start.
    WithStart {
        /// The request.
        ask: WithStartAsk,
        /// The start's response.
        start: Box<ws::StartWorkflowExecutionResponse>,
    },
}

/// A request to retry, and its target run.
pub(in crate::shard) type RetriedCall = (Selector, HistoryCall);

/// An update's lifecycle stage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::shard) enum UpdateStage {
    /// The update was requested.
    Admitted,
    /// The workflow accepted the update.
    Accepted,
    /// The update was completed or rejected.
    Completed,
}

impl UpdateStage {
    fn of(policy: Option<&WaitPolicy>) -> Self {
        match policy.map(WaitPolicy::lifecycle_stage).unwrap_or_default() {
            ApiStage::Unspecified | ApiStage::Admitted => Self::Admitted,
            ApiStage::Accepted => Self::Accepted,
            ApiStage::Completed => Self::Completed,
        }
    }

    fn to_api(self) -> i32 {
        let stage = match self {
            Self::Admitted => ApiStage::Admitted,
            Self::Accepted => ApiStage::Accepted,
            Self::Completed => ApiStage::Completed,
        };
        stage.into()
    }
}

/// An update's stage and outcome.
pub(in crate::shard) struct UpdateState {
    pub(in crate::shard) stage: UpdateStage,
    pub(in crate::shard) outcome: Option<Outcome>,
}

/// The status or error that a caller gets.
pub(in crate::shard) type UpdateResponse = ServiceResult<UpdateState>;

impl UpdateCaller {
    pub(in crate::shard) fn caller(&self) -> &Caller {
        match self {
            Self::Update { ask, .. } => &ask.caller,
            Self::Poll { ask, .. } => &ask.caller,
            Self::WithStart { ask, .. } => &ask.caller,
        }
    }

    pub(in crate::shard) fn update_id(&self) -> &str {
        match self {
            Self::Update { ask, .. } => id_of(&ask.request.request),
            Self::Poll { ask, .. } => ask.request.update_ref.as_ref().map_or("", |update| &update.update_id),
            Self::WithStart { ask, .. } => id_of(&ask.request.update),
        }
    }

    /// The stage that the caller waits for.
    pub(in crate::shard) fn stage(&self) -> UpdateStage {
        UpdateStage::of(match self {
            Self::Update { ask, .. } => ask.request.request.wait_policy.as_ref(),
            Self::Poll { ask, .. } => ask.request.wait_policy.as_ref(),
            Self::WithStart { ask, .. } => ask.request.update.wait_policy.as_ref(),
        })
    }

    /// Whether the caller is gone.
    pub(in crate::shard) fn is_closed(&self) -> bool {
        match self {
            Self::Update { ask, .. } => ask.reply.is_closed(),
            Self::Poll { ask, .. } => ask.reply.is_closed(),
            Self::WithStart { ask, .. } => ask.reply.is_closed(),
        }
    }

    /// Responds to the caller.
    pub(in crate::shard) fn answer(self, run: &ExecutionKey, update_response: UpdateResponse) {
        let status = match update_response {
            Ok(status) => status,
            Err(error) => return self.refuse(error),
        };
        match self {
            Self::Update { ask, .. } => {
                let response = response(&ask.request.request, run, status);
                ask.reply.send(Ok(response));
            }
            Self::Poll { ask, .. } => {
                let update_ref =
                    update_ref(run, ask.request.update_ref.as_ref().map_or("", |update| &update.update_id));
                let (outcome, stage) = (status.outcome, status.stage.to_api());
                ask.reply.send(Ok(ws::PollWorkflowExecutionUpdateResponse {
                    outcome,
                    stage,
                    update_ref: Some(update_ref),
                }));
            }
            Self::WithStart { ask, start } => {
                let update = response(&ask.request.update, run, status);
                ask.reply.send(Ok(ws::ExecuteMultiOperationResponse {
                    responses: vec![
                        multi::Response { response: Some(multi::response::Response::StartWorkflow(*start)) },
                        multi::Response { response: Some(multi::response::Response::UpdateWorkflow(update)) },
                    ],
                }));
            }
        }
    }

    /// Fails the caller's request, or returns it to be retried on another run.
    pub(in crate::shard) fn fail(self, error: ServiceError) -> Option<RetriedCall> {
        match self {
            // Unlike a plain update, this request can start a run. Retry it once, transparently.
            Self::WithStart { mut ask, start } if !start.started && error.kind == ErrorKind::NotFound => {
                if !ask.request.aborted_once {
                    ask.request.aborted_once = true;
                    return Some((Selector::Current, HistoryCall::UpdateWithStart(ask)));
                }
                Self::WithStart { ask, start }.refuse(ServiceError::new(ErrorKind::Aborted, error.message));
            }
            asked => asked.refuse(error),
        }
        None
    }

    /// Responds with an error.
    pub(in crate::shard) fn refuse(self, error: ServiceError) {
        match self {
            Self::Update { ask, .. } => ask.refuse(error),
            Self::Poll { ask, .. } => ask.refuse(error),
            Self::WithStart { ask, start } => {
                let started = (!start.started).then(ServiceError::operation_aborted);
                ask.refuse(ServiceError::multi_operation(vec![started, Some(error)]));
            }
        }
    }

    /// Returns the request for a retry, unless the retry limit is reached or the caller is gone.
    pub(in crate::shard) fn again(self) -> Option<RetriedCall> {
        if self.is_closed() {
            return None;
        }
        match self {
            Self::Update { mut ask, of } if ask.request.renewals < RENEWALS_MAX => {
                ask.request.renewals += 1;
                Some((of, HistoryCall::UpdateWorkflow(ask)))
            }
            Self::Poll { ask, of } => Some((of, HistoryCall::PollUpdate(ask))),
            Self::WithStart { mut ask, .. } if ask.request.renewals < RENEWALS_MAX => {
                ask.request.renewals += 1;
                Some((Selector::Current, HistoryCall::UpdateWithStart(ask)))
            }
            asked @ (Self::Update { .. } | Self::WithStart { .. }) => {
                asked.refuse(aborted_by_server());
                None
            }
        }
    }
}

fn response(
    request: &ws::UpdateWorkflowExecutionRequest,
    run: &ExecutionKey,
    status: UpdateState,
) -> ws::UpdateWorkflowExecutionResponse {
    ws::UpdateWorkflowExecutionResponse {
        update_ref: Some(update_ref(run, id_of(request))),
        link: link_to(request, run, &status),
        outcome: status.outcome,
        stage: status.stage.to_api(),
    }
}

fn update_ref(run: &ExecutionKey, update_id: &str) -> UpdateRef {
    let workflow_execution =
        WorkflowExecution { workflow_id: run.business.business_id.to_string(), run_id: run.run_id.to_string() };
    UpdateRef { workflow_execution: Some(workflow_execution), update_id: update_id.to_owned() }
}

/// Links to the accepted event, by the id of the accepted request. A failed update links to the workflow instead,
/// because Temporal treats it as rejected.
fn link_to(request: &ws::UpdateWorkflowExecutionRequest, run: &ExecutionKey, status: &UpdateState) -> Option<Link> {
    let (workflow_id, run_id) = (run.business.business_id.to_string(), run.run_id.to_string());
    let namespace = request.namespace.clone();
    let failed = matches!(&status.outcome, Some(Outcome { value: Some(outcome::Value::Failure(_)) }));
    let variant = match status.stage {
        UpdateStage::Admitted => return None,
        UpdateStage::Completed if failed => link::Variant::Workflow(link::Workflow {
            namespace,
            workflow_id,
            run_id,
            reason: "Update rejected".to_owned(),
        }),
        UpdateStage::Accepted | UpdateStage::Completed => {
            let request_id = request.request.as_ref().map(|request| request.request_id.clone()).unwrap_or_default();
            let event_type = EventType::WorkflowExecutionUpdateAccepted.into();
            let reference = link::workflow_event::RequestIdReference { request_id, event_type };
            link::Variant::WorkflowEvent(link::WorkflowEvent {
                namespace,
                workflow_id,
                run_id,
                reference: Some(link::workflow_event::Reference::RequestIdRef(reference)),
            })
        }
    };
    Some(Link { variant: Some(variant) })
}
