//! Writes to a separate visibility store.
//!
//! If visibility lives in the main database, commits write it (see [`crate::visibility`]). A separate store (another
//! database, Elasticsearch, OpenSearch) is written through this trait by each shard's visibility queue, after the
//! commit that changed the record.

use std::time::Duration;

use async_trait::async_trait;
use perdure_kernel::{ExecutionKey, VisibilityRecord};

use crate::{StoreResult, VisibilityStore};

/// A change to one run's visibility row.
#[derive(Clone, Debug, PartialEq)]
pub enum VisibilityChange {
    /// Writes or replaces the row.
    Put {
        /// The visibility record. Its key is the run's.
        record: Box<VisibilityRecord>,
        /// Version of the run's record in the main database that the row was built from. An older or equal version
        /// never replaces an existing row.
        version: i64,
    },
    /// Removes the row. This is final, because run ids are never reused.
    Remove {
        /// The run.
        key: ExecutionKey,
    },
}

impl VisibilityChange {
    /// The key of the run.
    pub fn key(&self) -> &ExecutionKey {
        match self {
            Self::Put { record, .. } => &record.key,
            Self::Remove { key } => key,
        }
    }
}

/// Writes visibility records to a separate store.
///
/// A call may be retried after it was applied (its outcome was unknown, or the shard restarted), and an abandoned call
/// may take effect after later ones. Changes are therefore idempotent, and ordered by version instead of arrival:
///
/// - A put that is not newer than the existing row succeeds and changes nothing.
/// - Removing an absent row succeeds.
/// - A put of a removed run succeeds and changes nothing. A store needs to keep the tombstone only while an abandoned
///   call may still be in flight, which is minutes.
#[async_trait]
pub trait VisibilityWriter: Send + Sync + 'static {
    /// Applies changes. `Ok` means that all are durable and are, or will become, visible to queries. After an error any
    /// subset may have been applied. The caller retries all of them, possibly in different batches.
    async fn write_visibility(&self, changes: Vec<VisibilityChange>) -> StoreResult<()>;

    /// Like [`Self::write_visibility`], but a put also replaces a row of the same version. Rebuilds need this: an
    /// earlier release, or the database before a restore, may have produced a different row for that version.
    async fn rewrite_visibility(&self, changes: Vec<VisibilityChange>) -> StoreResult<()> {
        self.write_visibility(changes).await
    }

    /// Deletes the rows of these runs and forgets their versions, so that puts of lower versions apply again. Returns how long
    /// that takes. A store that reports [versions](Self::visibility_versions) must implement it.
    async fn forget_visibility(&self, _runs: &[ExecutionKey]) -> StoreResult<Duration> {
        Ok(Duration::ZERO)
    }

    /// Returns the row versions of `runs` in the same order. `None` if there is no row, or the store does not report
    /// versions.
    async fn visibility_versions(&self, runs: &[ExecutionKey]) -> StoreResult<Vec<Option<i64>>> {
        Ok(vec![None; runs.len()])
    }

    /// Short name of the back end, shown to operators: `elasticsearch`.
    fn visibility_backend(&self) -> &'static str;
}

/// A visibility store that is separate from the main database.
pub trait SeparateVisibility: VisibilityStore + VisibilityWriter {}

impl<S: VisibilityStore + VisibilityWriter> SeparateVisibility for S {}
