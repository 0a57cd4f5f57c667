//! Reads of current runs, several in one statement.
//!
//! Every start asks where its id points, and a round trip costs both sides many times what one more key does. Nobody waits
//! for company: questions gather only while others are under way. A statement begins after the last of its questions was
//! asked, so each sees all that was committed before.

use std::collections::HashMap;

use bytes::Bytes;
use futures::{StreamExt, stream};
use perdure_persistence::{Operation, StoreError, StoreErrorKind, StoreResult};
use tokio::sync::{mpsc, oneshot};

use crate::{key, rows::corrupt};

const OPERATION: Operation = Operation::CurrentRun;

/// Questions that may wait before their callers do.
const QUEUE_CAPACITY: usize = 1024;

/// Questions of one statement.
const KEYS_MAX: usize = 256;

/// Statements at a time: one connection that hangs does not hold up all.
const IN_FLIGHT_MAX: usize = 2;

/// Run ids as they are stored, by the keys of business ids.
pub(crate) type Pointers = HashMap<Bytes, Bytes>;

/// What reads them from a database.
pub(crate) trait LookUp: Send + Sync + 'static {
    /// Of these keys, those that point to a run.
    fn pointers(&self, keys: &[Vec<u8>]) -> impl Future<Output = StoreResult<Pointers>> + Send;
}

type Question = (Vec<u8>, oneshot::Sender<StoreResult<Option<Bytes>>>);

/// Where questions are handed in.
#[derive(Debug)]
pub(crate) struct Lookups(mpsc::Sender<Question>);

impl Lookups {
    /// Starts the task that asks, on the current tokio runtime. It ends with this.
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

async fn answer(database: &impl LookUp, questions: Vec<Question>) {
    let (keys, replies): (Vec<_>, Vec<_>) = questions.into_iter().unzip();
    let found = database.pointers(&keys).await;
    for (key, reply) in keys.iter().zip(replies) {
        // A caller that no longer waits does not need to know.
        let _ = reply.send(found.as_ref().map(|found| found.get(&key[..]).cloned()).map_err(Clone::clone));
    }
}
