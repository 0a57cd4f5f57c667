//! Commits of shards as one call of `perdure_commit`.

use perdure_kernel::ShardId;
use perdure_persistence::{
    Operation, StoreResult,
    shard::{ExecutionOp, HistoryBatch, ItemKey, ShardCommit},
};

use super::{
    identity::write_if_known,
    pool::{Pool, Statement},
    visibility,
};
use crate::{
    commit::Keyed,
    key::{self, RunKey},
    server::writer::Transact,
};

const COMMIT: &str = "SELECT perdure_commit($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15, $16, $17, \
     $18, $19, $20, $21, $22, $23, $24, $25, $26, $27, $28, $29, $30, $31, $32, $33, $34, $35, $36, $37::jsonb) \
     WHERE perdure_server_is_known()";

impl Transact for Pool {
    type Transaction = Statement;

    /// The call that writes all of the commits or none.
    fn transaction(commits: &[&ShardCommit]) -> StoreResult<Statement> {
        let mut keyed: Vec<Keyed<'_>> = commits.iter().map(|commit| Keyed::new(commit)).collect();
        // Lock shards in order, so that two nodes that both claim some of them cannot deadlock.
        keyed.sort_by_key(|keyed| keyed.commit.shard);
        let mut rows = Rows::default();
        let mut new = Vec::new();
        for keyed in &keyed {
            rows.add_shard(keyed)?;
            for (key, write) in keyed.executions() {
                match &write.op {
                    // New runs are indexed after all updated runs.
                    ExecutionOp::Put { expected_version: None, .. } => new.push((key, &write.op)),
                    ExecutionOp::Put { expected_version: Some(expected), version, record, .. } => {
                        rows.changed.push(key.run(), *expected, *version, record);
                        rows.add_parts(rows.changed.keys.len(), &write.op);
                    }
                    ExecutionOp::Delete => rows.deleted.push(key.run()),
                }
            }
        }
        for (key, op) in new {
            rows.add_new(key, op);
        }
        Ok(rows.bind(visibility::changes(commits)))
    }

    async fn execute_batch(&self, statement: Statement) -> StoreResult<()> {
        write_if_known(self, Operation::Commit, statement).await
    }
}

/// The rows to write, as the column arrays that the function takes.
#[derive(Default)]
struct Rows<'a> {
    shards: Vec<i64>,
    range_ids: Vec<i64>,
    immediate_acks: Vec<Option<i64>>,
    timer_acks: Vec<Option<i64>>,
    changed: Changed<'a>,
    new_keys: Vec<&'a [u8]>,
    new_versions: Vec<i64>,
    new_records: Vec<&'a [u8]>,
    deleted: Vec<&'a [u8]>,
    new_pointers: Vec<&'a [u8]>,
    new_pointed: Vec<Vec<u8>>,
    pointers: Vec<&'a [u8]>,
    pointed: Vec<Option<Vec<u8>>>,
    points: Vec<Option<Vec<u8>>>,
    gone_items: Items<'a>,
    items: Items<'a>,
    values: Vec<&'a [u8]>,
    histories: Vec<i32>,
    batches: RangeRows<'a>,
    immediate_shards: Vec<i64>,
    immediate: RangeRows<'a>,
    timer_shards: Vec<i64>,
    fire_ats: Vec<i64>,
    timer_ids: Vec<i64>,
    timer_tasks: Vec<&'a [u8]>,
}

#[derive(Default)]
struct Changed<'a> {
    keys: Vec<&'a [u8]>,
    expected: Vec<i64>,
    versions: Vec<i64>,
    records: Vec<&'a [u8]>,
}

/// Items, each with the index of its run.
#[derive(Default)]
struct Items<'a> {
    places: Vec<i32>,
    kinds: Vec<i32>,
    names: Vec<&'a [u8]>,
}

/// Rows that cover an id range: history batches and immediate tasks.
#[derive(Default)]
struct RangeRows<'a> {
    first: Vec<i64>,
    last: Vec<i64>,
    values: Vec<&'a [u8]>,
}

impl<'a> Changed<'a> {
    fn push(&mut self, key: &'a [u8], expected: i64, version: i64, record: &'a [u8]) {
        self.keys.push(key);
        self.expected.push(expected);
        self.versions.push(version);
        self.records.push(record);
    }
}

impl<'a> Items<'a> {
    fn push(&mut self, place: i32, key: &'a ItemKey) {
        self.places.push(place);
        self.kinds.push(key.kind.into());
        self.names.push(key.name.as_bytes());
    }
}

impl<'a> RangeRows<'a> {
    fn push(&mut self, first: i64, last: i64, value: &'a [u8]) {
        self.first.push(first);
        self.last.push(last);
        self.values.push(value);
    }
}

/// A shard's number as it is stored.
pub(super) fn shard_number(shard: ShardId) -> i64 {
    shard.0.into()
}

impl<'a> Rows<'a> {
    fn add_shard(&mut self, keyed: &'a Keyed<'a>) -> StoreResult<()> {
        let commit = keyed.commit;
        let shard = shard_number(commit.shard);
        self.shards.push(shard);
        self.range_ids.push(commit.range_id);
        self.immediate_acks.push(commit.immediate_ack);
        self.timer_acks.push(commit.timer_ack.map(|ack| ack.as_nanos()));
        if let Some(batch) = &commit.immediate {
            self.immediate_shards.push(shard);
            self.immediate.push(batch.first_id, batch.last_id, &batch.tasks);
        }
        for row in &commit.timers {
            self.timer_shards.push(shard);
            self.fire_ats.push(row.fire_at.as_nanos());
            self.timer_ids.push(row.id);
            self.timer_tasks.push(&row.task);
        }
        for (business, moved) in keyed.moves()? {
            match (moved.expected, moved.becomes) {
                (None, Some(run_id)) => {
                    self.new_pointers.push(business);
                    self.new_pointed.push(key::run_id(run_id));
                }
                (expected, becomes) => {
                    self.pointers.push(business);
                    self.pointed.push(expected.map(key::run_id));
                    self.points.push(becomes.map(key::run_id));
                }
            }
        }
        Ok(())
    }

    fn add_new(&mut self, key: &'a RunKey, op: &'a ExecutionOp) {
        let ExecutionOp::Put { version, record, .. } = op else { return };
        self.new_keys.push(key.run());
        self.new_versions.push(*version);
        self.new_records.push(record);
        self.add_parts(self.changed.keys.len() + self.new_keys.len(), op);
    }

    /// Adds the items and history of the run at index `place`.
    fn add_parts(&mut self, place: usize, op: &'a ExecutionOp) {
        let ExecutionOp::Put { items_put, items_deleted, history, .. } = op else { return };
        let place = i32::try_from(place).unwrap_or(i32::MAX);
        items_deleted.iter().for_each(|key| self.gone_items.push(place, key));
        for (key, value) in items_put {
            self.items.push(place, key);
            self.values.push(value);
        }
        for HistoryBatch { first_event_id, last_event_id, events } in history {
            self.histories.push(place);
            self.batches.push(*first_event_id, *last_event_id, events);
        }
    }

    fn bind(self, visibility_json: Option<String>) -> Statement {
        sqlx::query(COMMIT)
            .bind(self.shards)
            .bind(self.range_ids)
            .bind(self.immediate_acks)
            .bind(self.timer_acks)
            .bind(self.changed.keys)
            .bind(self.changed.expected)
            .bind(self.changed.versions)
            .bind(self.changed.records)
            .bind(self.new_keys)
            .bind(self.new_versions)
            .bind(self.new_records)
            .bind(self.deleted)
            .bind(self.new_pointers)
            .bind(self.new_pointed)
            .bind(self.pointers)
            .bind(self.pointed)
            .bind(self.points)
            .bind(self.gone_items.places)
            .bind(self.gone_items.kinds)
            .bind(self.gone_items.names)
            .bind(self.items.places)
            .bind(self.items.kinds)
            .bind(self.items.names)
            .bind(self.values)
            .bind(self.histories)
            .bind(self.batches.first)
            .bind(self.batches.last)
            .bind(self.batches.values)
            .bind(self.immediate_shards)
            .bind(self.immediate.first)
            .bind(self.immediate.last)
            .bind(self.immediate.values)
            .bind(self.timer_shards)
            .bind(self.fire_ats)
            .bind(self.timer_ids)
            .bind(self.timer_tasks)
            .bind(visibility_json)
    }
}
