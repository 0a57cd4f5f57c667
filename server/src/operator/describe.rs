//! `perdure describe`.

use perdure_proto::{
    admin::{
        self, DescribeClusterRequest, DescribeNamespaceRequest, DescribeNodeRequest, DescribeQueueRequest,
        DescribeShardRequest,
    },
    peer::{Breach, NodeFacts},
};

use super::{
    client::{connect, refused},
    credentials::Credentials,
    facts::{Fact, FactList},
    flags::{DescribeOptions, DescribeTarget, Server},
    print,
};
use crate::StartError;

pub(super) async fn describe(options: DescribeOptions) -> Result<(), StartError> {
    let DescribeOptions { subject, server: Server { address, credentials }, json } = options;
    let mut client = connect(&address, &credentials).await?;
    let mut failures = 0;
    let facts = match subject {
        DescribeTarget::Shard { number, workflow_id, namespace } => {
            let workflow_id = workflow_id.unwrap_or_default();
            let request = DescribeShardRequest { shard: number.unwrap_or_default(), namespace, workflow_id };
            client.describe_shard(request).await.map(|answer| shard(answer.into_inner()))
        }
        DescribeTarget::Queue { name, namespace } => {
            let request = DescribeQueueRequest { namespace, name };
            client.describe_queue(request).await.map(|answer| queue(answer.into_inner()))
        }
        DescribeTarget::Namespace { name } => {
            let request = DescribeNamespaceRequest { namespace: name };
            client.describe_namespace(request).await.map(|answer| namespace(answer.into_inner()))
        }
        DescribeTarget::Node => {
            client.describe_node(DescribeNodeRequest {}).await.map(|answer| node(answer.into_inner()))
        }
        DescribeTarget::Cluster { check } => match client.describe_cluster(DescribeClusterRequest {}).await {
            Ok(answer) => {
                let (facts, problems) = cluster(answer.into_inner(), &credentials).await;
                failures = if check { problems } else { 0 };
                Ok(facts)
            }
            Err(status) => Err(status),
        },
    };
    let facts = facts.map_err(|status| refused(&address, &status))?;
    print(&if json { facts.json().to_string() } else { facts.text() });
    if failures == 0 { Ok(()) } else { Err(StartError::Failed(format!("problems in the cluster: {failures}"))) }
}

fn shard(shard: admin::DescribeShardResponse) -> FactList {
    let range = |range: admin::TokenRange| {
        let token = |token: u32| format!("{token:#010x}");
        FactList::default().with("First", token(range.first)).with("Last", token(range.last))
    };
    let lease = match shard.range_id {
        0 => "waits for its lease".to_owned(),
        id => id.to_string(),
    };
    FactList::default()
        .with("Shard", shard.shard)
        .with("Share of ids", Fact::Share(shard.share))
        .with("Owner", shard.owner)
        .with("Range id", lease)
        .with("Restarts", shard.renewals)
        .with("Executions in memory", shard.executions)
        .with("Cache", Fact::Bytes(shard.cache_bytes))
        .with("Cache limit", Fact::Bytes(shard.cache_bytes_max))
        .with("Immediate tasks", shard.tasks)
        .with("Timers in memory", shard.timers)
        .with("Next timer", shard.next_timer)
        .with("Timers in memory until", shard.timer_horizon)
        .with("Long polls", shard.long_polls)
        .with("Requests waiting", shard.waiting)
        .with("Commit in flight for", shard.commit_age)
        .with("Token ranges", shard.ranges.into_iter().map(range).collect::<Vec<_>>())
}

fn queue(queue: admin::DescribeQueueResponse) -> FactList {
    let mut pollers = Vec::new();
    let mut partitions = Vec::new();
    for part in queue.partitions {
        for poller in &part.pollers {
            pollers.push(
                FactList::default()
                    .with("Type", part.r#type.as_str())
                    .with("Partition", part.partition)
                    .with("Identity", poller.identity.as_str())
                    .with("Last seen", poller.last_seen),
            );
        }
        partitions.push(
            FactList::default()
                .with("Type", part.r#type)
                .with("Partition", part.partition)
                .with("Backlog", u64::try_from(part.backlog).unwrap_or_default())
                .with("Age", part.backlog_age)
                .with("Added", Fact::Rate(part.added_per_second.into()))
                .with("Dispatched", Fact::Rate(part.dispatched_per_second.into()))
                .with("Rate limit", Fact::Rate(part.rate_limit.into())),
        );
    }
    FactList::default()
        .with("Task queue", queue.name)
        .with("Namespace", queue.namespace)
        .with("Partitions", partitions)
        .with("Pollers", pollers)
}

fn namespace(namespace: admin::DescribeNamespaceResponse) -> FactList {
    let count = |count: admin::Count| FactList::default().with("Status", count.name).with("Count", count.count);
    let facts = FactList::default()
        .with("Namespace", namespace.name)
        .with("Id", namespace.id)
        .with("State", namespace.state)
        .with("Retention", namespace.retention)
        .with("Search attributes", namespace.search_attributes)
        .with("Workflow rules", namespace.workflow_rules)
        .with("Standalone activities", namespace.standalone_activities);
    let facts = match namespace.deletion {
        None => facts,
        Some(deletion) => facts
            .with("Name before deletion", deletion.former_name)
            .with("Deletion requested", deletion.requested_at)
            .with("Removed not before", deletion.remove_at)
            .with("Deletion", deletion.stage)
            .with("Executions removed", deletion.removed)
            .with("Executions left", deletion.left)
            .with("Last failure", Some(deletion.trouble).filter(|trouble| !trouble.is_empty())),
    };
    facts.with("Workflows", namespace.workflows.into_iter().map(count).collect::<Vec<_>>())
}

/// Combines one node's view of the cluster with each node's own report. Also returns the number of problems.
async fn cluster(cluster: admin::DescribeClusterResponse, credentials: &Credentials) -> (FactList, usize) {
    let mut nodes = Vec::new();
    let mut problems = cluster.problems;
    for member in cluster.nodes {
        // Only frontends accept calls from outside the cluster.
        let public = Some(member.public_address).filter(|address| !address.is_empty());
        let answer = match &public {
            Some(address) => ask_node(address, credentials).await,
            None => None,
        };
        if let (Some(address), None) = (&public, &answer) {
            problems.push(format!("the node at {address} is unreachable from here"));
        }
        // For a standalone node, or one that its peers cannot reach, use its direct response.
        let told = member.told.or_else(|| answer.map(of_itself));
        let address = public.as_ref().unwrap_or(&member.internal_address);
        let breaches = told.iter().flat_map(|told| &told.breaches);
        problems.extend(breaches.map(|breach| report_violation(address, breach)));
        nodes.push(
            FactList::default()
                .with("Address", public)
                .with("Internal address", member.internal_address)
                .with("Services", member.services)
                .with("Started", member.started)
                .with("Version", told.as_ref().map(|told| told.version.clone()))
                .with("Shards", member.shards)
                .with("Task queue partitions", told.as_ref().map(|told| told.task_queues))
                .with("Memory", told.as_ref().map_or(Fact::Nothing, |told| Fact::Bytes(told.resident_bytes))),
        );
    }
    let problem = |text: String| FactList::default().with("Problem", text);
    let count = problems.len();
    let facts = FactList::default()
        .with("Cluster", cluster.name)
        .with("Cluster id", cluster.id)
        .with("Store", cluster.store)
        .with("Shards", cluster.shards)
        .with("Nodes", nodes)
        .with("Problems", problems.into_iter().map(problem).collect::<Vec<_>>());
    (facts, count)
}

fn of_itself(node: admin::DescribeNodeResponse) -> NodeFacts {
    let admin::DescribeNodeResponse { version, task_queues, resident_bytes, breaches, .. } = node;
    NodeFacts { version, task_queues, resident_bytes, breaches, ..Default::default() }
}

/// Formats an invariant violation.
fn report_violation(address: &str, breach: &Breach) -> String {
    let Breach { invariant, count, about, found, at } = breach;
    let times = if *count == 1 { "once".to_owned() } else { format!("{count} times") };
    let at = at.map(|at| format!(" at {at}")).unwrap_or_default();
    format!("the node at {address} found {invariant} violated {times}, last{at} in {about}: {found}")
}

async fn ask_node(address: &str, credentials: &Credentials) -> Option<admin::DescribeNodeResponse> {
    let mut client = connect(address, credentials).await.ok()?;
    client.describe_node(DescribeNodeRequest {}).await.ok().map(tonic::Response::into_inner)
}

fn node(node: admin::DescribeNodeResponse) -> FactList {
    let check = node.last_check;
    FactList::default()
        .with("Version", node.version)
        .with("Address", node.address)
        .with("Cluster", node.cluster_name)
        .with("Cluster id", node.cluster_id)
        .with("Started", node.started)
        .with("Store", node.store)
        .with("Shards", node.shards)
        .with("Threads", node.threads)
        .with("Actors", node.actors)
        .with("Task queue partitions", node.task_queues)
        .with("Requests in flight", node.requests)
        .with("Request limit", node.requests_max)
        .with("Memory", Fact::Bytes(node.resident_bytes))
        .with("Last check", check.as_ref().and_then(|check| check.ended))
        .with("Runs checked", check.as_ref().map(|check| check.runs))
        .with("Findings", check.as_ref().map(|check| check.findings))
        .with("Repaired", check.as_ref().map(|check| check.repaired))
}

#[cfg(test)]
mod tests {
    use perdure_proto::Timestamp;

    use super::*;

    #[tokio::test]
    async fn invariant_violations_are_among_the_problems() {
        let breach = Breach {
            invariant: "one_open_run".to_owned(),
            count: 2,
            about: "order-7".to_owned(),
            found: "two runs are open".to_owned(),
            at: Some(Timestamp { seconds: 1_767_225_600, nanos: 0 }),
        };
        let told = |breaches| Some(NodeFacts { version: "1".to_owned(), breaches, ..NodeFacts::default() });
        let node = |address: &str, breaches| admin::ClusterNode {
            internal_address: address.to_owned(),
            told: told(breaches),
            ..Default::default()
        };
        let well = node("10.0.0.1:6933", Vec::new());
        let shown = async |nodes| {
            let answer = admin::DescribeClusterResponse { nodes, ..Default::default() };
            cluster(answer, &Credentials::default()).await.0.text()
        };
        assert!(!shown(vec![well.clone()]).await.contains("violated"));
        let text = shown(vec![well, node("10.0.0.2:6933", vec![breach])]).await;
        let expected = "the node at 10.0.0.2:6933 found one_open_run violated 2 times, last at 2026-01-01T00:00:00Z in \
                        order-7: two runs are open";
        assert!(text.contains(expected), "{text}");
    }
}
