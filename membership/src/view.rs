//! A snapshot of the cluster's members and owners.

use std::{cmp::Reverse, sync::Arc};

use perdure_kernel::ShardId;

use crate::{
    Member, Service,
    ring::{assign_shards, hash, weight},
};

/// The members that a node sees at one moment, and what each owns. Immutable; compared by value.
///
/// A leaving member is in no view, not even its own, although it is still reachable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct View {
    me: Arc<str>,
    /// Ascending by address, each address once.
    members: Vec<Arc<Member>>,
    /// The hash of each member's address.
    hashes: Vec<u64>,
    /// Shards, ascending, each with the index of its owner.
    shards: Vec<(ShardId, usize)>,
    /// How many times this node has been declared dead.
    deaths: u64,
}

impl View {
    /// The view of a single-node cluster. The node owns everything in the services that it runs.
    pub fn alone(me: Member) -> Self {
        Self::new(Arc::clone(&me.address), vec![Arc::new(me)], &[])
    }

    /// The view of the node at `me`. The order of `members` and `shards` does not matter. Of two members at one
    /// address, the newer one wins. `shards` are those of the shard map.
    pub fn new(me: Arc<str>, mut members: Vec<Arc<Member>>, shards: &[ShardId]) -> Self {
        members.sort_by(|a, b| (&a.address, Reverse(a.generation)).cmp(&(&b.address, Reverse(b.generation))));
        members.dedup_by(|later, kept| later.address == kept.address);
        let hashes: Vec<u64> = members.iter().map(|member| hash(member.address.as_bytes())).collect();
        let mut shards = shards.to_vec();
        shards.sort_unstable();
        shards.dedup();
        let history: Vec<usize> = (0..members.len()).filter(|index| members[*index].runs(Service::History)).collect();
        let owners = assign_shards(&history.iter().map(|index| hashes[*index]).collect::<Vec<_>>(), &shards);
        let shards = shards.into_iter().zip(owners.into_iter().map(|owner| history[owner])).collect();
        Self { me, members, hashes, shards, deaths: 0 }
    }

    /// Sets how many times this node has been declared dead.
    #[must_use]
    pub fn after_deaths(self, deaths: u64) -> Self {
        Self { deaths, ..self }
    }

    /// How many times this node has been declared dead. When this grows, anything that the node owns may have had
    /// another owner meanwhile, even though no view showed one.
    pub fn deaths(&self) -> u64 {
        self.deaths
    }

    /// The internal address of the node that holds this view.
    pub fn me(&self) -> &Arc<str> {
        &self.me
    }

    /// Returns true if `member` is the node that holds this view.
    pub fn is_me(&self, member: &Member) -> bool {
        member.address == self.me
    }

    /// Every member, ascending by address.
    pub fn members(&self) -> &[Arc<Member>] {
        &self.members
    }

    /// The member with this internal address.
    pub fn member(&self, address: &str) -> Option<&Arc<Member>> {
        let index = self.members.binary_search_by(|member| (*member.address).cmp(address)).ok()?;
        self.members.get(index)
    }

    /// The owner of a shard; `None` if no node runs history. No node owns more than 1.1 times the mean (see
    /// [`crate::ring::cap`]). A shard that was not passed to [`View::new`] goes to its highest-weight node.
    pub fn shard_owner(&self, shard: ShardId) -> Option<&Arc<Member>> {
        match self.shards.binary_search_by_key(&shard, |(shard, _)| *shard) {
            Ok(found) => self.members.get(self.shards[found].1),
            Err(_) => self.owner(Service::History, &shard.0.to_be_bytes()),
        }
    }

    /// The shards that the member at `address` owns, in ascending order. Only covers shards passed to [`View::new`].
    pub fn shards_of(&self, address: &str) -> impl Iterator<Item = ShardId> + '_ {
        let owner = self.members.binary_search_by(|member| (*member.address).cmp(address)).ok();
        self.shards.iter().filter(move |(_, index)| Some(*index) == owner).map(|(shard, _)| *shard)
    }

    /// The owner of `key` among the nodes that run `service`; `None` if there are none.
    pub fn owner(&self, service: Service, key: &[u8]) -> Option<&Arc<Member>> {
        self.weights(service, key).max_by_key(|(weight, index)| (*weight, *index)).map(|(_, i)| &self.members[i])
    }

    /// The `k` highest-weight owners of `key`, best first; fewer if fewer nodes run `service`.
    pub fn owners(&self, service: Service, key: &[u8], k: usize) -> Vec<Arc<Member>> {
        let mut weights: Vec<_> = self.weights(service, key).collect();
        weights.sort_unstable_by_key(|weight| Reverse(*weight));
        weights.into_iter().take(k).map(|(_, index)| Arc::clone(&self.members[index])).collect()
    }

    /// The owner of part `part` (from 0) of a partitioned resource, such as a task queue. Parts are assigned
    /// round-robin to the owners of `key`, best first.
    pub fn part_owner(&self, service: Service, key: &[u8], part: usize) -> Option<Arc<Member>> {
        if part == 0 {
            return self.owner(service, key).cloned();
        }
        let mut owners = self.owners(service, key, usize::MAX);
        (!owners.is_empty()).then(|| owners.swap_remove(part % owners.len()))
    }

    fn weights(&self, service: Service, key: &[u8]) -> impl Iterator<Item = (u64, usize)> + '_ {
        let key = hash(key);
        let all = self.members.iter().zip(&self.hashes).enumerate();
        all.filter(move |(_, (member, _))| member.runs(service))
            .map(move |(index, (_, node))| (weight(*node, key), index))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::collections::BTreeMap;

    use proptest::{collection::btree_set, prelude::*};

    use super::*;
    use crate::{Services, ring::cap};

    fn member(address: &str) -> Arc<Member> {
        Arc::new(Member { address: address.into(), generation: 1, services: Services::all(), public: "".into() })
    }

    fn ids(count: u32) -> Vec<ShardId> {
        (1..=count).map(ShardId).collect()
    }

    fn view(addresses: &[String], shards: u32) -> View {
        let members = addresses.iter().map(|address| member(address)).collect();
        View::new("none:1".into(), members, &ids(shards))
    }

    fn fullest(view: &View) -> usize {
        view.members().iter().map(|member| view.shards_of(&member.address).count()).max().unwrap_or(0)
    }

    /// Shards that have another owner in `after`, though both owners are in both views.
    fn needless(before: &View, after: &View, shards: u32) -> usize {
        let stays = |view: &View, shard| {
            let owner = view.shard_owner(shard).unwrap();
            (before.member(&owner.address).is_some() && after.member(&owner.address).is_some())
                .then(|| Arc::clone(&owner.address))
        };
        ids(shards)
            .into_iter()
            .filter(|shard| {
                let pair = (stays(before, *shard), stays(after, *shard));
                matches!(pair, (Some(old), Some(new)) if old != new)
            })
            .count()
    }

    /// For typical cluster sizes, checks the maximum load and the percentage of shards that move needlessly when one
    /// node joins or leaves, averaged over eight sets of addresses.
    #[test]
    fn shards_are_spread_evenly_and_stay_where_they_are() {
        for (nodes, shards) in [(3, 128), (3, 1_024), (5, 512), (10, 512), (10, 4_096), (30, 4_096)] {
            let mut moved = 0;
            for net in 0..8 {
                let addresses: Vec<String> = (0..=nodes).map(|node| format!("10.0.{net}.{node}:6933")).collect();
                let (fewer, more) = (view(&addresses[1..], shards), view(&addresses, shards));
                for view in [&fewer, &more] {
                    let mean = f64::from(shards) / view.members().len() as f64;
                    assert!(fullest(view) as f64 <= 1.1 * mean, "{nodes} nodes, {shards} shards: {}", fullest(view));
                }
                moved += needless(&fewer, &more, shards);
            }
            let percent = 100.0 * moved as f64 / (8.0 * f64::from(shards));
            assert!(percent <= 2.0, "{nodes} nodes, {shards} shards: {percent:.2} % moved without need");
        }
    }

    #[test]
    fn an_owner_stays_while_others_come_and_go() {
        let addresses: Vec<String> = (0..10).map(|node| format!("node-{node}:6933")).collect();
        let all = view(&addresses, 0);
        let mut count = BTreeMap::<_, u32>::new();
        for queue in 0..10_000 {
            let key = format!("queue-{queue}");
            let owners = all.owners(Service::Matching, key.as_bytes(), 2);
            *count.entry(Arc::clone(&owners[0].address)).or_default() += 1;
            let gone: Vec<String> = addresses.iter().filter(|a| **a != *owners[0].address).cloned().collect();
            let next = view(&gone, 0);
            assert_eq!(next.owner(Service::Matching, key.as_bytes()), Some(&owners[1]), "{key}");
        }
        assert!(count.values().all(|count| (850..1_150).contains(count)), "{count:?}");
    }

    #[test]
    fn parts_are_assigned_round_robin() {
        let view = view(&["a:1".to_owned(), "b:1".to_owned(), "c:1".to_owned()], 4);
        let owners = view.owners(Service::Matching, b"orders", 9);
        assert_eq!(owners.len(), 3);
        for part in 0..7 {
            assert_eq!(view.part_owner(Service::Matching, b"orders", part).as_ref(), Some(&owners[part % 3]));
        }
    }

    #[test]
    fn only_nodes_that_run_a_service_own_its_keys() {
        let frontend =
            Arc::new(Member { services: [Service::Frontend].into_iter().collect(), ..(*member("a:1")).clone() });
        let history =
            Arc::new(Member { services: [Service::History].into_iter().collect(), ..(*member("b:1")).clone() });
        let view = View::new("a:1".into(), vec![frontend, Arc::clone(&history)], &ids(8));
        assert!(view.shards_of("b:1").eq(ids(8)));
        assert_eq!(view.shard_owner(ShardId(99)), Some(&history));
        assert_eq!(view.owner(Service::Matching, b"orders"), None);
        assert_eq!(view.part_owner(Service::Matching, b"orders", 3), None);
        assert!(view.owners(Service::Worker, b"job", 2).is_empty());
    }

    #[test]
    fn alone_it_owns_everything() {
        let view = View::alone((*member("a:1")).clone());
        assert!(view.is_me(view.shard_owner(ShardId(7)).unwrap()));
        assert!(view.is_me(view.owner(Service::Worker, b"job").unwrap()));
        let nobody = View::new("a:1".into(), Vec::new(), &ids(4));
        assert_eq!(nobody.shard_owner(ShardId(1)), None);
    }

    #[test]
    fn the_newer_of_two_at_one_address_counts() {
        let newer = Arc::new(Member { generation: 2, ..(*member("a:1")).clone() });
        let view = View::new("a:1".into(), vec![member("a:1"), Arc::clone(&newer), member("a:1")], &[]);
        assert_eq!(view.members(), [newer]);
    }

    proptest! {
        #[test]
        fn no_node_is_too_full(addresses in btree_set("[a-z]{1,8}:[1-9]", 1..40), shards in 1_u32..600) {
            let addresses: Vec<String> = addresses.into_iter().collect();
            let view = view(&addresses, shards);
            prop_assert!(fullest(&view) <= cap(shards as usize, addresses.len()));
            prop_assert!(ids(shards).into_iter().all(|shard| view.shard_owner(shard).is_some()));
        }

        #[test]
        fn input_order_does_not_matter(
            addresses in btree_set("[a-z]{1,8}:[1-9]", 1..12)
                .prop_flat_map(|all| Just(all.into_iter().collect::<Vec<_>>()).prop_shuffle()),
            shards in Just(ids(64)).prop_shuffle(),
        ) {
            let members: Vec<_> = addresses.iter().map(|address| member(address)).collect();
            let shuffled = View::new("none:1".into(), members, &shards);
            let mut sorted = addresses;
            sorted.sort();
            prop_assert_eq!(shuffled, view(&sorted, 64));
        }
    }
}
