//! Adapters that give services their current settings from the dynamic configuration.

use std::sync::Arc;

use perdure_config::{At, DynamicConfig, Settings};
use perdure_frontend::FrontendSettings;
use perdure_kernel::settings::{ClusterFrontendSettings, Group, StoreRates, share_of};
use perdure_matching::{Partitions, QueueSettings};
use perdure_membership::Service;
use perdure_persistence::decorator::{CallClass, RateSource};
use perdure_proto::api::enums::TaskQueueType;
use perdure_rpc::{QueueName, TaskType};
use perdure_task_queue::workers::RegistrySettings;

use super::member_counts::MemberCounts;

/// Returns a function that reads the current value of server-wide settings.
pub(super) fn source<G: Group>(config: &DynamicConfig) -> Arc<dyn Fn() -> G + Send + Sync> {
    let config = config.clone();
    Arc::new(move || config.settings().read(At::Server))
}

/// The frontend's settings, recomputed only when the configuration or the number of frontends has changed.
pub(super) fn frontend(config: &DynamicConfig, census: &Arc<MemberCounts>) -> perdure_frontend::SettingsSource {
    let (config, census) = (config.clone(), Arc::clone(census));
    let read = |settings: &Settings, frontends: usize| {
        let (own, shared): (FrontendSettings, ClusterFrontendSettings) =
            (settings.read(At::Server), settings.read(At::Server));
        Arc::new(FrontendSettings {
            rps: share_of(shared.rps, frontends, own.rps),
            burst_ratio: settings.request_limits("", 1).burst_ratio,
            namespace_name_length_max: settings.limits("").id_length_max,
            connections: settings.read(At::Server),
            ..own
        })
    };
    let first = config.settings();
    let cached = arc_swap::ArcSwap::from_pointee(((first.version(), 1), read(&first, 1)));
    Arc::new(move || {
        let (settings, frontends) = (config.settings(), census.count(Service::Frontend));
        let (known, inputs) = (cached.load(), (settings.version(), frontends));
        if known.0 == inputs {
            return Arc::clone(&known.1);
        }
        let fresh = read(&settings, frontends);
        cached.store(Arc::new((inputs, Arc::clone(&fresh))));
        fresh
    })
}

/// This node's share of the limits on database calls.
pub(super) fn store_rates(config: &DynamicConfig, census: &Arc<MemberCounts>) -> RateSource {
    let (config, census) = (config.clone(), Arc::clone(census));
    Arc::new(move |class| {
        let rates: StoreRates = config.settings().read(At::Server);
        let share = |cluster_wide, service, per_node| share_of(cluster_wide, census.count(service), per_node);
        let rate = match class {
            CallClass::History => share(rates.history_cluster, Service::History, rates.history),
            CallClass::Matching => share(rates.matching_cluster, Service::Matching, rates.matching),
            CallClass::Namespaces => share(rates.frontend_cluster, Service::Frontend, rates.frontend),
            CallClass::Jobs => share(rates.worker_cluster, Service::Worker, rates.worker),
            CallClass::VisibilityReads => rates.visibility_reads,
            CallClass::VisibilityWrites => rates.visibility_writes,
        };
        (rate, rates.burst_ratio)
    })
}

/// Settings of task queues.
pub(super) struct MatchingSettingsSource(pub(super) DynamicConfig);

impl MatchingSettingsSource {
    fn read<G: Group>(&self, namespace: &str, queue: &QueueName) -> G {
        let kind = match queue.task_type {
            TaskType::Workflow => TaskQueueType::Workflow,
            TaskType::Activity => TaskQueueType::Activity,
        };
        self.0.settings().read(At::TaskQueue { namespace, name: &queue.name, kind })
    }
}

impl perdure_matching::SettingsSource for MatchingSettingsSource {
    fn queue(&self, namespace: &str, queue: &QueueName) -> QueueSettings {
        self.read(namespace, queue)
    }

    fn partitions(&self, namespace: &str, queue: &QueueName) -> Partitions {
        self.read(namespace, queue)
    }

    fn workers(&self) -> RegistrySettings {
        self.0.settings().read(At::Server)
    }
}
