//! Group commit for shards.
//!
//! Commits that arrive while a transaction is in flight are grouped into the next one. With 16 shards this uses half
//! the CPU time of concurrent transactions, and lowers commit latency. The next transaction starts early if the current
//! one is slow or enough commits are waiting: one connection keeps at most one database core busy, and none while it
//! waits for the disk.
//!
//! A transaction never waits on the client, so a crashed node's locks are released quickly. If a precondition fails,
//! nothing is written and each commit is retried alone. That costs time only when a shard changes owner.

use std::{collections::VecDeque, future::pending, time::Duration};

use perdure_kernel::ShardId;
use perdure_persistence::{Operation, StoreError, StoreErrorKind, StoreResult, shard::ShardCommit};
use tokio::{
    sync::{Mutex, mpsc, oneshot},
    task::{JoinHandle, JoinSet},
    time::timeout,
};
use tracing::error;

use crate::merge::{self, MAX_MERGED, Mergeable, size_of_commit};

/// Queued commits before callers get backpressure.
const QUEUE_CAPACITY: usize = 1024;

/// The next transaction waits at most this long for the current one.
const WAIT_MAX: Duration = Duration::from_millis(50);

/// A group with this many runs amortizes the cost of a transaction, so it need not wait.
const RUNS_ENOUGH: usize = 128;

/// Maximum concurrent transactions.
const IN_FLIGHT_MAX: usize = 4;

/// Writes groups of commits to a database.
pub(crate) trait Transact: Clone + Send + Sync + 'static {
    type Transaction: Send;

    /// Builds one atomic transaction from commits of distinct shards. Fails if a commit contradicts itself.
    fn transaction(commits: &[&ShardCommit]) -> StoreResult<Self::Transaction>;

    fn execute_batch(&self, transaction: Self::Transaction) -> impl Future<Output = StoreResult<()>> + Send;
}

/// A commit and its reply channel.
#[derive(Debug)]
struct PendingCommit {
    commit: ShardCommit,
    reply: oneshot::Sender<StoreResult<()>>,
}

impl Mergeable for PendingCommit {
    type Subject<'a> = ShardId;

    fn subject(&self) -> Option<ShardId> {
        Some(self.commit.shard)
    }

    fn size(&self) -> usize {
        size_of_commit(&self.commit)
    }
}

#[derive(Debug)]
enum WriterRequest {
    Commit(PendingCommit),
    /// Stop accepting requests and finish the queued ones.
    Close,
}

/// The handle for submitting commits.
#[derive(Debug)]
pub(crate) struct Writer {
    requests: mpsc::Sender<WriterRequest>,
    /// The writer task. Taken by the first call to `close`.
    carrier: Mutex<Option<JoinHandle<()>>>,
}

impl Writer {
    /// Spawns the writer task on the current tokio runtime.
    pub(crate) fn start(database: impl Transact) -> Self {
        let (requests, receiver) = mpsc::channel(QUEUE_CAPACITY);
        let carrier = tokio::spawn(write_loop(database, receiver));
        Self { requests, carrier: Mutex::new(Some(carrier)) }
    }

    pub(crate) async fn commit(&self, commit: ShardCommit) -> StoreResult<()> {
        let failed = |kind, words: &str| Err(StoreError::new(kind, Operation::Commit.name(), words));
        let (reply, answer) = oneshot::channel();
        if self.requests.send(WriterRequest::Commit(PendingCommit { commit, reply })).await.is_err() {
            return failed(StoreErrorKind::Unavailable, "the store is closed");
        }
        answer.await.unwrap_or_else(|_| failed(StoreErrorKind::OutcomeUnknown, "the writer stopped"))
    }

    /// Waits for the submitted commits. Later ones fail.
    pub(crate) async fn close(&self) {
        // A concurrent `close` waits here for the first.
        let mut carrier = self.carrier.lock().await;
        let Some(handle) = carrier.take() else { return };
        // An error means that the writer task has already stopped.
        let _ = self.requests.send(WriterRequest::Close).await;
        if let Err(error) = handle.await {
            error!(%error, "the commit writer task failed");
        }
    }
}

/// Submitted commits that are not yet in a transaction.
struct CommitQueue {
    requests: mpsc::Receiver<WriterRequest>,
    jobs: VecDeque<PendingCommit>,
}

impl CommitQueue {
    /// Waits for commits and returns the next group. `None` once the queue is closed and empty.
    async fn take(&mut self) -> Option<Vec<PendingCommit>> {
        while self.jobs.is_empty() {
            let request = self.requests.recv().await?;
            self.add(request);
        }
        while self.jobs.len() < MAX_MERGED
            && let Ok(request) = self.requests.try_recv()
        {
            self.add(request);
        }
        Some(merge::take(&mut self.jobs))
    }

    /// Returns once the group is large enough that waiting gains nothing.
    async fn until_enough(&mut self) {
        while self.jobs.iter().map(|job| job.commit.executions.len().max(1)).sum::<usize>() < RUNS_ENOUGH {
            let Some(request) = self.requests.recv().await else { return pending().await };
            self.add(request);
        }
    }

    fn add(&mut self, request: WriterRequest) {
        match request {
            WriterRequest::Commit(job) => self.jobs.push_back(job),
            WriterRequest::Close => self.requests.close(),
        }
    }
}

/// Writes commits until the writer is closed or every sender is dropped.
async fn write_loop<D: Transact>(database: D, requests: mpsc::Receiver<WriterRequest>) {
    let mut waiting = CommitQueue { requests, jobs: VecDeque::new() };
    let mut overtaken = JoinSet::new();
    while let Some(jobs) = waiting.take().await {
        let mut transaction = Box::pin(write(database.clone(), jobs));
        tokio::select! {
            biased;
            () = &mut transaction => {}
            _ = timeout(WAIT_MAX, waiting.until_enough()) => drop(overtaken.spawn(transaction)),
        }
        while overtaken.try_join_next().is_some() {}
        if overtaken.len() >= IN_FLIGHT_MAX {
            overtaken.join_next().await;
        }
    }
    while overtaken.join_next().await.is_some() {}
}

async fn write<D: Transact>(database: D, jobs: Vec<PendingCommit>) {
    let commits: Vec<&ShardCommit> = jobs.iter().map(|job| &job.commit).collect();
    let answers = match transact(&database, &commits).await {
        // Nothing was written. Retry individually, so that only the offending commit fails.
        Err(error) if commits.len() > 1 && is_of_one(error.kind) => {
            let mut answers = Vec::with_capacity(commits.len());
            for commit in commits {
                answers.push(transact(&database, &[commit]).await);
            }
            answers
        }
        answer => vec![answer; commits.len()],
    };
    for (job, answer) in jobs.into_iter().zip(answers) {
        // The caller may have stopped waiting.
        let _ = job.reply.send(answer);
    }
}

/// True if a single commit may have caused a group's failure.
fn is_of_one(kind: StoreErrorKind) -> bool {
    match kind {
        StoreErrorKind::LeaseLost
        | StoreErrorKind::Conflict
        | StoreErrorKind::AlreadyExists
        | StoreErrorKind::NotFound
        | StoreErrorKind::Corrupt => true,
        StoreErrorKind::Unavailable | StoreErrorKind::ReadOnly | StoreErrorKind::OutcomeUnknown => false,
    }
}

async fn transact<D: Transact>(database: &D, commits: &[&ShardCommit]) -> StoreResult<()> {
    match (D::transaction(commits), commits) {
        (Ok(transaction), _) => database.execute_batch(transaction).await,
        // A self-contradictory commit always conflicts, but `LeaseLost` takes precedence.
        (Err(conflict), [commit]) => {
            let lease = ShardCommit::new(commit.shard, commit.range_id);
            database.execute_batch(D::transaction(&[&lease])?).await?;
            Err(conflict)
        }
        (Err(conflict), _) => Err(conflict),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::sync::Arc;

    use perdure_kernel::ExecutionKey;
    use perdure_persistence::shard::{ExecutionOp, ExecutionWrite};
    use tokio::time::Instant;

    use super::*;

    /// A database that reports the shards of each transaction and never completes one.
    #[derive(Clone)]
    struct Hanging(mpsc::Sender<Vec<u32>>);

    impl Transact for Hanging {
        type Transaction = Vec<u32>;

        fn transaction(commits: &[&ShardCommit]) -> StoreResult<Vec<u32>> {
            Ok(commits.iter().map(|commit| commit.shard.0).collect())
        }

        async fn execute_batch(&self, shards: Vec<u32>) -> StoreResult<()> {
            self.0.send(shards).await.unwrap();
            pending().await
        }
    }

    #[tokio::test(start_paused = true)]
    async fn commits_wait_for_a_transaction_unless_the_group_is_large() {
        let (sender, mut begun) = mpsc::channel(1);
        let writer = Arc::new(Writer::start(Hanging(sender)));
        let key = ExecutionKey::workflow(&"namespace".into(), "id", "run");
        let write = ExecutionWrite { key, op: ExecutionOp::Delete, current: None };
        let mut next = async |shards: &[u32], runs: usize| {
            let since = Instant::now();
            for shard in shards {
                let commit =
                    ShardCommit { executions: vec![write.clone(); runs], ..ShardCommit::new(ShardId(*shard), 1) };
                let writer = Arc::clone(&writer);
                tokio::spawn(async move { writer.commit(commit).await });
            }
            assert_eq!(timeout(WAIT_MAX * 100, begun.recv()).await.ok()??, shards);
            Some(since.elapsed())
        };
        assert_eq!(next(&[1], 1).await, Some(Duration::ZERO));
        assert_eq!(next(&[2, 3], RUNS_ENOUGH / 2).await, Some(Duration::ZERO));
        assert_eq!(next(&[4], RUNS_ENOUGH - 1).await, Some(WAIT_MAX));
        assert_eq!(next(&[5], RUNS_ENOUGH).await, Some(Duration::ZERO));
        assert_eq!(next(&[6], RUNS_ENOUGH).await, None, "no more may be in flight");
    }
}
