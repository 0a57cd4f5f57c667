//! A shard's in-memory execution state. Depends on neither the actor nor the store.

pub(super) mod archetype_run;
pub(super) mod cache;
pub(super) mod executions;
pub(super) mod job;
pub(super) mod run;
pub(super) mod stored_timer;
mod write;

use std::collections::HashMap;

use ahash::RandomState;
use perdure_kernel::{BusinessKey, Random, random::SplitMix};

use self::executions::Executions;

/// Executions in memory, by business id.
pub(super) type Memory = HashMap<BusinessKey, Box<Executions>, RandomState>;

/// A hasher with a seed that clients do not know. Equal seeds give equal iteration order, which keeps simulations
/// deterministic.
pub(super) fn seeded(seed: u64) -> RandomState {
    let mut keys = SplitMix::new(seed);
    RandomState::with_seeds(keys.next_u64(), keys.next_u64(), keys.next_u64(), keys.next_u64())
}
