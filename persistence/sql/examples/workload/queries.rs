//! A million executions and filters over them, shared by the examples of several crates.

#![allow(clippy::unwrap_used, unreachable_pub)]

use std::{collections::BTreeMap, error::Error, sync::Arc, time::Instant};

use perdure_kernel::{ClosedRecord, ExecutionKey, NamespaceId, Random, Timestamp, VisibilityRecord, random::SplitMix};
use perdure_persistence::{StoreResult, VisibilityStore};
use perdure_proto::api::{
    common::{Payload, SearchAttributes},
    enums::{IndexedValueType, WorkflowExecutionStatus},
};
use perdure_visibility::{Names, Query};

const PAGE: usize = 20;
/// Pages read before the later page is timed.
const PAGES_BEFORE: usize = 10;
/// Enough that the p99 is not simply the slowest.
const PAGES_TIMED: usize = 200;
const COUNTS_TIMED: usize = 30;
const NAMESPACE: &str = "2f1d4d1c-6a0e-4d4f-9a52-0f3f3c1f9a11";
const BEGINNING: i64 = 1_700_000_000_000_000_000;
const SECOND: i64 = 1_000_000_000;

pub type Failure = Box<dyn Error + Send + Sync>;

/// The filters. `{mid}` is the start time of the middle execution, and `{late}` and `{early}` are start times near the
/// ends.
const FILTERS: [&str; 38] = [
    "",
    "ExecutionStatus = 'Running'",
    "ExecutionStatus = 'Completed'",
    "ExecutionStatus = 'Failed'",
    "ExecutionStatus IN ('Failed', 'TimedOut')",
    "ExecutionStatus != 'Completed'",
    "NOT (ExecutionStatus = 'Running' OR ExecutionStatus = 'Completed')",
    "WorkflowType = 'Type0'",
    "WorkflowType = 'Type11' AND ExecutionStatus = 'Running'",
    "WorkflowType IN ('Type3', 'Type4') AND ExecutionStatus = 'Failed'",
    "WorkflowType STARTS_WITH 'Type1'",
    "TaskQueue = 'queue-2'",
    "WorkflowId = 'order-777'",
    "WorkflowId STARTS_WITH 'order-99'",
    "StartTime > '{late}'",
    "StartTime BETWEEN '{mid}' AND '{late}'",
    "CloseTime < '{mid}'",
    "CloseTime IS NULL",
    "WorkflowId = 'order-777' OR WorkflowId = 'order-778'",
    "StartTime BETWEEN '{early}' AND '{early+}'",
    "StartTime > '{mid}' AND ExecutionStatus = 'Failed'",
    "ExecutionTime BETWEEN '{early}' AND '{early+}'",
    "StateTransitionCount > 9",
    "RootWorkflowId = 'order-777'",
    "Region IS NOT NULL",
    "Nickname IS NOT NULL",
    "ExecutionDuration > '50s'",
    "HistoryLength >= 90",
    "Region = 'region-3'",
    "Customer = 'customer-42'",
    "Customer = 'customer-42' AND ExecutionStatus = 'Failed'",
    "`Order` = 'o-424242'",
    "Amount > 99000",
    "Amount BETWEEN 500 AND 510",
    "Urgent = true AND Region = 'region-7'",
    "Tags = 'blue'",
    "Note = 'needle'",
    "Region = 'region-3' OR Customer = 'customer-42'",
];

fn payload(kind: &str, json: String) -> Payload {
    let metadata = [("encoding".to_owned(), "json/plain".into()), ("type".to_owned(), kind.to_owned().into())];
    Payload { metadata: metadata.into(), data: json.into(), ..Payload::default() }
}

/// The first executions.
pub fn records(count: i64) -> impl Iterator<Item = VisibilityRecord> {
    let mut random = SplitMix::new(1);
    (0..count).map(move |n| record(n, &mut random))
}

/// Execution `n`: nine in ten are closed, twelve types, the first of them most often.
fn record(n: i64, random: &mut SplitMix) -> VisibilityRecord {
    use WorkflowExecutionStatus::{Completed, Failed, Running, Terminated, TimedOut};
    let start = BEGINNING + n * SECOND / 10;
    let length = i64::try_from(random.below(60)).unwrap_or(0) * SECOND + 1;
    let status = match random.below(100) {
        0..10 => Running,
        10..15 => Failed,
        15..16 => TimedOut,
        16..17 => Terminated,
        _ => Completed,
    };
    let closed = (status != Running).then(|| ClosedRecord {
        close_time: Timestamp::from_nanos(start + length),
        history_length: 5 + i64::try_from(random.below(90)).unwrap_or(0),
        history_size_bytes: 4_000,
        execution_duration: length,
        state_transition_count: 9,
    });
    let kind = (0..11).find(|_| random.below(2) == 0).unwrap_or(11);
    let attributes = [
        ("Region", payload("Keyword", format!("\"region-{}\"", random.below(10)))),
        ("Customer", payload("Keyword", format!("\"customer-{}\"", random.below(1_000)))),
        ("Order", payload("Keyword", format!("\"o-{n}\""))),
        ("Amount", payload("Int", random.below(100_000).to_string())),
        ("Urgent", payload("Bool", (random.below(2) == 0).to_string())),
        ("Tags", payload("KeywordList", format!("[\"{}\"]", ["red", "green", "blue"][random.below(3) as usize]))),
        ("Note", payload("Text", format!("\"some {}\"", if n % 5_000 == 0 { "needle" } else { "hay" }))),
    ];
    VisibilityRecord {
        key: ExecutionKey::workflow(&NAMESPACE.into(), &format!("order-{n}"), &random.uuid()),
        type_name: format!("Type{kind}"),
        status,
        start_time: Timestamp::from_nanos(start),
        execution_time: Timestamp::from_nanos(start),
        task_queue: format!("queue-{}", random.below(4)),
        closed,
        parent: None,
        root: None,
        memo: Arc::default(),
        search_attributes: Arc::new(SearchAttributes {
            indexed_fields: attributes.map(|(name, payload)| (name.to_owned(), payload)).into(),
        }),
    }
}

fn rfc3339(n: i64) -> String {
    Timestamp::from_nanos(BEGINNING + n * SECOND / 10).to_proto().to_string()
}

/// Median and p99 of a call, in milliseconds.
async fn timed<T>(rounds: usize, call: impl AsyncFn() -> StoreResult<T>) -> StoreResult<String> {
    let mut times = Vec::with_capacity(rounds);
    for _ in 0..rounds {
        let began = Instant::now();
        call().await?;
        times.push(began.elapsed());
    }
    times.sort_unstable();
    let at = |percent: usize| times[(rounds * percent).div_ceil(100) - 1].as_secs_f64() * 1e3;
    Ok(format!("{:.1} / {:.1}", at(50), at(99)))
}

async fn ask(store: &dyn VisibilityStore, text: &str) -> Result<String, Failure> {
    use IndexedValueType::{Bool, Int, Keyword, KeywordList, Text};
    let custom: BTreeMap<String, IndexedValueType> = [
        ("Region", Keyword),
        ("Customer", Keyword),
        ("Order", Keyword),
        ("Amount", Int),
        ("Urgent", Bool),
        ("Tags", KeywordList),
        ("Note", Text),
        // No execution has this attribute.
        ("Nickname", Keyword),
    ]
    .map(|(name, kind)| (name.to_owned(), kind))
    .into();
    let query = Query::parse(text, &Names { custom: &custom, archetype: None })?;
    let namespace = NamespaceId::from(NAMESPACE);
    // This warms the caches too.
    let (found, mut after) = (store.count_visibility(&namespace, &query).await?, None);
    for _ in 0..PAGES_BEFORE {
        after = store.list_visibility(&namespace, &query, after.as_ref(), PAGE).await?.next.or(after);
    }
    let first = timed(PAGES_TIMED, || store.list_visibility(&namespace, &query, None, PAGE)).await?;
    let further = timed(PAGES_TIMED, || store.list_visibility(&namespace, &query, after.as_ref(), PAGE)).await?;
    let count = timed(COUNTS_TIMED, || store.count_visibility(&namespace, &query)).await?;
    Ok(format!("| `{text}` | {found} | {first} | {further} | {count} |"))
}

/// How many executions there are.
#[allow(dead_code, reason = "the SQL example checks for data differently")]
pub async fn count_all(store: &dyn VisibilityStore) -> Result<u64, Failure> {
    let query = Query::parse("", &Names { custom: &BTreeMap::new(), archetype: None })?;
    Ok(store.count_visibility(&NamespaceId::from(NAMESPACE), &query).await?)
}

/// Times pages and counts for each filter, and prints a Markdown table.
pub async fn ask_all(store: &dyn VisibilityStore, executions: i64) -> Result<(), Failure> {
    println!("| filter | found | first page, ms (p50 / p99) | page 11, ms | count, ms |\n|---|---:|---:|---:|---:|");
    for filter in FILTERS {
        let places = [("{early}", 10), ("{early+}", 11), ("{mid}", 500), ("{late}", 990)];
        let text = places
            .iter()
            .fold(filter.to_owned(), |text, (name, place)| text.replace(name, &rfc3339(executions * place / 1_000)));
        println!("{}", ask(store, &text).await?);
    }
    Ok(())
}
