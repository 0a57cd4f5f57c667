//! The state machine that all durable actor types share.

use bytes::Bytes;
use perdure_kernel::{
    BusinessKey, ExecutionKey, ServiceError, ServiceResult, Timestamp, VisibilityRecord, time_skipping::Pending,
};
use perdure_proto::{
    peer::{ActorInput, ActorReply, actor_input::Input},
    records::{ActorEffect, ActorEffectState, MessageOrigin},
};
use prost::Message;

use super::{
    DurableActor, calls, describe,
    draft::ActorDraft,
    handler::{self, Event, Handler},
    state::ActorState,
};
use crate::{
    Env,
    archetype::{Effect, EffectOutcome, Forms, ItemName, Machine, Verdict},
    items::Damaged,
    workflow::NewTask,
};

/// The machine of one actor type.
pub(crate) struct DurableMachine {
    name: &'static str,
    handler: Handler,
}

impl DurableMachine {
    /// A machine that only encodes calls, for nodes that forward them to a type that they do not have.
    pub(crate) const CODEC: Self =
        Self { name: "", handler: |_, _, _| Err(ServiceError::internal("the actor type has no handler")) };

    pub(crate) fn of<A: DurableActor>() -> Self {
        Self { name: A::NAME, handler: handler::run::<A> }
    }

    fn receive(
        &self,
        key: &BusinessKey,
        run: Option<&ActorState>,
        input: &ActorInput,
        event: Event<'_>,
        env: &mut Env<'_>,
    ) -> ServiceResult<Verdict<ActorState, ActorReply>> {
        if let Some(reply) = run.and_then(|run| run.receipts.reply_to(input)) {
            return Ok(Verdict::Reply(ActorReply { reply, described: None }));
        }
        let mut draft = match run {
            Some(run) if !run.has_ended() => ActorDraft::of(run, env),
            last => ActorDraft::begin(key, self.name, last, env),
        };
        let reply = draft.handle(self.handler, event)?;
        draft.record_receipt(input, &reply)?;
        Ok(draft.verdict(ActorReply { reply, described: None }))
    }
}

/// The effect that a task belongs to; `None` if the task is stale.
fn in_flight<'r>(run: &'r ActorState, task: &NewTask) -> Option<&'r ActorEffect> {
    let NewTask::Effect(task) = task else { return None };
    let effect = run.effects.get(&task.effect_id)?;
    (effect.state() == ActorEffectState::InFlight && effect.attempt == task.attempt).then_some(&**effect)
}

impl Machine for DurableMachine {
    type State = ActorState;
    type Input = ActorInput;
    type Reply = ActorReply;

    fn decide(
        &self,
        key: &BusinessKey,
        run: Option<&ActorState>,
        input: &ActorInput,
        env: &mut Env<'_>,
    ) -> ServiceResult<Verdict<ActorState, ActorReply>> {
        if let Some(other) = run.map(|run| &run.record.actor_type).filter(|stored| *stored != self.name) {
            let text =
                format!("the id belongs to an actor of type {other}, which has the same number as {}", self.name);
            return Err(ServiceError::failed_precondition(text));
        }
        let existing = || {
            let missing = || ServiceError::not_found(format!("actor not found: {}/{}", self.name, key.business_id));
            run.filter(|run| !run.has_ended()).ok_or_else(missing)
        };
        match &input.input {
            Some(Input::Message(json)) => self.receive(key, run, input, Event::Message(json), env),
            Some(Input::Notice(notice)) => self.receive(key, run, input, Event::Workflow(notice.into()), env),
            Some(Input::Result(result)) => Ok(run.map_or(Verdict::Reply(ActorReply::default()), |run| {
                let mut draft = ActorDraft::of(run, env);
                draft.finish(result.effect_id, calls::result(result), self.handler);
                draft.verdict(ActorReply::default())
            })),
            Some(Input::Describe(_)) => Ok(Verdict::Reply(ActorReply {
                described: Some(describe::describe(existing()?)),
                ..Default::default()
            })),
            Some(Input::Delete(_)) => {
                let mut draft = ActorDraft::of(existing()?, env);
                draft.delete();
                Ok(draft.verdict(ActorReply::default()))
            }
            None => Err(ServiceError::unimplemented("this input of a durable actor")),
        }
    }

    fn wake_at(&self, run: &ActorState) -> Option<Timestamp> {
        run.next_due().or_else(|| run.deletion_time())
    }

    fn wake(&self, run: &ActorState, env: &mut Env<'_>) -> Verdict<ActorState, ()> {
        let mut draft = ActorDraft::of(run, env);
        draft.release_due();
        draft.verdict(())
    }

    fn effect(&self, run: &ActorState, task: &NewTask, origin: MessageOrigin, env: &mut Env<'_>) -> Option<Effect> {
        Some(calls::call(run, in_flight(run, task)?, origin, env))
    }

    fn effect_ended(
        &self,
        run: &ActorState,
        task: &NewTask,
        outcome: EffectOutcome,
        env: &mut Env<'_>,
    ) -> Verdict<ActorState, ()> {
        let Some(effect) = in_flight(run, task) else { return Verdict::Reply(()) };
        let mut draft = ActorDraft::of(run, env);
        calls::ended(&mut draft, effect, outcome, self.handler);
        draft.verdict(())
    }

    fn record(&self, run: &ActorState) -> Bytes {
        run.record.encode_to_vec().into()
    }

    fn item(&self, run: &ActorState, item: &ItemName) -> Option<Bytes> {
        run.item(item)
    }

    fn restore(&self, key: ExecutionKey, record: Bytes, items: Vec<(ItemName, Bytes)>) -> Result<ActorState, Damaged> {
        ActorState::restore(key, record, items)
    }

    fn visibility(&self, run: &ActorState) -> Option<VisibilityRecord> {
        Some(describe::visibility_record(run))
    }

    fn pending(&self, run: &ActorState) -> Pending {
        // A run that only awaits deletion has nothing pending.
        run.next_due().map_or(Pending::Nothing, Pending::Time)
    }

    fn bytes(&self, run: &ActorState) -> usize {
        run.bytes()
    }

    fn forms(&self) -> Option<Forms<ActorInput, ActorReply>> {
        Some(Forms {
            write_input: |input| input.encode_to_vec().into(),
            read_input: decode,
            write_reply: |reply| reply.encode_to_vec().into(),
            read_reply: decode,
            repeats: |input| {
                let is_deduplicated = input.origin.is_some() || !input.idempotency_key.is_empty();
                is_deduplicated || matches!(input.input, Some(Input::Describe(_) | Input::Result(_)))
            },
        })
    }
}

fn decode<M: Message + Default>(bytes: Bytes) -> ServiceResult<M> {
    M::decode(bytes).map_err(|error| ServiceError::invalid_argument(error.to_string()))
}
