//! The actor that runs namespace deletions.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use perdure_kernel::{NamespaceId, ServiceResult, Timestamp, backoff};
use perdure_rpc::namespaces::Deletion;
use perdure_runtime::{Actor, Ctx, lock};

use super::job::{DeletionJob, unreadable};
use crate::service::Shared;

/// Maximum concurrent namespace deletions. Others wait.
const AT_ONCE_MAX: usize = 4;

/// Backoff after a failed deletion. It doubles with every failure.
const RETRY_INITIAL: Duration = Duration::from_secs(1);

/// Maximum backoff.
const RETRY_MAX: Duration = Duration::from_secs(60);

pub(crate) enum DeletionMsg {
    /// Check for new deletions.
    Rescan,
    /// A deletion finished or failed. `None` means that another node has taken it over.
    Ended { id: NamespaceId, result: ServiceResult<Option<()>> },
}

struct DeletionEntry {
    deletion: Deletion,
    running: bool,
    failures: i32,
    /// The earliest time for the next attempt.
    at: Timestamp,
}

/// The deletion actor. Each node has one.
pub(crate) struct Deletions {
    shared: Arc<Shared>,
    entries: BTreeMap<NamespaceId, DeletionEntry>,
}

impl Deletions {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        Self { shared, entries: BTreeMap::new() }
    }

    fn inspect(&mut self) {
        let deletions = self.shared.namespaces.deletions();
        self.entries.retain(|id, entry| {
            let is_kept = entry.running || deletions.iter().any(|deletion| deletion.id == *id);
            if !is_kept {
                // Another node has finished the deletion.
                self.shared.forget_progress(id);
            }
            is_kept
        });
        for deletion in deletions {
            let id = deletion.id.clone();
            let entry = DeletionEntry { deletion, running: false, failures: 0, at: Timestamp::EPOCH };
            self.entries.entry(id.clone()).or_insert(entry);
            self.shared.progress(&id);
        }
    }

    fn begin(&mut self, ctx: &mut Ctx<Self>) {
        let now = ctx.now();
        let mut running = self.entries.values().filter(|entry| entry.running).count();
        for (id, entry) in &mut self.entries {
            if entry.running || running == AT_ONCE_MAX || !self.shared.is_ours(id.as_str()) {
                continue;
            }
            if entry.at > now {
                ctx.set_timer(entry.at);
                continue;
            }
            running += 1;
            entry.running = true;
            let progress = self.shared.progress(id);
            let job = DeletionJob { shared: Arc::clone(&self.shared), deletion: entry.deletion.clone(), progress };
            let (shared, id) = (Arc::clone(&self.shared), id.clone());
            let run = async move {
                let name = format!("deletion of {}", job.deletion.id);
                shared.once(&name, job.run()).await.map_err(unreadable)?.transpose()
            };
            ctx.spawn_io(run, move |result| DeletionMsg::Ended { id, result });
        }
    }

    fn ended(&mut self, id: NamespaceId, result: ServiceResult<Option<()>>, now: Timestamp) {
        let error = match result {
            Ok(Some(())) => {
                metrics::counter!("reclaim_resources_namespace_delete_success").increment(1);
                if let Some(entry) = self.entries.remove(&id) {
                    tracing::info!(namespace = entry.deletion.name, %id, "namespace deleted");
                }
                return self.shared.forget_progress(&id);
            }
            Ok(None) => {
                if let Some(entry) = self.entries.get_mut(&id) {
                    entry.running = false;
                    entry.at = now + RETRY_INITIAL;
                }
                return;
            }
            Err(error) => error,
        };
        metrics::counter!("reclaim_resources_namespace_delete_failure").increment(1);
        let Some(entry) = self.entries.get_mut(&id) else { return };
        tracing::warn!(namespace = entry.deletion.name, %id, %error, "namespace deletion failed; retrying");
        entry.running = false;
        entry.failures = entry.failures.saturating_add(1);
        entry.at = now + backoff::exponential(RETRY_INITIAL, 2.0, RETRY_MAX, entry.failures);
        lock(&self.shared.progress(&id)).trouble = error.message.to_string();
    }
}

impl Actor for Deletions {
    type Msg = DeletionMsg;
    const KIND: &'static str = "namespace_deletions";

    fn started(&mut self, ctx: &mut Ctx<Self>) {
        self.inspect();
        self.begin(ctx);
    }

    fn handle(&mut self, msg: DeletionMsg, ctx: &mut Ctx<Self>) {
        match msg {
            DeletionMsg::Rescan => self.inspect(),
            DeletionMsg::Ended { id, result } => self.ended(id, result, ctx.now()),
        }
        self.begin(ctx);
    }

    fn timer(&mut self, ctx: &mut Ctx<Self>) {
        self.begin(ctx);
    }
}
