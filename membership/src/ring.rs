//! Rendezvous hashing: every node has a weight for every key, and the node with the highest weight owns it.
//!
//! When a node leaves, only its keys move, each to the node with the next highest weight. When a node joins, it takes
//! its share from all others. There are no virtual nodes to tune. Nodes of different releases must agree on owners, so
//! the hashes and constants below must never change.

use perdure_kernel::{Random, ShardId, random::SplitMix, shard_map::Fnv};

/// A node's maximum load, in tenths of the mean number of shards.
const CAP_TENTHS: usize = 11;

/// The hash of a node's address or of a key.
pub(crate) fn hash(bytes: &[u8]) -> u64 {
    let mut hash = Fnv::default();
    hash.write(bytes);
    hash.finish64()
}

/// The weight of a node for a key, from the hashes of both.
pub(crate) fn weight(node: u64, key: u64) -> u64 {
    SplitMix::new(node ^ key).next_u64()
}

/// Maximum shards per node: 1.1 times the mean, rounded down unless the shards would then not all fit.
pub fn cap(shards: usize, nodes: usize) -> usize {
    let nodes = nodes.max(1);
    (CAP_TENTHS * shards / (10 * nodes)).max(shards.div_ceil(nodes))
}

/// The owner of each shard, as an index into `nodes` (hashes of addresses). Shards are assigned in the given order,
/// each to the highest-weight node below the cap. Empty without nodes.
///
/// The cap bounds the random imbalance when nodes have only a few dozen shards each. In return, a few shards move
/// between the remaining nodes when one joins or leaves.
pub(crate) fn assign_shards(nodes: &[u64], shards: &[ShardId]) -> Vec<usize> {
    let cap = cap(shards.len(), nodes.len());
    let mut held = vec![0_usize; nodes.len()];
    let choose = |shard: &ShardId| {
        let key = SplitMix::new(u64::from(shard.0)).next_u64();
        let open = nodes.iter().enumerate().filter(|(index, _)| held[*index] < cap);
        let (owner, _) = open.max_by_key(|(index, node)| (weight(**node, key), *index))?;
        held[owner] += 1;
        Some(owner)
    };
    shards.iter().map_while(choose).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected values come from an independent implementation in another language.
    #[test]
    fn hashes_never_change() {
        assert_eq!(hash(b""), 0xecba_3df2_c338_3c52);
        assert_eq!(hash(b"10.0.0.1:6933"), 0x2b3e_a93f_e0a3_718c);
        assert_eq!(weight(hash(b"10.0.0.1:6933"), hash(b"orders")), 0x13f6_1b4a_0d7f_da69);
    }

    /// The expected values come from the same independent implementation.
    #[test]
    fn shards_never_move_by_themselves() {
        let nodes = ["10.0.0.1:6933", "10.0.0.2:6933", "10.0.0.3:6933"].map(|address| hash(address.as_bytes()));
        let shards: Vec<ShardId> = (1..=16).map(ShardId).collect();
        assert_eq!(assign_shards(&nodes, &shards), [1, 0, 1, 1, 0, 0, 0, 2, 0, 2, 2, 0, 1, 2, 2, 2]);
    }

    #[test]
    fn a_cap_leaves_room_for_all() {
        assert_eq!(cap(1_024, 3), 375);
        assert_eq!(cap(4, 3), 2);
        assert_eq!(cap(1, 3), 1);
        assert_eq!(cap(0, 0), 0);
        for (shards, nodes) in (0..300).flat_map(|shards| (1..40).map(move |nodes| (shards, nodes))) {
            assert!(cap(shards, nodes) * nodes >= shards, "{shards} shards on {nodes} nodes");
        }
    }
}
