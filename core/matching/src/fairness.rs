//! Fairness within a priority level: start-time fair queueing over fairness keys.
//!
//! Every task gets a *pass* (its virtual start time) on arrival, and a level's tasks are served in ascending pass
//! order. A key's next pass is one stride (the inverse of its weight) after its last. It is never before the level's
//! virtual time, `present` (the greatest pass served so far), so an idle key accumulates no credit.
//!
//! While the keys `a` and `b` both have tasks waiting, the counts of their served tasks satisfy
//! `|served(a) / weight(a) - served(b) / weight(b)| <= 1 / weight(a) + 1 / weight(b)`.
//! A queue of `n` partitions, with each key's tasks distributed round-robin, satisfies `n` times that bound.

use std::collections::BTreeMap;

use perdure_kernel::shard_map::Fnv;
use perdure_proto::api::common::Priority;

/// The stride of a key of weight 1.
const STRIDE: i64 = 1_000_000;

/// The minimum weight. Smaller weights are clamped to it.
pub const WEIGHT_MIN: f32 = 0.001;

/// The maximum weight. Greater weights are clamped to it.
pub const WEIGHT_MAX: f32 = 1000.0;

/// Maximum number of keys that a level tracks individually. Further keys with waiting tasks are hashed into [`LANES`]
/// overflow buckets, and the keys in one bucket are served as a single key.
pub const KEYS_MAX: usize = 4096;

/// See [`KEYS_MAX`].
pub const LANES: u64 = 256;

/// The hash of a priority's fairness key.
pub fn key_number(priority: Option<&Priority>) -> u64 {
    match priority {
        Some(priority) if !priority.fairness_key.is_empty() => number_of(&priority.fairness_key),
        Some(_) | None => 0,
    }
}

/// The hash of a fairness key; 0 for the empty key.
pub fn number_of(key: &str) -> u64 {
    if key.is_empty() {
        return 0;
    }
    let mut hash = Fnv::default();
    hash.write(key.as_bytes());
    hash.finish64()
}

/// A task's own weight, used if its key has no override.
pub(crate) fn weight_of(priority: Option<&Priority>) -> f32 {
    clamp(priority.map_or(0.0, |priority| priority.fairness_weight))
}

/// Clamps a weight to its bounds. An unset (0), negative or NaN weight becomes 1.
pub(crate) fn clamp(weight: f32) -> f32 {
    if weight > 0.0 { weight.clamp(WEIGHT_MIN, WEIGHT_MAX) } else { 1.0 }
}

fn stride_of(weight: f32) -> i64 {
    (STRIDE as f64 / f64::from(weight)) as i64
}

/// Passes of one priority level.
#[derive(Debug, Default)]
pub(crate) struct Fairness {
    present: i64,
    /// The earliest pass of each key's next task. A missing key is at `present`.
    next: BTreeMap<u64, i64>,
    /// The earliest next pass of each overflow bucket.
    lanes: BTreeMap<u64, i64>,
    /// Calls of `evict_idle_keys` to skip before the next sweep.
    evict_at: usize,
}

impl Fairness {
    /// The virtual time: no new task gets an earlier pass.
    pub(crate) fn present(&self) -> i64 {
        self.present
    }

    /// Assigns the pass of a key's next task.
    pub(crate) fn assign(&mut self, key: u64, weight: f32) -> i64 {
        let present = self.present;
        if self.next.len() >= KEYS_MAX && !self.next.contains_key(&key) {
            self.evict_idle_keys();
        }
        let lane = key % LANES;
        let in_lane = if self.lanes.is_empty() { None } else { self.lanes.get(&lane).copied() };
        let next = if self.next.len() < KEYS_MAX || self.next.contains_key(&key) {
            self.next.entry(key).or_insert(in_lane.unwrap_or(present))
        } else {
            self.lanes.entry(lane).or_insert(present)
        };
        let pass = (*next).max(present);
        *next = pass.saturating_add(stride_of(weight));
        pass
    }

    /// Drops the keys that the virtual time has caught up with.
    fn evict_idle_keys(&mut self) {
        if self.evict_at > 0 {
            self.evict_at -= 1;
            return;
        }
        let present = self.present;
        self.next.retain(|_, next| *next > present);
        self.lanes.retain(|_, next| *next > present);
        self.evict_at = KEYS_MAX / 8;
    }

    /// Refunds the pass of an unserved task, if it was its key's latest.
    pub(crate) fn refund(&mut self, key: u64, weight: f32, pass: i64) {
        if let Some(next) = self.next.get_mut(&key).filter(|next| **next == pass.saturating_add(stride_of(weight))) {
            *next = pass;
        }
    }

    /// Advances the virtual time to a served task's pass.
    pub(crate) fn serve(&mut self, pass: i64) {
        self.present = self.present.max(pass);
    }

    /// Recovers the state from stored tasks: their lowest pass, and each key's last pass.
    pub(crate) fn recover(&mut self, first: i64, last: impl IntoIterator<Item = (u64, i64)>) {
        self.serve(first);
        for (key, last) in last {
            // The key's weight is not stored, so assume 1.
            let after = last.saturating_add(STRIDE);
            if self.next.len() < KEYS_MAX {
                self.next.insert(key, after);
            } else {
                let lane = self.lanes.entry(key % LANES).or_insert(after);
                *lane = (*lane).max(after);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_keys_accumulate_no_credit() {
        let mut fairness = Fairness::default();
        let passes: Vec<i64> = (0..3).map(|_| fairness.assign(1, 1.0)).collect();
        assert_eq!(passes, [0, STRIDE, 2 * STRIDE]);
        fairness.serve(2 * STRIDE);
        assert_eq!(fairness.assign(2, 2.0), 2 * STRIDE);
        assert_eq!(fairness.assign(2, 2.0), 2 * STRIDE + STRIDE / 2);
    }

    #[test]
    fn an_unserved_pass_is_refunded() {
        let mut fairness = Fairness::default();
        let pass = fairness.assign(1, 1.0);
        fairness.refund(1, 1.0, pass);
        assert_eq!(fairness.assign(1, 1.0), pass);
        fairness.assign(1, 1.0);
        fairness.refund(1, 1.0, pass);
        assert_eq!(fairness.assign(1, 1.0), 2 * STRIDE);
    }

    #[test]
    fn keys_are_bounded_and_stay_in_order() {
        let mut fairness = Fairness::default();
        let mut last: BTreeMap<u64, i64> = BTreeMap::new();
        for round in 0..3 {
            for key in 0..3 * KEYS_MAX as u64 {
                let pass = fairness.assign(key, 1.0);
                assert!(last.insert(key, pass).is_none_or(|before| before < pass), "key {key} in round {round}");
            }
        }
        assert!(fairness.next.len() <= KEYS_MAX && fairness.lanes.len() <= LANES as usize);
        let end = last.values().max().copied().unwrap_or(0) + STRIDE;
        fairness.serve(end);
        for key in 0..3 * KEYS_MAX as u64 {
            assert!(fairness.assign(key, 1.0) >= end);
        }
    }

    #[test]
    fn weights_outside_their_bounds_count_as_the_bound() {
        assert_eq!([0.0, -1.0, 0.000_1, 5_000.0, 2.5].map(clamp), [1.0, 1.0, WEIGHT_MIN, WEIGHT_MAX, 2.5]);
        assert!(clamp(f32::NAN) == 1.0);
    }

    /// Backlog rows store this number. The value comes from an independent implementation.
    #[test]
    fn the_number_of_a_key_never_changes() {
        assert_eq!((number_of(""), number_of("tenant-1")), (0, 0x8592_d6e5_4081_7fa1));
    }
}
