//! Wire format of execution and task queue names.

use perdure_kernel::{Archetype, BusinessKey, ExecutionKey, NamespaceId, ServiceError, ServiceResult};
use perdure_proto::peer::{Execution, Queue};

use super::missing;
use crate::{Address, QueueKind, QueueName, TaskType};

impl From<&Address> for Execution {
    fn from(address: &Address) -> Self {
        Self {
            namespace_id: address.key.namespace_id.to_string(),
            archetype: u32::from(address.key.archetype.0),
            business_id: address.key.business_id.to_string(),
            run_id: address.run_id.to_string(),
        }
    }
}

/// Decodes an execution address.
pub(crate) fn execution(encoded: Execution) -> ServiceResult<Address> {
    let archetype = u16::try_from(encoded.archetype).map_err(|_| ServiceError::internal("no such archetype"))?;
    let key = BusinessKey {
        namespace_id: NamespaceId(encoded.namespace_id.into()),
        archetype: Archetype(archetype),
        business_id: encoded.business_id.into(),
    };
    Ok(Address::new(key, &encoded.run_id))
}

/// Decodes a required run.
pub(super) fn run(encoded: Option<Execution>) -> ServiceResult<ExecutionKey> {
    let Address { key, run_id } = execution(encoded.ok_or_else(|| missing("run"))?)?;
    Ok(ExecutionKey { business: key, run_id })
}

impl From<QueueName> for Queue {
    fn from(queue: QueueName) -> Self {
        Self::from(&queue)
    }
}

impl From<&QueueName> for Queue {
    fn from(queue: &QueueName) -> Self {
        Self {
            namespace_id: queue.namespace_id.to_string(),
            name: queue.name.to_string(),
            task_type: queue.task_type as u32,
            sticky: match queue.kind {
                QueueKind::Normal => false,
                QueueKind::Sticky => true,
            },
            partition: queue.partition,
        }
    }
}

/// Decodes a task queue name.
pub(crate) fn queue(encoded: Option<Queue>) -> ServiceResult<QueueName> {
    let encoded = encoded.ok_or_else(|| missing("task queue"))?;
    let types = [TaskType::Workflow, TaskType::Activity];
    let task_type = types.into_iter().find(|known| *known as u32 == encoded.task_type);
    Ok(QueueName {
        namespace_id: NamespaceId(encoded.namespace_id.into()),
        name: encoded.name.into(),
        task_type: task_type.ok_or_else(|| missing("type of task"))?,
        kind: if encoded.sticky { QueueKind::Sticky } else { QueueKind::Normal },
        partition: encoded.partition,
    })
}
