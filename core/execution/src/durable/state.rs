//! A durable actor in memory, and its stored form.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use bytes::Bytes;
use imbl::{OrdMap, OrdSet};
use perdure_kernel::{ExecutionKey, Timestamp};
use perdure_proto::records::{self, ActorEffect, ActorEffectKind as Kind, ActorEffectState as State};
use prost::Message;

use super::receipts::Receipts;
use crate::{archetype::ItemName, items::Damaged};

/// Kinds of stored items. Never reuse a number.
pub(super) const EFFECT: u16 = 1;
pub(super) const SHARD_RECEIPTS: u16 = 2;
pub(super) const KEY_RECEIPT: u16 = 3;

/// How long an actor that has ended still recognises duplicates.
const KEPT_AFTER_END: Duration = Duration::from_secs(24 * 3600);

/// Estimated memory overhead of a run and of an item, in bytes.
const RUN_BYTES: usize = 512;
pub(super) const ITEM_BYTES: usize = 256;

/// The items that a transition has changed.
pub(super) type Touched = BTreeSet<ItemName>;

/// The target of effects that keep their order: the actor type (empty for a workflow) and the id.
pub(super) type Target = (String, String);

/// One run of a durable actor: from its first change to its end. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct ActorState {
    pub(super) key: ExecutionKey,
    pub(super) record: records::DurableActor,
    pub(super) receipts: Receipts,
    pub(super) effects: OrdMap<i64, Arc<ActorEffect>>,
    pub(super) effect_bytes: usize,
    /// Delayed effects by due time.
    pub(super) delayed: OrdSet<(i64, i64)>,
    /// Queued effects by target and due time.
    pub(super) queued: OrdSet<(Target, i64, i64)>,
    /// The targets that have an effect in flight.
    pub(super) busy: OrdSet<Target>,
}

/// An effect's target, if it keeps its order.
pub(super) fn target(effect: &ActorEffect) -> Option<Target> {
    match effect.kind() {
        Kind::Send => Some((effect.name.clone(), effect.target.clone())),
        Kind::StartWorkflow | Kind::SignalWorkflow | Kind::CancelWorkflow => {
            Some((String::new(), effect.target.clone()))
        }
        Kind::RunActivity | Kind::Post | Kind::Unspecified => None,
    }
}

impl ActorState {
    pub(super) fn new(key: ExecutionKey, record: records::DurableActor) -> Self {
        Self {
            key,
            record,
            receipts: Receipts::default(),
            effects: OrdMap::new(),
            effect_bytes: 0,
            delayed: OrdSet::new(),
            queued: OrdSet::new(),
            busy: OrdSet::new(),
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.record.ended_at != 0
    }

    /// When the first delayed effect is due.
    pub(super) fn next_due(&self) -> Option<Timestamp> {
        self.delayed.get_min().map(|(at, _)| Timestamp::from_nanos(*at))
    }

    /// When a run that has ended can be deleted; `None` while it has effects.
    pub(super) fn deletion_time(&self) -> Option<Timestamp> {
        let kept = if self.receipts.is_empty() { Duration::ZERO } else { KEPT_AFTER_END };
        (self.has_ended() && self.effects.is_empty()).then(|| Timestamp::from_nanos(self.record.ended_at) + kept)
    }

    /// Adds an effect that the run does not have, and indexes it.
    pub(super) fn insert(&mut self, effect: ActorEffect) {
        match (effect.state(), target(&effect)) {
            (State::Delayed, _) => drop(self.delayed.insert((effect.due_at, effect.id))),
            (State::Queued, Some(target)) => drop(self.queued.insert((target, effect.due_at, effect.id))),
            (State::InFlight, Some(target)) => drop(self.busy.insert(target)),
            (State::Queued | State::InFlight, None) | (State::AwaitingResult, _) => {}
        }
        self.effect_bytes += effect.encoded_len();
        self.effects.insert(effect.id, Arc::new(effect));
    }

    /// Removes an effect and its index entry.
    pub(super) fn remove(&mut self, id: i64) -> Option<ActorEffect> {
        let effect = Arc::unwrap_or_clone(self.effects.remove(&id)?);
        match (effect.state(), target(&effect)) {
            (State::Delayed, _) => drop(self.delayed.remove(&(effect.due_at, id))),
            (State::Queued, Some(target)) => drop(self.queued.remove(&(target, effect.due_at, id))),
            (State::InFlight, Some(target)) => drop(self.busy.remove(&target)),
            (State::Queued | State::InFlight, None) | (State::AwaitingResult, _) => {}
        }
        self.effect_bytes -= effect.encoded_len();
        Some(effect)
    }

    /// Approximate memory, in bytes.
    pub(super) fn bytes(&self) -> usize {
        RUN_BYTES
            + self.record.state.len()
            + self.effect_bytes
            + self.effects.len() * ITEM_BYTES
            + self.receipts.bytes()
    }

    /// Encodes an item. Every item is named by a number.
    pub(super) fn item(&self, (kind, name): &ItemName) -> Option<Bytes> {
        let number = name.parse().ok()?;
        if *kind == EFFECT {
            Some(self.effects.get(&number)?.encode_to_vec().into())
        } else {
            self.receipts.item(*kind, number)
        }
    }

    /// Decodes a run.
    pub(super) fn restore(key: ExecutionKey, record: Bytes, items: Vec<(ItemName, Bytes)>) -> Result<Self, Damaged> {
        let mut state = Self::new(key, records::DurableActor::decode(record)?);
        for ((kind, name), bytes) in items {
            match (kind, name.parse()) {
                (EFFECT, Ok(_)) => state.insert(ActorEffect::decode(bytes)?),
                (SHARD_RECEIPTS, Ok(shard)) => state.receipts.insert_shard(shard, Message::decode(bytes)?),
                (KEY_RECEIPT, Ok(number)) => state.receipts.insert_key(number, Message::decode(bytes)?),
                _ => return Err(Damaged::UnknownItem(kind)),
            }
        }
        Ok(state)
    }
}
