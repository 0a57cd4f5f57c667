//! Archival of closed runs to their namespace's archives, before retention deletes them.
//!
//! A run's timer triggers archival. The copy runs outside the actor while the timer's row stays in the store. The
//! result is processed as another wake-up, so a run is archived at least once.

use std::sync::Arc;

use perdure_archive::{ArchivedRun, Archives, Subject, record};
use perdure_execution::workflow::{WorkflowState, visibility_record};
use perdure_kernel::{ExecutionKey, Namespace, NamespaceArchive, ShardId, Timestamp, VisibilityRecord};
use perdure_persistence::{SharedStore, shard::Direction};
use perdure_proto::api::history::History;
use perdure_rpc::Address;
use perdure_runtime::Ctx;
use prost::Message;

use super::{
    Shard,
    listed::listed,
    memory::job::Job,
    message::{Archived, ShardMsg},
};
use crate::destinations::CallAdmission;

/// Event batches per read.
const BATCHES: usize = 64;

/// An archival in progress.
struct ArchiveJob {
    archives: Arc<Archives>,
    store: SharedStore,
    shard: ShardId,
    namespace: Arc<Namespace>,
    listed: VisibilityRecord,
    /// The id of the run's last event.
    last: i64,
}

impl Shard {
    /// Copies a run to the archives that its namespace currently enables. A copy that is not admitted is retried like a
    /// failed one.
    pub(super) fn archive(
        &self,
        state: &WorkflowState,
        namespace: Arc<Namespace>,
        entry: (Timestamp, i64),
        ctx: &mut Ctx<Self>,
    ) {
        let destination =
            (namespace.id.clone(), format!("{} {}", namespace.history_archive.uri, namespace.visibility_archive.uri));
        let ticket = match self.parts.destinations.enter(&destination, ctx.now()) {
            CallAdmission::Go(ticket) => Some(ticket),
            CallAdmission::Full | CallAdmission::Blocked(_) => None,
        };
        let (epoch, key, admitted) = (self.lifecycle.epoch(), state.key.clone(), ticket.is_some());
        let copy = ArchiveJob {
            archives: Arc::clone(&self.parts.archives),
            store: self.parts.store.clone(),
            shard: self.parts.id,
            namespace,
            listed: *listed(visibility_record(state), &*self.parts.namespaces),
            last: state.next_event_id() - 1,
        };
        let stopping = self.deliveries.stopping();
        let work = async move {
            tokio::select! {
                biased;
                done = copy.make(), if admitted => Some(done),
                () = stopping, if admitted => None,
                else => Some(false),
            }
        };
        ctx.spawn_io(work, move |done| ShardMsg::Archived(Box::new(Archived { epoch, key, entry, ticket, done })));
    }

    /// Returns the job that passes the result of an archival to its run.
    pub(super) fn archived(&self, archived: Archived, now: Timestamp) -> Option<(Address, Job)> {
        let Archived { epoch, key, entry, ticket, done } = archived;
        if let (Some(ticket), Some(done)) = (ticket, done) {
            ticket.done(done, now);
        }
        // If the lease has changed, the timer's row is reloaded and fires again.
        let done = done.filter(|_| epoch == self.lifecycle.epoch())?;
        Some((key.clone().into(), Job::Wake { key, entry, archived: Some(done) }))
    }
}

impl ArchiveJob {
    /// Archives the run. Returns true if everything was written.
    async fn make(self) -> bool {
        let Namespace { history_archive, visibility_archive, .. } = &*self.namespace;
        let wanted = |archive: &NamespaceArchive, subject| archive.enabled && self.archives.writes(subject);
        let histories = wanted(history_archive, Subject::Histories);
        if histories && !self.measured("history", self.history(&history_archive.uri)).await {
            return false;
        }
        if !wanted(visibility_archive, Subject::Records) {
            return true;
        }
        let shown_history = if histories { history_archive.uri.as_str() } else { "" };
        let record = record(&self.listed, &self.namespace.name, shown_history);
        let put = self.archives.put_record(&visibility_archive.uri, &record);
        self.measured("visibility", async { put.await.map_err(|error| error.to_string()) }).await
    }

    async fn measured(&self, target: &'static str, work: impl Future<Output = Result<(), String>>) -> bool {
        let began = tokio::time::Instant::now();
        let result = work.await;
        let status = if result.is_ok() { "ok" } else { "err" };
        let labels = [("target", target), ("status", status)];
        metrics::histogram!("archiver_archive_target_latency", &labels).record(began.elapsed().as_secs_f64());
        if let Err(error) = &result {
            let (namespace, workflow) = (&self.namespace.name, &self.listed.key.business.business_id);
            tracing::warn!(namespace, %workflow, target, error, "archival failed; keeping the run and retrying");
        }
        result.is_ok()
    }

    /// Copies the history, a few batches at a time.
    async fn history(&self, uri: &str) -> Result<(), String> {
        let ExecutionKey { business, run_id } = &self.listed.key;
        let run = ArchivedRun {
            namespace_id: business.namespace_id.to_string(),
            workflow_id: business.business_id.to_string(),
            run_id: run_id.to_string(),
        };
        let writer = self.archives.history_writer(uri, &self.namespace.name, &run);
        let mut writer = writer.map_err(|error| error.to_string())?;
        let mut next = 1;
        while next <= self.last {
            let key = &self.listed.key;
            let read = self.store.read_history(self.shard, key, next, self.last, Direction::Forward, BATCHES).await;
            let before = next;
            for batch in read.map_err(|error| error.to_string())? {
                let mut history = History::decode(batch.events).map_err(|error| error.to_string())?;
                history.events.retain(|event| (next..=self.last).contains(&event.event_id));
                let ids = history.events.iter().map(|event| event.event_id);
                if history.events.is_empty() || !ids.eq(next..next + history.events.len() as i64) {
                    return Err(format!("its history has gaps after event {}", next - 1));
                }
                next += history.events.len() as i64;
                writer.push(history).await.map_err(|error| error.to_string())?;
            }
            if next == before {
                return Err(format!("its history ends with event {} in place of {}", next - 1, self.last));
            }
        }
        writer.finish().await.map_err(|error| error.to_string())
    }
}
