//! The interface shared by all kinds of durable actors.
//!
//! An *archetype* is a kind of durable actor: its state, its inputs and its decision logic. Shards access every
//! archetype except workflows only through [`Machine`]. Registering a new archetype is therefore enough to have it
//! loaded, committed, woken and called like any other.
//!
//! To define one, implement [`Machine`] for the full feature set (several runs per id, worker tasks, stored items), or
//! [`Actor`] for a single state with a timer.

mod actor;
mod effect;
mod erased;
mod forms;
mod registry;

use std::collections::BTreeSet;

use bytes::Bytes;
use perdure_kernel::{BusinessKey, ExecutionKey, ServiceResult, Timestamp, VisibilityRecord, time_skipping::Pending};
use perdure_proto::records::MessageOrigin;

pub use actor::{Actor, Decision, actor_input, actor_reply};
pub use effect::{Effect, EffectOutcome, EffectResponse, HttpPost};
pub use erased::{AnyMachine, AnyState, AnyValue};
pub use forms::Forms;
pub use registry::{Registry, Unregistered};

use crate::{Env, items::Damaged, workflow::NewTask};

/// Kind and name of a stored item; each archetype numbers its own kinds.
pub type ItemName = (u16, String);

/// The state machine of an archetype. It is pure: time, randomness and settings come from [`Env`].
pub trait Machine: Send + Sync + 'static {
    /// The state of a run.
    type State: Clone + Send + 'static;
    /// The request type.
    type Input: Send + 'static;
    /// The response type.
    type Reply: Send + 'static;

    /// Handles an input for the id `key`. `run` is the run that the request names, or else the id's current run; `None`
    /// if there is none.
    ///
    /// # Errors
    ///
    /// The error to return to the caller. A rejected input changes nothing.
    fn decide(
        &self,
        key: &BusinessKey,
        run: Option<&Self::State>,
        input: &Self::Input,
        env: &mut Env<'_>,
    ) -> ServiceResult<Verdict<Self::State, Self::Reply>>;

    /// When the run must next be woken, if at all.
    fn wake_at(&self, run: &Self::State) -> Option<Timestamp>;

    /// Handles the deadlines that are due at `env.now`. [`Verdict::Reply`] means that nothing was due.
    fn wake(&self, run: &Self::State, env: &mut Env<'_>) -> Verdict<Self::State, ()>;

    /// The run's record: small, rewritten at every commit.
    fn record(&self, run: &Self::State) -> Bytes;

    /// The current encoding of a stored item, or `None` if the run does not have the item.
    fn item(&self, run: &Self::State, item: &ItemName) -> Option<Bytes>;

    /// Decodes a run from its stored record and items.
    ///
    /// # Errors
    ///
    /// The bytes are not a valid run of this archetype.
    fn restore(&self, key: ExecutionKey, record: Bytes, items: Vec<(ItemName, Bytes)>) -> Result<Self::State, Damaged>;

    /// The run's visibility record. Called when [`Transition::shown`] is set.
    fn visibility(&self, _run: &Self::State) -> Option<VisibilityRecord> {
        None
    }

    /// Whether an enqueued task still needs a worker. Called after a restart, when reloaded tasks may already be done.
    fn awaits_worker(&self, _run: &Self::State, _task: &NewTask) -> bool {
        true
    }

    /// The tasks that the run has enqueued and no worker has taken. A database check looks for them, and repair
    /// enqueues missing ones again.
    fn undelivered_tasks(&self, _run: &Self::State) -> Vec<NewTask> {
        Vec::new()
    }

    /// The call that one of the run's effect tasks makes; `None` if the task is stale. `origin` identifies the task.
    fn effect(
        &self,
        _run: &Self::State,
        _task: &NewTask,
        _origin: MessageOrigin,
        _env: &mut Env<'_>,
    ) -> Option<Effect> {
        None
    }

    /// Handles the outcome of a task's call. The task finishes once the verdict is durable.
    fn effect_ended(
        &self,
        _run: &Self::State,
        _task: &NewTask,
        _outcome: EffectOutcome,
        _env: &mut Env<'_>,
    ) -> Verdict<Self::State, ()> {
        Verdict::Reply(())
    }

    /// What the run is waiting for. A time-skipping server uses this to skip idle time.
    fn pending(&self, run: &Self::State) -> Pending {
        self.wake_at(run).map_or(Pending::Nothing, Pending::Time)
    }

    /// Approximate memory of a run, in bytes.
    fn bytes(&self, run: &Self::State) -> usize;

    /// The wire format of inputs and replies. Without one, a run can only be called on its own node.
    fn forms(&self) -> Option<Forms<Self::Input, Self::Reply>> {
        None
    }
}

/// The result of a machine's decision.
#[derive(Clone, Debug)]
pub enum Verdict<S, R> {
    /// Nothing changes.
    Reply(R),
    /// The run changes. The reply is sent once the change is durable.
    Change(Transition<S>, R),
    /// A new run starts and becomes the id's current run.
    Begin(NewRun<S>, R),
    /// The run and all its stored data are deleted.
    Remove(R),
    /// Long poll: the input is evaluated again each time the run changes.
    Wait {
        /// When the wait ends. A caller with an earlier deadline gets the reply shortly before that deadline.
        until: Timestamp,
        /// The reply if the wait times out.
        otherwise: R,
    },
}

/// A new run.
#[derive(Clone, Debug)]
pub struct NewRun<S> {
    /// The run's id: a UUID as text.
    pub run_id: String,
    /// Its first state and tasks.
    pub transition: Transition<S>,
}

/// A state change and its effects, as data.
#[derive(Clone, Debug)]
pub struct Transition<S> {
    /// The state after the change.
    pub state: S,
    /// Stored items that may differ from what the store holds.
    pub items: BTreeSet<ItemName>,
    /// Tasks to enqueue once the change is durable.
    pub tasks: Vec<NewTask>,
    /// Whether the run's visibility record changed.
    pub shown: bool,
}

impl<S> Transition<S> {
    /// A transition that changes only the record.
    pub fn to(state: S) -> Self {
        Self { state, items: BTreeSet::new(), tasks: Vec::new(), shown: false }
    }
}
