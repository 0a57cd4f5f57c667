//! Checks that use the admin API.

use std::{collections::BTreeMap, time::Duration};

use futures::future::join_all;
use perdure_kernel::invariants::{Invariant, InvariantViolation};
use perdure_proto::{
    admin::{CheckDatabaseRequest, DescribeClusterRequest, check_database_response::Part},
    perdure::admin::v1::admin_service_client::AdminServiceClient,
};
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status, transport::Channel};

/// How long a check of the database may take.
const CHECKS_WITHIN: Duration = Duration::from_secs(120);

/// How long nodes may take to converge. A node that was declared dead several times backs off before it rejoins.
const AGREES_WITHIN: Duration = Duration::from_secs(90);

/// Polling interval.
const LOOKS_EVERY: Duration = Duration::from_secs(1);

/// After convergence, a node that has lost a shard detects that within this time.
const DETECTS_WITHIN: Duration = Duration::from_secs(2);

/// Waits until `count` nodes agree on shard ownership. Until then, a node that has lost a shard without noticing may
/// serve stale reads.
pub(crate) async fn agree(nodes: &[Channel], count: usize) {
    let give_up = Instant::now() + AGREES_WITHIN;
    loop {
        let views = join_all(nodes.iter().map(view)).await;
        let agreed =
            views.iter().all(|view| view.as_ref().is_some_and(|view| view.len() == count) && *view == views[0]);
        if agreed || Instant::now() > give_up {
            break;
        }
        sleep(LOOKS_EVERY).await;
    }
    sleep(DETECTS_WITHIN).await;
}

/// The number of shards of each member, as one node sees it. `None` if the node does not respond.
pub(crate) async fn view(node: &Channel) -> Option<BTreeMap<String, u32>> {
    let mut client = AdminServiceClient::new(node.clone());
    let asked = timeout(LOOKS_EVERY, client.describe_cluster(DescribeClusterRequest::default())).await;
    let nodes = asked.ok()?.ok()?.into_inner().nodes;
    Some(nodes.into_iter().map(|node| (node.internal_address, node.shards)).collect())
}

fn broken(invariant: Invariant, about: String, found: String) -> InvariantViolation {
    InvariantViolation { invariant, about, found }
}

async fn check(channel: Channel) -> Result<Vec<InvariantViolation>, Status> {
    let request = CheckDatabaseRequest::default();
    let mut findings = AdminServiceClient::new(channel).check_database(request).await?.into_inner();
    let mut all = Vec::new();
    while let Some(part) = findings.message().await? {
        if let Some(Part::Finding(finding)) = part.part {
            let about = format!("{} {}", finding.business_id, finding.run_id);
            all.push(broken(Invariant::StoredStateAgrees, about, finding.text));
        }
    }
    Ok(all)
}

/// Runs the server's consistency check of the database.
pub(crate) async fn check_database(channel: Channel) -> Vec<InvariantViolation> {
    let checking = async {
        loop {
            match check(channel.clone()).await {
                // The node abandoned the check, which must be restarted.
                Err(status) if status.code() == Code::Unavailable => sleep(LOOKS_EVERY).await,
                ended => return ended,
            }
        }
    };
    let failed = |why: String| vec![broken(Invariant::EverythingEnds, "the database check".to_owned(), why)];
    match timeout(CHECKS_WITHIN, checking).await {
        Ok(Ok(findings)) => findings,
        Ok(Err(status)) => failed(format!("{:?} {}", status.code(), status.message())),
        Err(_elapsed) => failed("timed out".to_owned()),
    }
}
