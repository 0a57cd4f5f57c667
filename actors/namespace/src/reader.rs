//! The actor that reads namespaces from the store for its node.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use perdure_kernel::{Namespace, NamespaceId, ServiceError, ServiceResult, Timestamp};
use perdure_persistence::{SharedStore, namespace::NamespaceRow};
use perdure_runtime::{Actor, Ctx, Reply};

use crate::{fault, list, snapshots::Snapshots, write};

/// How long a missing name stays in the negative cache.
const ABSENT_FOR: Duration = Duration::from_secs(1);

/// Maximum names in the negative cache. Further missing names are read from the store each time.
const ABSENT_MAX: usize = 1024;

/// Maximum reads in flight. Further callers are rejected.
const READS_MAX: usize = 256;

type LookupResult = Reply<ServiceResult<Arc<Namespace>>>;

/// State that survives restarts of the actor.
pub(crate) struct Shared {
    pub(crate) store: SharedStore,
    pub(crate) snapshots: Snapshots,
    /// Nodes of the cluster, this one included.
    pub(crate) nodes: AtomicUsize,
    pub(crate) refresh_interval: Duration,
}

impl Shared {
    fn has_peers(&self) -> bool {
        self.nodes.load(Ordering::Acquire) > 1
    }
}

pub(crate) enum ReaderMsg {
    /// Find a name that is not cached.
    Resolve { name: String, answer: LookupResult },
    /// The store answered.
    Found { name: String, result: ServiceResult<Option<NamespaceRow>> },
    /// The number of nodes changed.
    NodesChanged,
    /// A round of [`refresh`] is over.
    Refreshed,
}

/// One per node. Coalesces concurrent lookups of a name into one store read.
pub(crate) struct NamespaceReader {
    shared: Arc<Shared>,
    waiting: BTreeMap<String, Vec<LookupResult>>,
    /// The negative cache: missing names and their expiry times.
    absent: BTreeMap<String, Timestamp>,
    refreshing: bool,
}

impl NamespaceReader {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        Self { shared, waiting: BTreeMap::new(), absent: BTreeMap::new(), refreshing: false }
    }

    fn resolve(&mut self, name: String, answer: LookupResult, ctx: &mut Ctx<Self>) {
        if let Some(namespace) = self.shared.snapshots.by_name(&name) {
            return answer.send(Ok(namespace));
        }
        if self.absent.get(&name).is_some_and(|until| ctx.now() < *until) {
            return answer.send(Err(fault::not_found(&name)));
        }
        if let Some(waiting) = self.waiting.get_mut(&name) {
            return waiting.push(answer);
        }
        if self.waiting.len() >= READS_MAX {
            let refusal = ServiceError::unavailable("too many lookups of unknown namespaces are in flight; try again");
            return answer.send(Err(refusal));
        }
        let shared = Arc::clone(&self.shared);
        let wanted = name.clone();
        self.waiting.insert(name.clone(), vec![answer]);
        ctx.spawn_io(async move { write::read_name(&shared.store, &wanted).await }, move |result| ReaderMsg::Found {
            name,
            result,
        });
    }

    fn found(&mut self, name: &str, result: ServiceResult<Option<NamespaceRow>>, now: Timestamp) {
        let answer = match result {
            Ok(Some(row)) => self.shared.snapshots.publish(&row).map(|entry| Arc::clone(&entry.namespace)),
            // It may have been registered on this node during the read.
            Ok(None) => self.shared.snapshots.by_name(name).ok_or_else(|| fault::not_found(name)),
            Err(error) => Err(error),
        };
        if matches!(&answer, Err(error) if *error == fault::not_found(name)) {
            self.remember_absent(name, now);
        }
        for waiting in self.waiting.remove(name).into_iter().flatten() {
            waiting.send(answer.clone());
        }
    }

    fn remember_absent(&mut self, name: &str, now: Timestamp) {
        if self.absent.len() >= ABSENT_MAX {
            self.absent.retain(|_, until| now < *until);
        }
        if self.absent.len() < ABSENT_MAX {
            self.absent.insert(name.to_owned(), now + ABSENT_FOR);
        }
    }

    /// Arms the refresh timer only while other nodes exist that may change namespaces.
    fn plan(&self, wait: Duration, ctx: &mut Ctx<Self>) {
        if !self.shared.has_peers() {
            ctx.clear_timer();
        } else if !self.refreshing && ctx.timer_due().is_none() {
            ctx.set_timer(ctx.now() + wait);
        }
    }
}

impl Actor for NamespaceReader {
    type Msg = ReaderMsg;
    const KIND: &'static str = "namespace_reader";

    fn started(&mut self, ctx: &mut Ctx<Self>) {
        self.plan(self.shared.refresh_interval, ctx);
    }

    fn handle(&mut self, msg: ReaderMsg, ctx: &mut Ctx<Self>) {
        match msg {
            ReaderMsg::Resolve { name, answer } => self.resolve(name, answer, ctx),
            ReaderMsg::Found { name, result } => self.found(&name, result, ctx.now()),
            // Refresh now, because this node has not been notified of the others' earlier changes.
            ReaderMsg::NodesChanged => self.plan(Duration::ZERO, ctx),
            ReaderMsg::Refreshed => {
                self.refreshing = false;
                self.plan(self.shared.refresh_interval, ctx);
            }
        }
    }

    fn timer(&mut self, ctx: &mut Ctx<Self>) {
        self.refreshing = true;
        let shared = Arc::clone(&self.shared);
        ctx.spawn_io(async move { refresh(&shared).await }, |()| ReaderMsg::Refreshed);
    }
}

/// Loads other nodes' changes. A failure is logged, and the next round retries.
async fn refresh(shared: &Shared) {
    if let Err(error) = load(shared).await {
        tracing::warn!(%error, "namespaces could not be refreshed");
    }
}

/// Reads every namespace, and forgets those that are gone.
pub(crate) async fn load(shared: &Shared) -> ServiceResult<()> {
    // Collect the ids before listing, so that a namespace registered meanwhile is not mistaken for a deleted one.
    let mut gone: Vec<NamespaceId> = shared.snapshots.ids();
    let mut rows = list::read_all(&shared.store).await?;
    rows.sort_unstable_by(|a, b| a.id.cmp(&b.id));
    gone.retain(|id| rows.binary_search_by(|row| row.id.cmp(id)).is_err());
    for row in &rows {
        // One corrupt record must not hide the others. It is logged, and lookups of it return an error.
        let _ = shared.snapshots.publish(row);
    }
    shared.snapshots.forget(&gone);
    Ok(())
}
