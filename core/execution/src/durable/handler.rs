//! Runs a user's code on JSON. This is the only generic part of an actor's machine.

use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::Bytes;
use perdure_kernel::{ServiceError, ServiceResult};
use serde::Serialize;
use serde_json::Value;

use super::{Context, DurableActor, MESSAGE_BYTES_MAX, Outcome, STATE_BYTES_MAX, WorkflowEvent, check_size};

/// What a handler is called with.
pub(super) enum Event<'a> {
    Message(&'a [u8]),
    Outcome(Outcome),
    Workflow(WorkflowEvent),
}

/// What a handler produced, as JSON.
pub(super) struct Handled {
    /// The new state; `None` if it has not changed.
    pub(super) state: Option<Bytes>,
    pub(super) reply: Bytes,
}

/// Calls an actor type's handler, given the stored state; empty for the default one.
pub(super) type Handler = fn(&[u8], Event<'_>, &mut Context<'_>) -> ServiceResult<Handled>;

/// The [`Handler`] of `A`.
pub(super) fn run<A: DurableActor>(
    stored: &[u8],
    event: Event<'_>,
    context: &mut Context<'_>,
) -> ServiceResult<Handled> {
    contained(A::NAME, || {
        let mut state = decode::<A>(stored)?;
        // Not `stored`: a state that has gained a field would look changed to a handler that only reads.
        let before = encode("the state", &state)?;
        let reply = match event {
            Event::Message(json) => {
                let invalid =
                    |error| ServiceError::invalid_argument(format!("invalid message for {}: {error}", A::NAME));
                encode("the reply", &state.handle(serde_json::from_slice(json).map_err(invalid)?, context)?)?
            }
            Event::Outcome(outcome) => {
                state.on_outcome(outcome, context);
                Bytes::new()
            }
            Event::Workflow(event) => {
                state.on_workflow(event, context);
                Bytes::new()
            }
        };
        check_size("the reply", &reply, MESSAGE_BYTES_MAX)?;
        let after = encode("the state", &state)?;
        if after == before {
            return Ok(Handled { state: (stored.is_empty() && !context.effects.is_empty()).then_some(after), reply });
        }
        check_size("the state", &after, STATE_BYTES_MAX)?;
        // JSON cannot hold every value, such as NaN. Storing one would make the actor unusable.
        decode::<A>(&after)?;
        Ok(Handled { state: Some(after), reply })
    })
}

/// Runs a user's code, and turns a panic into an error.
pub(super) fn contained<T>(actor_type: &str, code: impl FnOnce() -> ServiceResult<T>) -> ServiceResult<T> {
    catch_unwind(AssertUnwindSafe(code)).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str).or_else(|| panic.downcast_ref::<&str>().copied());
        Err(ServiceError::internal(format!("the handler of {actor_type} panicked: {}", text.unwrap_or("no message"))))
    })
}

/// Decodes a state. Fields that the stored one lacks get their values from the default state.
pub(super) fn decode<A: DurableActor>(stored: &[u8]) -> ServiceResult<A> {
    if stored.is_empty() {
        return Ok(A::default());
    }
    let completed = |error| match (serde_json::to_value(A::default()), serde_json::from_slice(stored)) {
        (Ok(Value::Object(mut fields)), Ok(Value::Object(stored))) => {
            fields.extend(stored);
            serde_json::from_value(Value::Object(fields))
        }
        _ => Err(error),
    };
    serde_json::from_slice(stored)
        .or_else(completed)
        .map_err(|error| ServiceError::internal(format!("the state of {} cannot be decoded: {error}", A::NAME)))
}

fn encode(what: &str, value: &impl Serialize) -> ServiceResult<Bytes> {
    let json = serde_json::to_vec(value);
    json.map(Bytes::from).map_err(|error| ServiceError::internal(format!("{what} cannot be encoded as JSON: {error}")))
}
