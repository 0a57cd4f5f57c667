//! The cluster page: nodes, shards and current problems.

use futures::future::join_all;
use maud::{Markup, html};
use perdure_proto::{
    admin::{
        ClusterNode, DescribeClusterRequest, DescribeClusterResponse, DescribeNodeRequest, DescribeNodeResponse,
        DescribeShardRequest, DescribeShardResponse,
    },
    peer::Breach,
};

use super::{
    MenuSection, Page, PageError,
    parts::{
        self,
        TableColumn::{Number, Text},
    },
};
use crate::{caller::ask, display, page_request::PageRequest};

/// Maximum shards shown. Each costs a call.
const SHARDS_MAX: u32 = 64;

/// Renders the cluster as the serving node sees it.
pub(crate) async fn page(visit: &PageRequest) -> Result<Page, PageError> {
    let caller = &visit.caller;
    let cluster = async { ask!(caller, admins, describe_cluster, DescribeClusterRequest {}) };
    let node = async { ask!(caller, admins, describe_node, DescribeNodeRequest {}) };
    let (cluster, node) = tokio::join!(cluster, node);
    let (cluster, node) = (cluster?, node?);
    let shards = (1..=cluster.shards.min(SHARDS_MAX)).map(|shard| {
        let request = DescribeShardRequest { shard, ..Default::default() };
        async move { (shard, ask!(caller, admins, describe_shard, request).ok()) }
    });
    let shards = join_all(shards).await;
    let problems = problems(&cluster, &node, &shards);
    let check = node.last_check.as_ref();
    let body = html! {
        div #cluster data-live {
            div.title { h1 { "Cluster" } }
            @for problem in &problems { p.wait.stuck { (problem) } }
            @if problems.is_empty() { p.wait.done { "No problems found." } }
            (parts::facts([
                ("Name", parts::text(&cluster.name)),
                ("Store", parts::text(&cluster.store)),
                ("Shards", parts::text(cluster.shards.to_string())),
                ("Last database check", match check {
                    Some(check) => html! {
                        (display::moment_of(check.ended.as_ref(), visit.now)) ", "
                        (display::many(check.findings as i64, "finding", "findings")) " in "
                        (display::many(check.runs as i64, "run", "runs"))
                    },
                    None => html! {
                        span.quiet { "none since startup; " code { "perdure db check --address" } " runs one" }
                    },
                }),
                ("ID", html! { code { (cluster.id) } }),
            ]))
            h2 { "Nodes" }
            (nodes(visit, &cluster.nodes, &node))
            h2 { "This node" }
            (parts::facts([
                ("Requests in flight", html! {
                    (display::count(node.requests as i64)) " of " (display::count(node.requests_max as i64))
                }),
                ("Actors", html! {
                    (display::count(node.actors as i64))
                    span.quiet { " on " (display::many(node.threads.into(), "thread", "threads")) }
                }),
                ("Task queue partitions", parts::text(display::count(node.task_queues as i64))),
                ("Memory", parts::text(display::bytes(node.resident_bytes))),
            ]))
            h2 { "Shards" }
            (shards_table(visit, &shards))
            @if cluster.shards > SHARDS_MAX { p.quiet { "and " (cluster.shards - SHARDS_MAX) " more" } }
        }
    };
    Ok(Page::new(MenuSection::Cluster, "", "Cluster", body).live())
}

type ShardRow = (u32, Option<DescribeShardResponse>);

/// Describes each current problem in a sentence.
fn problems(cluster: &DescribeClusterResponse, node: &DescribeNodeResponse, shards: &[ShardRow]) -> Vec<String> {
    let mut problems = cluster.problems.clone();
    let silent = cluster.nodes.iter().filter(|node| node.told.is_none() && !node.internal_address.is_empty());
    problems.extend(silent.map(|node| format!("The node at {} is not responding.", node.internal_address)));
    let own = node.breaches.iter().map(|violation| (node.address.as_str(), violation));
    let others = cluster.nodes.iter().filter(|other| other.public_address != node.address);
    let others = others.flat_map(|node| {
        node.told.iter().flat_map(|told| &told.breaches).map(|violation| (node.internal_address.as_str(), violation))
    });
    problems.extend(own.chain(others).map(|(address, violation)| violation_text(address, violation)));
    for (number, shard) in shards {
        match shard {
            None => problems.push(format!("Shard {number} is not responding: its executions are blocked.")),
            Some(shard) if shard.range_id == 0 => {
                problems.push(format!("Shard {number} is acquiring its lease: its executions are blocked."));
            }
            Some(_) => {}
        }
    }
    if let Some(check) = node.last_check.as_ref().filter(|check| check.findings > check.repaired) {
        let left = display::many((check.findings - check.repaired) as i64, "finding", "findings");
        problems.push(format!("The last database check left {left} unrepaired."));
    }
    problems
}

fn violation_text(address: &str, violation: &Breach) -> String {
    let times = display::many(violation.count as i64, "time", "times");
    format!(
        "The node at {address} found invariant {} violated {times}, most recently for {}: {}. Please report this.",
        violation.invariant, violation.about, violation.found
    )
}

fn nodes(visit: &PageRequest, nodes: &[ClusterNode], own: &DescribeNodeResponse) -> Markup {
    html! {
        table.list {
            (parts::head(&[
                Text("State"), Text("Node"), Text("Services"), Text("Version"),
                Number("Shards"), Number("Memory"), Text("Started"),
            ]))
            tbody {
                @for node in nodes {
                    // A standalone node gossips no facts, so use its own response.
                    @let is_own = nodes.len() == 1 || node.public_address == own.address;
                    @let told = node.told.as_ref();
                    tr {
                        td {
                            @if is_own || told.is_some() { (parts::badge("Up", "s-well")) } @else {
                                (parts::badge("Unreachable", "s-bad"))
                            }
                        }
                        td.main {
                            (if node.public_address.is_empty() { &node.internal_address } else { &node.public_address })
                        }
                        td data-name="Services" {
                            @if node.services.is_empty() { "all" } @else { (node.services.replace(',', ", ")) }
                        }
                        td data-name="Version" { (told.map_or(own.version.as_str(), |told| told.version.as_str())) }
                        td.number data-name="Shards" { (node.shards) }
                        td.number data-name="Memory" {
                            (display::bytes(told.map_or(own.resident_bytes, |told| told.resident_bytes)))
                        }
                        td data-name="Started" { (display::moment_of(node.started.as_ref(), visit.now)) }
                    }
                }
            }
        }
    }
}

fn shards_table(visit: &PageRequest, shards: &[ShardRow]) -> Markup {
    html! {
        table.list {
            (parts::head(&[
                Text("State"), Text("Shard"), Text("Owner"), Number("Reloads"), Number("Cached executions"),
                Number("Tasks"), Number("Timers"), Text("Next timer"),
            ]))
            tbody {
                @for (number, shard) in shards {
                    tr {
                        @if let Some(shard) = shard {
                            td {
                                @if shard.range_id == 0 { (parts::badge("Acquiring lease", "s-stuck")) } @else {
                                    (parts::badge("Serving", "s-well"))
                                }
                            }
                            td.main { "Shard " (number) }
                            td data-name="Owner" { (shard.owner) }
                            td.number data-name="Reloads" { (display::count(shard.renewals as i64)) }
                            td.number data-name="Cached executions" { (display::count(shard.executions as i64)) }
                            td.number data-name="Tasks" { (display::count(shard.tasks as i64)) }
                            td.number data-name="Timers" { (display::count(shard.timers as i64)) }
                            td data-name="Next timer" { (display::moment_of(shard.next_timer.as_ref(), visit.now)) }
                        } @else {
                            td { (parts::badge("Unreachable", "s-bad")) }
                            td.main colspan="7" { "Shard " (number) }
                        }
                    }
                }
            }
        }
    }
}
