//! The single writer task, which does group commit.
//!
//! It groups all pending writes into one transaction and replies to each separately. A write whose precondition fails
//! is left out before any of it is written, so it needs no rollback and does not affect the others.

use std::collections::VecDeque;

use bytes::Bytes;
use perdure_kernel::{ExecutionKey, NamespaceId, ShardId};
use perdure_persistence::{
    Operation, StoreError, StoreErrorKind, StoreResult,
    namespace::NamespaceRow,
    shard::{ShardCommit, ShardLease},
    task_queue::{QueueKey, QueueLease},
};
use sqlx::{Connection, SqliteConnection};
use tokio::sync::{mpsc, oneshot};
use tracing::{debug, error, warn};

use super::{
    commit::{self, RunNumbers},
    error::{kind_at_commit, kind_without_effect, takes_no_writes, was_rolled_back},
    maintain,
    open::Connector,
    queue::{self, QueueWrite},
    registry, visibility,
};
use crate::merge::{self, MAX_MERGED, Mergeable, size_of_commit};

/// Queued writes before callers get backpressure.
pub(super) const QUEUE_CAPACITY: usize = 1024;

/// Something to write.
#[derive(Debug)]
pub(super) enum Write {
    Commit(ShardCommit),
    AcquireShard { shard: ShardId, owner: String },
    Queue(QueueWrite),
    AcquireQueue(QueueKey),
    DeleteQueue(QueueKey),
    CreateNamespace(NamespaceRow),
    UpdateNamespace(NamespaceRow),
    DeleteNamespace(NamespaceId),
    PutClusterRecord { name: String, expected: Option<i64>, record: Bytes },
    DeleteClusterRecord { name: String, expected: i64 },
    MendRemains(&'static maintain::OrphanKind),
    RemoveVisibility(Vec<ExecutionKey>),
}

/// The result of a write.
#[derive(Debug)]
pub(super) enum WriteResult {
    Done,
    Shard(ShardLease),
    Queue(QueueLease),
    Version(i64),
}

/// A write and its reply channel.
#[derive(Debug)]
pub(super) struct PendingWrite {
    pub(super) write: Write,
    pub(super) reply: oneshot::Sender<StoreResult<WriteResult>>,
}

/// A request to the writer.
#[derive(Debug)]
pub(super) enum WriterRequest {
    Write(PendingWrite),
    /// Stop accepting requests and finish the queued ones.
    Close,
}

/// The entity that a write is checked against. It is read once per transaction, so two writes with the same subject
/// must not share one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WriteTarget<'a> {
    Shard(ShardId),
    Queue(&'a QueueKey),
}

impl Write {
    fn operation(&self) -> Operation {
        match self {
            Self::Commit(_) => Operation::Commit,
            Self::AcquireShard { .. } => Operation::AcquireShard,
            Self::Queue(write) => write.operation(),
            Self::AcquireQueue(_) => Operation::AcquireQueue,
            Self::DeleteQueue(_) => Operation::DeleteQueue,
            Self::CreateNamespace(_) => Operation::CreateNamespace,
            Self::UpdateNamespace(_) => Operation::UpdateNamespace,
            Self::DeleteNamespace(_) => Operation::DeleteNamespace,
            Self::PutClusterRecord { .. } => Operation::PutClusterRecord,
            Self::DeleteClusterRecord { .. } => Operation::DeleteClusterRecord,
            Self::MendRemains(_) => Operation::Verify,
            Self::RemoveVisibility(_) => Operation::RemoveVisibility,
        }
    }
}

impl Mergeable for PendingWrite {
    type Subject<'a> = WriteTarget<'a>;

    fn subject(&self) -> Option<WriteTarget<'_>> {
        match &self.write {
            Write::Commit(commit) => Some(WriteTarget::Shard(commit.shard)),
            Write::AcquireShard { shard, .. } => Some(WriteTarget::Shard(*shard)),
            Write::Queue(write) => Some(WriteTarget::Queue(&write.key)),
            Write::AcquireQueue(key) | Write::DeleteQueue(key) => Some(WriteTarget::Queue(key)),
            // Checked one by one, in turn.
            Write::CreateNamespace(_)
            | Write::UpdateNamespace(_)
            | Write::DeleteNamespace(_)
            | Write::PutClusterRecord { .. }
            | Write::DeleteClusterRecord { .. }
            | Write::MendRemains(_)
            | Write::RemoveVisibility(_) => None,
        }
    }

    fn size(&self) -> usize {
        if let Write::Commit(commit) = &self.write { size_of_commit(commit) } else { 0 }
    }
}

/// Why a transaction failed, or has an unknown outcome.
#[derive(Debug)]
struct TransactionError {
    kind: StoreErrorKind,
    message: String,
}

#[derive(Debug)]
pub(super) struct Writer {
    connector: Connector,
    conn: Option<SqliteConnection>,
    requests: mpsc::Receiver<WriterRequest>,
    waiting: VecDeque<PendingWrite>,
    runs: RunNumbers,
}

impl Writer {
    pub(super) fn new(connector: Connector, conn: SqliteConnection, requests: mpsc::Receiver<WriterRequest>) -> Self {
        Self { connector, conn: Some(conn), requests, waiting: VecDeque::new(), runs: RunNumbers::default() }
    }

    /// Writes until closed or until every sender is dropped, then checkpoints the WAL.
    pub(super) async fn run(mut self) {
        loop {
            if self.waiting.is_empty() {
                match self.requests.recv().await {
                    Some(request) => self.accept(request),
                    None => break,
                }
            }
            while self.waiting.len() < MAX_MERGED
                && let Ok(request) = self.requests.try_recv()
            {
                self.accept(request);
            }
            let jobs = merge::take(&mut self.waiting);
            self.write(jobs).await;
        }
        if let Some(mut conn) = self.conn.take() {
            if let Err(error) = sqlx::query("PRAGMA wal_checkpoint(TRUNCATE)").execute(&mut conn).await {
                warn!(%error, "the last checkpoint failed; the log is read when the database is next opened");
            }
            if let Err(error) = conn.close().await {
                warn!(%error, "the database was not closed cleanly");
            }
        }
    }

    fn accept(&mut self, request: WriterRequest) {
        match request {
            WriterRequest::Write(job) => self.waiting.push_back(job),
            WriterRequest::Close => self.requests.close(),
        }
    }

    async fn write(&mut self, jobs: Vec<PendingWrite>) {
        if jobs.is_empty() {
            return;
        }
        let (writes, replies): (Vec<Write>, Vec<_>) = jobs.into_iter().map(|job| (job.write, job.reply)).unzip();
        let answers = match self.transact(&writes).await {
            Ok(answers) => answers,
            // One write that the database cannot take must not fail the others.
            Err(failure) if failure.kind == StoreErrorKind::Corrupt && writes.len() > 1 => {
                let mut answers = Vec::with_capacity(writes.len());
                for write in &writes {
                    let one = std::slice::from_ref(write);
                    answers.append(&mut self.transact(one).await.unwrap_or_else(|failure| failure.for_all(one)));
                }
                answers
            }
            Err(failure) => failure.for_all(&writes),
        };
        for (reply, answer) in replies.into_iter().zip(answers) {
            // The caller may have stopped waiting.
            let _ = reply.send(answer);
        }
    }

    /// Runs one transaction. Returns a result per write, or a failure of all of them.
    async fn transact(&mut self, writes: &[Write]) -> Result<Vec<StoreResult<WriteResult>>, TransactionError> {
        let mut conn = match self.conn.take() {
            Some(conn) => conn,
            None => self
                .connector
                .writer()
                .await
                .map_err(|error| TransactionError { kind: StoreErrorKind::Unavailable, message: error.to_string() })?,
        };
        if let Err(error) = sqlx::query("BEGIN IMMEDIATE").execute(&mut conn).await {
            let failure = TransactionError::new(kind_without_effect(&error), &error);
            self.keep_if_rolled_back(conn).await;
            return Err(failure);
        }
        let failure = match apply(&mut conn, writes, &mut self.runs).await {
            Ok(answers) => match sqlx::query("COMMIT").execute(&mut conn).await {
                Ok(_) => {
                    self.conn = Some(conn);
                    return Ok(answers);
                }
                Err(error) => {
                    self.runs = RunNumbers::default();
                    let kind = kind_at_commit(&error);
                    let confirmed = self.keep_if_rolled_back(conn).await;
                    let kind = if confirmed { kind } else { StoreErrorKind::OutcomeUnknown };
                    TransactionError::new(kind, &error)
                }
            },
            Err(error) => {
                // Never committed: if the rollback fails too, closing the connection is the rollback.
                self.runs = RunNumbers::default();
                self.keep_if_rolled_back(conn).await;
                TransactionError::new(kind_without_effect(&error), &error)
            }
        };
        // The callers report an unavailable database, once for all writes.
        if failure.kind.may_pass() {
            debug!(kind = ?failure.kind, writes = writes.len(), "{}", failure.message);
        } else {
            error!(kind = ?failure.kind, writes = writes.len(), "{}", failure.message);
        }
        Err(failure)
    }

    /// Rolls back. If that fails, the connection is dropped and the next write opens another.
    async fn keep_if_rolled_back(&mut self, mut conn: SqliteConnection) -> bool {
        match sqlx::query("ROLLBACK").execute(&mut conn).await {
            Ok(_) => self.conn = Some(conn),
            Err(error) if was_rolled_back(&error) => self.conn = Some(conn),
            Err(error) => {
                warn!(%error, "rollback failed; dropping the connection");
                drop(conn.close().await);
            }
        }
        self.conn.is_some()
    }
}

impl TransactionError {
    fn new(kind: StoreErrorKind, error: &sqlx::Error) -> Self {
        match takes_no_writes(error) {
            Some(reason) if kind == StoreErrorKind::Unavailable => {
                Self { kind: StoreErrorKind::ReadOnly, message: reason.to_owned() }
            }
            Some(_) | None => Self { kind, message: error.to_string() },
        }
    }

    fn for_all(&self, writes: &[Write]) -> Vec<StoreResult<WriteResult>> {
        let answer = |write: &Write| Err(StoreError::new(self.kind, write.operation().name(), self.message.clone()));
        writes.iter().map(answer).collect()
    }
}

/// Applies every write whose precondition holds. The results are valid once the transaction commits.
async fn apply(
    conn: &mut SqliteConnection,
    writes: &[Write],
    runs: &mut RunNumbers,
) -> sqlx::Result<Vec<StoreResult<WriteResult>>> {
    let mut answers: Vec<StoreResult<WriteResult>> = Vec::with_capacity(writes.len());
    answers.resize_with(writes.len(), || Ok(WriteResult::Done));

    let commits: Vec<(usize, &ShardCommit)> = indexed(writes, |write| match write {
        Write::Commit(commit) => Some(commit),
        _ => None,
    });
    for (index, answer) in commit::apply(conn, &commits, runs).await? {
        answers[index] = answer.map(|()| WriteResult::Done);
    }

    let queues: Vec<(usize, &QueueWrite)> = indexed(writes, |write| match write {
        Write::Queue(write) => Some(write),
        _ => None,
    });
    for (index, answer) in queue::apply(conn, &queues).await? {
        answers[index] = answer.map(|()| WriteResult::Done);
    }

    for (write, answer) in writes.iter().zip(&mut answers) {
        match write {
            Write::Commit(_) | Write::Queue(_) => {}
            Write::AcquireShard { shard, owner } => {
                *answer = Ok(WriteResult::Shard(commit::acquire(conn, *shard, owner).await?));
            }
            Write::AcquireQueue(key) => *answer = Ok(WriteResult::Queue(queue::acquire(conn, key).await?)),
            Write::DeleteQueue(key) => queue::delete(conn, key).await?,
            Write::CreateNamespace(row) => {
                *answer = registry::create_namespace(conn, row).await?.map(|()| WriteResult::Done);
            }
            Write::UpdateNamespace(row) => {
                *answer = registry::update_namespace(conn, row).await?.map(WriteResult::Version);
            }
            Write::DeleteNamespace(id) => registry::delete_namespace(conn, id).await?,
            Write::MendRemains(kind) => maintain::repair(conn, kind).await?,
            Write::RemoveVisibility(runs) => visibility::remove(conn, runs).await?,
            Write::PutClusterRecord { name, expected, record } => {
                let put = registry::put_cluster_record(conn, name, *expected, record).await?;
                *answer = put.map(WriteResult::Version);
            }
            Write::DeleteClusterRecord { name, expected } => {
                *answer = registry::delete_cluster_record(conn, name, *expected).await?.map(|()| WriteResult::Done);
            }
        }
    }
    Ok(answers)
}

/// The writes of one kind with their indexes.
fn indexed<'a, T>(writes: &'a [Write], pick: impl Fn(&'a Write) -> Option<T>) -> Vec<(usize, T)> {
    writes.iter().enumerate().filter_map(|(index, write)| pick(write).map(|picked| (index, picked))).collect()
}
