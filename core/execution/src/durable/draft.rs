//! One transition of a durable actor: its handler's changes, and the life of its effects.

use std::time::Duration;

use bytes::Bytes;
use perdure_kernel::{BusinessKey, ExecutionKey, ServiceError, ServiceResult, Timestamp, backoff};
use perdure_proto::{
    api::enums::{ResourceExhaustedCause, ResourceExhaustedScope},
    peer::ActorInput,
    records::{self, ActorEffect, ActorEffectKind as Kind, ActorEffectState as State, RunEffect},
};
use prost::Message;
use serde_json::Value;

use super::{
    Context, EFFECT_BYTES_MAX, EFFECTS_MAX, Outcome, context, describe,
    handler::{Event, Handled, Handler},
    state::{ActorState, EFFECT, Target, Touched, target},
};
use crate::{
    Env,
    archetype::{NewRun, Transition, Verdict},
    workflow::NewTask,
};

/// Maximum delayed effects that one wake-up releases.
const RELEASED_MAX: usize = 1000;

/// Backoff of an HTTP request: it doubles from the first value to the second.
const RETRY_INITIAL: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(300);

/// Attempts at an HTTP request, unless the effect has a limit.
const ATTEMPTS_DEFAULT: i32 = 10;

/// Maximum stored length of an error, in bytes.
const ERROR_BYTES_MAX: usize = 1000;

/// The working copy of a run.
pub(super) struct ActorDraft<'d, 'e> {
    pub(super) state: ActorState,
    env: &'d mut Env<'e>,
    now: Timestamp,
    /// Whether the run is not stored yet.
    is_new: bool,
    was_open: bool,
    changed: bool,
    touched: Touched,
    tasks: Vec<NewTask>,
}

impl<'d, 'e> ActorDraft<'d, 'e> {
    /// A draft of a stored run.
    pub(super) fn of(run: &ActorState, env: &'d mut Env<'e>) -> Self {
        let now = env.now.max(Timestamp::from_nanos(run.record.updated_at));
        let (state, was_open) = (run.clone(), !run.has_ended());
        Self { state, env, now, is_new: false, was_open, changed: false, touched: Touched::new(), tasks: Vec::new() }
    }

    /// A draft of a new run. It inherits the receipts of the id's last run.
    pub(super) fn begin(key: &BusinessKey, actor_type: &str, last: Option<&ActorState>, env: &'d mut Env<'e>) -> Self {
        let key = ExecutionKey { business: key.clone(), run_id: env.run_id().into() };
        let (last_id, updated_at) = last.map_or((0, 0), |last| (last.record.last_id, last.record.updated_at));
        let created_at = env.now.as_nanos().max(updated_at);
        let actor_type = actor_type.to_owned();
        let record = records::DurableActor { actor_type, created_at, updated_at, last_id, ..Default::default() };
        let mut state = ActorState::new(key, record);
        state.receipts = last.map(|last| last.receipts.clone()).unwrap_or_default();
        Self { is_new: true, touched: state.receipts.items(), ..Self::of(&state, env) }
    }

    /// Runs the handler and applies its changes, or none of them. Returns its reply.
    pub(super) fn handle(&mut self, handler: Handler, event: Event<'_>) -> ServiceResult<Bytes> {
        let mut context = Context {
            id: &self.state.key.business.business_id,
            now: self.now,
            namespace: self.env.namespace,
            random: &mut *self.env.random,
            effects: Vec::new(),
            error: None,
            ends: false,
        };
        let Handled { state, reply } = handler(&self.state.record.state, event, &mut context)?;
        let Context { effects, error, ends, .. } = context;
        error.map_or(Ok(()), Err)?;
        self.check(&effects)?;
        let has_changes = state.is_some() || !effects.is_empty();
        if let Some(state) = state {
            self.state.record.state = state;
        }
        for effect in effects {
            let (id, is_delayed) = (self.next_id(), effect.due_at > self.now.as_nanos());
            let effect = ActorEffect { id, ..effect };
            if is_delayed { self.put(effect, State::Delayed) } else { self.release(effect) }
        }
        if ends {
            self.end();
        }
        // A run that is not stored and ends without effects leaves nothing to store.
        self.changed |= if ends { !self.is_new || !self.state.effects.is_empty() } else { has_changes };
        Ok(reply)
    }

    fn check(&self, effects: &[ActorEffect]) -> ServiceResult<()> {
        effects.iter().try_for_each(|effect| context::check(effect, self.env.namespace))?;
        let (count, bytes) = (effects.len(), effects.iter().map(Message::encoded_len).sum::<usize>());
        let limits = || format!("an actor may have {EFFECTS_MAX} pending effects, of {EFFECT_BYTES_MAX} bytes in all");
        if count > EFFECTS_MAX || bytes > EFFECT_BYTES_MAX {
            Err(ServiceError::invalid_argument(limits()))
        } else if count > 0
            && (self.state.effects.len() + count > EFFECTS_MAX || self.state.effect_bytes + bytes > EFFECT_BYTES_MAX)
        {
            Err(ServiceError::exhausted(
                ResourceExhaustedCause::ConcurrentLimit,
                ResourceExhaustedScope::Namespace,
                limits(),
            ))
        } else {
            Ok(())
        }
    }

    /// Remembers an input, if it has changed anything.
    pub(super) fn record_receipt(&mut self, input: &ActorInput, reply: &Bytes) -> ServiceResult<()> {
        if !self.changed {
            return Ok(());
        }
        let number = self.next_id();
        self.state.receipts.record(input, reply, number, &mut self.touched)
    }

    /// Deletes the state and the pending effects.
    pub(super) fn delete(&mut self) {
        for id in self.state.effects.keys().copied().collect::<Vec<_>>() {
            self.take(id);
        }
        self.end();
        self.changed = true;
    }

    fn end(&mut self) {
        self.state.record.state = Bytes::new();
        self.state.record.ended_at = self.now.as_nanos().max(1);
    }

    /// Releases the delayed effects that are due.
    pub(super) fn release_due(&mut self) {
        for _ in 0..RELEASED_MAX {
            let due = self.state.delayed.get_min().copied().filter(|(at, _)| *at <= self.now.as_nanos());
            let Some(effect) = due.and_then(|(_, id)| self.take(id)) else { break };
            self.release(effect);
        }
    }

    /// Gives an effect a task, unless an earlier one for its target is in flight.
    fn release(&mut self, mut effect: ActorEffect) {
        if target(&effect).is_some_and(|target| self.state.busy.contains(&target)) {
            return self.put(effect, State::Queued);
        }
        effect.attempt += 1;
        let is_message = effect.kind() == Kind::Send;
        let task = RunEffect { effect_id: effect.id, attempt: effect.attempt, is_message, notice: None };
        self.tasks.push(NewTask::Effect(Box::new(task)));
        self.put(effect, State::InFlight);
    }

    /// Releases the first queued effect of a target that has none in flight.
    fn release_next(&mut self, target: Option<Target>) {
        let Some(target) = target.filter(|target| !self.state.busy.contains(target)) else { return };
        let first = self.state.queued.get_next(&(target.clone(), i64::MIN, 0)).filter(|(next, ..)| *next == target);
        if let Some(effect) = first.map(|(.., id)| *id).and_then(|id| self.take(id)) {
            self.release(effect);
        }
    }

    /// Records that an effect has started a workflow or activity whose result is wanted.
    pub(super) fn await_result(&mut self, id: i64) {
        let Some(effect) = self.take(id) else { return };
        let target = target(&effect);
        self.put(effect, State::AwaitingResult);
        self.release_next(target);
    }

    /// Schedules another attempt at an HTTP request, or ends it if it has none left.
    pub(super) fn retry(&mut self, id: i64, error: String, handler: Handler) {
        let is_last = |effect: &ActorEffect| {
            effect.attempt >= if effect.attempts_max == 0 { ATTEMPTS_DEFAULT } else { effect.attempts_max }
        };
        if self.state.effects.get(&id).is_none_or(|effect| is_last(effect)) {
            return self.finish(id, Err(error), handler);
        }
        let Some(mut effect) = self.take(id) else { return };
        self.record_error(&effect, &error);
        effect.due_at = (self.now + backoff::exponential(RETRY_INITIAL, 2.0, RETRY_MAX, effect.attempt)).as_nanos();
        self.put(effect, State::Delayed);
    }

    /// Ends an effect, and passes its outcome to the handler if it has a tag.
    pub(super) fn finish(&mut self, id: i64, result: Result<Value, String>, handler: Handler) {
        let Some(effect) = self.take(id) else { return };
        self.release_next(target(&effect));
        let failure = match (effect.tag.clone().filter(|_| !self.state.has_ended()), result) {
            (Some(tag), result) => {
                let handled = self.handle(handler, Event::Outcome(Outcome { tag, result }));
                handled.err().map(|error| format!("its outcome was not handled: {}", error.message))
            }
            (None, result) => result.err(),
        };
        if let Some(failure) = failure {
            self.record_error(&effect, &failure);
        }
    }

    fn record_error(&mut self, effect: &ActorEffect, error: &str) {
        let mut text = format!("{} {}: {error}", describe::kind(effect), describe::target(effect));
        text.truncate(text.floor_char_boundary(ERROR_BYTES_MAX));
        self.state.record.last_error = text;
    }

    fn put(&mut self, mut effect: ActorEffect, state: State) {
        effect.set_state(state);
        self.touched.insert((EFFECT, effect.id.to_string()));
        self.state.insert(effect);
    }

    fn take(&mut self, id: i64) -> Option<ActorEffect> {
        let effect = self.state.remove(id)?;
        self.touched.insert((EFFECT, id.to_string()));
        self.changed = true;
        Some(effect)
    }

    fn next_id(&mut self) -> i64 {
        self.state.record.last_id += 1;
        self.state.record.last_id
    }

    /// What the shard must do.
    pub(super) fn verdict<R>(self, reply: R) -> Verdict<ActorState, R> {
        let Self { mut state, now, is_new, was_open, changed, touched, tasks, .. } = self;
        if !is_new && state.deletion_time().is_some_and(|at| at <= now) {
            return Verdict::Remove(reply);
        } else if !changed {
            return Verdict::Reply(reply);
        }
        state.record.updated_at = now.as_nanos();
        let (run_id, shown) = (state.key.run_id.to_string(), is_new || (was_open && state.has_ended()));
        let transition = Transition { state, items: touched, tasks, shown };
        if is_new { Verdict::Begin(NewRun { run_id, transition }, reply) } else { Verdict::Change(transition, reply) }
    }
}
