//! Worker heartbeats and shutdown, and the APIs that list workers.

use std::time::Duration;

use perdure_kernel::invariants::Invariant;
use perdure_proto::api::{
    enums::WorkerStatus,
    worker::WorkerHeartbeat,
    workflowservice::{
        CountWorkersRequest, DescribeWorkerRequest, FetchWorkerConfigRequest, GetSystemInfoRequest, ListWorkersRequest,
        RecordWorkerHeartbeatRequest, ShutdownWorkerRequest, UpdateWorkerConfigRequest,
    },
};
use tokio::time::{Instant, sleep};
use tonic::Code;

use super::{
    Workload,
    calls::{SHORT_CALL, may_retry, rpc},
    worker::ANSWER_WITHIN,
};

/// The worker registry is in memory. After it moves to another node, heartbeats rebuild it within this time.
const KNOWN_WITHIN: Duration = Duration::from_secs(60);

fn heartbeat(workload: &Workload, name: &str, status: WorkerStatus) -> WorkerHeartbeat {
    WorkerHeartbeat {
        worker_instance_key: name.to_owned(),
        worker_identity: name.to_owned(),
        task_queue: workload.0.queue.clone(),
        status: status.into(),
        ..Default::default()
    }
}

async fn record(workload: &Workload, first: usize, name: &str, status: WorkerStatus) {
    let request = RecordWorkerHeartbeatRequest {
        namespace: workload.0.namespace.clone(),
        identity: name.to_owned(),
        worker_heartbeat: vec![heartbeat(workload, name, status)],
        ..Default::default()
    };
    let answer = workload.retry((first, ANSWER_WITHIN, SHORT_CALL), &request, rpc!(record_worker_heartbeat)).await;
    unless_refused(workload, name, "record a heartbeat", answer.result.map(drop));
}

/// A worker tolerates retryable errors. Any other error is a violation.
fn unless_refused(workload: &Workload, name: &str, what: &str, result: Result<(), tonic::Status>) {
    if let Err(status) = result
        && !may_retry(&status)
    {
        workload.refused(name, what, &status);
    }
}

/// The calls that a worker makes before it polls.
pub(super) async fn arrive(workload: Workload, first: usize, name: String) {
    let within = (first, ANSWER_WITHIN, SHORT_CALL);
    let answer = workload.retry(within, &GetSystemInfoRequest::default(), rpc!(get_system_info)).await;
    unless_refused(&workload, &name, "get system info", answer.result.map(drop));
    let request = FetchWorkerConfigRequest {
        namespace: workload.0.namespace.clone(),
        identity: name.clone(),
        ..Default::default()
    };
    let answer = workload.retry(within, &request, rpc!(fetch_worker_config)).await;
    let without = answer.result.as_ref().is_err_and(|status| status.code() == Code::Unimplemented);
    unless_refused(&workload, &name, "fetch its configuration", if without { Ok(()) } else { answer.result.map(drop) });
    record(&workload, first, &name, WorkerStatus::Running).await;
}

/// Announces a worker's shutdown, which invalidates its sticky queue.
pub(super) async fn leave(workload: &Workload, first: usize, name: &str, sticky: &str) {
    let request = ShutdownWorkerRequest {
        namespace: workload.0.namespace.clone(),
        sticky_task_queue: sticky.to_owned(),
        identity: name.to_owned(),
        reason: "done for today".to_owned(),
        worker_heartbeat: Some(heartbeat(workload, name, WorkerStatus::Shutdown)),
        worker_instance_key: name.to_owned(),
        task_queue: workload.0.queue.clone(),
        ..Default::default()
    };
    let answer = workload.retry((first, ANSWER_WITHIN, SHORT_CALL), &request, rpc!(shutdown_worker)).await;
    unless_refused(workload, name, "shut down", answer.result.map(drop));
}

/// Checks that a worker that heartbeats is described, listed and counted until it shuts down.
pub(super) async fn verify(workload: &Workload) {
    let name = format!("{}-witness", workload.0.queue);
    let give_up = Instant::now() + KNOWN_WITHIN;
    for status in [WorkerStatus::Running, WorkerStatus::Shutdown] {
        loop {
            record(workload, 0, &name, status).await;
            let (described, listed, counted) = known(workload, &name).await;
            let as_requested = match status {
                WorkerStatus::Running => {
                    described == Some(heartbeat(workload, &name, status)) && listed.contains(&name)
                }
                _ => !listed.contains(&name),
            };
            // Other workers may start or stop between two calls.
            if as_requested && counted == listed.len() {
                break;
            }
            if Instant::now() > give_up {
                let found = format!("as {status:?} it is {described:?}, of {counted} workers {listed:?} are listed");
                return workload.broken(Invariant::ListsAgree, &name, found);
            }
            sleep(Duration::from_millis(500)).await;
        }
    }
    let request = UpdateWorkerConfigRequest { namespace: workload.0.namespace.clone(), ..Default::default() };
    let answer = workload.retry((0, ANSWER_WITHIN, SHORT_CALL), &request, rpc!(update_worker_config)).await;
    workload.answered(&name, "update its configuration", answer, &[Code::Unimplemented]);
}

/// The worker's description, the names of the workers listed for its queue, and their count.
async fn known(workload: &Workload, name: &str) -> (Option<WorkerHeartbeat>, Vec<String>, usize) {
    let (within, namespace) = ((0, ANSWER_WITHIN, SHORT_CALL), || workload.0.namespace.clone());
    let query = format!("TaskQueue = '{}'", workload.0.queue);
    let request = DescribeWorkerRequest { namespace: namespace(), worker_instance_key: name.to_owned() };
    let described = workload.retry(within, &request, rpc!(describe_worker)).await;
    let described = workload.answered(name, "describe", described, &[Code::NotFound]);
    let request = ListWorkersRequest { namespace: namespace(), query: query.clone(), ..Default::default() };
    let listed = workload.retry(within, &request, rpc!(list_workers)).await;
    let listed = workload.answered(name, "list", listed, &[]).unwrap_or_default();
    let request = CountWorkersRequest { namespace: namespace(), query, ..Default::default() };
    let counted = workload.retry(within, &request, rpc!(count_workers)).await;
    let counted = workload.answered(name, "count", counted, &[]).unwrap_or_default();
    (
        described.and_then(|answer| answer.worker_info).and_then(|info| info.worker_heartbeat),
        listed.workers.into_iter().map(|worker| worker.worker_instance_key).collect(),
        usize::try_from(counted.count).unwrap_or(usize::MAX),
    )
}
