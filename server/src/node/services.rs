//! Builds each service from the node context and the clients of the services that it calls.

use std::sync::Arc;

use perdure_auth::Guard;
use perdure_config::{At, Settings};
use perdure_frontend::{ClusterInfo, DelayedConfirmations, Frontend, FrontendParts, TestTime};
use perdure_history::{History, HistoryParts, HistorySettings};
use perdure_kernel::settings::MemorySettings;
use perdure_matching::{Matching, MatchingParts};
use perdure_outbound::{HttpSender, Proxies};
use perdure_rpc::{HistoryClient, Views, jobs::JobService, peer::LocalHandlers};
use perdure_runtime::{ActorSystem, Permits, Placement};
use perdure_worker::{Jobs, JobsParts};

use super::{
    facts,
    links::Links,
    node_context::{NodeContext, TEST_RETENTION},
    settings,
};
use crate::dynamic::Rejection;

/// Limit on requests in flight, including long polls. Further ones are rejected with `RESOURCE_EXHAUSTED`.
const REQUESTS_MAX: usize = 50_000;

/// Task queue partitions in memory at once.
const QUEUES_MAX: usize = 200_000;

/// Shutdown stage of task queues: before the history shards (10), which they call.
const MATCHING_STAGE: u32 = 20;

/// Shutdown stage of background jobs: first, because they call all other services.
const JOBS_STAGE: u32 = 30;

/// Builds history and matching together, because they call each other.
pub(super) fn history_and_matching(node_context: &NodeContext) -> (Arc<History>, Matching) {
    let peer_client = node_context.links.as_ref().map(|links| links.peer_client.clone());
    let history = History::new(node_context.cluster.shard_map.clone());
    let matching = Matching::new(MatchingParts {
        system: node_context.system.clone(),
        history: history.client(),
        peer_client: peer_client.clone(),
        store: Arc::clone(&node_context.stores.main) as _,
        settings: Arc::new(settings::MatchingSettingsSource(node_context.config.clone())),
        queues_max: QUEUES_MAX,
        stage: MATCHING_STAGE,
        seed: node_context.seed.rotate_left(17),
    });
    let parts = HistoryParts {
        store: Arc::clone(&node_context.stores.main),
        shard_map: node_context.cluster.shard_map.clone(),
        namespaces: node_context.namespaces.clone(),
        archetypes: Arc::clone(&node_context.archetypes),
        callbacks: Arc::new(HttpSender::new(Proxies::from_environment(&|name| std::env::var(name).ok()))),
        archives: Arc::clone(&node_context.archives),
        visibility_store: node_context.stores.listing(),
        visibility: node_context.stores.visibility_store.clone().map(|visibility_store| visibility_store as _),
        peer_client,
        settings: HistorySettings {
            owner: node_context.address.to_string(),
            cache_bytes: cache_bytes(&node_context.config.settings()),
            ..HistorySettings::default()
        },
        time: node_context.time.clone(),
        seed: node_context.seed,
    };
    history.start(&node_context.system, &parts, &matching.client());
    let cached = Arc::downgrade(&history);
    node_context.config.on_change(move |settings| {
        cached.upgrade().map(|history| history.set_cache_bytes(cache_bytes(settings))).is_some()
    });
    (history, matching)
}

fn cache_bytes(settings: &Settings) -> usize {
    settings.read::<MemorySettings>(At::Server).execution_cache_bytes
}

/// The handlers of calls from other nodes.
pub(super) fn owners(
    node_context: &NodeContext,
    history: &Arc<History>,
    matching: &Matching,
    rejection: Rejection,
) -> LocalHandlers {
    let (system, queues, archetypes) =
        (node_context.system.clone(), matching.clone(), Arc::clone(&node_context.archetypes));
    LocalHandlers {
        history: Some(Arc::clone(history) as _),
        matching: Some(Arc::new(matching.clone())),
        namespaces: node_context.namespaces.clone(),
        changes: Some(node_context.namespaces.owners()),
        archetypes: Arc::clone(&node_context.archetypes),
        facts: Arc::new(move || facts::for_peers(&system, &queues, &archetypes, &rejection)),
    }
}

/// Starts the background jobs.
pub(super) fn jobs(node_context: &NodeContext, history: HistoryClient) -> Arc<dyn JobService> {
    Arc::new(Jobs::start(
        &node_context.system,
        JobsParts {
            store: Arc::clone(&node_context.jobs_store),
            checks_visibility: node_context.stores.visibility_store.is_none(),
            history,
            namespaces: node_context.namespaces.clone(),
            archetypes: Arc::clone(&node_context.archetypes),
            views: node_context.links.as_deref().map(Links::views),
            settings: settings::source(&node_context.config),
            stage: JOBS_STAGE,
            seed: node_context.seed.rotate_left(7),
        },
    ))
}

/// Builds the frontend. Its health check reports WorkflowService as not serving yet.
pub(super) async fn frontend(
    node_context: &NodeContext,
    history: HistoryClient,
    matching: Matching,
    jobs: Arc<dyn JobService>,
    guard: Option<Arc<Guard>>,
    rejection: Rejection,
) -> Frontend {
    let (cluster, configured) = (&node_context.cluster, &node_context.configured_cluster);
    Frontend::new(FrontendParts {
        history,
        matching: matching.client(),
        namespaces: node_context.namespaces.clone(),
        archives: Arc::clone(&node_context.archives),
        visibility: node_context.stores.listing(),
        cluster: ClusterInfo {
            cluster_id: cluster.id.clone(),
            cluster_name: cluster.name.clone(),
            rpc_address: configured.address.clone().unwrap_or_else(|| node_context.address.to_string()),
            history_shard_count: u32::try_from(cluster.shard_map.shards().count()).unwrap_or(u32::MAX),
            persistence_store: node_context.stores.main.backend().to_owned(),
            visibility_store: node_context.stores.listing_backend().to_owned(),
            initial_failover_version: configured.failover_version,
            failover_version_increment: configured.failover_increment,
        },
        clock: Arc::clone(&node_context.clock),
        settings: settings::frontend(&node_context.config, &node_context.census),
        permits: Permits::new("frontend requests", REQUESTS_MAX),
        jobs,
        node: facts::source(&node_context.system, matching, Arc::clone(&node_context.archetypes)),
        others: facts::cluster(node_context.links.clone(), rejection),
        guard,
        test: node_context
            .time
            .clone()
            .map(|time| TestTime { time, any_namespace: node_context.any_namespace.then_some(TEST_RETENTION) }),
        confirmations: node_context.links.as_ref().map(|_| DelayedConfirmations::start(&node_context.system)),
        seed: node_context.seed.rotate_left(33),
    })
    .await
}

/// Fails the health check while this node is partitioned from the majority. Such a node owns nothing and cannot reach
/// any owner, so load balancers should avoid it.
pub(super) fn show_health(system: &ActorSystem, frontend: Frontend, mut views: Views) {
    let stopping = system.stopping();
    system.spawn_task(Placement::Thread(0), "health", move || async move {
        let follow = async {
            loop {
                let view = views.changed().await;
                if view.member(view.me()).is_some() {
                    frontend.set_serving().await;
                } else {
                    frontend.set_not_serving().await;
                }
            }
        };
        tokio::select! {
            biased;
            () = follow => {}
            () = stopping => {}
        }
    });
}
