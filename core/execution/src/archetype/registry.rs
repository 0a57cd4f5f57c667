//! The registry of archetypes.

use std::{collections::BTreeMap, fmt, sync::Arc};

use perdure_kernel::Archetype;

use super::{Actor, AnyMachine, Machine, actor::OfActor, erased::Erased};
use crate::{
    activity::Activities,
    batch::Batches,
    durable::{self, DurableActor, DurableMachine, Subscription},
    schedule::Schedules,
};

/// The first archetype number available to embedders. Lower numbers are reserved for the server.
const FIRST_OF_USERS: u16 = 1000;

/// The archetypes that a node serves in addition to workflows. Every node of a cluster must register the same ones.
#[derive(Clone)]
pub struct Registry {
    machines: BTreeMap<Archetype, RegisteredArchetype>,
    /// The names of the [`DurableActor`] types, sorted.
    actor_types: Vec<&'static str>,
    subscriptions: Vec<Subscription>,
}

#[derive(Clone)]
struct RegisteredArchetype {
    name: String,
    machine: Arc<dyn AnyMachine>,
}

/// Why an archetype was not registered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unregistered {
    /// The number is reserved for the server. Numbers from 1000 up are available.
    Reserved(u16),
    /// Another archetype has the number or the name.
    Taken {
        /// The requested number.
        number: u16,
        /// The requested name.
        name: String,
    },
}

impl fmt::Display for Unregistered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Reserved(number) => {
                write!(f, "archetype number {number} is reserved: use one from {FIRST_OF_USERS} on")
            }
            Self::Taken { number, name } => write!(f, "another archetype has the number {number} or the name {name}"),
        }
    }
}

impl std::error::Error for Unregistered {}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.machines.iter().map(|(archetype, entry)| (archetype.0, &entry.name))).finish()
    }
}

impl Default for Registry {
    /// The built-in archetypes.
    fn default() -> Self {
        let mut registry = Self { machines: BTreeMap::new(), actor_types: Vec::new(), subscriptions: Vec::new() };
        registry.add(Archetype::ACTIVITY, "activity", Activities);
        registry.add(Archetype::SCHEDULE, "schedule", Schedules);
        registry.add(Archetype::BATCH, "batch", Batches);
        registry
    }
}

impl Registry {
    /// Adds an archetype that is an [`Actor`], under its own number and name.
    ///
    /// # Errors
    ///
    /// The number is reserved, or number or name are taken.
    pub fn with_actor<A: Actor>(self) -> Result<Self, Unregistered> {
        self.with(Archetype(A::NUMBER), A::NAME, OfActor::<A>::default())
    }

    /// Adds a [`DurableActor`] type. Its number is derived from its name.
    ///
    /// # Errors
    ///
    /// The name is taken or, rarely, another name has the same number. Choose another name.
    pub fn with_durable<A: DurableActor>(self) -> Result<Self, Unregistered> {
        const { assert!(is_plain(A::NAME), "an actor type's name has 1 to 64 letters, digits, `-` and `_`") };
        let mut registry = self.with(durable::archetype(A::NAME), A::NAME, DurableMachine::of::<A>())?;
        registry.actor_types.push(A::NAME);
        registry.actor_types.sort_unstable();
        registry.subscriptions.extend(Subscription::of::<A>());
        Ok(registry)
    }

    /// Adds an archetype with a machine of its own.
    ///
    /// # Errors
    ///
    /// The number is reserved, or number or name are taken.
    pub fn with<M: Machine>(mut self, archetype: Archetype, name: &str, machine: M) -> Result<Self, Unregistered> {
        if archetype.0 < FIRST_OF_USERS {
            return Err(Unregistered::Reserved(archetype.0));
        }
        let taken = self.machines.contains_key(&archetype) || self.machines.values().any(|entry| entry.name == name);
        if taken {
            return Err(Unregistered::Taken { number: archetype.0, name: name.to_owned() });
        }
        self.add(archetype, name, machine);
        Ok(self)
    }

    fn add<M: Machine>(&mut self, archetype: Archetype, name: &str, machine: M) {
        let entry = RegisteredArchetype { name: name.to_owned(), machine: Arc::new(Erased(machine)) };
        self.machines.insert(archetype, entry);
    }

    /// The machine of an archetype.
    pub fn machine(&self, archetype: Archetype) -> Option<&Arc<dyn AnyMachine>> {
        self.machines.get(&archetype).map(|entry| &entry.machine)
    }

    /// The machine that encodes calls to an archetype. A node can forward calls to any durable actor type.
    pub fn codec(&self, archetype: Archetype) -> Option<&dyn AnyMachine> {
        static DURABLE: Erased<DurableMachine> = Erased(DurableMachine::CODEC);
        let durable = (archetype.0 >= durable::FIRST_NUMBER).then_some::<&dyn AnyMachine>(&DURABLE);
        self.machine(archetype).map(|machine| &**machine).or(durable)
    }

    /// The names of the [`DurableActor`] types, sorted.
    pub fn actor_types(&self) -> &[&'static str] {
        &self.actor_types
    }

    /// The subscriptions of the [`DurableActor`] types.
    pub fn subscriptions(&self) -> &[Subscription] {
        &self.subscriptions
    }

    /// The name of an archetype that is not built in.
    pub fn custom_name(&self, archetype: Archetype) -> Option<&str> {
        self.name(archetype).filter(|_| archetype.0 >= FIRST_OF_USERS)
    }

    /// The name of an archetype.
    pub fn name(&self, archetype: Archetype) -> Option<&str> {
        self.machines.get(&archetype).map(|entry| entry.name.as_str())
    }
}

/// Whether a name can be used as it is in a URL, a query and a metric label.
const fn is_plain(name: &str) -> bool {
    let mut rest = name.as_bytes();
    while let [first, others @ ..] = rest {
        if !first.is_ascii_alphanumeric() && *first != b'-' && *first != b'_' {
            return false;
        }
        rest = others;
    }
    matches!(name.len(), 1..=64)
}
