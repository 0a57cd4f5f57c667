//! Decodes a stored non-workflow run.

use perdure_execution::archetype::Registry;
use perdure_kernel::{ExecutionKey, Timestamp};
use perdure_persistence::shard::StoredExecution;
use perdure_proto::records;
use prost::Message;

use crate::shard::memory::{archetype_run::ArchetypeRun, executions::Executions, stored_timer::StoredTimer};

/// Puts a stored run into memory.
pub(super) fn place(
    registry: &Registry,
    executions: &mut Executions,
    key: ExecutionKey,
    stored: StoredExecution,
) -> Result<(), String> {
    let archetype = key.business.archetype;
    let machine = registry.machine(archetype).ok_or_else(|| format!("archetype {} is unknown here", archetype.0))?;
    let record = records::Actor::decode(stored.record).map_err(|error| error.to_string())?;
    let items = stored.items.into_iter().map(|(item, bytes)| ((item.kind, item.name), bytes)).collect();
    let state = machine.restore(key.clone(), record.record, items).map_err(|damage| damage.to_string())?;
    let mut run = ArchetypeRun::new(key, state);
    run.state_bytes = machine.bytes(&run.state);
    run.version = stored.version;
    run.timer = StoredTimer { at: Timestamp::from_nanos(record.wake_at), id: record.wake_id };
    executions.archetype_runs.push(run);
    Ok(())
}
