//! Workflows as a shard writes them, for examples that measure stores. Each is five writes, as one with a single
//! activity makes: started, workflow task, activity scheduled, activity done, closed.

use std::{
    collections::VecDeque,
    error::Error,
    time::{Duration, Instant},
};

use bytes::Bytes;
use perdure_kernel::{ExecutionKey, NamespaceId, Random, ShardId, Timestamp, random::SplitMix};
use perdure_persistence::{
    SharedStore,
    shard::{
        CurrentRunWrite, ExecutionOp, ExecutionWrite, HistoryBatch, ImmediateBatch, ItemKey, ShardCommit, TimerRow,
    },
};

/// Workflows in flight per shard.
const ACTIVE: usize = 200;
pub(crate) const WRITES_PER_WORKFLOW: i64 = 5;
const RECORD_BYTES: usize = 600;
const HISTORY_BYTES: usize = 400;
const TASK_BYTES: usize = 80;

pub(crate) type Failure = Box<dyn Error + Send + Sync>;

/// A workflow and how many of its writes are done.
struct Workflow {
    key: ExecutionKey,
    written: i64,
}

impl Workflow {
    fn next_write(&mut self) -> ExecutionWrite {
        let done = self.written;
        self.written += 1;
        let activity = ItemKey { kind: 1, name: "5".into() };
        let op = ExecutionOp::Put {
            expected_version: (done > 0).then_some(done),
            version: self.written,
            record: filled(RECORD_BYTES),
            items_put: if done == 2 { vec![(activity.clone(), filled(200))] } else { Vec::new() },
            items_deleted: if done == 3 { vec![activity] } else { Vec::new() },
            history: vec![HistoryBatch {
                first_event_id: 3 * done + 1,
                last_event_id: 3 * done + 3,
                events: filled(HISTORY_BYTES),
            }],
            visibility: None,
        };
        let started = CurrentRunWrite { expected: None, run_id: Some(self.key.run_id.to_string()) };
        ExecutionWrite { key: self.key.clone(), op, current: (done == 0).then_some(started) }
    }
}

fn filled(bytes: usize) -> Bytes {
    // Cheap filler bytes that are not trivially compressible.
    Bytes::from((0..bytes).map(|n| (n * 31 % 251) as u8).collect::<Vec<_>>())
}

/// Writes that many workflows to a shard, `per_commit` of them in each commit, one commit at a time. The commits'
/// latencies are returned.
pub(crate) async fn drive(
    store: SharedStore,
    shard: ShardId,
    workflows: usize,
    per_commit: usize,
) -> Result<Vec<Duration>, Failure> {
    let namespace = NamespaceId::from("2f1d4d1c-6a0e-4d4f-9a52-0f3f3c1f9a11");
    let mut random = SplitMix::new(shard.0.into());
    let lease = store.acquire_shard(shard, "bench").await?;
    let mut active: VecDeque<Workflow> = VecDeque::new();
    let mut started = 0;
    let mut task_id = 1;
    let mut latencies = Vec::new();
    loop {
        while active.len() < ACTIVE && started < workflows {
            let workflow_id = format!("order-{:016x}", random.next_u64());
            active.push_back(Workflow {
                key: ExecutionKey::workflow(&namespace, &workflow_id, &random.uuid()),
                written: 0,
            });
            started += 1;
        }
        let mut batch: Vec<Workflow> = active.drain(..active.len().min(per_commit)).collect();
        if batch.is_empty() {
            return Ok(latencies);
        }
        let executions: Vec<_> = batch.iter_mut().map(Workflow::next_write).collect();
        let tasks = i64::try_from(executions.len())?;
        let timers = batch.iter().filter(|workflow| workflow.written == 3).enumerate().map(|(n, _)| TimerRow {
            fire_at: Timestamp::from_nanos(task_id * 1_000_000),
            id: task_id + n as i64,
            task: filled(TASK_BYTES),
        });
        let commit = ShardCommit {
            executions,
            timers: timers.collect(),
            immediate: Some(ImmediateBatch {
                first_id: task_id,
                last_id: task_id + tasks - 1,
                tasks: filled(TASK_BYTES * batch.len()),
            }),
            immediate_ack: Some(task_id - 2 * tasks),
            timer_ack: Some(Timestamp::from_nanos((task_id - 10 * tasks) * 1_000_000)),
            ..ShardCommit::new(shard, lease.range_id)
        };
        task_id += tasks;
        let start = Instant::now();
        store.commit(commit).await?;
        latencies.push(start.elapsed());
        active.extend(batch.into_iter().filter(|workflow| workflow.written < WRITES_PER_WORKFLOW));
    }
}
