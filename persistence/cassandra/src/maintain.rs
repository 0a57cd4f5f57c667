//! Finds orphaned histories: events written ahead for runs that were never created.

use perdure_kernel::ShardId;
use perdure_persistence::{Operation, StoreResult, maintenance::Remains};
use scylla::response::PagingState;

use crate::{place, pool::Pool, rows::ReadConsistency};

/// A history younger than this, in microseconds, may still be referenced by a transaction.
const YOUNG: i64 = 3600 * 1_000_000;

pub(crate) async fn verify(pool: &Pool, remove: bool) -> StoreResult<Vec<Remains>> {
    let operation = Operation::Verify;
    let old = pool.now(operation).await? - YOUNG;
    let (mut found, mut page) = (0_u64, Some(PagingState::start()));
    while let Some(from) = page {
        let (runs, next) = pool.runs_with_history(operation, from).await?;
        page = next;
        for run in runs {
            let Some(shard) = run.first_chunk::<4>().map(|shard| ShardId(u32::from_be_bytes(*shard))) else { continue };
            let record = pool.row(operation, &place::shard(shard), &place::run(&run), ReadConsistency::Decided).await?;
            if record.is_some() || pool.history_written(operation, &run).await?.is_none_or(|written| written > old) {
                continue;
            }
            found += 1;
            if remove {
                pool.remove_history(operation, &run).await?;
            }
        }
    }
    let text = format!("{found} histories without a run");
    let remains = Remains { problem: "history_without_run", text, removed: remove };
    Ok(if found > 0 { vec![remains] } else { Vec::new() })
}
