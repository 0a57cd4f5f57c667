//! A separate visibility store must converge, whatever the order and number of writes.

use std::sync::Arc;

use perdure_kernel::{ExecutionKey, Random, VisibilityRecord, random::SplitMix};
use perdure_proto::api::enums::WorkflowExecutionStatus::Completed;

use super::{
    sample::{ALL, key, namespace},
    visibility::{attributes, closed, open, query},
    visibility_filters::{conditions_hold, many},
};
use crate::{SeparateVisibility, VisibilityChange, visibility::Page};

type Separate = Arc<dyn SeparateVisibility>;

fn put(record: &VisibilityRecord, version: i64) -> VisibilityChange {
    VisibilityChange::Put { record: Box::new(record.clone()), version }
}

fn remove(key: ExecutionKey) -> VisibilityChange {
    VisibilityChange::Remove { key }
}

async fn write(store: &Separate, changes: Vec<VisibilityChange>) {
    store.write_visibility(changes).await.unwrap();
}

async fn list(store: &Separate, text: &str) -> Vec<VisibilityRecord> {
    store.list_visibility(&namespace(), &query(text), None, ALL).await.unwrap().records
}

/// An open run whose `Word` attribute identifies its version.
fn at_version(n: u64, version: i64) -> VisibilityRecord {
    let word = format!("\"v{version}\"");
    VisibilityRecord { search_attributes: attributes(&[("Word", "Keyword", word)]), ..open(key(n), n) }
}

/// Rows are listed as written, in order. An empty write does nothing.
pub async fn what_was_written_is_listed(store: Separate) {
    write(&store, Vec::new()).await;
    assert_eq!(list(&store, "").await, []);
    let (first, second) = (at_version(1, 1), closed(open(key(2), 2), Completed, 9));
    write(&store, vec![put(&second, 4), put(&first, 1)]).await;
    assert_eq!(list(&store, "").await, [first, second]);
    assert!(!store.visibility_backend().is_empty());
}

/// An older or equal version never replaces a row, within one call or across calls.
pub async fn a_row_is_replaced_by_newer_ones_only(store: Separate) {
    write(&store, vec![put(&at_version(1, 5), 5)]).await;
    let stale = VisibilityRecord { task_queue: "elsewhere".to_owned(), ..at_version(1, 5) };
    write(&store, vec![put(&at_version(1, 3), 3), put(&stale, 5)]).await;
    assert_eq!(list(&store, "").await, [at_version(1, 5)]);
    assert_eq!(list(&store, "Word = 'v3'").await, []);
    write(&store, vec![put(&at_version(1, 7), 7), put(&at_version(1, 6), 6)]).await;
    assert_eq!(list(&store, "").await, [at_version(1, 7)]);
    // Closing the run changes its position.
    let done = closed(at_version(1, 8), Completed, 40);
    write(&store, vec![put(&done, 8), put(&open(key(2), 2), 1)]).await;
    assert_eq!(list(&store, "").await, [open(key(2), 2), done.clone()]);
    assert_eq!(list(&store, "Word = 'v8' AND ExecutionStatus = 'Completed'").await, [done]);
    assert_eq!(list(&store, "Word = 'v7'").await, []);
}

/// A late put does not resurrect a removed run. Other runs with its workflow id are unaffected.
pub async fn a_removed_run_stays_away(store: Separate) {
    let sibling = VisibilityRecord { key: ExecutionKey { run_id: "other".into(), ..key(1) }, ..open(key(1), 5) };
    write(&store, vec![put(&at_version(1, 1), 1), put(&sibling, 1)]).await;
    write(&store, vec![remove(key(1)), remove(key(2))]).await;
    write(&store, vec![put(&at_version(1, 9), 9)]).await;
    // The same holds if the removal arrives before the first put.
    write(&store, vec![put(&at_version(2, 1), 1)]).await;
    // It also holds for puts before and after the removal in one call.
    write(&store, vec![put(&at_version(3, 1), 1), remove(key(3)), put(&at_version(3, 2), 2)]).await;
    assert_eq!(list(&store, "").await, [sibling]);
    assert_eq!(store.count_visibility(&namespace(), &query("Word IS NOT NULL")).await, Ok(0));
}

/// Changes are idempotent.
pub async fn changes_may_be_made_again(store: Separate) {
    let changes = vec![put(&at_version(1, 1), 1), put(&at_version(2, 2), 2), remove(key(3)), put(&at_version(1, 4), 4)];
    for _ in 0..3 {
        write(&store, changes.clone()).await;
        assert_eq!(list(&store, "").await, [at_version(2, 2), at_version(1, 4)]);
    }
}

/// Uncoordinated writers leave the newest version of every run, and no removed run.
pub async fn racing_writes_leave_the_newest(store: Separate) {
    const RUNS: u64 = 8;
    const VERSIONS: i64 = 12;
    let change = |random: &mut SplitMix| {
        let run = random.next_u64() % RUNS;
        let version = 1 + i64::try_from(random.next_u64()).unwrap_or(0) % VERSIONS;
        if run == 0 && version > VERSIONS / 2 { remove(key(0)) } else { put(&at_version(run, version), version) }
    };
    let writers = (0..4).map(|seed| {
        let store = Arc::clone(&store);
        async move {
            let mut random = SplitMix::new(seed);
            for _ in 0..40 {
                let changes = (0..5).map(|_| change(&mut random)).collect();
                write(&store, changes).await;
            }
            // Every writer writes the expected final state.
            write(&store, (1..RUNS).map(|run| put(&at_version(run, VERSIONS), VERSIONS)).collect()).await;
            write(&store, vec![remove(key(0))]).await;
        }
    });
    let writers: Vec<_> = writers.map(tokio::spawn).collect();
    for writer in writers {
        writer.await.unwrap();
    }
    let expected: Vec<VisibilityRecord> = (1..RUNS).rev().map(|run| at_version(run, VERSIONS)).collect();
    assert_eq!(list(&store, "").await, expected);
}

/// A store that reports versions supports rebuilds: it can replace an equal version and forget a higher one.
pub async fn rows_can_be_rebuilt(store: Separate) {
    let (running, other) = (open(key(1), 1), open(key(2), 2));
    let done = closed(running.clone(), Completed, 5);
    write(&store, vec![put(&running, 7), put(&other, 7)]).await;
    let runs = [key(1)];
    if store.visibility_versions(&runs).await.unwrap() == [None] {
        return;
    }
    store.rewrite_visibility(vec![put(&done, 7)]).await.unwrap();
    store.rewrite_visibility(vec![put(&running, 6)]).await.unwrap();
    assert_eq!(list(&store, "").await, [other.clone(), done]);
    let wait = store.forget_visibility(&runs).await.unwrap();
    assert_eq!(list(&store, "").await, std::slice::from_ref(&other));
    assert_eq!(store.visibility_versions(&runs).await.unwrap(), [None]);
    if wait.is_zero() {
        write(&store, vec![put(&running, 1)]).await;
        assert_eq!(list(&store, "").await, [other, running]);
    }
}

/// A run that closes between pages keeps its position and appears once. A run that starts meanwhile appears at most
/// once.
pub async fn pages_hold_while_runs_close(store: Separate) {
    const RUNS: u64 = 40;
    let done = |record: VisibilityRecord, at| closed(record, Completed, at);
    let of = |n: u64| if n.is_multiple_of(2) { open(key(n), n / 7) } else { done(open(key(n), n / 7), 20 + n / 7) };
    write(&store, (0..RUNS).map(|n| put(&of(n), 1)).collect()).await;
    let places = |records: &[VisibilityRecord]| -> Vec<ExecutionKey> {
        let old = |record: &&VisibilityRecord| (0..RUNS).any(|n| record.key == key(n));
        records.iter().filter(old).map(|record| record.key.clone()).collect()
    };
    let whole = places(&list(&store, "").await);
    let (mut seen, mut after) = (Vec::new(), None);
    for page in 0.. {
        let Page { records, next } = store.list_visibility(&namespace(), &query(""), after.as_ref(), 5).await.unwrap();
        seen.extend(records);
        let Some(next) = next else { break };
        after = Some(next);
        // Close some runs that were already returned and some that were not.
        let closing = [2 * page, RUNS - 2 - 2 * page].into_iter().filter(|n| *n < RUNS);
        let mut changes: Vec<VisibilityChange> = closing.map(|n| put(&done(of(n), 400 + page), 2)).collect();
        changes.push(put(&open(key(1_000 + page), 500), 1));
        write(&store, changes).await;
    }
    assert_eq!(places(&seen), whole);
}

/// Filters behave as in a store whose commits write the rows.
pub async fn filters_of_written_rows_mean_what_the_evaluator_says(store: Separate) {
    let records = many();
    // First write different content, so that every row is an update.
    let before = records.iter().map(|record| put(&open(record.key.clone(), 1), 1));
    write(&store, before.collect()).await;
    for chunk in records.chunks(40) {
        write(&store, chunk.iter().map(|record| put(record, 2)).collect()).await;
    }
    conditions_hold(&*store, records).await;
}
