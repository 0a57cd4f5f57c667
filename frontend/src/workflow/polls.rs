//! Long polls of task queues.

use std::{sync::Arc, time::Duration};

use perdure_kernel::{NamespaceId, ServiceResult};
use perdure_proto::api::{taskqueue::TaskQueue, workflowservice as ws};
use perdure_rpc::{QueueName, TaskType, matching::Poll};

use crate::{
    call::{Call, Shared},
    validate::{
        ids, invalid, polls,
        task_queues::{self, AllowedNames},
        versioning,
    },
    waits::PolledTask,
};

/// How long a poll for Nexus tasks is held, and how long before its deadline it is answered.
const NEXUS_POLL: Duration = Duration::from_secs(60);
const NEXUS_POLL_MARGIN: Duration = Duration::from_secs(1);

pub(super) async fn poll_workflow_task_queue(
    shared: &Shared,
    call: Call<()>,
    mut request: ws::PollWorkflowTaskQueueRequest,
) -> ServiceResult<PolledTask<ws::PollWorkflowTaskQueueResponse>> {
    polls::deadline(call.caller.deadline, call.now)?;
    ids::identity(&request.identity, call.limits())?;
    #[expect(deprecated, reason = "older workers still send it")]
    let (capabilities, checksum) = (request.worker_version_capabilities.as_ref(), &request.binary_checksum);
    versioning::check(
        capabilities.map_or("", |capabilities| &capabilities.build_id),
        capabilities.is_some_and(|capabilities| capabilities.use_versioning),
        request.deployment_options.as_ref(),
        request.task_queue.as_ref(),
        call.limits(),
    )?;
    versioning::unversioned(request.deployment_options.as_ref())?;
    let queue = task_queues::normalize(request.task_queue.as_mut(), AllowedNames::Queues, call.limits())?;
    let queue = workflow_queue(call.namespace_id(), queue);
    polls::binary(checksum, &call.caller.namespace)?;
    let poll = Poll { queue: queue.clone(), request: Arc::new(request) };
    let task = shared.wait_for_task(&queue, call, poll).await?;
    Ok(match &shared.confirmations {
        Some(confirmations) => task.confirmed_later(confirmations),
        None => task,
    })
}

pub(super) async fn poll_activity_task_queue(
    shared: &Shared,
    call: Call<()>,
    mut request: ws::PollActivityTaskQueueRequest,
) -> ServiceResult<PolledTask<ws::PollActivityTaskQueueResponse>> {
    polls::deadline(call.caller.deadline, call.now)?;
    let queue = task_queues::normalize(request.task_queue.as_mut(), AllowedNames::Queues, call.limits())?;
    if task_queues::is_sticky(queue) {
        return Err(invalid("sticky task queues hold workflow tasks only"));
    }
    let queue = QueueName::normal(call.namespace_id(), &queue.name, TaskType::Activity);
    ids::identity(&request.identity, call.limits())?;
    #[expect(deprecated, reason = "older workers still send it")]
    let capabilities = request.worker_version_capabilities.as_ref();
    versioning::check(
        capabilities.map_or("", |capabilities| &capabilities.build_id),
        capabilities.is_some_and(|capabilities| capabilities.use_versioning),
        request.deployment_options.as_ref(),
        request.task_queue.as_ref(),
        call.limits(),
    )?;
    versioning::unversioned(request.deployment_options.as_ref())?;
    let poll = Poll { queue: queue.clone(), request: Arc::new(request) };
    shared.wait_for_task(&queue, call, poll).await
}

/// Returns no task, because Nexus operations cannot be started. An error would shut down the whole worker, including
/// its workflows and activities.
pub(super) async fn poll_nexus_task_queue(
    shared: &Shared,
    call: Call<()>,
    mut request: ws::PollNexusTaskQueueRequest,
) -> ServiceResult<ws::PollNexusTaskQueueResponse> {
    polls::deadline(call.caller.deadline, call.now)?;
    task_queues::normalize(request.task_queue.as_mut(), AllowedNames::Queues, call.limits())?;
    ids::identity(&request.identity, call.limits())?;
    let left = call.caller.deadline.map_or(NEXUS_POLL, |at| at.since(call.now).saturating_sub(NEXUS_POLL_MARGIN));
    let held = async {
        tokio::time::sleep(left.min(NEXUS_POLL)).await;
        Ok(ws::PollNexusTaskQueueResponse::default())
    };
    shared.or_leave(held, ws::PollNexusTaskQueueResponse::default).await
}

fn workflow_queue(namespace_id: &NamespaceId, queue: &TaskQueue) -> QueueName {
    if task_queues::is_sticky(queue) {
        QueueName::sticky(namespace_id, &queue.name)
    } else {
        QueueName::normal(namespace_id, &queue.name, TaskType::Workflow)
    }
}
