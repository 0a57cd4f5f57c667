//! The wire format of batch inputs and replies between nodes.

use bytes::Bytes;
use perdure_kernel::{ServiceError, ServiceResult};
use perdure_proto::peer::{BatchInput, BatchReply, batch_input::Input as InputForm, batch_reply::Reply as ReplyForm};
use prost::Message;

use super::{Input, Reply};
use crate::archetype::Forms;

pub(super) const FORMS: Forms<Input, Reply> = Forms { write_input, read_input, write_reply, read_reply, repeats };

fn write_input(input: Input) -> Bytes {
    let input = match input {
        Input::Start(start) => InputForm::Start(*start),
        Input::Describe => InputForm::Describe(true),
        Input::Stop(request) => InputForm::Stop(request),
        Input::Report(report) => InputForm::Report(report),
    };
    BatchInput { input: Some(input) }.encode_to_vec().into()
}

fn read_input(bytes: Bytes) -> ServiceResult<Input> {
    let input = BatchInput::decode(bytes).map_err(|error| ServiceError::invalid_argument(error.to_string()))?;
    Ok(match input.input.ok_or_else(unknown)? {
        InputForm::Start(start) => Input::Start(Box::new(start)),
        InputForm::Describe(_) => Input::Describe,
        InputForm::Stop(request) => Input::Stop(request),
        InputForm::Report(report) => Input::Report(report),
    })
}

fn write_reply(reply: Reply) -> Bytes {
    let reply = match reply {
        Reply::Described(answer) => ReplyForm::Described(*answer),
        Reply::Done => ReplyForm::Done(true),
    };
    BatchReply { reply: Some(reply) }.encode_to_vec().into()
}

fn read_reply(bytes: Bytes) -> ServiceResult<Reply> {
    let reply = BatchReply::decode(bytes).map_err(|error| ServiceError::internal(error.to_string()))?;
    Ok(match reply.reply.ok_or_else(unknown)? {
        ReplyForm::Described(answer) => Reply::Described(Box::new(answer)),
        ReplyForm::Done(_) => Reply::Done,
    })
}

/// Whether an input is idempotent. Starts and reports are deduplicated. A retried stop would fail, because the batch is
/// already closed.
fn repeats(input: &Input) -> bool {
    match input {
        Input::Start(_) | Input::Describe | Input::Report(_) => true,
        Input::Stop(_) => false,
    }
}

/// The error for an input or reply that only a newer release knows.
fn unknown() -> ServiceError {
    ServiceError::unimplemented("This request to a batch operation")
}
