//! The node's handle to its background jobs.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex},
};

use perdure_execution::archetype::Registry;
pub use perdure_kernel::settings::JobSettings as WorkerSettings;
use perdure_kernel::{Clock, NamespaceId, ServiceError};
use perdure_membership::Service;
use perdure_persistence::{SharedStore, StoreResult};
use perdure_rpc::{
    HistoryClient, NamespaceDeletions, Views,
    jobs::{CheckEnd, CheckScope, CheckSummary, DeletionProgress, FindingSink, JobService},
};
use perdure_runtime::{ActorRef, ActorSystem, Placement, Reply, Supervision, lock};

use crate::{
    deletion::{self, Deletions},
    lease,
    scavenger::{self, Scavenger},
};

/// Returns the settings currently in effect.
pub type SettingsSource = Arc<dyn Fn() -> WorkerSettings + Send + Sync>;

/// The jobs' dependencies.
pub struct JobsParts {
    /// The database.
    pub store: SharedStore,
    /// Whether the database also holds the visibility records.
    pub checks_visibility: bool,
    /// The client for history shards.
    pub history: HistoryClient,
    /// Lists and removes the namespaces that are being deleted.
    pub namespaces: Arc<dyn NamespaceDeletions>,
    /// The archetypes other than workflows.
    pub archetypes: Arc<Registry>,
    /// The membership views that assign jobs; `None` on a single node.
    pub views: Option<Views>,
    /// The jobs' settings.
    pub settings: SettingsSource,
    /// The actors' shutdown stage. It must be higher than that of the history shards, which they call.
    pub stage: u32,
    /// Seeds jitter. Differs between processes.
    pub seed: u64,
}

/// State shared by the job actors.
pub(crate) struct Shared {
    pub(crate) store: SharedStore,
    pub(crate) checks_visibility: bool,
    pub(crate) history: HistoryClient,
    pub(crate) namespaces: Arc<dyn NamespaceDeletions>,
    pub(crate) archetypes: Arc<Registry>,
    views: Option<Views>,
    pub(crate) settings: SettingsSource,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) last_check: Mutex<Option<CheckSummary>>,
    deletions: Mutex<BTreeMap<NamespaceId, Arc<Mutex<DeletionProgress>>>>,
}

impl Shared {
    /// Whether this node owns a job. Each job has one owner in the cluster.
    pub(crate) fn is_ours(&self, job: &str) -> bool {
        self.views.as_ref().is_none_or(|views| {
            let view = views.current();
            view.owner(Service::Worker, job.as_bytes()).is_some_and(|owner| view.is_me(owner))
        })
    }

    /// Runs a job's work, under its lease if there are other nodes. Returns `None` if another node runs the job.
    pub(crate) async fn once<T>(&self, job: &str, work: impl Future<Output = T>) -> StoreResult<Option<T>> {
        match &self.views {
            Some(_) => lease::hold(&self.store, job, work).await,
            None => Ok(Some(work.await)),
        }
    }

    /// Returns a deletion's progress, creating it if needed.
    pub(crate) fn progress(&self, id: &NamespaceId) -> Arc<Mutex<DeletionProgress>> {
        Arc::clone(lock(&self.deletions).entry(id.clone()).or_default())
    }

    pub(crate) fn forget_progress(&self, id: &NamespaceId) {
        lock(&self.deletions).remove(id);
    }
}

/// This node's background jobs.
pub struct Jobs {
    shared: Arc<Shared>,
    scavenger: ActorRef<scavenger::ScavengerMsg>,
}

impl fmt::Debug for Jobs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Jobs").finish_non_exhaustive()
    }
}

impl Jobs {
    /// Spawns the actors. Deletions that a previous stop interrupted are resumed.
    pub fn start(system: &ActorSystem, parts: JobsParts) -> Self {
        let JobsParts { store, checks_visibility, history, namespaces, archetypes, views, settings, stage, seed } =
            parts;
        let shared = Arc::new(Shared {
            store,
            checks_visibility,
            history,
            namespaces,
            archetypes,
            views: views.clone(),
            settings,
            clock: Arc::clone(system.clock()),
            last_check: Mutex::default(),
            deletions: Mutex::default(),
        });
        let deletions = system.spawn(Placement::Hash(1), Supervision::new("namespace deletions", stage), {
            let shared = Arc::clone(&shared);
            move || Deletions::new(Arc::clone(&shared))
        });
        // A restarting actor checks for deletions when it starts.
        let inspect = move || drop(deletions.tell(deletion::DeletionMsg::Rescan));
        if let Some(views) = views {
            // The jobs of a node that left resume on another node.
            let inspect = inspect.clone();
            views.follow(system, Placement::Hash(1), "jobs' owners", move |_| inspect());
        }
        shared.namespaces.on_deletion(Box::new(inspect));
        let scavenger = system.spawn(Placement::Hash(2), Supervision::new("scavenger", stage), {
            let shared = Arc::clone(&shared);
            move || Scavenger::new(Arc::clone(&shared), seed)
        });
        Self { shared, scavenger }
    }
}

impl JobService for Jobs {
    fn check(&self, scope: CheckScope, findings: Box<dyn FindingSink>) -> CheckEnd {
        let (answer, answered) = Reply::channel();
        // A rejected message drops its reply channel, which the caller sees as an error.
        let _ = self.scavenger.tell(scavenger::ScavengerMsg::Check { scope, sink: findings, answer });
        Box::pin(async move {
            answered
                .await
                .unwrap_or_else(|_dropped| Err(ServiceError::unavailable("the check was interrupted; start it again")))
        })
    }

    fn last_check(&self) -> Option<CheckSummary> {
        *lock(&self.shared.last_check)
    }

    fn deletion(&self, namespace: &NamespaceId) -> Option<DeletionProgress> {
        let progress = lock(&self.shared.deletions).get(namespace).cloned()?;
        Some(lock(&progress).clone())
    }
}
