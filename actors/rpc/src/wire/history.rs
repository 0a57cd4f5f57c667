//! Wire format of history calls that are not public API messages.

use std::{any::Any, sync::Arc, time::Duration};

use perdure_execution::archetype::AnyMachine;
use perdure_kernel::{ErrorKind, ServiceError, ServiceResult, ShardId, Timestamp};
use perdure_proto::{
    api::{enums::ParentClosePolicy, workflowservice as ws},
    peer::{self, activity_outcome::Outcome},
    tokens,
};

use super::{Codec, Wire, address::queue, boxed, missing};
use crate::{
    history::{
        Act, Acted, ActivityOutcome, ActivityTaskStart, QueryTaskStart, UpdateWithStart, UpdateWorkflow, WithToken,
        WorkflowTaskStart,
    },
    maintenance::{AwaitHandOver, DescribeShard, RemoveRun, RepairRun, ShardDescription, TakeOver},
    other_workflows::{ChildClosed, ChildStart, ExternalCancel, ExternalSignal, FirstTask, ParentClosed},
};

boxed! {
    Act,
    UpdateWorkflow,
    UpdateWithStart,
    WithToken<tokens::WorkflowTask, ws::RespondWorkflowTaskCompletedRequest>,
    WithToken<tokens::WorkflowTask, ws::RespondWorkflowTaskFailedRequest>,
    WithToken<tokens::ActivityTask, ActivityOutcome>,
    WithToken<tokens::ActivityTask, ws::RecordActivityTaskHeartbeatRequest>,
    WorkflowTaskStart,
    ActivityTaskStart,
    ChildStart,
    ExternalSignal,
    ExternalCancel,
    ChildClosed,
}

impl Codec {
    fn machine(&self) -> ServiceResult<&dyn AnyMachine> {
        let unregistered = || {
            let text = format!("archetype {} is not registered here", self.archetype.0);
            ServiceError::new(ErrorKind::Unimplemented, text)
        };
        self.archetypes.codec(self.archetype).ok_or_else(unregistered)
    }

    /// See [`perdure_execution::archetype::Forms::repeats`].
    pub(crate) fn repeats(&self, input: &Box<dyn Any + Send>) -> bool {
        self.machine().is_ok_and(|machine| machine.repeats(input))
    }
}

impl Wire for Act {
    type Encoded = peer::ArchetypeValue;

    fn into_wire(self, codec: &Codec) -> ServiceResult<Self::Encoded> {
        Ok(peer::ArchetypeValue { value: codec.machine()?.write_input(self.input)? })
    }

    fn from_wire(encoded: Self::Encoded, codec: &Codec) -> ServiceResult<Self> {
        Ok(Self { input: codec.machine()?.read_input(encoded.value)? })
    }
}

impl Wire for Acted {
    type Encoded = peer::ArchetypeValue;

    fn into_wire(self, codec: &Codec) -> ServiceResult<Self::Encoded> {
        Ok(peer::ArchetypeValue { value: codec.machine()?.write_reply(self.0)? })
    }

    fn from_wire(encoded: Self::Encoded, codec: &Codec) -> ServiceResult<Self> {
        Ok(Self(codec.machine()?.read_reply(encoded.value)?))
    }
}

impl Wire for UpdateWorkflow {
    type Encoded = peer::UpdateWorkflow;

    fn into_wire(self, _codec: &Codec) -> ServiceResult<Self::Encoded> {
        let Self { request, renewals } = self;
        Ok(peer::UpdateWorkflow { request: Some(request), renewals })
    }

    fn from_wire(encoded: Self::Encoded, _codec: &Codec) -> ServiceResult<Self> {
        let peer::UpdateWorkflow { request, renewals } = encoded;
        Ok(Self { request: request.unwrap_or_default(), renewals })
    }
}

impl Wire for UpdateWithStart {
    type Encoded = peer::UpdateWithStart;

    fn into_wire(self, _codec: &Codec) -> ServiceResult<Self::Encoded> {
        let Self { start, update, renewals, aborted_once } = self;
        Ok(peer::UpdateWithStart { start: Some(start), update: Some(update), renewals, aborted_once })
    }

    fn from_wire(encoded: Self::Encoded, _codec: &Codec) -> ServiceResult<Self> {
        let peer::UpdateWithStart { start, update, renewals, aborted_once } = encoded;
        Ok(Self { start: start.unwrap_or_default(), update: update.unwrap_or_default(), renewals, aborted_once })
    }
}

/// Implements [`Wire`] for requests with a token, where both token and request are protobuf messages.
macro_rules! with_token {
    ($($token:ty, $request:ty => $encoded:ident, $wrap:expr, $unwrap:expr;)*) => {
        $(impl Wire for WithToken<$token, $request> {
            type Encoded = peer::$encoded;

            fn into_wire(self, _codec: &Codec) -> ServiceResult<Self::Encoded> {
                Ok(peer::$encoded { token: $wrap(self.token), request: Some(self.request) })
            }

            fn from_wire(encoded: Self::Encoded, _codec: &Codec) -> ServiceResult<Self> {
                Ok(Self { token: $unwrap(encoded.token), request: encoded.request.unwrap_or_default() })
            }
        })*
    };
}

with_token! {
    Option<tokens::HistoryPage>, ws::GetWorkflowExecutionHistoryRequest => ReadHistory, |token| token, |token| token;
    Option<tokens::HistoryPage>, ws::GetWorkflowExecutionHistoryReverseRequest => ReadHistoryReverse, |token| token, |token| token;
    tokens::WorkflowTask, ws::RespondWorkflowTaskCompletedRequest => WorkflowTaskCompleted, Some, Option::unwrap_or_default;
    tokens::WorkflowTask, ws::RespondWorkflowTaskFailedRequest => WorkflowTaskFailed, Some, Option::unwrap_or_default;
    tokens::ActivityTask, ws::RecordActivityTaskHeartbeatRequest => ActivityHeartbeat, Some, Option::unwrap_or_default;
}

impl Wire for WithToken<tokens::ActivityTask, ActivityOutcome> {
    type Encoded = peer::ActivityOutcome;

    fn into_wire(self, _codec: &Codec) -> ServiceResult<Self::Encoded> {
        let outcome = match self.request {
            ActivityOutcome::Completed(request) => Outcome::Completed(request),
            ActivityOutcome::Failed(request) => Outcome::Failed(*request),
            ActivityOutcome::Canceled(request) => Outcome::Canceled(request),
        };
        Ok(peer::ActivityOutcome { token: Some(self.token), outcome: Some(outcome) })
    }

    fn from_wire(encoded: Self::Encoded, _codec: &Codec) -> ServiceResult<Self> {
        let request = match encoded.outcome.ok_or_else(|| missing("outcome"))? {
            Outcome::Completed(request) => ActivityOutcome::Completed(request),
            Outcome::Failed(request) => ActivityOutcome::Failed(Box::new(request)),
            Outcome::Canceled(request) => ActivityOutcome::Canceled(request),
        };
        Ok(Self { token: encoded.token.unwrap_or_default(), request })
    }
}

/// Implements [`Wire`] for workflow and activity task starts.
macro_rules! task_start {
    ($($start:ident => $encoded:ident;)*) => {
        $(impl Wire for $start {
            type Encoded = peer::$encoded;

            fn into_wire(self, _codec: &Codec) -> ServiceResult<Self::Encoded> {
                let Self { task, request_id, queue, poll } = self;
                let poll = Some(Arc::unwrap_or_clone(poll));
                Ok(peer::$encoded { task: Some(task), request_id, queue: Some(queue.into()), poll })
            }

            fn from_wire(encoded: Self::Encoded, _codec: &Codec) -> ServiceResult<Self> {
                Ok(Self {
                    task: encoded.task.unwrap_or_default(),
                    request_id: encoded.request_id,
                    queue: queue(encoded.queue)?,
                    poll: Arc::new(encoded.poll.unwrap_or_default()),
                })
            }
        })*
    };
}

task_start! {
    WorkflowTaskStart => StartWorkflowTask;
    ActivityTaskStart => StartActivityTask;
}

impl Wire for QueryTaskStart {
    type Encoded = peer::StartQueryTask;

    fn into_wire(self, _codec: &Codec) -> ServiceResult<Self::Encoded> {
        Ok(peer::StartQueryTask { sticky: self.sticky })
    }

    fn from_wire(encoded: Self::Encoded, _codec: &Codec) -> ServiceResult<Self> {
        Ok(Self { sticky: encoded.sticky })
    }
}

impl Wire for ChildStart {
    type Encoded = peer::StartChild;

    fn into_wire(self, _codec: &Codec) -> ServiceResult<Self::Encoded> {
        let Self { request, parent_namespace_id, parent_namespace, parent, initiated_event_id, root, time_skipping } =
            self;
        Ok(peer::StartChild {
            request: Some(request),
            parent_namespace_id,
            parent_namespace,
            parent: Some(parent),
            initiated_event_id,
            root: Some(root),
            time_skipping,
        })
    }

    fn from_wire(encoded: Self::Encoded, _codec: &Codec) -> ServiceResult<Self> {
        Ok(Self {
            request: encoded.request.unwrap_or_default(),
            parent_namespace_id: encoded.parent_namespace_id,
            parent_namespace: encoded.parent_namespace,
            parent: encoded.parent.unwrap_or_default(),
            initiated_event_id: encoded.initiated_event_id,
            root: encoded.root.unwrap_or_default(),
            time_skipping: encoded.time_skipping,
        })
    }
}

impl Wire for ExternalSignal {
    type Encoded = peer::SignalExternal;

    fn into_wire(self, _codec: &Codec) -> ServiceResult<Self::Encoded> {
        let Self { request, from, child_only } = self;
        Ok(peer::SignalExternal { request: Some(request), from: Some(from), child_only })
    }

    fn from_wire(encoded: Self::Encoded, _codec: &Codec) -> ServiceResult<Self> {
        let peer::SignalExternal { request, from, child_only } = encoded;
        Ok(Self { request: request.unwrap_or_default(), from: from.unwrap_or_default(), child_only })
    }
}

impl Wire for ExternalCancel {
    type Encoded = peer::CancelExternal;

    fn into_wire(self, _codec: &Codec) -> ServiceResult<Self::Encoded> {
        let Self { request, from, initiated_event_id, child_only } = self;
        Ok(peer::CancelExternal { request: Some(request), from: Some(from), initiated_event_id, child_only })
    }

    fn from_wire(encoded: Self::Encoded, _codec: &Codec) -> ServiceResult<Self> {
        Ok(Self {
            request: encoded.request.unwrap_or_default(),
            from: encoded.from.unwrap_or_default(),
            initiated_event_id: encoded.initiated_event_id,
            child_only: encoded.child_only,
        })
    }
}

impl Wire for ChildClosed {
    type Encoded = peer::ChildClosed;

    fn into_wire(self, _codec: &Codec) -> ServiceResult<Self::Encoded> {
        let Self { initiated_event_id, child, first_run_id, close_event } = self;
        let (child, close_event) = (Some(child), Some(close_event));
        Ok(peer::ChildClosed { initiated_event_id, child, first_run_id, close_event })
    }

    fn from_wire(encoded: Self::Encoded, _codec: &Codec) -> ServiceResult<Self> {
        Ok(Self {
            initiated_event_id: encoded.initiated_event_id,
            child: encoded.child.unwrap_or_default(),
            first_run_id: encoded.first_run_id,
            close_event: encoded.close_event.unwrap_or_default(),
        })
    }
}

impl Wire for ParentClosed {
    type Encoded = peer::ParentClosed;

    fn into_wire(self, _codec: &Codec) -> ServiceResult<Self::Encoded> {
        let Self { first_run_id, parent, initiated_event_id, policy, identity } = self;
        let policy = policy.into();
        Ok(peer::ParentClosed { first_run_id, parent: Some(parent), initiated_event_id, policy, identity })
    }

    fn from_wire(encoded: Self::Encoded, _codec: &Codec) -> ServiceResult<Self> {
        Ok(Self {
            policy: ParentClosePolicy::try_from(encoded.policy).map_err(|_| missing("policy"))?,
            first_run_id: encoded.first_run_id,
            parent: encoded.parent.unwrap_or_default(),
            initiated_event_id: encoded.initiated_event_id,
            identity: encoded.identity,
        })
    }
}

/// Implements [`Wire`] for requests without fields.
macro_rules! nothing_more {
    ($($request:ident),*) => {
        $(impl Wire for $request {
            type Encoded = peer::Nothing;

            fn into_wire(self, _codec: &Codec) -> ServiceResult<Self::Encoded> {
                Ok(peer::Nothing {})
            }

            fn from_wire(_encoded: Self::Encoded, _codec: &Codec) -> ServiceResult<Self> {
                Ok(Self)
            }
        })*
    };
}

nothing_more!(FirstTask, RemoveRun, RepairRun, DescribeShard, TakeOver, AwaitHandOver);

impl Wire for ShardDescription {
    type Encoded = peer::ShardDescription;

    fn into_wire(self, _codec: &Codec) -> ServiceResult<Self::Encoded> {
        Ok(peer::ShardDescription {
            shard: self.shard.0,
            owner: self.owner,
            range_id: self.range_id,
            renewals: self.renewals,
            executions: wide(self.executions),
            cache_bytes: wide(self.cache_bytes),
            cache_bytes_max: wide(self.cache_bytes_max),
            tasks: wide(self.tasks),
            timers: wide(self.timers),
            next_timer: self.next_timer.map(Timestamp::to_proto),
            timer_horizon: self.timer_horizon.map(Timestamp::to_proto),
            long_polls: wide(self.long_polls),
            waiting: wide(self.waiting),
            commit_age: self.commit_age.map(|age| u64::try_from(age.as_nanos()).unwrap_or(u64::MAX)),
        })
    }

    fn from_wire(encoded: Self::Encoded, _codec: &Codec) -> ServiceResult<Self> {
        Ok(Self {
            shard: ShardId(encoded.shard),
            owner: encoded.owner,
            range_id: encoded.range_id,
            renewals: encoded.renewals,
            executions: count(encoded.executions),
            cache_bytes: count(encoded.cache_bytes),
            cache_bytes_max: count(encoded.cache_bytes_max),
            tasks: count(encoded.tasks),
            timers: count(encoded.timers),
            next_timer: encoded.next_timer.as_ref().map(Timestamp::from_proto),
            timer_horizon: encoded.timer_horizon.as_ref().map(Timestamp::from_proto),
            long_polls: count(encoded.long_polls),
            waiting: count(encoded.waiting),
            commit_age: encoded.commit_age.map(Duration::from_nanos),
        })
    }
}

/// Encodes a count.
pub(super) fn wide(count: usize) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX)
}

/// Decodes a count.
pub(super) fn count(wide: u64) -> usize {
    usize::try_from(wide).unwrap_or(usize::MAX)
}
