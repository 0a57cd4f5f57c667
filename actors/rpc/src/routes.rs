//! Placement of owners, and routes to them.

use std::sync::Arc;

use perdure_kernel::{NamespaceId, ShardId};
use perdure_membership::{Member, Service, View};
use perdure_runtime::Recipient;

use crate::{QueueKind, QueueName};

/// How a call gets to an owner that takes messages `M`.
pub enum Route<M> {
    /// The owner is local: the call goes to its mailbox without encoding.
    Here(Recipient<M>),
    /// The owner is on another node.
    There(Arc<Member>),
    /// No owner accepts calls at the moment.
    Nowhere,
}

impl<M: Send + 'static> Route<M> {
    /// Delivers a call to a local owner. If there is none, returns the call and the remote owner, if known.
    pub(crate) fn offer(self, call: M) -> Option<(M, Option<Arc<Member>>)> {
        match self {
            Self::Here(owner) => owner.tell(call).err().map(|gone| (gone.0, None)),
            Self::There(owner) => Some((call, Some(owner))),
            Self::Nowhere => Some((call, None)),
        }
    }
}

impl<M> From<Option<Recipient<M>>> for Route<M> {
    fn from(owner: Option<Recipient<M>>) -> Self {
        owner.map_or(Self::Nowhere, Self::Here)
    }
}

/// The node to which the membership view assigns an owner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Assignment {
    /// On this node.
    Here,
    /// On another node.
    There(Arc<Member>),
    /// No node runs the service.
    Nowhere,
}

fn place(view: &View, owner: Option<&Arc<Member>>) -> Assignment {
    match owner {
        Some(owner) if view.is_me(owner) => Assignment::Here,
        Some(owner) => Assignment::There(Arc::clone(owner)),
        None => Assignment::Nowhere,
    }
}

/// The placement of a history shard.
pub fn shard_place(view: &View, shard: ShardId) -> Assignment {
    place(view, view.shard_owner(shard))
}

/// The placement of a task queue partition. A queue's partitions are spread round-robin over the nodes. The workflow
/// and activity queues of one name are placed independently.
pub fn queue_place(view: &View, queue: &QueueName) -> Assignment {
    let kind = match queue.kind {
        QueueKind::Normal => 0,
        QueueKind::Sticky => 1,
    };
    let mut key = Vec::with_capacity(queue.namespace_id.as_str().len() + queue.name.len() + 3);
    key.extend_from_slice(queue.namespace_id.as_str().as_bytes());
    key.extend_from_slice(&[0, queue.task_type as u8, kind]);
    key.extend_from_slice(queue.name.as_bytes());
    let part = usize::try_from(queue.partition).unwrap_or(usize::MAX);
    place(view, view.part_owner(Service::Matching, &key, part).as_ref())
}

/// The placement of a namespace's worker registry.
pub fn workers_place(view: &View, namespace_id: &NamespaceId) -> Assignment {
    place(view, view.owner(Service::Matching, namespace_id.as_str().as_bytes()))
}

/// The placement of a namespace's owner. It is keyed by name, so a namespace has an owner before it exists.
pub fn namespace_place(view: &View, name: &str) -> Assignment {
    place(view, view.owner(Service::Frontend, name.as_bytes()))
}
