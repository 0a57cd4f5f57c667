//! Type erasure for the machines of different archetypes.

use std::any::Any;

use bytes::Bytes;
use perdure_kernel::{
    BusinessKey, ErrorKind, ExecutionKey, ServiceError, ServiceResult, Timestamp, VisibilityRecord,
    time_skipping::Pending,
};
use perdure_proto::records::MessageOrigin;

use super::{Effect, EffectOutcome, Forms, ItemName, Machine, NewRun, Transition, Verdict, forms::no_forms};
use crate::{Env, items::Damaged, workflow::NewTask};

/// A type-erased state, input or reply.
pub type AnyValue = Box<dyn Any + Send>;

/// A type-erased run state.
pub type AnyState = AnyValue;

/// A type-erased [`Machine`]. A value of another machine's type yields an internal error or an empty result, never a
/// panic.
pub trait AnyMachine: Send + Sync + 'static {
    /// See [`Machine::decide`].
    ///
    /// # Errors
    ///
    /// The error to return to the caller.
    fn decide(
        &self,
        key: &BusinessKey,
        run: Option<&AnyState>,
        input: &AnyValue,
        env: &mut Env<'_>,
    ) -> ServiceResult<Verdict<AnyState, AnyValue>>;

    /// See [`Machine::wake_at`].
    fn wake_at(&self, run: &AnyState) -> Option<Timestamp>;

    /// See [`Machine::wake`].
    fn wake(&self, run: &AnyState, env: &mut Env<'_>) -> Verdict<AnyState, ()>;

    /// See [`Machine::record`].
    fn record(&self, run: &AnyState) -> Bytes;

    /// See [`Machine::item`].
    fn item(&self, run: &AnyState, item: &ItemName) -> Option<Bytes>;

    /// See [`Machine::restore`].
    ///
    /// # Errors
    ///
    /// The bytes are not a valid run of this archetype.
    fn restore(&self, key: ExecutionKey, record: Bytes, items: Vec<(ItemName, Bytes)>) -> Result<AnyState, Damaged>;

    /// See [`Machine::visibility`].
    fn visibility(&self, run: &AnyState) -> Option<VisibilityRecord>;

    /// See [`Machine::awaits_worker`].
    fn awaits_worker(&self, run: &AnyState, task: &NewTask) -> bool;

    /// See [`Machine::undelivered_tasks`].
    fn undelivered_tasks(&self, _run: &AnyState) -> Vec<NewTask> {
        Vec::new()
    }

    /// See [`Machine::effect`].
    fn effect(&self, _run: &AnyState, _task: &NewTask, _origin: MessageOrigin, _env: &mut Env<'_>) -> Option<Effect> {
        None
    }

    /// See [`Machine::effect_ended`].
    fn effect_ended(
        &self,
        _run: &AnyState,
        _task: &NewTask,
        _outcome: EffectOutcome,
        _env: &mut Env<'_>,
    ) -> Verdict<AnyState, ()> {
        Verdict::Reply(())
    }

    /// See [`Machine::pending`].
    fn pending(&self, run: &AnyState) -> Pending;

    /// See [`Machine::bytes`].
    fn bytes(&self, run: &AnyState) -> usize;

    /// Whether the input is idempotent: see [`Forms::repeats`]. False for a machine without a wire format.
    fn repeats(&self, input: &AnyValue) -> bool;

    /// Encodes an input for another node.
    ///
    /// # Errors
    ///
    /// The machine has no [`Forms`], or the input belongs to another machine.
    fn write_input(&self, input: AnyValue) -> ServiceResult<Bytes>;

    /// Decodes an input from another node.
    ///
    /// # Errors
    ///
    /// The machine has no [`Forms`], or the bytes are not a valid input.
    fn read_input(&self, bytes: Bytes) -> ServiceResult<AnyValue>;

    /// Encodes a reply for another node.
    ///
    /// # Errors
    ///
    /// As [`AnyMachine::write_input`].
    fn write_reply(&self, reply: AnyValue) -> ServiceResult<Bytes>;

    /// Decodes a reply from another node.
    ///
    /// # Errors
    ///
    /// As [`AnyMachine::read_input`].
    fn read_reply(&self, bytes: Bytes) -> ServiceResult<AnyValue>;
}

/// Erases a machine's types.
pub(super) struct Erased<M>(pub(super) M);

impl<M: Machine> Erased<M> {
    fn forms(&self) -> ServiceResult<Forms<M::Input, M::Reply>> {
        self.0.forms().ok_or_else(no_forms)
    }
}

impl<M: Machine> AnyMachine for Erased<M> {
    fn decide(
        &self,
        key: &BusinessKey,
        run: Option<&AnyState>,
        input: &AnyValue,
        env: &mut Env<'_>,
    ) -> ServiceResult<Verdict<AnyState, AnyValue>> {
        let input = input.downcast_ref::<M::Input>().ok_or_else(foreign)?;
        let run = match run {
            Some(run) => Some(run.downcast_ref::<M::State>().ok_or_else(foreign)?),
            None => None,
        };
        Ok(erase(self.0.decide(key, run, input, env)?, |reply| Box::new(reply) as AnyValue))
    }

    fn wake_at(&self, run: &AnyState) -> Option<Timestamp> {
        self.0.wake_at(run.downcast_ref()?)
    }

    fn wake(&self, run: &AnyState, env: &mut Env<'_>) -> Verdict<AnyState, ()> {
        match run.downcast_ref() {
            Some(run) => erase(self.0.wake(run, env), |()| ()),
            None => Verdict::Reply(()),
        }
    }

    fn record(&self, run: &AnyState) -> Bytes {
        run.downcast_ref().map(|run| self.0.record(run)).unwrap_or_default()
    }

    fn item(&self, run: &AnyState, item: &ItemName) -> Option<Bytes> {
        self.0.item(run.downcast_ref()?, item)
    }

    fn restore(&self, key: ExecutionKey, record: Bytes, items: Vec<(ItemName, Bytes)>) -> Result<AnyState, Damaged> {
        Ok(Box::new(self.0.restore(key, record, items)?))
    }

    fn visibility(&self, run: &AnyState) -> Option<VisibilityRecord> {
        self.0.visibility(run.downcast_ref()?)
    }

    fn awaits_worker(&self, run: &AnyState, task: &NewTask) -> bool {
        run.downcast_ref().is_some_and(|run| self.0.awaits_worker(run, task))
    }

    fn undelivered_tasks(&self, run: &AnyState) -> Vec<NewTask> {
        run.downcast_ref().map(|run| self.0.undelivered_tasks(run)).unwrap_or_default()
    }

    fn effect(&self, run: &AnyState, task: &NewTask, origin: MessageOrigin, env: &mut Env<'_>) -> Option<Effect> {
        self.0.effect(run.downcast_ref()?, task, origin, env)
    }

    fn effect_ended(
        &self,
        run: &AnyState,
        task: &NewTask,
        outcome: EffectOutcome,
        env: &mut Env<'_>,
    ) -> Verdict<AnyState, ()> {
        match run.downcast_ref() {
            Some(run) => erase(self.0.effect_ended(run, task, outcome, env), |()| ()),
            None => Verdict::Reply(()),
        }
    }

    fn pending(&self, run: &AnyState) -> Pending {
        run.downcast_ref().map_or(Pending::Nothing, |run| self.0.pending(run))
    }

    fn bytes(&self, run: &AnyState) -> usize {
        run.downcast_ref().map(|run| self.0.bytes(run)).unwrap_or_default()
    }

    fn repeats(&self, input: &AnyValue) -> bool {
        self.0.forms().zip(input.downcast_ref()).is_some_and(|(forms, input)| (forms.repeats)(input))
    }

    fn write_input(&self, input: AnyValue) -> ServiceResult<Bytes> {
        let input = input.downcast().map_err(|_| foreign())?;
        Ok((self.forms()?.write_input)(*input))
    }

    fn read_input(&self, bytes: Bytes) -> ServiceResult<AnyValue> {
        Ok(Box::new((self.forms()?.read_input)(bytes)?))
    }

    fn write_reply(&self, reply: AnyValue) -> ServiceResult<Bytes> {
        let reply = reply.downcast().map_err(|_| foreign())?;
        Ok((self.forms()?.write_reply)(*reply))
    }

    fn read_reply(&self, bytes: Bytes) -> ServiceResult<AnyValue> {
        Ok(Box::new((self.forms()?.read_reply)(bytes)?))
    }
}

fn erase<S: Send + 'static, R, E>(verdict: Verdict<S, R>, reply: impl FnOnce(R) -> E) -> Verdict<AnyState, E> {
    match verdict {
        Verdict::Reply(given) => Verdict::Reply(reply(given)),
        Verdict::Change(transition, given) => Verdict::Change(transition.erase(), reply(given)),
        Verdict::Begin(NewRun { run_id, transition }, given) => {
            Verdict::Begin(NewRun { run_id, transition: transition.erase() }, reply(given))
        }
        Verdict::Remove(given) => Verdict::Remove(reply(given)),
        Verdict::Wait { until, otherwise } => Verdict::Wait { until, otherwise: reply(otherwise) },
    }
}

impl<S: Send + 'static> Transition<S> {
    /// Erases the state's type.
    pub fn erase(self) -> Transition<AnyState> {
        let Self { state, items, tasks, shown } = self;
        Transition { state: Box::new(state), items, tasks, shown }
    }
}

fn foreign() -> ServiceError {
    ServiceError::new(ErrorKind::Internal, "a message was sent to an execution of another archetype")
}
