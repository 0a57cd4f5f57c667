//! The wire format of activity inputs and replies between nodes.

use std::sync::Arc;

use bytes::Bytes;
use perdure_kernel::{ServiceError, ServiceResult};
use perdure_proto::peer::{
    ActivityInput, ActivityReply,
    activity_input::{self as form, Input as InputForm, report::Outcome as OutcomeForm},
    activity_reply::Reply as ReplyForm,
};
use prost::Message;

use super::{Input, Reply, TaskStart};
use crate::{
    archetype::Forms,
    workflow::calls::activity_outcome::{AttemptOutcome, Reporter},
};

pub(super) const FORMS: Forms<Input, Reply> = Forms { write_input, read_input, write_reply, read_reply, repeats };

fn write_input(input: Input) -> Bytes {
    let input = match input {
        Input::Start(request) => InputForm::Start(*request),
        Input::Describe(request, seen) => InputForm::Describe(form::Describe { request: Some(*request), seen }),
        Input::Poll => InputForm::Poll(true),
        Input::RequestCancel(request) => InputForm::RequestCancel(request),
        Input::Terminate(request) => InputForm::Terminate(request),
        Input::Delete => InputForm::Delete(true),
        Input::Pause(request) => InputForm::Pause(request),
        Input::Unpause(request) => InputForm::Unpause(request),
        Input::Reset(request) => InputForm::Reset(request),
        Input::UpdateOptions(request) => InputForm::UpdateOptions(*request),
        Input::StartTask(start) => {
            let TaskStart { task, request_id, poll, sdk_name } = *start;
            let poll = Some(Arc::unwrap_or_clone(poll));
            InputForm::StartTask(form::StartTask { task: Some(task), request_id, poll, sdk_name: sdk_name.to_string() })
        }
        Input::Report(token, outcome, Reporter { identity, worker_version }) => {
            let outcome = Some(match outcome {
                AttemptOutcome::Completed { result } => OutcomeForm::Completed(form::Completed { result }),
                AttemptOutcome::Failed { failure, last_heartbeat_details } => OutcomeForm::Failed(form::Failed {
                    failure: failure.map(|failure| *failure),
                    last_heartbeat_details,
                }),
                AttemptOutcome::Canceled { details } => OutcomeForm::Canceled(form::Canceled { details }),
            });
            InputForm::Report(form::Report { token: Some(token), outcome, identity, worker_version })
        }
        Input::Heartbeat(token, details) => InputForm::Heartbeat(form::Heartbeat { token: Some(token), details }),
    };
    ActivityInput { input: Some(input) }.encode_to_vec().into()
}

fn read_input(bytes: Bytes) -> ServiceResult<Input> {
    let input = ActivityInput::decode(bytes).map_err(|error| ServiceError::invalid_argument(error.to_string()))?;
    Ok(match input.input.ok_or_else(unknown)? {
        InputForm::Start(request) => Input::Start(Box::new(request)),
        InputForm::Describe(describe) => Input::Describe(Box::new(describe.request.unwrap_or_default()), describe.seen),
        InputForm::Poll(_) => Input::Poll,
        InputForm::RequestCancel(request) => Input::RequestCancel(request),
        InputForm::Terminate(request) => Input::Terminate(request),
        InputForm::Delete(_) => Input::Delete,
        InputForm::Pause(request) => Input::Pause(request),
        InputForm::Unpause(request) => Input::Unpause(request),
        InputForm::Reset(request) => Input::Reset(request),
        InputForm::UpdateOptions(request) => Input::UpdateOptions(Box::new(request)),
        InputForm::StartTask(start) => Input::StartTask(Box::new(TaskStart {
            task: start.task.unwrap_or_default(),
            request_id: start.request_id,
            poll: Arc::new(start.poll.unwrap_or_default()),
            sdk_name: start.sdk_name.into(),
        })),
        InputForm::Report(report) => {
            let outcome = match report.outcome.ok_or_else(unknown)? {
                OutcomeForm::Completed(form::Completed { result }) => AttemptOutcome::Completed { result },
                OutcomeForm::Failed(form::Failed { failure, last_heartbeat_details }) => {
                    AttemptOutcome::Failed { failure: failure.map(Box::new), last_heartbeat_details }
                }
                OutcomeForm::Canceled(form::Canceled { details }) => AttemptOutcome::Canceled { details },
            };
            let reporter = Reporter { identity: report.identity, worker_version: report.worker_version };
            Input::Report(report.token.unwrap_or_default(), outcome, reporter)
        }
        InputForm::Heartbeat(beat) => Input::Heartbeat(beat.token.unwrap_or_default(), beat.details),
    })
}

fn write_reply(reply: Reply) -> Bytes {
    let reply = match reply {
        Reply::Started(answer) => ReplyForm::Started(*answer),
        Reply::Described(answer) => ReplyForm::Described(*answer),
        Reply::Polled(answer) => ReplyForm::Polled(*answer),
        Reply::Task(answer) => ReplyForm::Task(*answer),
        Reply::Alive(answer) => ReplyForm::Alive(answer),
        Reply::Options(answer) => ReplyForm::Options(*answer),
        Reply::Done => ReplyForm::Done(true),
    };
    ActivityReply { reply: Some(reply) }.encode_to_vec().into()
}

fn read_reply(bytes: Bytes) -> ServiceResult<Reply> {
    let reply = ActivityReply::decode(bytes).map_err(|error| ServiceError::internal(error.to_string()))?;
    Ok(match reply.reply.ok_or_else(unknown)? {
        ReplyForm::Started(answer) => Reply::Started(Box::new(answer)),
        ReplyForm::Described(answer) => Reply::Described(Box::new(answer)),
        ReplyForm::Polled(answer) => Reply::Polled(Box::new(answer)),
        ReplyForm::Task(answer) => Reply::Task(Box::new(answer)),
        ReplyForm::Alive(answer) => Reply::Alive(answer),
        ReplyForm::Options(answer) => Reply::Options(Box::new(answer)),
        ReplyForm::Done(_) => Reply::Done,
    })
}

/// Whether an input is idempotent. Requests with an id are deduplicated, reports name an attempt, and reads change
/// nothing. A retried delete, or a retried request without an id, could fail because the first one succeeded.
fn repeats(input: &Input) -> bool {
    match input {
        Input::Start(request) => !request.request_id.is_empty(),
        Input::RequestCancel(request) => !request.request_id.is_empty(),
        Input::Terminate(request) => !request.request_id.is_empty(),
        Input::Pause(request) => !request.request_id.is_empty(),
        Input::Unpause(request) => !request.request_id.is_empty(),
        Input::Reset(request) => !request.request_id.is_empty(),
        Input::Describe(..)
        | Input::Poll
        | Input::UpdateOptions(_)
        | Input::StartTask(_)
        | Input::Report(..)
        | Input::Heartbeat(..) => true,
        Input::Delete => false,
    }
}

/// The error for an input or reply that only a newer release knows.
fn unknown() -> ServiceError {
    ServiceError::unimplemented("This request to an activity")
}
