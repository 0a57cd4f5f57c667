//! Several nodes over one store and an in-memory network. The test controls each node's view.

use std::{sync::Arc, time::Duration};

use perdure_kernel::{ShardId, ShardMap};
use perdure_membership::{Member, Services, View};
use perdure_rpc::{
    PeerClient, Peers, Views, ViewsSender,
    peer::{Identity, LocalHandlers},
    transport::Network,
};

use super::{Node, World};

/// A cluster of nodes that run the history service.
pub(crate) struct Cluster {
    pub(crate) world: World,
    pub(crate) network: Network,
    nodes: Vec<(&'static str, Node, ViewsSender)>,
}

impl Cluster {
    /// Creates a cluster with `shards` shards and no nodes.
    pub(crate) fn new(shards: u32) -> Self {
        let mut world = World::new();
        world.shards = shards;
        Self { world, network: Network::default(), nodes: Vec::new() }
    }

    fn view(&self, me: &str, members: &[&str]) -> View {
        let shards: Vec<ShardId> = (1..=self.world.shards).map(ShardId).collect();
        let member = |address: &&str| {
            Arc::new(Member { address: (*address).into(), generation: 1, services: Services::all(), public: "".into() })
        };
        View::new(me.into(), members.iter().map(member).collect(), &shards)
    }

    /// Starts a node that sees `members`.
    pub(crate) async fn start(&mut self, address: &'static str, members: &[&str]) {
        let (sender, views) = Views::new(self.view(address, members));
        let (transport, archetypes) = (self.network.node(address), Arc::clone(&self.world.archetypes));
        let namespaces = Arc::clone(&self.world.namespaces);
        let seed = self.nodes.len() as u64 + 1;
        let node = Node::start_with(&self.world, seed, |system, shards| {
            let identity = Identity { cluster_id: "tests".to_owned(), address: address.into() };
            let peers = Peers::start(system, identity, transport);
            peers.set_owners(LocalHandlers {
                history: Some(Arc::clone(shards) as _),
                matching: None,
                namespaces,
                changes: None,
                archetypes: Arc::clone(&archetypes),
                facts: Arc::new(Default::default),
            });
            Some(PeerClient::new(system, peers, views, archetypes, 0))
        });
        let node = node.await;
        self.nodes.push((address, node, sender));
    }

    /// Sets a node's view.
    pub(crate) fn sees(&self, address: &str, members: &[&str]) {
        let (_, _, views) = self.nodes.iter().find(|(name, ..)| *name == address).unwrap();
        views.send(self.view(address, members));
    }

    /// A node learns that its leases may have been revoked.
    pub(crate) fn sees_failover(&self, address: &str, members: &[&str]) {
        let (_, _, views) = self.nodes.iter().find(|(name, ..)| *name == address).unwrap();
        views.send(self.view(address, members).after_deaths(1));
    }

    /// Sets the view of all nodes.
    pub(crate) fn all_see(&self, members: &[&str]) {
        for (address, ..) in &self.nodes {
            self.sees(address, members);
        }
    }

    pub(crate) fn node(&self, address: &str) -> &Node {
        &self.nodes.iter().find(|(name, ..)| *name == address).unwrap().1
    }

    /// Whether a node is running.
    pub(crate) fn has(&self, address: &str) -> bool {
        self.nodes.iter().any(|(name, ..)| *name == address)
    }

    /// The node that owns a workflow id in the view of `members`.
    pub(crate) fn owner_of(&self, workflow_id: &str, members: &[&'static str]) -> &'static str {
        let shard = ShardMap::uniform(self.world.shards).shard_of(&self.nodes[0].1.key(workflow_id));
        self.owner_of_shard(shard, members)
    }

    /// The node that owns a shard in the view of `members`.
    pub(crate) fn owner_of_shard(&self, shard: ShardId, members: &[&'static str]) -> &'static str {
        let view = self.view("", members);
        let owner = view.shard_owner(shard).unwrap();
        members.iter().find(|member| ***member == *owner.address).unwrap()
    }

    /// A workflow id that `owner` owns in the view of `members`.
    pub(crate) fn id_at(&self, owner: &str, members: &[&'static str]) -> String {
        let ids = (0..).map(|number| format!("order-{number}"));
        ids.into_iter().find(|id| self.owner_of(id, members) == owner).unwrap()
    }

    /// Crashes a node.
    pub(crate) async fn kill(&mut self, address: &str) {
        let index = self.nodes.iter().position(|(name, ..)| *name == address).unwrap();
        let (_, node, _) = self.nodes.remove(index);
        self.network.kill(address);
        node.crash().await;
    }

    /// Has a node that is no longer in any view hand over its shards and stop.
    pub(crate) async fn leave(&mut self, address: &str) {
        let index = self.nodes.iter().position(|(name, ..)| *name == address).unwrap();
        let (_, node, _views) = self.nodes.remove(index);
        tokio::time::timeout(Duration::from_secs(10), node.shards.emptied()).await.expect("shards stay");
        assert!(node.stop().await.complete);
    }
}
