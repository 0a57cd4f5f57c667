//! What a handler can ask for.

use std::time::Duration;

use perdure_kernel::{Namespace, Random, ServiceError, ServiceResult, Timestamp};
use perdure_proto::records::{ActorEffect, ActorEffectKind as Kind};
use serde::Serialize;

use super::{DurableActor, MESSAGE_BYTES_MAX, check_name, check_size};
use crate::workflow::queue_name;

/// A handler's view of the world. Effects start once the handler's changes are durable. If one is invalid, the message
/// is rejected and nothing changes.
///
/// Effects for the same actor or workflow happen in the order in which they became due.
pub struct Context<'a> {
    pub(super) id: &'a str,
    pub(super) now: Timestamp,
    pub(super) namespace: &'a Namespace,
    pub(super) random: &'a mut dyn Random,
    pub(super) effects: Vec<ActorEffect>,
    /// The first input that could not be encoded.
    pub(super) error: Option<ServiceError>,
    pub(super) ends: bool,
}

/// The options of an effect that was just added.
#[derive(Debug)]
pub struct EffectOptions<'c>(&'c mut ActorEffect);

impl EffectOptions<'_> {
    /// Delays the effect. A delayed message from an actor to itself is a timer.
    pub fn after(&mut self, delay: Duration) -> &mut Self {
        self.0.due_at = (Timestamp::from_nanos(self.0.due_at) + delay).as_nanos();
        self
    }

    /// Delivers the effect's outcome to [`DurableActor::on_outcome`] with this tag. The outcome of a workflow or an
    /// activity arrives when it has closed.
    pub fn tag(&mut self, tag: impl Into<String>) -> &mut Self {
        self.0.tag = Some(tag.into());
        self
    }

    /// Limits the attempts of an activity (default: the namespace's retry policy) or an HTTP request (default: 10).
    pub fn attempts(&mut self, attempts: u16) -> &mut Self {
        self.0.attempts_max = attempts.into();
        self
    }
}

impl<'a> Context<'a> {
    /// The actor's id.
    pub fn id(&self) -> &'a str {
        self.id
    }

    /// The name of the actor's namespace.
    pub fn namespace(&self) -> &'a str {
        &self.namespace.name
    }

    /// The current time. It never goes back for one actor.
    pub fn now(&self) -> Timestamp {
        self.now
    }

    /// A new random UUID.
    pub fn uuid(&mut self) -> String {
        self.random.uuid()
    }

    /// Ends the actor: its state is deleted with this change. Its pending effects still happen.
    pub fn end(&mut self) {
        self.ends = true;
    }

    /// Sends a message to an actor, exactly once.
    pub fn send<A: DurableActor>(&mut self, id: &str, message: &A::Message) -> EffectOptions<'_> {
        self.add(Kind::Send, id, A::NAME, message)
    }

    /// Starts a workflow with one argument. The effect fails if a workflow with this id is running.
    pub fn start_workflow(
        &mut self,
        workflow_type: &str,
        id: &str,
        task_queue: &str,
        input: &impl Serialize,
    ) -> EffectOptions<'_> {
        let options = self.add(Kind::StartWorkflow, id, workflow_type, input);
        task_queue.clone_into(&mut options.0.task_queue);
        options
    }

    /// Signals a workflow, with one argument.
    pub fn signal_workflow(&mut self, id: &str, signal: &str, input: &impl Serialize) -> EffectOptions<'_> {
        self.add(Kind::SignalWorkflow, id, signal, input)
    }

    /// Asks a workflow to cancel.
    pub fn cancel_workflow(&mut self, id: &str) -> EffectOptions<'_> {
        self.add(Kind::CancelWorkflow, id, "", &())
    }

    /// Runs an activity with one argument on any SDK's worker. `timeout` limits each attempt.
    pub fn run_activity(
        &mut self,
        activity_type: &str,
        task_queue: &str,
        timeout: Duration,
        input: &impl Serialize,
    ) -> EffectOptions<'_> {
        let timeout = timeout.min(self.namespace.limits.duration_max);
        let options = self.add(Kind::RunActivity, "", activity_type, input);
        task_queue.clone_into(&mut options.0.task_queue);
        options.0.timeout = i64::try_from(timeout.as_nanos()).unwrap_or(i64::MAX);
        options
    }

    /// Posts JSON to a URL that `callback.allowedAddresses` allows, at least once. All attempts have the same
    /// `Idempotency-Key` header. Statuses 408, 429 and 5xx are retried.
    pub fn post(&mut self, url: &str, body: &impl Serialize) -> EffectOptions<'_> {
        self.add(Kind::Post, url, "", body)
    }

    fn add(&mut self, kind: Kind, target: &str, name: &str, input: &impl Serialize) -> EffectOptions<'_> {
        let input = serde_json::to_vec(input).unwrap_or_else(|error| {
            self.error.get_or_insert(ServiceError::internal(format!("an effect's input cannot be encoded: {error}")));
            Vec::new()
        });
        EffectOptions(self.effects.push_mut(ActorEffect {
            kind: kind.into(),
            target: target.to_owned(),
            name: name.to_owned(),
            input: input.into(),
            due_at: self.now.as_nanos(),
            ..Default::default()
        }))
    }
}

/// Validates an effect as the frontend would validate the same request.
pub(super) fn check(effect: &ActorEffect, namespace: &Namespace) -> ServiceResult<()> {
    let limits = &namespace.limits;
    let name = |what, name| check_name(what, name, limits.id_length_max);
    let queue = || {
        let problem = queue_name::validation_error(&effect.task_queue, "", limits);
        problem.map_or(Ok(()), |problem| Err(ServiceError::invalid_argument(problem)))
    };
    check_size("an effect's input", &effect.input, MESSAGE_BYTES_MAX.min(limits.blob_size_max))?;
    if effect.attempts_max != 0 && !matches!(effect.kind(), Kind::RunActivity | Kind::Post) {
        return Err(ServiceError::invalid_argument("only activities and HTTP requests have a limit of attempts"));
    }
    match effect.kind() {
        Kind::Send => name("the actor id", &effect.target),
        Kind::StartWorkflow => {
            name("the workflow id", &effect.target).and(name("the workflow type", &effect.name)).and(queue())
        }
        Kind::SignalWorkflow => name("the workflow id", &effect.target).and(name("the signal name", &effect.name)),
        Kind::CancelWorkflow => name("the workflow id", &effect.target),
        Kind::RunActivity if !limits.standalone_activities => {
            Err(ServiceError::failed_precondition("standalone activities are disabled in this namespace"))
        }
        Kind::RunActivity if effect.timeout == 0 => Err(ServiceError::invalid_argument("the activity's timeout is 0")),
        Kind::RunActivity => name("the activity type", &effect.name).and(queue()),
        Kind::Post => limits.callback_addresses.check(&effect.target).map_err(ServiceError::failed_precondition),
        Kind::Unspecified => Ok(()),
    }
}
