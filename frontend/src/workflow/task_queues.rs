//! RPCs about task queues.

use perdure_kernel::{ErrorKind, ServiceError, ServiceResult, ids::PARTITION_PREFIX};
use perdure_proto::api::{
    enums::{DescribeTaskQueueMode, TaskQueueType},
    taskqueue::{TaskQueueConfig, TaskQueuePartitionMetadata, TaskQueueStats},
    workflowservice as ws,
};
use perdure_rpc::{
    QueueKind, QueueName, TaskType,
    matching::{Configure, DescribeQueue},
};

use crate::{
    call::{Call, Shared},
    validate::{
        invalid, queue_config,
        task_queues::{self, AllowedNames},
    },
};

pub(super) async fn describe_task_queue(
    shared: &Shared,
    call: Call<()>,
    mut request: ws::DescribeTaskQueueRequest,
) -> ServiceResult<ws::DescribeTaskQueueResponse> {
    let Some(queue) = queue_of(&call, &mut request)? else {
        // UIs request every type of a task queue.
        let stats = request.report_stats.then(TaskQueueStats::default);
        return Ok(ws::DescribeTaskQueueResponse { stats, ..Default::default() });
    };
    let ask = DescribeQueue { queue: queue.clone(), request };
    let described: Box<ws::DescribeTaskQueueResponse> =
        shared.matching.ask(&queue, call.caller, ask, call.permit).await?;
    Ok(*described)
}

/// The requested task queue; `None` for a Nexus queue, which never has pollers or tasks.
#[expect(deprecated, reason = "the enhanced mode is what the command line asks for")]
fn queue_of(call: &Call<()>, request: &mut ws::DescribeTaskQueueRequest) -> ServiceResult<Option<QueueName>> {
    let enhanced = request.api_mode == i32::from(DescribeTaskQueueMode::Enhanced);
    let names = if enhanced { AllowedNames::Queues } else { AllowedNames::Partitions };
    let queue = task_queues::normalize(request.task_queue.as_mut(), names, call.limits())?;
    if request.task_queue_type == i32::from(TaskQueueType::Unspecified) || enhanced {
        request.task_queue_type = TaskQueueType::Workflow.into();
    }
    if request.task_queue_types.is_empty() {
        request.task_queue_types = vec![TaskQueueType::Workflow.into(), TaskQueueType::Activity.into()];
    }
    let sticky = task_queues::is_sticky(queue);
    if enhanced && sticky {
        return Err(invalid(
            "Enhanced DescribeTaskQueue is not valid for a sticky queue, use api_mode=UNSPECIFIED or a normal queue.",
        ));
    }
    let task_type = match TaskQueueType::try_from(request.task_queue_type) {
        Ok(TaskQueueType::Workflow | TaskQueueType::Unspecified) => TaskType::Workflow,
        Ok(TaskQueueType::Activity) => TaskType::Activity,
        Ok(TaskQueueType::Nexus) => return Ok(None),
        Err(_) => {
            let text = "task queues of this type are not served by this server yet; see docs/compatibility.md";
            return Err(ServiceError::new(ErrorKind::Unimplemented, text));
        }
    };
    let (name, partition) = QueueName::parse_rpc_name(&queue.name)
        .ok_or_else(|| invalid("Task Queue Partition invalid, use a different Task Queue or Task Queue Type"))?;
    if request.report_stats && !enhanced && (sticky || partition > 0) {
        return Err(invalid("DescribeTaskQueue stats are only supported for the root partition"));
    }
    let kind = if sticky { QueueKind::Sticky } else { QueueKind::Normal };
    Ok(Some(QueueName { namespace_id: call.namespace_id().clone(), name: name.into(), task_type, kind, partition }))
}

pub(super) async fn update_task_queue_config(
    shared: &Shared,
    call: Call<()>,
    request: ws::UpdateTaskQueueConfigRequest,
) -> ServiceResult<ws::UpdateTaskQueueConfigResponse> {
    let of_queue =
        shared.namespaces.queue_limits(&call.caller.namespace.name, &request.task_queue, request.task_queue_type());
    let limits = of_queue.as_ref().unwrap_or(call.limits());
    let overrides_max = limits.fairness_weight_overrides_max;
    queue_config::check(&request, limits)?;
    if request.task_queue.starts_with(PARTITION_PREFIX) {
        let text = format!("task queue family name cannot have prefix {} {}", PARTITION_PREFIX, request.task_queue);
        return Err(invalid(text));
    }
    let task_type = match TaskQueueType::try_from(request.task_queue_type) {
        Ok(TaskQueueType::Workflow) => TaskType::Workflow,
        Ok(TaskQueueType::Activity) => TaskType::Activity,
        Ok(TaskQueueType::Unspecified | TaskQueueType::Nexus) | Err(_) => {
            let text = "task queues of this type are not served by this server yet; see docs/compatibility.md";
            return Err(ServiceError::new(ErrorKind::Unimplemented, text));
        }
    };
    let queue = QueueName::normal(call.namespace_id(), &request.task_queue, task_type);
    let configure = Configure { queue: queue.clone(), request, overrides_max };
    let config: Box<TaskQueueConfig> =
        shared.matching.ask(&queue, call.caller, Box::new(configure), call.permit).await?;
    Ok(ws::UpdateTaskQueueConfigResponse { config: Some(*config) })
}

/// Every partition of both types, and which node has it.
pub(super) async fn list_task_queue_partitions(
    shared: &Shared,
    call: Call<()>,
    mut request: ws::ListTaskQueuePartitionsRequest,
) -> ServiceResult<ws::ListTaskQueuePartitionsResponse> {
    let queue = task_queues::normalize(request.task_queue.as_mut(), AllowedNames::Queues, call.limits())?;
    let list = |task_type: TaskType| {
        let root = QueueName::normal(call.namespace_id(), &queue.name, task_type);
        let (_, write) = shared.matching.partitions(&call.caller.namespace.name, &root);
        let shown = |partition| {
            let queue = root.with_partition(partition);
            let owner = shared.matching.owner(&queue);
            TaskQueuePartitionMetadata {
                key: queue.rpc_name(),
                owner_host_name: owner.map_or_else(|| shared.cluster.rpc_address.clone(), |owner| owner.to_string()),
            }
        };
        (0..write).map(shown).collect()
    };
    Ok(ws::ListTaskQueuePartitionsResponse {
        activity_task_queue_partitions: list(TaskType::Activity),
        workflow_task_queue_partitions: list(TaskType::Workflow),
    })
}
