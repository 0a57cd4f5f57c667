//! Commits of shards on their way.
//!
//! While a transaction is under way, the commits that come gather, and make the next one together. With 16 shards that
//! takes half of the processor time of several transactions side by side, and each commit waits less. They do not wait for
//! one that takes long, nor when they are enough: one connection keeps one of the database's processors busy at most, and
//! none while it waits for the disk.
//!
//! A transaction is never open while this side thinks, so locks of a node that has died are soon gone. When a precondition
//! does not hold nothing is written, and each commit goes again alone: that costs something when a shard changes hands,
//! and nothing otherwise.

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

/// Commits that may wait before their callers do.
const QUEUE_CAPACITY: usize = 1024;

/// A transaction that takes longer does not hold up the next one.
const PATIENCE: Duration = Duration::from_millis(50);

/// Runs beside whose rows a transaction itself costs little.
const RUNS_ENOUGH: usize = 128;

/// Transactions at a time.
const IN_FLIGHT_MAX: usize = 4;

/// What carries commits to a database.
pub(crate) trait Transact: Clone + Send + Sync + 'static {
    type Transaction: Send;

    /// One transaction: all of the commits, of which each is another shard's, or none. Fails if one contradicts itself.
    fn transaction(commits: &[&ShardCommit]) -> StoreResult<Self::Transaction>;

    fn carry_out(&self, transaction: Self::Transaction) -> impl Future<Output = StoreResult<()>> + Send;
}

/// A commit and whom to tell.
#[derive(Debug)]
struct Job {
    commit: ShardCommit,
    reply: oneshot::Sender<StoreResult<()>>,
}

impl Mergeable for Job {
    type Subject<'a> = ShardId;

    fn subject(&self) -> Option<ShardId> {
        Some(self.commit.shard)
    }

    fn size(&self) -> usize {
        size_of_commit(&self.commit)
    }
}

#[derive(Debug)]
enum Request {
    Commit(Job),
    /// Take no more; finish what was sent before.
    Close,
}

/// Where commits are handed in.
#[derive(Debug)]
pub(crate) struct Writer {
    requests: mpsc::Sender<Request>,
    /// Taken by whoever closes the store.
    carrier: Mutex<Option<JoinHandle<()>>>,
}

impl Writer {
    /// Starts the task that carries commits, on the current tokio runtime.
    pub(crate) fn start(database: impl Transact) -> Self {
        let (requests, receiver) = mpsc::channel(QUEUE_CAPACITY);
        let carrier = tokio::spawn(carry(database, receiver));
        Self { requests, carrier: Mutex::new(Some(carrier)) }
    }

    pub(crate) async fn commit(&self, commit: ShardCommit) -> StoreResult<()> {
        let failed = |kind, words: &str| Err(StoreError::new(kind, Operation::Commit.name(), words));
        let (reply, answer) = oneshot::channel();
        if self.requests.send(Request::Commit(Job { commit, reply })).await.is_err() {
            return failed(StoreErrorKind::Unavailable, "the store is closed");
        }
        answer.await.unwrap_or_else(|_| failed(StoreErrorKind::OutcomeUnknown, "the writer stopped"))
    }

    /// Waits for the commits that were handed in. Later ones fail.
    pub(crate) async fn close(&self) {
        // A second closer waits here for the first.
        let mut carrier = self.carrier.lock().await;
        let Some(handle) = carrier.take() else { return };
        // An error means that the carrier is gone already.
        let _ = self.requests.send(Request::Close).await;
        if let Err(error) = handle.await {
            error!(%error, "the task that carries commits did not end well");
        }
    }
}

/// Commits that were handed in, and are in no transaction yet.
struct Waiting {
    requests: mpsc::Receiver<Request>,
    jobs: VecDeque<Job>,
}

impl Waiting {
    /// Those of the next transaction, once there are any. `None` when no more will come.
    async fn take(&mut self) -> Option<Vec<Job>> {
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

    /// Ends when they gain nothing by waiting for more.
    async fn until_enough(&mut self) {
        while self.jobs.iter().map(|job| job.commit.executions.len().max(1)).sum::<usize>() < RUNS_ENOUGH {
            let Some(request) = self.requests.recv().await else { return pending().await };
            self.add(request);
        }
    }

    fn add(&mut self, request: Request) {
        match request {
            Request::Commit(job) => self.jobs.push_back(job),
            Request::Close => self.requests.close(),
        }
    }
}

/// Carries commits until closed, or until nobody can hand in any.
async fn carry<D: Transact>(database: D, requests: mpsc::Receiver<Request>) {
    let mut waiting = Waiting { requests, jobs: VecDeque::new() };
    let mut overtaken = JoinSet::new();
    while let Some(jobs) = waiting.take().await {
        let mut transaction = Box::pin(write(database.clone(), jobs));
        tokio::select! {
            biased;
            () = &mut transaction => {}
            _ = timeout(PATIENCE, waiting.until_enough()) => drop(overtaken.spawn(transaction)),
        }
        while overtaken.try_join_next().is_some() {}
        if overtaken.len() >= IN_FLIGHT_MAX {
            overtaken.join_next().await;
        }
    }
    while overtaken.join_next().await.is_some() {}
}

async fn write<D: Transact>(database: D, jobs: Vec<Job>) {
    let commits: Vec<&ShardCommit> = jobs.iter().map(|job| &job.commit).collect();
    let answers = match transact(&database, &commits).await {
        // Nothing was written: who is to blame fails alone.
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
        // A caller that no longer waits does not need to know.
        let _ = job.reply.send(answer);
    }
}

/// Whether a failure of several commits may be the fault of one of them.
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
        (Ok(transaction), _) => database.carry_out(transaction).await,
        // A commit that contradicts itself conflicts with whatever is stored, but a lost lease outweighs that.
        (Err(conflict), [commit]) => {
            let lease = ShardCommit::new(commit.shard, commit.range_id);
            database.carry_out(D::transaction(&[&lease])?).await?;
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

    /// Tells the shards of each transaction, and ends none.
    #[derive(Clone)]
    struct Hanging(mpsc::Sender<Vec<u32>>);

    impl Transact for Hanging {
        type Transaction = Vec<u32>;

        fn transaction(commits: &[&ShardCommit]) -> StoreResult<Vec<u32>> {
            Ok(commits.iter().map(|commit| commit.shard.0).collect())
        }

        async fn carry_out(&self, shards: Vec<u32>) -> StoreResult<()> {
            self.0.send(shards).await.unwrap();
            pending().await
        }
    }

    #[tokio::test(start_paused = true)]
    async fn commits_wait_for_a_transaction_unless_they_are_enough() {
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
            assert_eq!(timeout(PATIENCE * 100, begun.recv()).await.ok()??, shards);
            Some(since.elapsed())
        };
        assert_eq!(next(&[1], 1).await, Some(Duration::ZERO));
        assert_eq!(next(&[2, 3], RUNS_ENOUGH / 2).await, Some(Duration::ZERO));
        assert_eq!(next(&[4], RUNS_ENOUGH - 1).await, Some(PATIENCE));
        assert_eq!(next(&[5], RUNS_ENOUGH).await, Some(Duration::ZERO));
        assert_eq!(next(&[6], RUNS_ENOUGH).await, None, "no more may be under way");
    }
}
