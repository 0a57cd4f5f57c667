//! An archive written by Temporal's server: a workflow that was started, signalled and terminated.

use std::fs;

use perdure_archive::{ArchiveErrorKind, ArchivedRun, HistoryPlace, RecordQuery, info};
use perdure_proto::api::enums::{EventType, WorkflowExecutionStatus};

/// The id that the namespace `name` had there.
pub(super) const NAMESPACE: &str = "7972c701-c4aa-4a25-9e6f-ac280c017c76";
const RUN: &str = "01a2a07d-e09a-729f-a08d-d3923f0d8c2f";

#[tokio::test]
async fn what_temporal_archived_is_read() {
    let folder = tempfile::tempdir().unwrap();
    let archives = super::archives("127.0.0.1:1", folder.path());
    let records = folder.path().join(NAMESPACE);
    fs::create_dir(&records).unwrap();
    fs::write(
        folder.path().join("49906634343683915331797359405813290844418320153693791202763_0.history"),
        include_str!("temporal.history"),
    )
    .unwrap();
    fs::write(records.join("1797988934493890730_18320153693791202763.visibility"), include_str!("temporal.visibility"))
        .unwrap();

    let uri = format!("file://{}", folder.path().display());
    let run = ArchivedRun { namespace_id: "ns".into(), workflow_id: "order/1".into(), run_id: RUN.into() };
    let of_another = archives.history(&uri, "another", &run, HistoryPlace::default(), 100).await;
    assert_eq!(of_another.unwrap_err().kind, ArchiveErrorKind::Absent);
    let page = archives.history(&uri, "name", &run, HistoryPlace::default(), 100).await.unwrap();
    let types: Vec<_> = page.events.iter().map(|event| event.event_type()).collect();
    use EventType::{
        WorkflowExecutionSignaled, WorkflowExecutionStarted, WorkflowExecutionTerminated, WorkflowTaskScheduled,
    };
    let expected =
        [WorkflowExecutionStarted, WorkflowTaskScheduled, WorkflowExecutionSignaled, WorkflowExecutionTerminated];
    assert_eq!(types, expected);

    let query = "ExecutionStatus = 'Terminated'";
    let asked = RecordQuery { namespace: "name", namespace_id: "ns", query, size: 10, after: None };
    assert_eq!(archives.records(&uri, &RecordQuery { namespace: "another", ..asked }).await.unwrap().records, []);
    let record = archives.records(&uri, &asked).await.unwrap().records.remove(0);
    let shown = info(record, |_| None);
    assert_eq!(shown.status(), WorkflowExecutionStatus::Terminated);
    assert_eq!(shown.search_attributes.unwrap().indexed_fields["KeywordList01"].data, "[\"a\",\"b\"]");
}

#[tokio::test]
async fn records_of_a_former_id_follow_at_any_size_of_pages() {
    let ((address, _), folder) = (super::bucket::serve().await, tempfile::tempdir().unwrap());
    let archives = super::archives(&address.to_string(), folder.path());
    let files = format!("file://{}/archive", folder.path().display());
    for (uri, order) in [(files.as_str(), [5, 4, 3, 2, 1]), ("s3://archive", [4, 5, 1, 2, 3])] {
        for number in 1..=5 {
            let mut record = super::record(number, "Order");
            if number <= 3 {
                record.namespace_id = NAMESPACE.into();
            }
            archives.put_record(uri, &record).await.unwrap();
        }
        for size in 1..=6 {
            let found = super::found(&archives, uri, "WorkflowType = 'Order'", size).await;
            assert_eq!(found, order.map(|number| format!("run-{number}")), "{uri}, pages of {size}");
        }
    }
}
