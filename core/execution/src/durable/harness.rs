//! Tests one durable actor without a server.

use std::{marker::PhantomData, time::Duration};

use perdure_kernel::{AddressRule, Namespace, ServiceError, ServiceResult, Timestamp, random::SplitMix};
use perdure_proto::{
    api::enums::WorkflowExecutionStatus,
    peer::{ActorEffectResult, ActorInput, ActorReply, actor_effect_result::Result as Closed, actor_input::Input},
    records::{ActorEffect, ActorEffectKind, ActorEffectState, WorkflowNotice},
};
use serde_json::Value;

use super::{DurableActor, DurableMachine, describe, handler, key, state::ActorState};
use crate::{
    Env,
    archetype::{Machine, Verdict},
};

/// When a test begins: 1 January 2026.
const BEGINS: Timestamp = Timestamp::from_nanos(1_767_225_600_000_000_000);

/// Maximum messages from an actor to itself that one call delivers.
const OWN_MESSAGES_MAX: usize = 100_000;

/// One actor in memory, run by the server's own state machine with the server's limits. Its messages to itself are
/// delivered. Its other effects stay pending until the test completes them. It may post to any address.
pub struct Harness<A> {
    id: String,
    run: Option<ActorState>,
    now: Timestamp,
    namespace: Namespace,
    random: SplitMix,
    actor: PhantomData<A>,
}

/// An effect that has not ended.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PendingEffect {
    /// Its number, for [`Harness::complete`].
    pub id: i64,
    /// The name of the [`super::Context`] method that added it.
    pub kind: &'static str,
    /// The id of an actor or workflow, or a URL.
    pub target: String,
    /// The type of an actor, workflow or activity, or the name of a signal.
    pub name: String,
    /// Its message, argument or body.
    pub input: Value,
}

impl<A: DurableActor> Harness<A> {
    /// An actor with the default state.
    pub fn new(id: &str) -> Self {
        let mut namespace = Namespace::new("test".into(), "default");
        namespace.limits.callback_addresses =
            vec![AddressRule { pattern: "*".to_owned(), allow_insecure: true }].into();
        Self { id: id.to_owned(), run: None, now: BEGINS, namespace, random: SplitMix::new(1), actor: PhantomData }
    }

    /// Sends a message.
    ///
    /// # Errors
    ///
    /// The error that a caller would get.
    pub fn send(&mut self, message: &A::Message) -> ServiceResult<A::Reply> {
        let invalid = |error: serde_json::Error| ServiceError::invalid_argument(error.to_string());
        let reply = self.decide(Input::Message(serde_json::to_vec(message).map_err(invalid)?.into()))?;
        self.settle()?;
        serde_json::from_slice(&reply.reply).map_err(invalid)
    }

    /// Delivers a workflow's start (`Running`) or close, whatever the subscription's filter.
    ///
    /// # Errors
    ///
    /// The handler panicked or exceeded a limit.
    pub fn workflow(&mut self, workflow_type: &str, id: &str, status: WorkflowExecutionStatus) -> ServiceResult<()> {
        self.decide(Input::Notice(WorkflowNotice {
            closed: status != WorkflowExecutionStatus::Running,
            workflow_id: id.to_owned(),
            workflow_type: workflow_type.to_owned(),
            status: status.into(),
            time: self.now.as_nanos(),
            ..Default::default()
        }))?;
        self.settle()
    }

    /// Ends a pending effect with this result.
    ///
    /// # Errors
    ///
    /// The actor sends itself messages without end.
    pub fn complete(&mut self, effect_id: i64, result: Result<Value, String>) -> ServiceResult<()> {
        self.finish(effect_id, result)?;
        self.settle()
    }

    /// Lets time pass, and releases each delayed effect at its own time.
    ///
    /// # Errors
    ///
    /// As for [`Self::complete`].
    pub fn advance(&mut self, time: Duration) -> ServiceResult<()> {
        let (until, machine) = (self.now + time, DurableMachine::of::<A>());
        while let Some((run, at)) =
            self.run.as_ref().and_then(|run| Some((run, run.next_due().filter(|at| *at <= until)?)))
        {
            self.now = self.now.max(at);
            let verdict =
                machine.wake(run, &mut Env { now: self.now, namespace: &self.namespace, random: &mut self.random });
            self.apply(verdict);
            self.settle()?;
        }
        self.now = until;
        Ok(())
    }

    /// The actor's state.
    ///
    /// # Errors
    ///
    /// The stored state cannot be decoded.
    pub fn state(&self) -> ServiceResult<A> {
        handler::decode(self.run.as_ref().map_or(&[], |run| &run.record.state))
    }

    /// The effects that are due and have not ended, oldest first.
    pub fn effects(&self) -> Vec<PendingEffect> {
        let pending = |effect: &ActorEffect| PendingEffect {
            id: effect.id,
            kind: describe::kind(effect),
            target: effect.target.clone(),
            name: effect.name.clone(),
            input: serde_json::from_slice(&effect.input).unwrap_or_default(),
        };
        self.due().map(pending).collect()
    }

    fn due(&self) -> impl Iterator<Item = &ActorEffect> {
        let effects = self.run.iter().flat_map(|run| run.effects.values()).map(|effect| &**effect);
        effects.filter(|effect| effect.state() != ActorEffectState::Delayed)
    }

    /// Delivers the actor's messages to itself.
    fn settle(&mut self) -> ServiceResult<()> {
        for _ in 0..OWN_MESSAGES_MAX {
            let is_own = |effect: &&ActorEffect| {
                let is_sent = effect.kind() == ActorEffectKind::Send && effect.state() == ActorEffectState::InFlight;
                is_sent && effect.name == A::NAME && effect.target == self.id
            };
            let Some(effect) = self.due().find(is_own).cloned() else { return Ok(()) };
            let reply = self.decide(Input::Message(effect.input)).map_err(|error| error.message.into_owned());
            self.finish(effect.id, reply.map(|reply| serde_json::from_slice(&reply.reply).unwrap_or_default()))?;
        }
        Err(ServiceError::internal(format!("the actor has sent itself {OWN_MESSAGES_MAX} messages in a row")))
    }

    fn finish(&mut self, effect_id: i64, result: Result<Value, String>) -> ServiceResult<ActorReply> {
        let result = result.map_or_else(Closed::Failure, |value| Closed::Value(value.to_string().into()));
        self.decide(Input::Result(ActorEffectResult { effect_id, result: Some(result) }))
    }

    fn decide(&mut self, input: Input) -> ServiceResult<ActorReply> {
        let (key, input) =
            (key(&self.namespace.id, A::NAME, &self.id), ActorInput { input: Some(input), ..Default::default() });
        let mut env = Env { now: self.now, namespace: &self.namespace, random: &mut self.random };
        let verdict = DurableMachine::of::<A>().decide(&key, self.run.as_ref(), &input, &mut env)?;
        Ok(self.apply(verdict))
    }

    fn apply<R>(&mut self, verdict: Verdict<ActorState, R>) -> R {
        let (run, reply) = match verdict {
            Verdict::Reply(reply) | Verdict::Wait { otherwise: reply, .. } => return reply,
            Verdict::Change(transition, reply) => (Some(transition.state), reply),
            Verdict::Begin(new, reply) => (Some(new.transition.state), reply),
            Verdict::Remove(reply) => (None, reply),
        };
        self.run = run;
        reply
    }
}
