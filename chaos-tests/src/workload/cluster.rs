//! Checks that all nodes report the same cluster information.

use std::collections::BTreeSet;

use perdure_kernel::invariants::Invariant;
use perdure_proto::api::{
    operatorservice::ListClustersRequest,
    workflowservice::{GetClusterInfoRequest, GetSearchAttributesRequest},
};

use super::{
    Workload,
    audit::RETRY_LIMIT,
    calls::{SHORT_CALL, rpc},
};

/// The subject of violations.
const ABOUT: &str = "the cluster";

pub(super) async fn verify(workload: &Workload) {
    let mut ids = BTreeSet::new();
    for node in 0..workload.0.nodes.len() {
        let within = (node, RETRY_LIMIT, SHORT_CALL);
        let answer = workload.retry(within, &GetClusterInfoRequest::default(), rpc!(get_cluster_info)).await;
        let info = workload.answered(ABOUT, "get cluster info", answer, &[]);
        ids.extend(info.map(|info| (info.cluster_id, info.history_shard_count)));
    }
    let within = (0, RETRY_LIMIT, SHORT_CALL);
    let answer = workload.retry_as_operator(within, &ListClustersRequest::default(), rpc!(list_clusters)).await;
    let listed = workload.answered(ABOUT, "list clusters", answer, &[]).unwrap_or_default().clusters;
    ids.extend(listed.into_iter().map(|cluster| (cluster.cluster_id, cluster.history_shard_count)));
    if ids.len() != 1 {
        workload.broken(Invariant::ListsAgree, ABOUT, format!("its nodes report {ids:?}"));
    }
    let request = GetSearchAttributesRequest::default();
    let answer = workload.retry(within, &request, rpc!(get_search_attributes)).await;
    if workload.answered(ABOUT, "get search attributes", answer, &[]).is_some_and(|reported| reported.keys.is_empty()) {
        workload.broken(Invariant::ListsAgree, ABOUT, "it has no search attributes");
    }
}
