//! Checks the APIs that describe and configure task queues.

use std::time::Duration;

use perdure_kernel::invariants::Invariant;
use perdure_proto::api::{
    enums::TaskQueueType,
    taskqueue::RateLimit,
    workflowservice::{
        DescribeTaskQueueRequest, DescribeTaskQueueResponse, ListTaskQueuePartitionsRequest,
        UpdateTaskQueueConfigRequest, update_task_queue_config_request::RateLimitUpdate,
    },
};
use tokio::time::{Instant, sleep};

use super::{
    Workload,
    audit::RETRY_LIMIT,
    calls::{SHORT_CALL, rpc},
    messages::normal_queue,
};

/// Workers poll a queue again within this time, even after it has moved.
const POLLED_WITHIN: Duration = Duration::from_secs(60);

/// The rate limit that is set on a separate queue, in tasks per second.
const RATE: f32 = 5.0;

async fn describe(workload: &Workload, queue: &str, kind: TaskQueueType) -> Option<DescribeTaskQueueResponse> {
    let request = DescribeTaskQueueRequest {
        namespace: workload.0.namespace.clone(),
        task_queue: Some(normal_queue(queue)),
        task_queue_type: kind.into(),
        report_config: true,
        report_stats: true,
        ..Default::default()
    };
    let answer = workload.retry((0, RETRY_LIMIT, SHORT_CALL), &request, rpc!(describe_task_queue)).await;
    workload.answered(queue, "describe", answer, &[])
}

pub(super) async fn verify(workload: &Workload) {
    verify_pollers(workload).await;
    verify_partitions(workload).await;
    verify_config(workload).await;
}

/// Checks that the workload's queue has pollers.
async fn verify_pollers(workload: &Workload) {
    let queue = &workload.0.queue;
    let give_up = Instant::now() + POLLED_WITHIN;
    loop {
        let Some(described) = describe(workload, queue, TaskQueueType::Workflow).await else { return };
        if !described.pollers.is_empty() {
            return;
        }
        if Instant::now() > give_up {
            return workload.broken(Invariant::EverythingEnds, queue, "it reports no pollers");
        }
        sleep(Duration::from_millis(500)).await;
    }
}

/// Checks that every partition has an owner.
async fn verify_partitions(workload: &Workload) {
    let queue = &workload.0.queue;
    let request = ListTaskQueuePartitionsRequest {
        namespace: workload.0.namespace.clone(),
        task_queue: Some(normal_queue(queue)),
    };
    let answer = workload.retry((0, RETRY_LIMIT, SHORT_CALL), &request, rpc!(list_task_queue_partitions)).await;
    let Some(listed) = workload.answered(queue, "list its partitions", answer, &[]) else { return };
    for partitions in [listed.workflow_task_queue_partitions, listed.activity_task_queue_partitions] {
        if partitions.is_empty() || partitions.iter().any(|partition| partition.owner_host_name.is_empty()) {
            workload.broken(Invariant::ListsAgree, queue, format!("its partitions are {partitions:?}"));
        }
    }
}

/// Checks that an otherwise unused queue keeps the rate limit that is set on it.
async fn verify_config(workload: &Workload) {
    let queue = format!("{}-limited", workload.0.queue);
    let limit = RateLimit { requests_per_second: RATE };
    let request = UpdateTaskQueueConfigRequest {
        namespace: workload.0.namespace.clone(),
        task_queue: queue.clone(),
        task_queue_type: TaskQueueType::Activity.into(),
        update_queue_rate_limit: Some(RateLimitUpdate { rate_limit: Some(limit), ..Default::default() }),
        ..Default::default()
    };
    let answer = workload.retry((0, RETRY_LIMIT, SHORT_CALL), &request, rpc!(update_task_queue_config)).await;
    if workload.answered(&queue, "limit its rate", answer, &[]).is_none() {
        return;
    }
    let Some(described) = describe(workload, &queue, TaskQueueType::Activity).await else { return };
    let reported = described.config.and_then(|config| config.queue_rate_limit).and_then(|reported| reported.rate_limit);
    if reported != Some(limit) {
        let found = format!("it was limited to {limit:?}, but reports {reported:?}");
        workload.broken(Invariant::NothingAcknowledgedIsLost, &queue, found);
    }
}
