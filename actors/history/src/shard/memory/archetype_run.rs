//! A non-workflow run in memory.

use std::sync::Arc;

use perdure_execution::archetype::{AnyState, AnyValue};
use perdure_kernel::{ExecutionKey, Timestamp};

use super::{job::ActAsk, stored_timer::StoredTimer};

/// Estimated bytes of a run, excluding its state.
const RUN_BYTES: usize = 256;

/// A run in memory: its state, and the requests that wait for it to change.
pub(in crate::shard) struct ArchetypeRun {
    pub(in crate::shard) run_id: Arc<str>,
    pub(in crate::shard) key: ExecutionKey,
    pub(in crate::shard) state: AnyState,
    /// Record version in the store; 0 when the run is not stored yet.
    pub(in crate::shard) version: i64,
    pub(in crate::shard) timer: StoredTimer,
    /// Size of the state in bytes, as last reported by the state machine.
    pub(in crate::shard) state_bytes: usize,
    pub(in crate::shard) waiting: Vec<WaitingRequest>,
}

/// A request that waits for the run to change.
pub(in crate::shard) struct WaitingRequest {
    pub(in crate::shard) id: u64,
    pub(in crate::shard) until: Timestamp,
    pub(in crate::shard) ask: ActAsk,
    /// The response to send if the wait expires.
    pub(in crate::shard) otherwise: AnyValue,
}

impl ArchetypeRun {
    pub(in crate::shard) fn new(key: ExecutionKey, state: AnyState) -> Self {
        Self {
            run_id: Arc::clone(&key.run_id),
            key,
            state,
            version: 0,
            timer: StoredTimer::default(),
            state_bytes: 0,
            waiting: Vec::new(),
        }
    }

    /// Whether no request waits for this run. Such a run never has unsaved state.
    pub(in crate::shard) fn is_quiet(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Approximate size in bytes.
    pub(in crate::shard) fn bytes(&self) -> usize {
        RUN_BYTES + self.state_bytes
    }
}
