//! The simple way to define an archetype: a single state that handles inputs and timers.

use std::marker::PhantomData;

use bytes::Bytes;
use perdure_kernel::{BusinessKey, ErrorKind, ExecutionKey, ServiceError, ServiceResult, Timestamp};
use prost::Message;

use super::{Forms, ItemName, Machine, NewRun, Transition, Verdict};
use crate::{Env, items::Damaged};

/// Estimated memory overhead of a run in bytes, in addition to its encoded state.
const RUN_BYTES: usize = 512;

/// A kind of durable actor whose state is one message.
///
/// The actor for an id exists from the first input that changes its state until [`Actor::is_over`]. Before and after,
/// it has the default state. State, inputs and replies are protobuf messages, so they can be stored and sent between
/// nodes. Never change their field numbers.
pub trait Actor: Send + Sync + 'static {
    /// The archetype's number, 1000 or higher. It is stored: never reuse one.
    const NUMBER: u16;
    /// Name of the archetype, for operators.
    const NAME: &'static str;
    /// The persistent state. Rewritten in full on every change, so keep it small.
    type State: Message + Default + Clone + 'static;
    /// The request type: usually a message with a `oneof`.
    type Input: Message + Default + 'static;
    /// The response type.
    type Reply: Message + Default + 'static;
    /// One change to the state.
    type Change;

    /// Handles an input. Returns the changes, and the reply to send once they are durable.
    ///
    /// # Errors
    ///
    /// The input is rejected, and nothing changes.
    fn decide(
        state: &Self::State,
        input: Self::Input,
        env: &mut Env<'_>,
    ) -> ServiceResult<Decision<Self::Change, Self::Reply>>;

    /// Applies a change. This is the only place where the state changes, and it must not fail.
    fn apply(state: &mut Self::State, change: &Self::Change);

    /// When to call [`Actor::wake`]. Evaluated after every change; the latest value replaces earlier ones.
    fn wake_at(_state: &Self::State) -> Option<Timestamp> {
        None
    }

    /// Returns the changes to make when the timer fires. They must advance [`Actor::wake_at`], or this is called again
    /// immediately.
    fn wake(_state: &Self::State, _env: &mut Env<'_>) -> Vec<Self::Change> {
        Vec::new()
    }

    /// Whether the actor has ended. Its stored state is deleted in the commit that ends it.
    fn is_over(_state: &Self::State) -> bool {
        false
    }
}

/// The result of [`Actor::decide`].
#[derive(Clone, Debug)]
pub struct Decision<C, R> {
    /// The changes, in order; may be empty.
    pub changes: Vec<C>,
    /// The reply, sent once the changes are durable.
    pub reply: R,
}

/// Encodes an [`Actor`]'s input for a shard.
pub fn actor_input<A: Actor>(input: &A::Input) -> Bytes {
    input.encode_to_vec().into()
}

/// Decodes an [`Actor`]'s reply from a shard.
///
/// # Errors
///
/// `Internal` if the bytes are not a valid reply.
pub fn actor_reply<A: Actor>(reply: Bytes) -> ServiceResult<A::Reply> {
    A::Reply::decode(reply).map_err(|error| ServiceError::new(ErrorKind::Internal, error.to_string()))
}

/// Adapts an [`Actor`] to [`Machine`]. Inputs and replies are encoded, because they may cross nodes.
pub(super) struct OfActor<A>(PhantomData<fn() -> A>);

impl<A> Default for OfActor<A> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<A: Actor> OfActor<A> {
    /// Applies `changes` and returns the resulting verdict.
    fn verdict<R>(run: Option<&A::State>, changes: &[A::Change], reply: R, env: &mut Env<'_>) -> Verdict<A::State, R> {
        if changes.is_empty() {
            return Verdict::Reply(reply);
        }
        let mut state = run.cloned().unwrap_or_default();
        for change in changes {
            A::apply(&mut state, change);
        }
        match (run.is_some(), A::is_over(&state)) {
            (true, true) => Verdict::Remove(reply),
            (true, false) => Verdict::Change(Transition::to(state), reply),
            (false, true) => Verdict::Reply(reply),
            (false, false) => {
                let run = NewRun { run_id: env.run_id(), transition: Transition::to(state) };
                Verdict::Begin(run, reply)
            }
        }
    }
}

impl<A: Actor> Machine for OfActor<A> {
    type State = A::State;
    type Input = Bytes;
    type Reply = Bytes;

    fn decide(
        &self,
        _key: &BusinessKey,
        run: Option<&A::State>,
        input: &Bytes,
        env: &mut Env<'_>,
    ) -> ServiceResult<Verdict<A::State, Bytes>> {
        let input =
            A::Input::decode(input.clone()).map_err(|error| ServiceError::invalid_argument(error.to_string()))?;
        let fresh = A::State::default();
        let Decision { changes, reply } = A::decide(run.unwrap_or(&fresh), input, env)?;
        Ok(Self::verdict(run, &changes, reply.encode_to_vec().into(), env))
    }

    fn wake_at(&self, run: &A::State) -> Option<Timestamp> {
        A::wake_at(run)
    }

    fn wake(&self, run: &A::State, env: &mut Env<'_>) -> Verdict<A::State, ()> {
        if A::wake_at(run).is_none_or(|at| at > env.now) {
            return Verdict::Reply(());
        }
        let changes = A::wake(run, env);
        Self::verdict(Some(run), &changes, (), env)
    }

    fn record(&self, run: &A::State) -> Bytes {
        run.encode_to_vec().into()
    }

    fn item(&self, _run: &A::State, _item: &ItemName) -> Option<Bytes> {
        None
    }

    fn restore(&self, _key: ExecutionKey, record: Bytes, items: Vec<(ItemName, Bytes)>) -> Result<A::State, Damaged> {
        match items.first() {
            Some(((kind, _), _)) => Err(Damaged::UnknownItem(*kind)),
            None => Ok(A::State::decode(record)?),
        }
    }

    fn bytes(&self, run: &A::State) -> usize {
        RUN_BYTES + run.encoded_len()
    }

    fn forms(&self) -> Option<Forms<Bytes, Bytes>> {
        Some(Forms::bytes())
    }
}
