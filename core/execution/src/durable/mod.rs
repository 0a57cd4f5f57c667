//! Durable actors that users write: `serde` state, a handler, and effects that commit with the state.
//!
//! Every [`DurableActor`] type is an archetype, and all share one state machine (`machine`). It deduplicates an input
//! (`receipts`), runs the handler on a copy of the state (`handler`), and stores the new state with the effects that
//! the handler asked for (`draft`). Each effect then becomes a call (`calls`).

mod calls;
mod context;
mod describe;
mod draft;
mod handler;
mod harness;
mod machine;
mod receipts;
mod state;
#[cfg(test)]
mod tests;

use perdure_kernel::{Archetype, BusinessKey, NamespaceId, ServiceError, ServiceResult, Timestamp, shard_map::Fnv};
use perdure_proto::{api::enums::WorkflowExecutionStatus, records::WorkflowNotice};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;

pub(crate) use self::machine::DurableMachine;
pub use self::{
    calls::{notice_effect, payload, result_input},
    context::{Context, EffectOptions},
    describe::{DIVISION, info},
    harness::{Harness, PendingEffect},
};

/// Maximum size of an actor's state as JSON, in bytes.
pub const STATE_BYTES_MAX: usize = 1024 * 1024;

/// Maximum size of a message, a reply or an effect's input as JSON, in bytes.
pub const MESSAGE_BYTES_MAX: usize = 256 * 1024;

/// Maximum pending effects of an actor.
pub const EFFECTS_MAX: usize = 10_000;

/// Maximum total size of an actor's pending effects, in bytes.
pub const EFFECT_BYTES_MAX: usize = 4 * 1024 * 1024;

/// How many idempotency keys an actor remembers, if their replies fit into [`KEY_BYTES_MAX`].
pub const KEYS_MAX: usize = 1000;

/// Maximum total size of an actor's idempotency keys with their replies, in bytes.
pub const KEY_BYTES_MAX: usize = 2 * 1024 * 1024;

/// Archetype numbers from here on may be derived from names.
pub(crate) const FIRST_NUMBER: u16 = 0x8000;

/// A type of durable actor. The implementing type is its state, which is stored as JSON.
///
/// An actor exists from the first message that changes it until [`Context::end`]. Before and after, it has the default
/// state. Messages for one id are handled one at a time. Handlers run on the shard's thread, so they must be quick and
/// do no IO: they ask for effects through the [`Context`].
pub trait DurableActor: Default + Serialize + DeserializeOwned + 'static {
    /// The type's name in URLs and on the command line: letters, digits, `-` and `_`. It identifies stored actors, so
    /// never change it.
    const NAME: &'static str;
    /// A visibility filter. [`Self::on_workflow`] gets the start and the close of each workflow run that matches it at
    /// that moment. An empty filter matches all.
    const SUBSCRIPTION: Option<&'static str> = None;
    /// The request type, usually an enum.
    type Message: Serialize + DeserializeOwned;
    /// The response type.
    type Reply: Serialize + DeserializeOwned;

    /// Handles a message. If it changes no state and has no effects, nothing is written.
    ///
    /// # Errors
    ///
    /// The message is rejected. Its changes and effects are discarded.
    fn handle(&mut self, message: Self::Message, context: &mut Context<'_>) -> ServiceResult<Self::Reply>;

    /// Handles the outcome of an effect that has a tag ([`EffectOptions::tag`]).
    fn on_outcome(&mut self, _outcome: Outcome, _context: &mut Context<'_>) {}

    /// The id of the actor that gets an event of the subscription, in the workflow's namespace.
    fn subscriber(_event: &WorkflowEvent) -> String {
        Self::NAME.to_owned()
    }

    /// Handles an event of the subscription. Each arrives once, in any order.
    fn on_workflow(&mut self, _event: WorkflowEvent, _context: &mut Context<'_>) {}
}

/// How an effect ended.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Outcome {
    /// The effect's tag.
    pub tag: String,
    /// The reply of an actor, the result of a workflow or activity, or the body of an HTTP response; or the error.
    pub result: Result<Value, String>,
}

/// The start or the close of a workflow run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct WorkflowEvent {
    /// False for the start.
    pub closed: bool,
    /// The workflow id.
    pub workflow_id: String,
    /// The run id.
    pub run_id: String,
    /// The workflow type.
    pub workflow_type: String,
    /// The workflow's task queue.
    pub task_queue: String,
    /// The run's status after the event.
    pub status: WorkflowExecutionStatus,
    /// When the run started or closed.
    pub time: Timestamp,
}

impl From<&WorkflowNotice> for WorkflowEvent {
    fn from(notice: &WorkflowNotice) -> Self {
        Self {
            closed: notice.closed,
            workflow_id: notice.workflow_id.clone(),
            run_id: notice.run_id.clone(),
            workflow_type: notice.workflow_type.clone(),
            task_queue: notice.task_queue.clone(),
            status: notice.status(),
            time: Timestamp::from_nanos(notice.time),
        }
    }
}

/// An actor type's subscription to workflows.
#[derive(Clone, Copy, Debug)]
pub struct Subscription {
    /// The type's name.
    pub actor_type: &'static str,
    /// See [`DurableActor::SUBSCRIPTION`].
    pub filter: &'static str,
    subscriber: fn(&WorkflowEvent) -> String,
}

impl Subscription {
    pub(crate) fn of<A: DurableActor>() -> Option<Self> {
        A::SUBSCRIPTION.map(|filter| Self { actor_type: A::NAME, filter, subscriber: A::subscriber })
    }

    /// The id of the actor that gets a notice.
    ///
    /// # Errors
    ///
    /// [`DurableActor::subscriber`] panicked or returned an invalid id.
    pub fn subscriber(&self, notice: &WorkflowNotice, id_length_max: usize) -> ServiceResult<String> {
        let id = handler::contained(self.actor_type, || Ok((self.subscriber)(&notice.into())))?;
        check_name("the actor id", &id, id_length_max).map(|()| id)
    }
}

/// The archetype of the actor type with this name. It is stored, so this function must never change.
pub fn archetype(actor_type: &str) -> Archetype {
    let mut hash = Fnv::default();
    hash.write(actor_type.as_bytes());
    let [.., high, low] = hash.finish32().to_be_bytes();
    Archetype(FIRST_NUMBER | u16::from_be_bytes([high, low]))
}

/// The key of an actor.
pub fn key(namespace: &NamespaceId, actor_type: &str, actor_id: &str) -> BusinessKey {
    BusinessKey { namespace_id: namespace.clone(), archetype: archetype(actor_type), business_id: actor_id.into() }
}

/// Checks an id or a name.
///
/// # Errors
///
/// `InvalidArgument` if it is empty, too long, or has a NUL character, which some databases cannot store.
pub fn check_name(what: &str, name: &str, length_max: usize) -> ServiceResult<()> {
    let problem = if name.is_empty() {
        "is empty".to_owned()
    } else if name.len() > length_max {
        format!("has {} bytes; the limit is {length_max}", name.len())
    } else if name.contains('\0') {
        "contains a NUL character".to_owned()
    } else {
        return Ok(());
    };
    Err(ServiceError::invalid_argument(format!("{what} {problem}")))
}

/// Checks the size of a JSON document.
///
/// # Errors
///
/// `InvalidArgument` if it has more than `max` bytes.
pub fn check_size(what: &str, json: &[u8], max: usize) -> ServiceResult<()> {
    if json.len() <= max {
        return Ok(());
    }
    Err(ServiceError::invalid_argument(format!("{what} has {} bytes; the limit is {max}", json.len())))
}
