//! The services, each from the ground and from clients of those that it calls.

use std::sync::Arc;

use perdure_auth::Guard;
use perdure_config::{At, Settings};
use perdure_frontend::{ClusterInfo, Frontend, FrontendParts, TestTime, Unread};
use perdure_history::{History, HistoryParts, HistorySettings};
use perdure_kernel::settings::MemorySettings;
use perdure_matching::{Matching, MatchingParts};
use perdure_outbound::{HttpSender, Proxies};
use perdure_rpc::{HistoryClient, Views, jobs::JobService, peer::Owners};
use perdure_runtime::{ActorSystem, Permits, Placement};
use perdure_worker::{Jobs, JobsParts};

use super::{
    facts,
    ground::{Ground, TEST_RETENTION},
    links::Links,
    settings,
};
use crate::dynamic::Rejection;

/// Requests in flight at once, long polls included; more are refused with `RESOURCE_EXHAUSTED`.
const REQUESTS_MAX: usize = 50_000;

/// Task queue partitions in memory at once.
const QUEUES_MAX: usize = 200_000;

/// Stage of task queues in the order of stopping: before the history shards (10), which they call.
const MATCHING_STAGE: u32 = 20;

/// Stage of the server's own jobs in the order of stopping: first of all, since they call all others.
const JOBS_STAGE: u32 = 30;

/// Shards and task queues: the two call each other.
pub(super) fn history_and_matching(ground: &Ground) -> (Arc<History>, Matching) {
    let peer_client = ground.links.as_ref().map(|links| links.peer_client.clone());
    let history = History::new(ground.cluster.shard_map.clone());
    let matching = Matching::new(MatchingParts {
        system: ground.system.clone(),
        history: history.client(),
        peer_client: peer_client.clone(),
        store: Arc::clone(&ground.stores.main) as _,
        settings: Arc::new(settings::Matching(ground.config.clone())),
        queues_max: QUEUES_MAX,
        stage: MATCHING_STAGE,
        seed: ground.seed.rotate_left(17),
    });
    let parts = HistoryParts {
        store: Arc::clone(&ground.stores.main),
        shard_map: ground.cluster.shard_map.clone(),
        namespaces: ground.namespaces.clone(),
        archetypes: Arc::clone(&ground.archetypes),
        callbacks: Arc::new(HttpSender::new(Proxies::from_environment(&|name| std::env::var(name).ok()))),
        archives: Arc::clone(&ground.archives),
        lists: ground.stores.listing(),
        visibility: ground.stores.lists.clone().map(|lists| lists as _),
        peer_client,
        settings: HistorySettings {
            owner: ground.address.to_string(),
            cache_bytes: cache_bytes(&ground.config.settings()),
            ..HistorySettings::default()
        },
        time: ground.time.clone(),
        seed: ground.seed,
    };
    history.start(&ground.system, &parts, &matching.client());
    let cached = Arc::downgrade(&history);
    ground.config.on_change(move |settings| {
        cached.upgrade().map(|history| history.set_cache_bytes(cache_bytes(settings))).is_some()
    });
    (history, matching)
}

fn cache_bytes(settings: &Settings) -> usize {
    settings.read::<MemorySettings>(At::Server).execution_cache_bytes
}

/// Whom calls of other nodes are handed to.
pub(super) fn owners(ground: &Ground, history: &Arc<History>, matching: &Matching, rejection: Rejection) -> Owners {
    let (system, told) = (ground.system.clone(), matching.clone());
    Owners {
        history: Some(Arc::clone(history) as _),
        matching: Some(Arc::new(matching.clone())),
        namespaces: ground.namespaces.clone(),
        changes: Some(ground.namespaces.owners()),
        archetypes: Arc::clone(&ground.archetypes),
        facts: Arc::new(move || facts::for_peers(&system, &told, &rejection)),
    }
}

/// The server's own jobs.
pub(super) fn jobs(ground: &Ground, history: HistoryClient) -> Arc<dyn JobService> {
    Arc::new(Jobs::start(
        &ground.system,
        JobsParts {
            store: Arc::clone(&ground.jobs_store),
            lists: ground.stores.lists.is_none(),
            history,
            namespaces: ground.namespaces.clone(),
            archetypes: Arc::clone(&ground.archetypes),
            views: ground.links.as_deref().map(Links::views),
            settings: settings::source(&ground.config),
            stage: JOBS_STAGE,
            seed: ground.seed.rotate_left(7),
        },
    ))
}

/// The public services. WorkflowService is reported as not serving yet.
pub(super) async fn frontend(
    ground: &Ground,
    history: HistoryClient,
    matching: Matching,
    jobs: Arc<dyn JobService>,
    guard: Option<Arc<Guard>>,
    rejection: Rejection,
) -> Frontend {
    let (cluster, told) = (&ground.cluster, &ground.told);
    Frontend::new(FrontendParts {
        history,
        matching: matching.client(),
        namespaces: ground.namespaces.clone(),
        archives: Arc::clone(&ground.archives),
        visibility: ground.stores.listing(),
        cluster: ClusterInfo {
            cluster_id: cluster.id.clone(),
            cluster_name: cluster.name.clone(),
            rpc_address: told.address.clone().unwrap_or_else(|| ground.address.to_string()),
            history_shard_count: u32::try_from(cluster.shard_map.shards().count()).unwrap_or(u32::MAX),
            persistence_store: ground.stores.main.backend().to_owned(),
            visibility_store: ground.stores.listing_backend().to_owned(),
            initial_failover_version: told.failover_version,
            failover_version_increment: told.failover_increment,
        },
        clock: Arc::clone(&ground.clock),
        settings: settings::frontend(&ground.config, &ground.census),
        permits: Permits::new("frontend requests", REQUESTS_MAX),
        jobs,
        node: facts::source(&ground.system, matching),
        others: facts::cluster(ground.links.clone(), rejection),
        guard,
        test: ground
            .time
            .clone()
            .map(|time| TestTime { time, any_namespace: ground.any_namespace.then_some(TEST_RETENTION) }),
        unread: ground.links.as_ref().map(|_| Unread::start(&ground.system)),
        seed: ground.seed.rotate_left(33),
    })
    .await
}

/// Tells load balancers when this node is of no use: one that the larger part of its cluster does not hear owns nothing,
/// and reaches nobody who does.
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
