//! Settings of task queues and the worker registry.

use std::time::Duration;

use crate::settings;

const SECOND: Duration = Duration::from_secs(1);

settings! {
    /// A task queue's partition counts. Read on every call.
    pub struct Partitions {
        /// Number of task queue partitions that polls are routed to.
        read: u32 = 4, "matching.numTaskqueueReadPartitions" (TaskQueue, Positive);
        /// Number of task queue partitions that tasks and queries are routed to.
        write: u32 = 4, "matching.numTaskqueueWritePartitions" (TaskQueue, Positive);
    }
}

impl Partitions {
    /// The number of partitions that may be in use.
    pub fn all(&self) -> u32 {
        self.read.max(self.write).max(1)
    }
}

settings! {
    /// Settings of a task queue partition.
    pub struct QueueSettings {
        /// Timeout of a long poll for a task.
        long_poll: Duration = SECOND * 60, "matching.longPollExpirationInterval" (TaskQueue, Positive);
        /// Maximum tasks per second that one partition of the task queue dispatches.
        dispatch_rate_max: f64 = 1000.0, "admin.matchingNamespaceTaskqueueToPartitionDispatchRate" (TaskQueue, Any);
        /// Maximum tasks per second that one partition of any task queue in the namespace dispatches.
        namespace_dispatch_rate_max: f64 = 10_000.0, "admin.matchingNamespaceToPartitionDispatchRate" (Namespace, Any);
        /// How long a task waits for a sync match with a poller before it is written to the backlog.
        sync_match_wait: Duration = Duration::from_millis(200), "matching.syncMatchWaitDuration" (TaskQueue, Any);
        /// How long an idle task queue stays loaded in memory.
        idle_max: Duration = SECOND * 300, "matching.maxTaskQueueIdleTime" (TaskQueue, Positive);
        /// Maximum number of tasks in one backlog write. Values above 10000 count as 10000.
        append_batch_max: usize = 100, "matching.maxTaskBatchSize" (TaskQueue, UpTo(10_000));
        /// Number of tasks in one backlog read. Values above 10000 count as 10000.
        page_size: usize = 1000, "matching.getTasksBatchSize" (TaskQueue, UpTo(10_000));
        /// Number of backlog tasks in memory below which the next page is read.
        reload_at: usize = 100, "matching.getTasksReloadAt" (TaskQueue, Any);
        /// Number of finished tasks that triggers a deletion from the backlog.
        delete_batch: u32 = 100, "matching.maxTaskDeleteBatchSize" (TaskQueue, Positive);
        /// Maximum time before a finished task is deleted from the backlog.
        delete_interval: Duration = SECOND * 15, "matching.taskDeleteInterval" (TaskQueue, Any);
        /// How often each partition of a polled task queue checks the database for a takeover by another node.
        lease_check_interval: Duration = SECOND * 60, "matching.updateAckInterval" (TaskQueue, Positive);
        /// Maximum number of outstanding polls that a partition forwards to its parent partition.
        forwarded_polls_max: usize = 1, "matching.forwarderMaxOutstandingPolls" (TaskQueue, Any);
        /// Maximum number of outstanding tasks and queries that a partition forwards to its parent partition.
        forwarded_tasks_max: usize = 1, "matching.forwarderMaxOutstandingTasks" (TaskQueue, Any);
        /// How long a forwarded backlog task waits for a poller at the parent partition.
        backlog_forward_wait: Duration = SECOND * 60, "matching.backlogTaskForwardTimeout" (TaskQueue, Positive);
        /// Time without a poll after which a query fails because the task queue has no worker.
        query_poller_window: Duration = SECOND * 20, "matching.queryPollerUnavailableWindow" (Global, Any);
        /// How long a poller stays in a task queue's poller history.
        poller_history: Duration = SECOND * 300, "matching.PollerHistoryTTL" (Namespace, Positive);
        /// Number of task priority levels. Values above 10 count as 10.
        priority_levels: usize = 5, "matching.priorityLevels" (TaskQueue, UpTo(10));
        /// Poll wait time after which the worker is advised to use fewer pollers.
        scaling_wait: Duration = SECOND, "matching.pollerScalingWaitTime" (TaskQueue, Any);
        /// Backlog age at which workers are advised to use more pollers.
        scaling_backlog_age: Duration = Duration::from_millis(200), "matching.pollerScalingMinimumBacklog" (TaskQueue, Any);
        /// Ratio of added to dispatched tasks above which workers are advised to use more pollers.
        scaling_ratio: f64 = 1.2, "matching.pollerScalingTaskAddToDispatchRatio" (TaskQueue, Any);
        /// Maximum rate, per second, of poller scaling decisions that advise more pollers.
        scaling_rate: f64 = 10.0, "matching.pollerScalingDecisionsPerSecond" (TaskQueue, Any);
    }
}

impl QueueSettings {
    /// A partition's maximum dispatch rate: the lower of the task queue's and the namespace's limits.
    pub fn rate_max(&self) -> f64 {
        self.dispatch_rate_max.min(self.namespace_dispatch_rate_max)
    }
}

settings! {
    /// Capacity and expiry of the worker registry.
    pub struct RegistrySettings {
        /// Time without a heartbeat after which a worker is evicted from the worker registry.
        ttl: Duration = SECOND * 300, "matching.workerRegistryEntryTTL" (Global, Positive);
        /// Maximum number of workers in the worker registry, across all namespaces.
        entries_max: usize = 1_000_000, "matching.workerRegistryMaxEntries" (Global, Positive);
        /// A worker whose last heartbeat is more recent than this is not evicted, even if the worker registry is full.
        evict_age_min: Duration = SECOND * 60, "matching.workerRegistryMinEvictAge" (Global, Any);
        /// How often the worker registry looks for workers to evict.
        evict_interval: Duration = SECOND * 60, "matching.workerRegistryEvictionInterval" (Global, Positive);
    }
}
