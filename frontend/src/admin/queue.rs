//! `DescribeQueue`: describes each partition of a task queue. Temporal's API shows only their sum.

use perdure_kernel::{ServiceError, ServiceResult, ids::PARTITION_PREFIX};
use perdure_proto::{admin, api::workflowservice as ws};
use perdure_rpc::{QueueName, TaskType, matching::DescribeQueue};

use super::Admin;

impl Admin {
    pub(super) async fn queue(
        &self,
        request: admin::DescribeQueueRequest,
    ) -> ServiceResult<admin::DescribeQueueResponse> {
        if request.name.is_empty() {
            return Err(ServiceError::invalid_argument("name a task queue"));
        }
        let namespace = self.namespace(&request.namespace).await?;
        let matching = &self.shared.matching;
        let mut asked = Vec::new();
        for (task_type, shown) in [(TaskType::Workflow, "workflow"), (TaskType::Activity, "activity")] {
            let root = QueueName::normal(&namespace.id, &request.name, task_type);
            let (read, write) = matching.partitions(&namespace.name, &root);
            for partition in 0..read.max(write) {
                let queue = root.with_partition(partition);
                let ask =
                    DescribeQueue { queue: queue.clone(), request: question(&request.name, partition, task_type) };
                asked.push((shown, partition, matching.ask_partition(&queue, Self::caller(namespace.clone()), ask)));
            }
        }
        let mut partitions = Vec::with_capacity(asked.len());
        for (shown, partition, answer) in asked {
            let answer: Box<ws::DescribeTaskQueueResponse> = answer.await?;
            partitions.push(partition_metadata(shown, partition, *answer));
        }
        Ok(admin::DescribeQueueResponse { namespace: namespace.name.clone(), name: request.name, partitions })
    }
}

/// The request for one partition. Addressed by its partition name, even the root reports only itself.
fn question(queue: &str, partition: u32, task_type: TaskType) -> ws::DescribeTaskQueueRequest {
    let name = format!("{PARTITION_PREFIX}{queue}/{partition}");
    ws::DescribeTaskQueueRequest {
        task_queue: Some(perdure_proto::api::taskqueue::TaskQueue { name, ..Default::default() }),
        task_queue_type: task_type as i32,
        report_stats: true,
        ..Default::default()
    }
}

fn partition_metadata(task_type: &str, partition: u32, answer: ws::DescribeTaskQueueResponse) -> admin::QueuePartition {
    let stats = answer.stats.unwrap_or_default();
    let poller = |poller: perdure_proto::api::taskqueue::PollerInfo| admin::QueuePoller {
        identity: poller.identity,
        last_seen: poller.last_access_time,
    };
    admin::QueuePartition {
        r#type: task_type.to_owned(),
        partition,
        backlog: stats.approximate_backlog_count,
        backlog_age: stats.approximate_backlog_age,
        added_per_second: stats.tasks_add_rate,
        dispatched_per_second: stats.tasks_dispatch_rate,
        rate_limit: answer.effective_rate_limit.map(|limit| limit.requests_per_second).unwrap_or_default(),
        pollers: answer.pollers.into_iter().map(poller).collect(),
    }
}
