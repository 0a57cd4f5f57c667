//! Writes a group of shard commits in one transaction.

use perdure_kernel::{ExecutionKey, ShardId, Timestamp};
use perdure_persistence::{
    Operation, StoreError, StoreErrorKind, StoreResult,
    shard::{ExecutionOp, ShardCommit},
};

use super::{
    identity::assert_known,
    pool::{ASSERT, OR_END, Pool},
    script::{MultiRowStatement, SqlScript, SqlValue, by_keys},
    split, visibility,
};
use crate::{
    commit::Keyed,
    key::{self, short_run},
    server::writer::Transact,
};

const fn assertion(group: &'static str) -> MultiRowStatement {
    MultiRowStatement { head: ASSERT, group, between: " AND ", tail: OR_END }
}

const fn put(head: &'static str, group: &'static str, tail: &'static str) -> MultiRowStatement {
    MultiRowStatement { head, group, between: ",", tail }
}

static LEASES: MultiRowStatement = assertion("(SELECT range_id FROM shard WHERE shard = ? FOR UPDATE) <=> ?");
static POINTERS: MultiRowStatement = assertion("(SELECT run_id FROM current_run WHERE business = ?) <=> ?");

static DELETE_RUNS: MultiRowStatement = by_keys!("DELETE t", "execution", "run");
static DELETE_RUNS_ITEMS: MultiRowStatement = by_keys!("DELETE t", "item", "run");
static DELETE_RUNS_HISTORY: MultiRowStatement = by_keys!("DELETE t", "history", "run");
static DELETE_ITEMS: MultiRowStatement = by_keys!("DELETE t", "item", "run", "kind", "name");
static DELETE_POINTERS: MultiRowStatement = by_keys!("DELETE t", "current_run", "business");

/// Fails if the row exists.
static NEW_POINTERS: MultiRowStatement = put("INSERT INTO current_run (business, run_id) VALUES ", "(?,?)", "");
/// Fails if the row exists.
static NEW_EXECUTIONS: MultiRowStatement =
    put("INSERT INTO execution (run, identity, version, record) VALUES ", "(?,?,?,?)", "");

/// Most writes are updates, so each row is looked up once to both check and change it. `identity` never changes, so its
/// placeholder carries the expected version. MySQL counts an updated row twice, but not an unchanged or inserted one.
/// The assertion after the statement checks that count and aborts the transaction on a mismatch.
static CHANGED_EXECUTIONS: MultiRowStatement = put(
    NEW_EXECUTIONS.head,
    NEW_EXECUTIONS.group,
    " ON DUPLICATE KEY UPDATE record = IF(version = CAST(VALUES(identity) AS SIGNED), VALUES(record), record), \
     version = IF(version = CAST(VALUES(identity) AS SIGNED), VALUES(version), version); \
     SELECT IF(row_count() = 2 * ?, 1, (SELECT 1 UNION ALL SELECT 2))",
);
static PUT_ITEMS: MultiRowStatement = put(
    "INSERT INTO item (run, kind, name, value) VALUES ",
    "(?,?,?,?)",
    " ON DUPLICATE KEY UPDATE value = VALUES(value)",
);
static PUT_HISTORY: MultiRowStatement = put(
    "INSERT INTO history (run, first_id, last_id, events) VALUES ",
    "(?,?,?,?)",
    " ON DUPLICATE KEY UPDATE last_id = VALUES(last_id), events = VALUES(events)",
);
static PUT_POINTERS: MultiRowStatement = put(
    "INSERT INTO current_run (business, run_id) VALUES ",
    "(?,?)",
    " ON DUPLICATE KEY UPDATE run_id = VALUES(run_id)",
);
static PUT_IMMEDIATE: MultiRowStatement = put(
    "INSERT INTO immediate (shard, first_id, last_id, tasks) VALUES ",
    "(?,?,?,?)",
    " ON DUPLICATE KEY UPDATE last_id = VALUES(last_id), tasks = VALUES(tasks)",
);
static PUT_TIMERS: MultiRowStatement = put(
    "INSERT INTO timer (shard, fire_at, id, task) VALUES ",
    "(?,?,?,?)",
    " ON DUPLICATE KEY UPDATE task = VALUES(task)",
);

// The placeholders are the ack level, the shard and the ack level again.
const ACK_IMMEDIATE: [&str; 2] = [
    "UPDATE shard SET immediate_ack = ? WHERE shard = ?",
    "DELETE t FROM immediate AS t FORCE INDEX (PRIMARY) WHERE t.first_id < ? AND t.shard = ? AND t.last_id < ?",
];
const ACK_TIMERS: [&str; 2] = [
    "UPDATE shard SET timer_ack = ? WHERE shard = ?",
    "DELETE t FROM timer AS t FORCE INDEX (PRIMARY) WHERE t.fire_at < ? AND t.shard = ?",
];

/// A shard's number as it is stored.
pub(super) fn shard_number(shard: ShardId) -> i64 {
    shard.0.into()
}

/// The key of a run's rows.
pub(super) fn run_key(shard: ShardId, key: &ExecutionKey) -> Vec<u8> {
    let mut run = short_run(key);
    run.extend(shard.0.to_be_bytes());
    run
}

/// The script of a group commit.
#[derive(Debug)]
pub(super) struct Transaction {
    script: SqlScript,
    shards: Vec<ShardId>,
    /// Number of lease check statements. Each returns one row.
    leases: usize,
}

impl Transact for Pool {
    type Transaction = Transaction;

    /// At most one commit for each shard. Fails if a commit contradicts itself.
    fn transaction(commits: &[&ShardCommit]) -> StoreResult<Transaction> {
        let mut keyed: Vec<Keyed<'_>> = commits.iter().map(|commit| Keyed::new(commit)).collect();
        // Lock shards in order, so that two nodes that both claim some of them cannot deadlock.
        keyed.sort_by_key(|keyed| keyed.commit.shard);
        let mut script = SqlScript::transaction();
        let leases = script.repeat(&LEASES, keyed.iter().map(|keyed| lease(keyed.commit))) + 1;
        assert_known(&mut script);
        write_pointers(&keyed, &mut script)?;
        write_runs(&keyed, &mut script);
        write_tasks(&keyed, &mut script);
        visibility::write(commits, &mut script);
        script.commit();
        Ok(Transaction { script, shards: keyed.iter().map(|keyed| keyed.commit.shard).collect(), leases })
    }

    async fn execute_batch(&self, transaction: Transaction) -> StoreResult<()> {
        let Transaction { script, shards, leases } = transaction;
        self.write(Operation::Commit, script).await.map(drop).map_err(|ended| {
            let failed = |kind, what| {
                let shards: Vec<String> = shards.iter().map(ToString::to_string).collect();
                let message = format!("{what} in a write to shard {}", shards.join(", "));
                StoreError::new(kind, Operation::Commit.name(), message)
            };
            match ended.refused_after {
                Some(rows) if rows < leases => {
                    failed(StoreErrorKind::LeaseLost, "the lease was lost to another node or database server")
                }
                None if ended.error.kind != StoreErrorKind::AlreadyExists => ended.error,
                Some(_) | None => failed(StoreErrorKind::Conflict, "a run or a current run is not as expected"),
            }
        })
    }
}

fn lease(commit: &ShardCommit) -> [SqlValue<'static>; 2] {
    [shard_number(commit.shard).into(), commit.range_id.into()]
}

/// Checks and writes current-run pointers.
fn write_pointers(keyed: &[Keyed<'_>], script: &mut SqlScript) -> StoreResult<()> {
    let moves = keyed.iter().map(Keyed::moves).collect::<StoreResult<Vec<_>>>()?;
    let (mut demanded, mut new, mut set, mut cleared) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for (business, moved) in moves.into_iter().flatten() {
        let to = |run_id: Option<&str>| [business.into(), run_id.map(key::run_id).into()];
        if moved.expected.is_none() && moved.becomes.is_some() {
            new.push(to(moved.becomes));
            continue;
        }
        demanded.push(to(moved.expected));
        match moved.becomes {
            Some(_) => set.push(to(moved.becomes)),
            None => cleared.push([business.into()]),
        }
    }
    script.repeat(&POINTERS, demanded);
    script.repeat(&NEW_POINTERS, new);
    script.repeat(&PUT_POINTERS, set);
    script.repeat(&DELETE_POINTERS, cleared);
    Ok(())
}

/// Checks and writes runs.
fn write_runs(keyed: &[Keyed<'_>], script: &mut SqlScript) {
    let (mut puts, mut gone) = (Vec::new(), Vec::new());
    for keyed in keyed {
        for (key, write) in keyed.executions() {
            let run = run_key(keyed.commit.shard, &write.key);
            match &write.op {
                ExecutionOp::Put { .. } => puts.push((run, key.run(), &write.op)),
                ExecutionOp::Delete => gone.push(run),
            }
        }
    }
    for statement in [&DELETE_RUNS, &DELETE_RUNS_ITEMS, &DELETE_RUNS_HISTORY] {
        script.repeat(statement, gone.iter().map(|run| [run.into()]));
    }
    let (mut new, mut changed) = (Vec::new(), Vec::new());
    for (run, identity, op) in &puts {
        let ExecutionOp::Put { expected_version, version, record, .. } = op else { continue };
        match *expected_version {
            None => new.push([run.into(), (*identity).into(), (*version).into(), record.into()]),
            Some(expected) => changed.push([run.into(), expected.into(), (*version).into(), record.into()]),
        }
    }
    script.repeat(&NEW_EXECUTIONS, new);
    script.repeat(&CHANGED_EXECUTIONS, changed);
    write_parts(&puts, script);
}

/// Writes items and histories.
fn write_parts(puts: &[(Vec<u8>, &[u8], &ExecutionOp)], script: &mut SqlScript) {
    let (mut gone, mut items, mut batches) = (Vec::new(), Vec::new(), Vec::new());
    for (run, _, op) in puts {
        let ExecutionOp::Put { items_put, items_deleted, history, .. } = op else { continue };
        gone.extend(items_deleted.iter().map(|key| (run, key)));
        items.extend(items_put.iter().map(|(key, value)| (run, key, value)));
        batches.extend(history.iter().flat_map(split::rows).map(|batch| (run, batch)));
    }
    let gone = gone.into_iter().map(|(run, key)| [run.into(), i64::from(key.kind).into(), key.name.as_str().into()]);
    script.repeat(&DELETE_ITEMS, gone);
    let items = items
        .into_iter()
        .map(|(run, key, value)| [run.into(), i64::from(key.kind).into(), key.name.as_str().into(), value.into()]);
    script.repeat(&PUT_ITEMS, items);
    let batches = batches.iter().map(|(run, batch)| {
        [(*run).into(), batch.first_event_id.into(), batch.last_event_id.into(), (&batch.events).into()]
    });
    script.repeat(&PUT_HISTORY, batches);
}

/// Writes the tasks, timers and ack levels of all shards.
fn write_tasks(keyed: &[Keyed<'_>], script: &mut SqlScript) {
    let commits = || keyed.iter().map(|keyed| (SqlValue::from(shard_number(keyed.commit.shard)), keyed.commit));
    let immediate =
        commits().flat_map(|(shard, commit)| commit.immediate.iter().map(move |batch| (shard.clone(), batch)));
    script.repeat(
        &PUT_IMMEDIATE,
        immediate.map(|(shard, batch)| [shard, batch.first_id.into(), batch.last_id.into(), (&batch.tasks).into()]),
    );
    let timers = commits().flat_map(|(shard, commit)| commit.timers.iter().map(move |row| (shard.clone(), row)));
    script.repeat(
        &PUT_TIMERS,
        timers.map(|(shard, row)| [shard, row.fire_at.as_nanos().into(), row.id.into(), (&row.task).into()]),
    );
    for (shard, commit) in commits() {
        let acks = [(commit.immediate_ack, ACK_IMMEDIATE), (commit.timer_ack.map(Timestamp::as_nanos), ACK_TIMERS)];
        for (ack, statements) in acks {
            let Some(ack) = ack else { continue };
            for statement in statements {
                script.add(statement, &[ack.into(), shard.clone(), ack.into()]);
            }
        }
    }
}
