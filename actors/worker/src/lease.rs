//! Leases for jobs that only one node of the cluster may run at a time.
//!
//! The ring assigns each job to a node, but nodes may briefly see different rings. A node therefore acquires a lease
//! before it starts a job. Job leases work like task queue leases: acquiring one fences the previous holder. The holder
//! renews the lease while it works, and stops if it cannot renew for [`HELD_FOR`]. The next holder waits that long
//! before it starts, so the nodes' clocks need not agree.

use std::time::Duration;

use bytes::Bytes;
use perdure_kernel::NamespaceId;
use perdure_persistence::{SharedStore, StoreErrorKind, StoreResult, task_queue::QueueKey};
use tokio::time::{Instant, sleep, timeout_at};

/// How long a lease is valid without renewal.
const HELD_FOR: Duration = Duration::from_secs(10);

/// The renewal interval.
const RENEWED_EVERY: Duration = Duration::from_secs(3);

/// Job leases are stored with task queue leases, under a namespace id that no user can have.
const NAMESPACE: &str = "jobs";

/// The lease record's content while the job runs.
const HELD: Bytes = Bytes::from_static(b"held");

/// Runs a job's `work` under its lease. Returns `None` if another node took the lease or renewal failed for too long.
/// The work is then cancelled at its current await point.
pub(crate) async fn hold<T>(store: &SharedStore, job: &str, work: impl Future<Output = T>) -> StoreResult<Option<T>> {
    let key = QueueKey { namespace_id: NamespaceId::from(NAMESPACE), name: job.to_owned(), task_type: 0 };
    let lease = store.acquire_queue(&key).await?;
    if !lease.record.is_empty() {
        sleep(HELD_FOR).await;
    }
    let lease = JobLease { store, key, range_id: lease.range_id };
    let began = Instant::now();
    match lease.renew().await {
        Ok(()) => {}
        Err(error) if error.kind == StoreErrorKind::LeaseLost => return Ok(None),
        Err(error) => return Err(error),
    }
    tokio::select! {
        biased;
        () = lease.lost(began + HELD_FOR) => Ok(None),
        done = work => {
            lease.release().await;
            Ok(Some(done))
        }
    }
}

struct JobLease<'a> {
    store: &'a SharedStore,
    key: QueueKey,
    range_id: i64,
}

impl JobLease<'_> {
    async fn renew(&self) -> StoreResult<()> {
        self.store.put_queue_record(&self.key, self.range_id, HELD).await
    }

    /// Renews the lease, and resolves when it is lost or has expired.
    async fn lost(&self, mut held_until: Instant) {
        loop {
            sleep(RENEWED_EVERY).await;
            let began = Instant::now();
            // The process may have been paused.
            if began >= held_until {
                return;
            }
            match timeout_at(held_until, self.renew()).await {
                Ok(Ok(())) => held_until = began + HELD_FOR,
                Ok(Err(error)) if error.kind == StoreErrorKind::LeaseLost => return,
                Ok(Err(_)) => {}
                Err(_over) => return,
            }
        }
    }

    /// Releases the lease so that the next holder need not wait. If this fails, the next holder waits.
    async fn release(&self) {
        let given_back = async {
            self.store.put_queue_record(&self.key, self.range_id, Bytes::new()).await?;
            self.store.delete_queue(&self.key).await
        };
        if let Err(error) = given_back.await {
            tracing::debug!(job = self.key.name, %error, "a job's lease was not released");
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::sync::Arc;

    use perdure_persistence::memory::MemoryStore;

    use super::*;

    const LONG: Duration = Duration::from_secs(100);

    fn store() -> SharedStore {
        Arc::new(MemoryStore::new())
    }

    #[tokio::test(start_paused = true)]
    async fn a_released_lease_is_acquired_without_waiting() {
        let (store, began) = (store(), Instant::now());
        for _ in 0..2 {
            assert_eq!(hold(&store, "job", async { 7 }).await.unwrap(), Some(7));
        }
        assert_eq!(began.elapsed(), Duration::ZERO);
        assert!(store.list_queues(&NamespaceId::from(NAMESPACE)).await.unwrap().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn two_holders_never_work_at_the_same_time() {
        let (store, began) = (store(), Instant::now());
        let first = async {
            assert_eq!(hold(&store, "job", sleep(LONG)).await.unwrap(), None);
            began.elapsed()
        };
        let second = async {
            sleep(Duration::from_secs(20)).await;
            hold(&store, "job", async { began.elapsed() }).await.unwrap().unwrap()
        };
        let (ended, begun) = tokio::join!(first, second);
        assert!(ended < begun, "{ended:?} {begun:?}");
        assert_eq!(begun, Duration::from_secs(20) + HELD_FOR);
    }

    #[tokio::test(start_paused = true)]
    async fn the_later_of_two_waiting_nodes_runs_the_job() {
        let store = store();
        let held = hold(&store, "job", std::future::pending::<()>());
        assert!(tokio::time::timeout(Duration::from_secs(1), held).await.is_err(), "its node has died");
        let (one, other) = tokio::join!(hold(&store, "job", async {}), hold(&store, "job", async {}));
        assert_eq!((one.unwrap(), other.unwrap()), (None, Some(())));
    }
}
