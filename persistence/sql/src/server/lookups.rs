//! Batches current-run lookups into one statement.
//!
//! Every workflow start looks up its current run, and a round trip costs far more than an extra key. Batching adds no
//! delay: lookups accumulate only while others are in flight. A statement starts after its last lookup was submitted,
//! so each lookup sees all earlier commits.

use std::collections::HashMap;

use bytes::Bytes;
use futures::{StreamExt, stream};
use perdure_persistence::{Operation, StoreError, StoreErrorKind, StoreResult};
use tokio::sync::{mpsc, oneshot};

use crate::{key, rows::corrupt};

const OPERATION: Operation = Operation::CurrentRun;

/// Queued lookups before callers get backpressure.
const QUEUE_CAPACITY: usize = 1024;

/// Maximum lookups per statement.
const KEYS_MAX: usize = 256;

/// Maximum concurrent statements. More than one, so that a hung connection does not block all lookups.
const IN_FLIGHT_MAX: usize = 2;

/// Encoded run ids by business id key.
pub(crate) type Pointers = HashMap<Bytes, Bytes>;

/// Reads current-run pointers from a database.
pub(crate) trait LookUp: Send + Sync + 'static {
    /// Returns the pointers that exist for these keys.
    fn pointers(&self, keys: &[Vec<u8>]) -> impl Future<Output = StoreResult<Pointers>> + Send;
}

type Lookup = (Vec<u8>, oneshot::Sender<StoreResult<Option<Bytes>>>);

/// The handle for submitting lookups.
#[derive(Debug)]
pub(crate) struct Lookups(mpsc::Sender<Lookup>);

impl Lookups {
    /// Spawns the lookup task on the current tokio runtime. The task ends when the handle is dropped.
    pub(crate) fn start(database: impl LookUp) -> Self {
        let (sender, mut questions) = mpsc::channel(QUEUE_CAPACITY);
        tokio::spawn(async move {
            let gathered = stream::poll_fn(|cx| questions.poll_recv(cx)).ready_chunks(KEYS_MAX);
            gathered.for_each_concurrent(IN_FLIGHT_MAX, |questions| answer(&database, questions)).await;
        });
        Self(sender)
    }

    pub(crate) async fn current_run(&self, business: Vec<u8>) -> StoreResult<Option<String>> {
        let closed = || StoreError::new(StoreErrorKind::Unavailable, OPERATION.name(), "the store is closed");
        let (reply, answer) = oneshot::channel();
        self.0.send((business, reply)).await.map_err(|_| closed())?;
        let run = answer.await.map_err(|_| closed())??;
        run.map(|run| key::decode_run_id(&run).ok_or_else(|| corrupt(OPERATION, "run id"))).transpose()
    }
}

async fn answer(database: &impl LookUp, questions: Vec<Lookup>) {
    let (keys, replies): (Vec<_>, Vec<_>) = questions.into_iter().unzip();
    let found = database.pointers(&keys).await;
    for (key, reply) in keys.iter().zip(replies) {
        // The caller may have stopped waiting.
        let _ = reply.send(found.as_ref().map(|found| found.get(&key[..]).cloned()).map_err(Clone::clone));
    }
}
