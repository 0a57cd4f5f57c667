//! The served RPCs as data: how each is labelled and admitted.

use perdure_proto::api::enums::NamespaceState;

macro_rules! operations {
    ($($name:ident = $label:literal $(($trait:ident))?,)*) => {
        /// An RPC that is served.
        #[expect(clippy::enum_variant_names, reason = "RPCs have the names that they have")]
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Operation {
            $($name,)*
        }

        impl Operation {
            const ALL: &[Self] = &[$(Self::$name,)*];
            /// How many there are.
            pub(crate) const COUNT: usize = Self::ALL.len();

            /// The metric label `operation`.
            pub(crate) fn label(self) -> &'static str {
                match self { $(Self::$name => $label,)* }
            }

            fn class(self) -> OperationClass {
                match self { $(Self::$name => class!($($trait)?),)* }
            }
        }
    };
}

macro_rules! class {
    () => {
        OperationClass::Short
    };
    ($class:ident) => {
        OperationClass::$class
    };
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum OperationClass {
    /// Answered at once.
    Short,
    /// Starts executions, which deprecated namespaces do not allow.
    Starts,
    /// Waits for a worker or an event: its number in flight is bounded per namespace.
    Waits,
    /// Queries the visibility store: it has a rate limit of its own.
    Visibility,
}

operations! {
    RegisterNamespace = "RegisterNamespace",
    DescribeNamespace = "DescribeNamespace",
    ListNamespaces = "ListNamespaces",
    UpdateNamespace = "UpdateNamespace",
    DeprecateNamespace = "DeprecateNamespace",
    StartWorkflowExecution = "StartWorkflowExecution" (Starts),
    SignalWithStartWorkflowExecution = "SignalWithStartWorkflowExecution" (Starts),
    SignalWorkflowExecution = "SignalWorkflowExecution",
    RequestCancelWorkflowExecution = "RequestCancelWorkflowExecution",
    TerminateWorkflowExecution = "TerminateWorkflowExecution",
    ResetWorkflowExecution = "ResetWorkflowExecution",
    DeleteWorkflowExecution = "DeleteWorkflowExecution",
    UpdateWorkflowExecutionOptions = "UpdateWorkflowExecutionOptions",
    PollWorkflowExecutionTimeSkipping = "PollWorkflowExecutionTimeSkipping" (Waits),
    PauseWorkflowExecution = "PauseWorkflowExecution",
    UnpauseWorkflowExecution = "UnpauseWorkflowExecution",
    DescribeWorkflowExecution = "DescribeWorkflowExecution",
    GetWorkflowExecutionHistory = "GetWorkflowExecutionHistory",
    PollWorkflowExecutionHistory = "PollWorkflowExecutionHistory" (Waits),
    GetWorkflowExecutionHistoryReverse = "GetWorkflowExecutionHistoryReverse",
    PollWorkflowTaskQueue = "PollWorkflowTaskQueue" (Waits),
    PollActivityTaskQueue = "PollActivityTaskQueue" (Waits),
    PollNexusTaskQueue = "PollNexusTaskQueue" (Waits),
    RespondWorkflowTaskCompleted = "RespondWorkflowTaskCompleted",
    RespondWorkflowTaskFailed = "RespondWorkflowTaskFailed",
    RespondActivityTaskCompleted = "RespondActivityTaskCompleted",
    RespondActivityTaskCompletedById = "RespondActivityTaskCompletedById",
    RespondActivityTaskFailed = "RespondActivityTaskFailed",
    RespondActivityTaskFailedById = "RespondActivityTaskFailedById",
    RespondActivityTaskCanceled = "RespondActivityTaskCanceled",
    RespondActivityTaskCanceledById = "RespondActivityTaskCanceledById",
    RecordActivityTaskHeartbeat = "RecordActivityTaskHeartbeat",
    RecordActivityTaskHeartbeatById = "RecordActivityTaskHeartbeatById",
    UpdateWorkflowExecution = "UpdateWorkflowExecution" (Waits),
    PollWorkflowExecutionUpdate = "PollWorkflowExecutionUpdate" (Waits),
    ExecuteMultiOperation = "ExecuteMultiOperation" (Waits),
    StartActivityExecution = "StartActivityExecution" (Starts),
    DescribeActivityExecution = "DescribeActivityExecution",
    PollActivityExecution = "PollActivityExecution" (Waits),
    RequestCancelActivityExecution = "RequestCancelActivityExecution",
    TerminateActivityExecution = "TerminateActivityExecution",
    DeleteActivityExecution = "DeleteActivityExecution",
    LongPollActivityExecution = "DescribeActivityExecution" (Waits),
    UpdateActivityOptions = "UpdateActivityOptions",
    PauseActivity = "PauseActivity",
    UnpauseActivity = "UnpauseActivity",
    ResetActivity = "ResetActivity",
    PauseActivityExecution = "PauseActivityExecution",
    UnpauseActivityExecution = "UnpauseActivityExecution",
    ResetActivityExecution = "ResetActivityExecution",
    UpdateActivityExecutionOptions = "UpdateActivityExecutionOptions",
    CreateWorkflowRule = "CreateWorkflowRule",
    DescribeWorkflowRule = "DescribeWorkflowRule",
    DeleteWorkflowRule = "DeleteWorkflowRule",
    ListWorkflowRules = "ListWorkflowRules",
    TriggerWorkflowRule = "TriggerWorkflowRule",
    QueryWorkflow = "QueryWorkflow" (Waits),
    ListOpenWorkflowExecutions = "ListOpenWorkflowExecutions" (Visibility),
    ListClosedWorkflowExecutions = "ListClosedWorkflowExecutions" (Visibility),
    ListWorkflowExecutions = "ListWorkflowExecutions" (Visibility),
    ListArchivedWorkflowExecutions = "ListArchivedWorkflowExecutions" (Visibility),
    ScanWorkflowExecutions = "ScanWorkflowExecutions" (Visibility),
    CountWorkflowExecutions = "CountWorkflowExecutions" (Visibility),
    ListActivityExecutions = "ListActivityExecutions" (Visibility),
    CountActivityExecutions = "CountActivityExecutions" (Visibility),
    CreateSchedule = "CreateSchedule" (Starts),
    DescribeSchedule = "DescribeSchedule",
    UpdateSchedule = "UpdateSchedule",
    PatchSchedule = "PatchSchedule",
    ListScheduleMatchingTimes = "ListScheduleMatchingTimes",
    DeleteSchedule = "DeleteSchedule",
    ListSchedules = "ListSchedules" (Visibility),
    CountSchedules = "CountSchedules" (Visibility),
    StartBatchOperation = "StartBatchOperation" (Starts),
    StopBatchOperation = "StopBatchOperation",
    DescribeBatchOperation = "DescribeBatchOperation",
    ListBatchOperations = "ListBatchOperations" (Visibility),
    AddSearchAttributes = "AddSearchAttributes",
    RemoveSearchAttributes = "RemoveSearchAttributes",
    RespondQueryTaskCompleted = "RespondQueryTaskCompleted",
    ResetStickyTaskQueue = "ResetStickyTaskQueue",
    ShutdownWorker = "ShutdownWorker",
    DescribeTaskQueue = "DescribeTaskQueue",
    UpdateTaskQueueConfig = "UpdateTaskQueueConfig",
    RecordWorkerHeartbeat = "RecordWorkerHeartbeat",
    ListWorkers = "ListWorkers",
    CountWorkers = "CountWorkers",
    DescribeWorker = "DescribeWorker",
    FetchWorkerConfig = "FetchWorkerConfig",
    UpdateWorkerConfig = "UpdateWorkerConfig",
    ListTaskQueuePartitions = "ListTaskQueuePartitions",
    GetSearchAttributes = "GetSearchAttributes",
    GetClusterInfo = "GetClusterInfo",
    GetSystemInfo = "GetSystemInfo",
    ListSearchAttributes = "OperatorListSearchAttributes",
    DeleteNamespace = "OperatorDeleteNamespace",
    ListClusters = "OperatorListClusters",
    SendActorMessage = "SendActorMessage",
    DescribeActor = "DescribeActor",
    ListActors = "ListActors" (Visibility),
    DeleteActor = "DeleteActor",
}

impl Operation {
    /// Position in [`Operation::ALL`].
    pub(crate) fn index(self) -> usize {
        self as usize
    }

    /// Whether the number in flight is bounded per namespace.
    pub(crate) fn waits(self) -> bool {
        self.class() == OperationClass::Waits
    }

    /// Whether it queries the visibility store.
    pub(crate) fn reads_visibility(self) -> bool {
        self.class() == OperationClass::Visibility
    }

    /// Whether a worker calls it to report on a task, and should keep retrying.
    pub(crate) fn is_of_workers(self) -> bool {
        matches!(
            self,
            Self::PollWorkflowTaskQueue
                | Self::PollActivityTaskQueue
                | Self::PollNexusTaskQueue
                | Self::RespondWorkflowTaskCompleted
                | Self::RespondWorkflowTaskFailed
                | Self::RespondActivityTaskCompleted
                | Self::RespondActivityTaskCompletedById
                | Self::RespondActivityTaskFailed
                | Self::RespondActivityTaskFailedById
                | Self::RespondActivityTaskCanceled
                | Self::RespondActivityTaskCanceledById
                | Self::RecordActivityTaskHeartbeat
                | Self::RecordActivityTaskHeartbeatById
                | Self::RespondQueryTaskCompleted
        )
    }

    /// States of a namespace in which the RPC is allowed.
    pub(crate) fn namespace_states(self) -> &'static [NamespaceState] {
        match self.class() {
            OperationClass::Starts => &[NamespaceState::Registered],
            OperationClass::Short | OperationClass::Waits | OperationClass::Visibility => {
                &[NamespaceState::Registered, NamespaceState::Deprecated]
            }
        }
    }
}
