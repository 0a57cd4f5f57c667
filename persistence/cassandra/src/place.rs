//! The layout of the `state` table: partition keys and order-preserving row keys.

use perdure_kernel::{NamespaceId, ShardId};
use perdure_persistence::{
    key,
    shard::ItemKey,
    task_queue::{QueueKey, TaskPosition},
};

// ---------------------------------------------------------------- partitions

/// The namespaces of the cluster.
pub(crate) const NAMESPACES: &[u8] = b"n";

/// The cluster records.
pub(crate) const RECORDS: &[u8] = b"c";

pub(crate) fn shard(shard: ShardId) -> Vec<u8> {
    tagged(b's', &shard.0.to_be_bytes())
}

pub(crate) fn queue(key: &QueueKey) -> Vec<u8> {
    tagged(b'q', &key::queue(key))
}

/// The names of a namespace's task queues.
pub(crate) fn queue_names(namespace_id: &NamespaceId) -> Vec<u8> {
    tagged(b'l', &key::queue_prefix(namespace_id))
}

// ---------------------------------------------------------------- keys of every leased partition

/// The range id, which every write checks. It is the first row and is never deleted while others exist, so reading it
/// scans no tombstones.
pub(crate) const LEASE: &[u8] = &[0, 0];

// ---------------------------------------------------------------- keys of a shard

/// Immediate tasks below this level are finished.
pub(crate) const IMMEDIATE_ACK: &[u8] = &[0, 1];
/// Timers before this level are finished.
pub(crate) const TIMER_ACK: &[u8] = &[0, 2];
/// Where reads of timers begin.
pub(crate) const TIMER_FLOOR: &[u8] = &[0, 3];
/// The end of the head rows above.
pub(crate) const HEAD_END: &[u8] = &[1];

const RUN: u8 = 1;
const POINTER: u8 = 2;
const IMMEDIATE: u8 = 3;
const TIMER: u8 = 4;

/// The tag after a run's key: a history epoch or an item. The run's record has no tag.
const EPOCH: u8 = 1;
const ITEM: u8 = 2;

pub(crate) fn run(run: &[u8]) -> Vec<u8> {
    tagged(RUN, run)
}

pub(crate) fn runs_end() -> Vec<u8> {
    vec![RUN + 1]
}

/// Extracts the run key from the key of a run's record.
pub(crate) fn run_of(key: &[u8]) -> Option<&[u8]> {
    key.strip_prefix(&[RUN])
}

/// The key after all of a run's rows.
pub(crate) fn run_end(run: &[u8]) -> Vec<u8> {
    part(run, u8::MAX)
}

/// The key of the epoch that starts at this event.
pub(crate) fn epoch(run: &[u8], first_id: i64) -> Vec<u8> {
    joined(part(run, EPOCH), &sorted(first_id))
}

/// The inverse of [`epoch`]. `None` for the run's other rows.
pub(crate) fn epoch_start(run: &[u8], key: &[u8]) -> Option<i64> {
    let first_id = key.strip_prefix(&*part(run, EPOCH))?;
    unsorted(first_id)
}

/// The key after a run's record and epochs, and before its items.
pub(crate) fn epochs_end(run: &[u8]) -> Vec<u8> {
    part(run, ITEM)
}

/// The first key of a generation's items, which follow the previous generation's.
pub(crate) fn items(run: &[u8], generation: i64) -> Vec<u8> {
    joined(part(run, ITEM), &sorted(generation))
}

pub(crate) fn item(run: &[u8], generation: i64, item: &ItemKey) -> Vec<u8> {
    joined(joined(items(run, generation), &item.kind.to_be_bytes()), item.name.as_bytes())
}

/// The inverse of [`item`]. `None` for the run's other rows.
pub(crate) fn item_of(run: &[u8], generation: i64, key: &[u8]) -> Option<ItemKey> {
    let (kind, name) = key.strip_prefix(&*items(run, generation))?.split_first_chunk::<2>()?;
    Some(ItemKey { kind: u16::from_be_bytes(*kind), name: String::from_utf8(name.to_vec()).ok()? })
}

/// The key of a business id's current-run pointer.
pub(crate) fn pointer(business: &[u8]) -> Vec<u8> {
    tagged(POINTER, business)
}

/// The key of a row of immediate tasks. It uses the last task id, so all rows below an ack level are fully finished.
pub(crate) fn immediate(last_id: i64) -> Vec<u8> {
    tagged(IMMEDIATE, &sorted(last_id))
}

pub(crate) fn immediate_id(key: &[u8]) -> Option<i64> {
    unsorted(key.strip_prefix(&[IMMEDIATE])?)
}

pub(crate) fn immediate_end() -> Vec<u8> {
    vec![IMMEDIATE + 1]
}

pub(crate) fn timer(fire_at: i64, id: i64) -> Vec<u8> {
    joined(tagged(TIMER, &sorted(fire_at)), &sorted(id))
}

pub(crate) fn timer_of(key: &[u8]) -> Option<(i64, i64)> {
    let (fire_at, id) = key.strip_prefix(&[TIMER])?.split_first_chunk::<8>()?;
    Some((unsorted(fire_at)?, unsorted(id)?))
}

// ---------------------------------------------------------------- keys of a task queue

const TASK: u8 = 1;

pub(crate) fn task(position: TaskPosition) -> Vec<u8> {
    let level = position.level.cast_unsigned() ^ (1 << 31);
    joined(joined(tagged(TASK, &level.to_be_bytes()), &sorted(position.pass)), &sorted(position.id))
}

pub(crate) fn task_of(key: &[u8]) -> Option<TaskPosition> {
    let (level, rest) = key.strip_prefix(&[TASK])?.split_first_chunk::<4>()?;
    let (pass, id) = rest.split_first_chunk::<8>()?;
    let level = (u32::from_be_bytes(*level) ^ (1 << 31)).cast_signed();
    Some(TaskPosition { level, pass: unsorted(pass)?, id: unsorted(id)? })
}

pub(crate) fn tasks() -> (Vec<u8>, Vec<u8>) {
    (vec![TASK], vec![TASK + 1])
}

// ---------------------------------------------------------------- keys of the registry

const NAMESPACE_ID: u8 = 1;
const NAMESPACE_NAME: u8 = 2;

pub(crate) fn namespace_id(id: &str) -> Vec<u8> {
    tagged(NAMESPACE_ID, id.as_bytes())
}

pub(crate) fn namespace_ids_end() -> Vec<u8> {
    vec![NAMESPACE_ID + 1]
}

pub(crate) fn namespace_name(name: &str) -> Vec<u8> {
    tagged(NAMESPACE_NAME, name.as_bytes())
}

/// Decodes the text after a key's tag byte.
pub(crate) fn text(key: &[u8]) -> Option<String> {
    String::from_utf8(key.get(1..)?.to_vec()).ok()
}

pub(crate) fn record(name: &str) -> Vec<u8> {
    tagged(RUN, name.as_bytes())
}

/// The key after every record with this name prefix. UTF-8 never contains the appended byte.
pub(crate) fn records_end(prefix: &str) -> Vec<u8> {
    joined(record(prefix), &[u8::MAX])
}

// ---------------------------------------------------------------- bytes

/// The immediate successor of a key.
pub(crate) fn after(key: &[u8]) -> Vec<u8> {
    joined(key.to_vec(), &[0])
}

fn part(run: &[u8], kind: u8) -> Vec<u8> {
    joined(tagged(RUN, run), &[kind])
}

fn tagged(tag: u8, rest: &[u8]) -> Vec<u8> {
    // Reserve capacity for a suffix.
    let mut bytes = Vec::with_capacity(rest.len() + 24);
    bytes.push(tag);
    bytes.extend(rest);
    bytes
}

fn joined(mut bytes: Vec<u8>, rest: &[u8]) -> Vec<u8> {
    bytes.extend(rest);
    bytes
}

/// Encodes a number as order-preserving bytes.
pub(crate) fn sorted(number: i64) -> [u8; 8] {
    (number.cast_unsigned() ^ (1 << 63)).to_be_bytes()
}

pub(crate) fn unsorted(bytes: &[u8]) -> Option<i64> {
    Some((u64::from_be_bytes(bytes.try_into().ok()?) ^ (1 << 63)).cast_signed())
}
