//! What operators ask of a cluster.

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

/// How long nodes may take to agree. One that others took for dead several times waits before it comes back.
const AGREES_WITHIN: Duration = Duration::from_secs(90);

/// Pause between two looks at what they say.
const LOOKS_EVERY: Duration = Duration::from_secs(1);

/// Once they agree, those who have lost a shard find out within this time.
const FINDS_OUT_WITHIN: Duration = Duration::from_secs(2);

/// Waits until so many nodes say the same of who owns what. Until then one that has lost a shard without hearing of it
/// answers readers with what had been.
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
    sleep(FINDS_OUT_WITHIN).await;
}

/// Who owns how many shards, as a node sees it; `None` when it does not answer.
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

/// Has the server hold what it stored against itself.
pub(crate) async fn check_database(channel: Channel) -> Vec<InvariantViolation> {
    let checking = async {
        loop {
            match check(channel.clone()).await {
                // Its node gave the job up, and says to start it again.
                Err(status) if status.code() == Code::Unavailable => sleep(LOOKS_EVERY).await,
                ended => return ended,
            }
        }
    };
    let failed = |why: String| vec![broken(Invariant::EverythingEnds, "the check of the database".to_owned(), why)];
    match timeout(CHECKS_WITHIN, checking).await {
        Ok(Ok(findings)) => findings,
        Ok(Err(status)) => failed(format!("{:?} {}", status.code(), status.message())),
        Err(_elapsed) => failed("it does not end".to_owned()),
    }
}
