//! Histories. Each run has a partition, where events are written ahead of the transaction that references them.
//!
//! An *epoch* is a number that only one writer uses: the lease's range id and its owner's attempt counter. A run's rows
//! in `state` record the first event of each epoch and the last event overall. Events left by a failed transaction
//! therefore lie past the end of their epoch and are never read. They are deleted with the run.

use std::fmt;

use bytes::Bytes;
use perdure_persistence::{
    Operation, StoreResult,
    shard::{Direction, HistoryBatch},
};
use scylla::{
    client::session::Session,
    errors::PrepareError,
    response::{PagingState, PagingStateResponse},
    statement::{
        batch::{Batch, BatchType},
        prepared::PreparedStatement,
    },
};

use crate::{error, pool::Pool};

/// Bytes of events per write.
const WRITE_BYTES: usize = 1 << 20;

/// Event batches per result page.
const PAGE_BATCHES: i32 = 200;

/// The statements of this table, prepared once.
pub(crate) struct Statements {
    insert: PreparedStatement,
    delete: PreparedStatement,
    /// Finds the batch that contains an event, or the one before it.
    holding: PreparedStatement,
    forward: PreparedStatement,
    backward: PreparedStatement,
    runs: PreparedStatement,
    newest: PreparedStatement,
    now: PreparedStatement,
}

impl fmt::Debug for Statements {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Statements")
    }
}

impl Statements {
    pub(crate) async fn prepare(session: &Session, keyspace: &str) -> Result<Self, PrepareError> {
        let prepare = async |text: String| {
            let mut statement = session.prepare(text).await?;
            statement.set_is_idempotent(true);
            statement.set_page_size(PAGE_BATCHES);
            Ok::<_, PrepareError>(statement)
        };
        let select = format!("SELECT first_id, last_id, events FROM {keyspace}.history WHERE run = ? AND epoch = ?");
        let between = format!("{select} AND first_id >= ? AND first_id <= ? ORDER BY epoch");
        Ok(Self {
            insert: prepare(format!(
                "INSERT INTO {keyspace}.history (run, epoch, first_id, last_id, events) VALUES (?, ?, ?, ?, ?)"
            ))
            .await?,
            delete: prepare(format!("DELETE FROM {keyspace}.history WHERE run = ?")).await?,
            holding: prepare(format!("{select} AND first_id <= ? ORDER BY epoch DESC, first_id DESC LIMIT 1")).await?,
            forward: prepare(format!("{between} ASC, first_id ASC LIMIT ?")).await?,
            backward: prepare(format!("{between} DESC, first_id DESC LIMIT ?")).await?,
            runs: prepare(format!("SELECT DISTINCT run FROM {keyspace}.history")).await?,
            newest: prepare(format!(
                "SELECT WRITETIME(events) FROM {keyspace}.history WHERE run = ? ORDER BY epoch DESC, first_id DESC LIMIT 1"
            ))
            .await?,
            now: prepare("SELECT toUnixTimestamp(now()) FROM system.local".to_owned()).await?,
        })
    }
}

/// Consecutive events of a run that were written under one epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EpochRange {
    pub(crate) epoch: i64,
    pub(crate) first_id: i64,
    pub(crate) last_id: i64,
}

/// The stretches that hold events of `first..=last`, ascending. `epochs` gives the first event of each epoch.
pub(crate) fn stretches(epochs: &[(i64, i64)], last_event: i64, first: i64, last: i64) -> Vec<EpochRange> {
    let ends = epochs.iter().skip(1).map(|(next, _)| next - 1).chain([last_event]);
    epochs
        .iter()
        .zip(ends)
        .map(|((first_id, epoch), end)| EpochRange { epoch: *epoch, first_id: *first_id, last_id: end.min(last_event) })
        .filter(|stretch| stretch.first_id <= last && stretch.last_id >= first && stretch.first_id <= stretch.last_id)
        .collect()
}

impl Pool {
    /// Writes a run's events before any transaction references them. A failed call can be retried.
    pub(crate) async fn write_ahead(&self, run: &[u8], epoch: i64, batches: &[HistoryBatch]) -> StoreResult<()> {
        let operation = Operation::Commit;
        let call = self.begin(operation)?;
        let mut rest = batches;
        while !rest.is_empty() {
            let mut bytes = 0;
            let fits = rest.iter().take_while(|batch| {
                let is_first = bytes == 0;
                bytes += batch.events.len().max(1);
                is_first || bytes <= WRITE_BYTES
            });
            let (now, later) = rest.split_at(fits.count().max(1));
            let mut batch = Batch::new(BatchType::Unlogged);
            batch.set_is_idempotent(true);
            batch.set_request_timeout(Some(self.write_timeout()));
            now.iter().for_each(|_| batch.append_statement(call.statements.history.insert.clone()));
            let row = |batch: &HistoryBatch| {
                (run.to_vec(), epoch, batch.first_event_id, batch.last_event_id, batch.events.clone())
            };
            let values: Vec<_> = now.iter().map(row).collect();
            call.session.batch(&batch, values).await.map_err(|error| error::of_read(operation, &error))?;
            rest = later;
        }
        Ok(())
    }

    /// Deletes a run's history in all epochs.
    pub(crate) async fn remove_history(&self, operation: Operation, run: &[u8]) -> StoreResult<()> {
        let call = self.begin(operation)?;
        let deleted = call.session.execute_unpaged(&call.statements.history.delete, (run,)).await;
        deleted.map(drop).map_err(|error| error::of_read(operation, &error))
    }

    /// Batches that hold events of `first..=last`, from these stretches.
    pub(crate) async fn events(
        &self,
        run: &[u8],
        mut stretches: Vec<EpochRange>,
        first: i64,
        last: i64,
        direction: Direction,
        limit: usize,
    ) -> StoreResult<Vec<HistoryBatch>> {
        let mut found: Vec<HistoryBatch> = Vec::new();
        if direction == Direction::Backward {
            stretches.reverse();
        }
        for stretch in stretches {
            if found.len() >= limit {
                break;
            }
            // The batch that holds the first event may begin before it.
            let mut from = stretch.first_id.max(first);
            if from > stretch.first_id {
                let holding = self.batches(run, stretch.epoch, HistoryQuery::Holding(from)).await?;
                let holding = holding.first().filter(|batch| batch.last_event_id >= from);
                from = holding.map_or(from, |batch| batch.first_event_id);
            }
            let limit = i32::try_from(limit - found.len()).unwrap_or(i32::MAX);
            let upto = stretch.last_id.min(last);
            let ask = match direction {
                Direction::Forward => HistoryQuery::Forward(from, upto, limit),
                Direction::Backward => HistoryQuery::Backward(from, upto, limit),
            };
            found.extend(self.batches(run, stretch.epoch, ask).await?);
        }
        Ok(found)
    }

    async fn batches(&self, run: &[u8], epoch: i64, ask: HistoryQuery) -> StoreResult<Vec<HistoryBatch>> {
        let operation = Operation::ReadHistory;
        let call = self.begin(operation)?;
        let statements = &call.statements.history;
        let (mut found, mut page) = (Vec::new(), PagingState::start());
        loop {
            let answer = match ask {
                HistoryQuery::Holding(event) => {
                    call.session.execute_single_page(&statements.holding, (run, epoch, event), page).await
                }
                HistoryQuery::Forward(from, upto, limit) => {
                    let values = (run, epoch, from, upto, limit);
                    call.session.execute_single_page(&statements.forward, values, page).await
                }
                HistoryQuery::Backward(from, upto, limit) => {
                    let values = (run, epoch, from, upto, limit);
                    call.session.execute_single_page(&statements.backward, values, page).await
                }
            };
            let (answer, more) = answer.map_err(|error| error::of_read(operation, &error))?;
            let answer = answer.into_rows_result().map_err(|error| error::unreadable(operation, &error))?;
            let rows = answer.rows::<(i64, i64, Vec<u8>)>().map_err(|error| error::unreadable(operation, &error))?;
            for row in rows {
                let (first_event_id, last_event_id, events) =
                    row.map_err(|error| error::unreadable(operation, &error))?;
                found.push(HistoryBatch { first_event_id, last_event_id, events: Bytes::from(events) });
            }
            match more {
                PagingStateResponse::HasMorePages { state } => page = state,
                PagingStateResponse::NoMorePages => return Ok(found),
            }
        }
    }

    /// Returns a page of the runs that have events, whether or not the runs exist, and the start of the next page.
    pub(crate) async fn runs_with_history(
        &self,
        operation: Operation,
        page: PagingState,
    ) -> StoreResult<(Vec<Vec<u8>>, Option<PagingState>)> {
        let call = self.begin(operation)?;
        let answer = call.session.execute_single_page(&call.statements.history.runs, (), page).await;
        let (answer, more) = answer.map_err(|error| error::of_read(operation, &error))?;
        let answer = answer.into_rows_result().map_err(|error| error::unreadable(operation, &error))?;
        let rows = answer.rows::<(Vec<u8>,)>().map_err(|error| error::unreadable(operation, &error))?;
        let runs = rows.map(|row| row.map(|(run,)| run).map_err(|error| error::unreadable(operation, &error)));
        let next = match more {
            PagingStateResponse::HasMorePages { state } => Some(state),
            PagingStateResponse::NoMorePages => None,
        };
        Ok((runs.collect::<StoreResult<_>>()?, next))
    }

    /// The database's time, in microseconds since 1970.
    pub(crate) async fn now(&self, operation: Operation) -> StoreResult<i64> {
        let call = self.begin(operation)?;
        let answer = call.session.execute_unpaged(&call.statements.history.now, ()).await;
        let answer = answer.map_err(|error| error::of_read(operation, &error))?;
        let answer = answer.into_rows_result().map_err(|error| error::unreadable(operation, &error))?;
        let (millis,) = answer.first_row::<(i64,)>().map_err(|error| error::unreadable(operation, &error))?;
        Ok(millis.saturating_mul(1000))
    }

    /// When a run's last events were written, in microseconds since 1970 by the writer's clock.
    pub(crate) async fn history_written(&self, operation: Operation, run: &[u8]) -> StoreResult<Option<i64>> {
        let call = self.begin(operation)?;
        let answer = call.session.execute_unpaged(&call.statements.history.newest, (run,)).await;
        let answer = answer.map_err(|error| error::of_read(operation, &error))?;
        let answer = answer.into_rows_result().map_err(|error| error::unreadable(operation, &error))?;
        let row = answer.maybe_first_row::<(Option<i64>,)>().map_err(|error| error::unreadable(operation, &error))?;
        Ok(row.and_then(|(written,)| written))
    }
}

#[derive(Clone, Copy)]
enum HistoryQuery {
    /// The last batch that begins at or before an event.
    Holding(i64),
    /// A limited number of batches that begin in a range, oldest first.
    Forward(i64, i64, i32),
    /// The same, newest first.
    Backward(i64, i64, i32),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_referenced_events_are_read() {
        let epochs = [(1, 70), (21, 80), (40, 91)];
        let read = |first, last| -> Vec<(i64, i64, i64)> {
            let found = stretches(&epochs, 44, first, last);
            found.into_iter().map(|found| (found.epoch, found.first_id, found.last_id)).collect()
        };
        assert_eq!(read(1, i64::MAX), [(70, 1, 20), (80, 21, 39), (91, 40, 44)]);
        assert_eq!(read(20, 21), [(70, 1, 20), (80, 21, 39)]);
        assert_eq!(read(45, 50), []);
        // Events written ahead by a failed transaction.
        assert_eq!(stretches(&[(1, 70)], 0, 1, 9), []);
        assert_eq!(stretches(&[], 9, 1, 9), []);
    }
}
