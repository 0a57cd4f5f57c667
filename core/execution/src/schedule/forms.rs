//! The wire format of schedule inputs and replies between nodes.

use bytes::Bytes;
use perdure_kernel::{ServiceError, ServiceResult};
use perdure_proto::peer::{
    ScheduleInput, ScheduleReply, schedule_input::Input as InputForm, schedule_reply::Reply as ReplyForm,
};
use prost::Message;

use super::{Input, Reply};
use crate::archetype::Forms;

pub(super) const FORMS: Forms<Input, Reply> = Forms { write_input, read_input, write_reply, read_reply, repeats };

fn write_input(input: Input) -> Bytes {
    let input = match input {
        Input::Create(request) => InputForm::Create(*request),
        Input::Describe => InputForm::Describe(true),
        Input::Update(request) => InputForm::Update(*request),
        Input::Patch(request) => InputForm::Patch(request),
        Input::MatchingTimes(request) => InputForm::MatchingTimes(request),
        Input::Delete => InputForm::Delete(true),
        Input::Closed(closed) => InputForm::Closed(*closed),
    };
    ScheduleInput { input: Some(input) }.encode_to_vec().into()
}

fn read_input(bytes: Bytes) -> ServiceResult<Input> {
    let input = ScheduleInput::decode(bytes).map_err(|error| ServiceError::invalid_argument(error.to_string()))?;
    Ok(match input.input.ok_or_else(unknown)? {
        InputForm::Create(request) => Input::Create(Box::new(request)),
        InputForm::Describe(_) => Input::Describe,
        InputForm::Update(request) => Input::Update(Box::new(request)),
        InputForm::Patch(request) => Input::Patch(request),
        InputForm::MatchingTimes(request) => Input::MatchingTimes(request),
        InputForm::Delete(_) => Input::Delete,
        InputForm::Closed(closed) => Input::Closed(Box::new(closed)),
    })
}

fn write_reply(reply: Reply) -> Bytes {
    let reply = match reply {
        Reply::Created(answer) => ReplyForm::Created(answer),
        Reply::Described(answer) => ReplyForm::Described(*answer),
        Reply::Times(answer) => ReplyForm::Times(answer),
        Reply::Done => ReplyForm::Done(true),
    };
    ScheduleReply { reply: Some(reply) }.encode_to_vec().into()
}

fn read_reply(bytes: Bytes) -> ServiceResult<Reply> {
    let reply = ScheduleReply::decode(bytes).map_err(|error| ServiceError::internal(error.to_string()))?;
    Ok(match reply.reply.ok_or_else(unknown)? {
        ReplyForm::Created(answer) => Reply::Created(answer),
        ReplyForm::Described(answer) => Reply::Described(Box::new(answer)),
        ReplyForm::Times(answer) => Reply::Times(answer),
        ReplyForm::Done(_) => Reply::Done,
    })
}

/// Whether an input is idempotent. Requests with an id and close notifications are deduplicated. A retried delete would
/// fail with `NotFound`.
fn repeats(input: &Input) -> bool {
    match input {
        Input::Create(request) => !request.request_id.is_empty(),
        Input::Update(request) => !request.request_id.is_empty(),
        Input::Patch(request) => !request.request_id.is_empty(),
        Input::Describe | Input::MatchingTimes(_) | Input::Closed(_) => true,
        Input::Delete => false,
    }
}

/// The error for an input or reply that only a newer release knows.
fn unknown() -> ServiceError {
    ServiceError::unimplemented("This request to a schedule")
}
