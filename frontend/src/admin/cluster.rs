//! `DescribeCluster`.

use perdure_proto::admin;

use super::Admin;

impl Admin {
    pub(super) async fn described_cluster(&self) -> admin::DescribeClusterResponse {
        let (facts, cluster) = ((self.others)().await, &self.shared.cluster);
        // A standalone node has no membership view.
        let alone = || admin::ClusterNode {
            public_address: cluster.rpc_address.clone(),
            started: Some((self.node)().started.to_proto()),
            shards: cluster.history_shard_count,
            ..Default::default()
        };
        admin::DescribeClusterResponse {
            name: cluster.cluster_name.clone(),
            id: cluster.cluster_id.clone(),
            store: cluster.persistence_store.clone(),
            shards: cluster.history_shard_count,
            nodes: if facts.nodes.is_empty() { vec![alone()] } else { facts.nodes },
            problems: facts.problems,
        }
    }
}
