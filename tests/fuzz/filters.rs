//! Fuzzes visibility filters and the search attribute values that they read.

use std::{collections::BTreeMap, sync::Arc};

use perdure_kernel::{ExecutionKey, NamespaceId, Timestamp, VisibilityRecord};
use perdure_proto::api::{
    common::{Payload, SearchAttributes},
    enums::{IndexedValueType, WorkflowExecutionStatus},
};
use perdure_tests::fuzz::Fuzz;
use perdure_visibility::{Names, Query, evaluate};

const CUSTOM: [(&str, IndexedValueType); 7] = [
    ("Word", IndexedValueType::Keyword),
    ("Whole", IndexedValueType::Int),
    ("Real", IndexedValueType::Double),
    ("Flag", IndexedValueType::Bool),
    ("Date", IndexedValueType::Datetime),
    ("Prose", IndexedValueType::Text),
    ("Words", IndexedValueType::KeywordList),
];

const FILTERS: Fuzz<'_> = Fuzz {
    name: "filters",
    corpus: include_str!("corpus/filters.txt"),
    words: &[
        " AND ",
        " OR ",
        " NOT ",
        "(",
        ")",
        " = ",
        " != ",
        " <= ",
        " > ",
        " IN (",
        " BETWEEN ",
        " IS NULL",
        " IS NOT NULL",
        " STARTS_WITH ",
        " LIKE ",
        " GROUP BY ",
        " ORDER BY ",
        " LIMIT 1",
        " HAVING ",
        "Word",
        "Whole",
        "Real",
        "Flag",
        "Date",
        "Prose",
        "Words",
        "`Word`",
        "StartTime",
        "CloseTime",
        "ExecutionStatus",
        "WorkflowId",
        "ExecutionDuration",
        "TemporalNamespaceDivision",
        "'Running'",
        "'2024-01-31T10:00:00Z'",
        "'1h30m'",
        "\"",
        "'",
        "''",
        "\\'",
        "true",
        "null",
        " -- ",
        "/*",
        "*/",
        "x'61'",
        "b'1'",
        "::",
        "COLLATE",
        "INTERVAL ",
        "CASE WHEN ",
        "select ",
        "é",
    ],
    message_at: None,
    steps: 20_000,
};

const PAYLOADS: Fuzz<'_> = Fuzz {
    name: "payloads",
    corpus: include_str!("corpus/payloads.txt"),
    words: &["Keyword", "KeywordList", "Int", "Double", "Bool", "Datetime", "Text", "[", "]", "\"", "null", "\\ud800"],
    message_at: None,
    steps: 20_000,
};

fn parse(text: &str) -> Result<Query, perdure_visibility::QueryError> {
    let custom = CUSTOM.into_iter().map(|(name, kind)| (name.to_owned(), kind)).collect();
    Query::parse(text, &Names { custom: &custom, archetype: None })
}

fn record(name: &str, payload: Payload) -> VisibilityRecord {
    let time = Timestamp::from_nanos(1_700_000_000_000_000_000);
    VisibilityRecord {
        key: ExecutionKey::workflow(&NamespaceId::from("n"), "w", "r"),
        type_name: "T".to_owned(),
        status: WorkflowExecutionStatus::Running,
        start_time: time,
        execution_time: time,
        task_queue: "q".to_owned(),
        closed: None,
        parent: None,
        root: None,
        memo: Arc::default(),
        search_attributes: Arc::new(SearchAttributes { indexed_fields: [(name.to_owned(), payload)].into() }),
    }
}

fn payload(kind: &[u8], json: &[u8]) -> Payload {
    let metadata =
        BTreeMap::from([("encoding".to_owned(), "json/plain".into()), ("type".to_owned(), kind.to_vec().into())]);
    Payload { metadata, data: json.to_vec().into(), ..Payload::default() }
}

#[test]
fn filters() {
    let somebody = record("Word", payload(b"Keyword", b"\"a\""));
    FILTERS.run(|input| {
        let text = String::from_utf8_lossy(input);
        match parse(&text) {
            Ok(query) => {
                let again = parse(&query.to_string()).unwrap_or_else(|error| panic!("{query}: {error}"));
                assert_eq!(again, query, "{query}");
                let passes = query.filter.as_ref().map(|filter| evaluate::matches(filter, &somebody));
                format!("{passes:?} {query}")
            }
            Err(error) => error.to_string(),
        }
    });
}

/// An input is a value's declared type, a newline and its JSON. Every kind of filter is evaluated on it.
#[test]
fn values_of_search_attributes() {
    let filters = [
        "Word STARTS_WITH 'a'",
        "Whole > 1",
        "Real BETWEEN -1.5 AND 2",
        "Flag = true",
        "Date < '2024-01-31T10:00:00Z'",
        "Prose = 'some words'",
        "Words IN ('a', 'b')",
    ]
    .map(|text| parse(text).unwrap().filter.unwrap());
    PAYLOADS.run(|input| {
        let (kind, json) = input.split_at(input.iter().position(|byte| *byte == b'\n').unwrap_or(0));
        let payload = payload(kind, json);
        let decoded = perdure_visibility::attributes::decode(&payload);
        let passing = CUSTOM.map(|(name, _)| {
            let record = record(name, payload.clone());
            filters.iter().filter(|filter| evaluate::matches(filter, &record)).count()
        });
        format!("{:?} {passing:?}", decoded.map(|(kind, _)| kind))
    });
}
