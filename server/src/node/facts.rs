//! Collects node and cluster state for `perdure describe`.

use std::sync::Arc;

use futures::future::join_all;
use perdure_execution::archetype::Registry;
use perdure_frontend::{ClusterFacts, ClusterSource, NodeFacts, NodeSource};
use perdure_kernel::Timestamp;
use perdure_matching::Matching;
use perdure_membership::{Member, View};
use perdure_proto::{admin, peer};
use perdure_runtime::{ActorSystem, Violation};

use super::links::Links;
use crate::{VERSION, dynamic::Rejection, metrics::process::resident_bytes};

/// The name under which a rejected dynamic configuration travels among a node's violations. Nodes of release 41bf351
/// show that list as it is, so they report the rejection too.
const CONFIG_REJECTED: &str = "dynamic_config_is_valid";

/// The state that this node reports to its peers.
pub(super) fn for_peers(
    system: &ActorSystem,
    matching: &Matching,
    archetypes: &Registry,
    rejection: &Rejection,
) -> peer::NodeFacts {
    let mut facts = own_facts(system, matching, archetypes);
    facts.breaches.extend(rejection.reason().map(|found| peer::Breach {
        invariant: CONFIG_REJECTED.to_owned(),
        count: 1,
        about: "its file".to_owned(),
        found,
        at: None,
    }));
    facts
}

fn own_facts(system: &ActorSystem, matching: &Matching, archetypes: &Registry) -> peer::NodeFacts {
    peer::NodeFacts {
        version: VERSION.to_owned(),
        task_queues: matching.queue_count() as u64,
        resident_bytes: resident_bytes(),
        breaches: system.violations().all().into_iter().map(violation).collect(),
        actor_types: archetypes.actor_types().iter().map(|name| (*name).to_owned()).collect(),
    }
}

fn violation(Violation { count, last, at }: Violation) -> peer::Breach {
    peer::Breach {
        invariant: last.invariant.name().to_owned(),
        count,
        about: last.about,
        found: last.found,
        at: at.to_proto_opt(),
    }
}

/// Returns a function that reads this node's current state.
pub(super) fn source(system: &ActorSystem, matching: Matching, archetypes: Arc<Registry>) -> NodeSource {
    let (system, started) = (system.clone(), system.clock().now());
    Arc::new(move || NodeFacts {
        own: own_facts(&system, &matching, &archetypes),
        started,
        threads: system.thread_count(),
        actors: system.actor_count(),
    })
}

/// Returns a function that collects the state of every node.
pub(super) fn cluster(links: Option<Arc<Links>>, rejection: Rejection) -> ClusterSource {
    Arc::new(move || {
        let (links, own) = (links.clone(), rejection.reason());
        Box::pin(async move {
            let own = |node: &str| own.iter().map(|reason| config_rejected(node, reason)).collect::<Vec<_>>();
            let Some(links) = links else { return ClusterFacts { nodes: Vec::new(), problems: own("this node") } };
            let view = links.views().current();
            let mut nodes = join_all(view.members().iter().map(|member| describe(&links, &view, member))).await;
            let mut problems: Vec<_> = links.problems().iter().map(ToString::to_string).collect();
            // A partitioned node is not in its own view's members.
            if view.member(view.me()).is_none() {
                problems.extend(own("this node"));
            }
            for admin::ClusterNode { internal_address, told, .. } in &mut nodes {
                let Some(told) = told else { continue };
                let rejections = told.breaches.extract_if(.., |violation| violation.invariant == CONFIG_REJECTED);
                let node = format!("the node at {internal_address}");
                problems.extend(rejections.map(|rejection| config_rejected(&node, &rejection.found)));
            }
            ClusterFacts { nodes, problems }
        })
    })
}

fn config_rejected(node: &str, reason: &str) -> String {
    format!("{node} has rejected its dynamic configuration, and keeps the settings that it had: {reason}")
}

async fn describe(links: &Links, view: &View, member: &Member) -> admin::ClusterNode {
    let started = i64::try_from(member.generation).unwrap_or(0).saturating_mul(1_000_000);
    admin::ClusterNode {
        internal_address: member.address.to_string(),
        public_address: member.public.to_string(),
        services: member.services.to_string(),
        started: Some(Timestamp::from_nanos(started).to_proto()),
        shards: u32::try_from(view.shards_of(&member.address).count()).unwrap_or(u32::MAX),
        told: links.peer_client.facts_of(&member.address).await,
    }
}
