//! Archives in directories and in the buckets of a mock server.
#![allow(clippy::unwrap_used, clippy::disallowed_methods, missing_docs)]

mod bucket;
mod temporal;

use std::{path::Path, sync::Arc};

use perdure_archive::{ArchiveErrorKind, ArchivedRun, Archives, HistoryPage, HistoryPlace, RecordQuery, Subject};
use perdure_config::static_config::StaticConfig;
use perdure_kernel::{Timestamp, settings::ArchiveSettings};
use perdure_proto::{
    api::{
        common::Payloads,
        enums::{EventType, WorkflowExecutionStatus},
        history::{History, HistoryEvent, WorkflowExecutionSignaledEventAttributes, history_event::Attributes},
    },
    archive::VisibilityRecord,
};

/// Archives with every provider configured, and buckets at this address.
fn archives(address: &str, folder: &Path) -> Archives {
    let account = folder.join("google.json");
    let text = format!(
        r#"{{"type": "service_account", "private_key": "", "private_key_id": "", "client_email": "",
            "disable_oauth": true, "gcs_base_url": "http://{address}"}}"#
    );
    std::fs::write(&account, text).unwrap();
    let provider = format!(
        "provider: {{filestore: {{fileMode: \"0640\", dirMode: \"0750\"}}, gstorage: {{credentialsPath: \"{}\"}}, \
         s3store: {{region: here, endpoint: \"http://{address}\", s3ForcePathStyle: true}}}}",
        account.display()
    );
    let text = format!(
        "archival:\n  history: {{state: enabled, enableRead: true, {provider}}}\n  \
         visibility: {{state: enabled, enableRead: true, {provider}}}\n  \
         formerNamespaceIds: {{name: {}}}\n",
        temporal::NAMESPACE.to_uppercase()
    );
    let (config, _) = StaticConfig::read(&[&text]);
    let environment = |name: &str| name.starts_with("AWS_").then(|| "test".to_owned());
    let environment = move |name: &str| environment(name).filter(|_| name.contains("ACCESS_KEY"));
    Archives::new(
        &config.archival,
        &config.namespace_defaults,
        Arc::new(ArchiveSettings::default),
        Arc::new(environment),
    )
}

fn run() -> ArchivedRun {
    ArchivedRun { namespace_id: "ns".into(), workflow_id: "order 1/ü%".into(), run_id: "run".into() }
}

/// A signal event with a payload of `size` bytes.
fn event(event_id: i64, size: usize) -> HistoryEvent {
    let payload = perdure_proto::api::common::Payload { data: vec![7; size].into(), ..Default::default() };
    let attributes = WorkflowExecutionSignaledEventAttributes {
        signal_name: "s".into(),
        input: Some(Payloads { payloads: vec![payload] }),
        ..Default::default()
    };
    HistoryEvent {
        event_id,
        event_time: Some(Timestamp::from_nanos(1_700_000_000_123_456_789).to_proto()),
        event_type: EventType::WorkflowExecutionSignaled.into(),
        attributes: Some(Attributes::WorkflowExecutionSignaledEventAttributes(attributes)),
        ..Default::default()
    }
}

async fn all(archives: &Archives, uri: &str, size: usize) -> (Vec<HistoryEvent>, usize) {
    let (mut events, mut pages, mut from) = (Vec::new(), 0, HistoryPlace::default());
    loop {
        let HistoryPage { events: more, next } = archives.history(uri, "name", &run(), from, size).await.unwrap();
        events.extend(more);
        pages += 1;
        match next {
            Some(next) => from = next,
            None => return (events, pages),
        }
    }
}

fn record(number: i64, workflow_type: &str) -> VisibilityRecord {
    let at = |second| Some(Timestamp::from_nanos((1_797_975_060 + second) * 1_000_000_000).to_proto());
    VisibilityRecord {
        namespace_id: "ns".into(),
        namespace: "name".into(),
        workflow_id: format!("order-{}", number % 2),
        run_id: format!("run-{number}"),
        workflow_type_name: workflow_type.into(),
        start_time: at(0),
        close_time: at(number * 60),
        status: WorkflowExecutionStatus::Completed.into(),
        ..Default::default()
    }
}

/// The run ids that a query returns, read page by page.
async fn found(archives: &Archives, uri: &str, query: &str, size: usize) -> Vec<String> {
    let (mut runs, mut after) = (Vec::new(), None::<String>);
    loop {
        let asked = RecordQuery { namespace: "name", namespace_id: "ns", query, size, after: after.as_deref() };
        let page = archives.records(uri, &asked).await.unwrap();
        assert!(page.records.len() <= size);
        runs.extend(page.records.into_iter().map(|record| record.run_id));
        match page.next {
            Some(next) => after = Some(next),
            None => return runs,
        }
    }
}

#[tokio::test]
async fn histories_round_trip_on_every_provider() {
    let ((address, _), folder) = (bucket::serve().await, tempfile::tempdir().unwrap());
    let archives = archives(&address.to_string(), folder.path());
    let files = format!("file://{}/archive", folder.path().display());
    // Large enough for two parts on providers that split histories.
    let batches: Vec<History> =
        (0..5).map(|batch| History { events: (1..=4).map(|id| event(batch * 4 + id, 70_000)).collect() }).collect();
    let expected: Vec<HistoryEvent> = batches.iter().flat_map(|batch| batch.events.clone()).collect();
    for uri in [files.as_str(), "s3://archive", "gs://archive/folder"] {
        let absent = archives.history(uri, "name", &run(), HistoryPlace::default(), 10).await.unwrap_err();
        assert_eq!(
            (absent.kind, &*absent.text),
            (ArchiveErrorKind::Absent, "requested workflow history does not exist")
        );
        let mut writer = archives.history_writer(uri, "name", &run()).unwrap();
        for batch in &batches {
            writer.push(batch.clone()).await.unwrap();
        }
        writer.finish().await.unwrap();
        assert!(all(&archives, uri, 100).await == (expected.clone(), 1), "{uri}");
        assert!(all(&archives, uri, 5).await == (expected.clone(), 3), "{uri}");
        // A reader that got the first events from the database continues here.
        let from = HistoryPlace { event_id: 19, ..HistoryPlace::default() };
        let page = archives.history(uri, "name", &run(), from, 100).await.unwrap();
        assert_eq!(page.events.iter().map(|event| event.event_id).collect::<Vec<_>>(), [19, 20]);
    }
}

#[tokio::test]
async fn any_id_round_trips_on_s3() {
    let ((address, _), folder) = (bucket::serve().await, tempfile::tempdir().unwrap());
    let archives = archives(&address.to_string(), folder.path());
    let ids = ["https://shop.example/order/1", "orders/1/", "orders/1", "/orders//1", "../ü%/.", "a\tb"];
    for (number, id) in (1..).zip(ids) {
        let run = ArchivedRun { workflow_id: id.into(), run_id: format!("run-{number}"), ..run() };
        let mut writer = archives.history_writer("s3://archive", "name", &run).unwrap();
        writer.push(History { events: vec![event(number, 1)] }).await.unwrap();
        writer.finish().await.unwrap();
        let page = archives.history("s3://archive", "name", &run, HistoryPlace::default(), 10).await;
        assert_eq!(page.unwrap().events, [event(number, 1)], "{id}");
        let record = VisibilityRecord { workflow_id: id.into(), ..record(number, "Order") };
        archives.put_record("s3://archive", &record).await.unwrap();
    }
    for (number, id) in (1..).zip(ids) {
        let query = format!("WorkflowId = '{id}'");
        assert_eq!(found(&archives, "s3://archive", &query, 10).await, [format!("run-{number}")], "{id}");
    }
}

#[tokio::test]
async fn an_id_with_backslashes_round_trips_on_seaweedfs() {
    let ((address, _), folder) = (bucket::serve().await, tempfile::tempdir().unwrap());
    let archives = archives(&address.to_string(), folder.path());
    for uri in ["s3://archive/seaweed", "s3://archive/exact"] {
        for (number, id) in (1..).zip(["a/b", r"a\b", r"\c\"]) {
            let query = format!("WorkflowId = '{}'", id.replace('\\', r"\\"));
            assert!(found(&archives, uri, &query, 1).await.is_empty(), "{uri} {id}");
            let run = ArchivedRun { workflow_id: id.into(), run_id: format!("run-{number}"), ..run() };
            let mut writer = archives.history_writer(uri, "name", &run).unwrap();
            writer.push(History { events: vec![event(number, 1)] }).await.unwrap();
            writer.finish().await.unwrap();
            let page = archives.history(uri, "name", &run, HistoryPlace::default(), 10).await;
            assert_eq!(page.unwrap().events, [event(number, 1)], "{uri} {id}");
            let record = VisibilityRecord { workflow_id: id.into(), ..record(number, "Order") };
            archives.put_record(uri, &record).await.unwrap();
            assert_eq!(found(&archives, uri, &query, 1).await, [run.run_id], "{uri} {id}");
        }
    }
}

#[tokio::test]
async fn a_history_that_lacks_a_part_is_damaged() {
    for lost in ["/0", "/1", "/2"] {
        let ((address, objects), folder) = (bucket::serve().await, tempfile::tempdir().unwrap());
        let archives = archives(&address.to_string(), folder.path());
        let mut writer = archives.history_writer("s3://archive", "name", &run()).unwrap();
        for id in 1..=3 {
            writer.push(History { events: vec![event(id, 1024 * 1024)] }).await.unwrap();
        }
        writer.finish().await.unwrap();
        objects.lock().unwrap().retain(|key, _| !key.ends_with(lost));
        let read = archives.history("s3://archive", "name", &run(), HistoryPlace::default(), 10).await;
        let error = read.map(|page| page.events.len()).unwrap_err();
        assert!(error.kind == ArchiveErrorKind::Damaged && error.text.contains(lost), "{lost}: {error:?}");
    }
}

#[tokio::test]
async fn records_are_found_in_each_providers_query_language() {
    let ((address, _), folder) = (bucket::serve().await, tempfile::tempdir().unwrap());
    let archives = archives(&address.to_string(), folder.path());
    let files = format!("file://{}", folder.path().display());
    let (s3, google) = ("s3://archive/a", "gs://archive/b");
    for uri in [&files, s3, google] {
        assert!(found(&archives, uri, "", 10).await.is_empty(), "{uri}");
        for number in 0..5 {
            let workflow_type = if number < 3 { "Order" } else { "Refund" };
            archives.put_record(uri, &record(number, workflow_type)).await.unwrap();
        }
    }
    let minute = "CloseTime = '2026-12-22T21:33:30Z' and SearchPrecision = 'Minute'";
    for (uri, query, expected) in [
        (files.as_str(), "", "4 3 2 1 0"),
        (&files, "WorkflowType = 'Order'", "2 1 0"),
        (&files, "WorkflowId = 'order-0' and CloseTime > '2026-12-22T21:31:00Z'", "4 2"),
        (&files, "RunId = 'run-1' and ExecutionStatus = 'Failed'", ""),
        (s3, "", "0 1 2 3 4"),
        (s3, "WorkflowType = 'Refund'", "3 4"),
        (s3, "WorkflowId = 'order-1'", "1 3"),
        (s3, &format!("WorkflowType = 'Order' and {minute}"), "2"),
        (google, "", "0 1 2 3 4"),
        (google, minute, "2"),
        (google, "StartTime = '2026-12-22T00:00:00Z' and SearchPrecision = 'Day' and WorkflowId = 'order-1'", "3 1"),
    ] {
        let expected: Vec<String> = expected.split_whitespace().map(|number| format!("run-{number}")).collect();
        for size in [1, 2, 10] {
            assert_eq!(found(&archives, uri, query, size).await, expected, "{uri} {query}");
        }
    }
}

#[tokio::test]
async fn archive_errors_name_the_problem() {
    let ((address, objects), folder) = (bucket::serve().await, tempfile::tempdir().unwrap());
    let archives = archives(&address.to_string(), folder.path());
    let check =
        async |uri: &str| archives.check(Subject::Histories, uri).await.map_err(|error| (error.kind, error.text));
    assert_eq!(check("s3://archive/any").await, Ok(()));
    assert_eq!(check(&format!("file://{}/not/yet", folder.path().display())).await, Ok(()));
    for (uri, kind, expected) in [
        (
            "s3://closed",
            ArchiveErrorKind::Refused,
            "the bucket s3://closed cannot be used: access is denied for these credentials",
        ),
        ("s3://nowhere", ArchiveErrorKind::Refused, "the bucket s3://nowhere cannot be used: it does not exist"),
        ("ftp://a", ArchiveErrorKind::Address, "unknown archiver scheme"),
    ] {
        assert_eq!(check(uri).await, Err((kind, expected.to_owned())));
    }
    std::fs::write(folder.path().join("file"), "").unwrap();
    let file = check(&format!("file://{}/file", folder.path().display())).await;
    assert_eq!(file.unwrap_err().0, ArchiveErrorKind::Refused);

    archives.put_record("s3://archive", &record(1, "Order")).await.unwrap();
    objects.lock().unwrap().values_mut().for_each(|content| *content = b"{\"runId\": ".to_vec());
    let asked = RecordQuery { namespace: "name", namespace_id: "ns", query: "", size: 1, after: None };
    assert_eq!(archives.records("s3://archive", &asked).await.unwrap_err().kind, ArchiveErrorKind::Damaged);
}

#[tokio::test]
async fn a_bucket_without_credentials_fails_without_a_lookup() {
    let text = "archival: {history: {state: enabled, provider: {s3store: {region: here}, gstorage: {}}}}";
    let (config, _) = StaticConfig::read(&[text]);
    let archives = Archives::new(
        &config.archival,
        &config.namespace_defaults,
        Arc::new(ArchiveSettings::default),
        Arc::new(|_| None),
    );
    for uri in ["s3://archive", "gs://archive/a"] {
        let error = archives.check(Subject::Histories, uri).await.unwrap_err();
        assert!(error.kind == ArchiveErrorKind::Refused && error.text.contains("needs credentials"), "{error}");
    }
}
