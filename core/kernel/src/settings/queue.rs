//! What task queues and the registry of workers go by.

use std::time::Duration;

use crate::settings;

const SECOND: Duration = Duration::from_secs(1);

settings! {
    /// Into how many parts a queue is divided. Read for every call.
    pub struct Partitions {
        /// Partitions that polls go to.
        read: u32 = 4, "matching.numTaskqueueReadPartitions" (TaskQueue, Positive);
        /// Partitions that tasks and queries go to.
        write: u32 = 4, "matching.numTaskqueueWritePartitions" (TaskQueue, Positive);
    }
}

impl Partitions {
    /// Partitions that can hold anything.
    pub fn all(&self) -> u32 {
        self.read.max(self.write).max(1)
    }
}

settings! {
    /// What a partition of a task queue goes by.
    pub struct QueueSettings {
        /// How long a poll for a task is held.
        long_poll: Duration = SECOND * 60, "matching.longPollExpirationInterval" (TaskQueue, Positive);
        /// Tasks a second that a partition of the queue gives out.
        dispatch_rate_max: f64 = 1000.0, "admin.matchingNamespaceTaskqueueToPartitionDispatchRate" (TaskQueue, Any);
        /// Tasks a second that a partition of any of the namespace's queues gives out.
        namespace_dispatch_rate_max: f64 = 10_000.0, "admin.matchingNamespaceToPartitionDispatchRate" (Namespace, Any);
        /// How long a task waits for a poller before it is written down.
        sync_match_wait: Duration = Duration::from_millis(200), "matching.syncMatchWaitDuration" (TaskQueue, Any);
        /// How long an unused task queue stays in memory.
        idle_max: Duration = SECOND * 300, "matching.maxTaskQueueIdleTime" (TaskQueue, Positive);
        /// Most tasks that are written to the backlog at a time; above 10000 it is 10000.
        append_batch_max: usize = 100, "matching.maxTaskBatchSize" (TaskQueue, UpTo(10_000));
        /// Tasks of the backlog that are read at a time; above 10000 it is 10000.
        page_size: usize = 1000, "matching.getTasksBatchSize" (TaskQueue, UpTo(10_000));
        /// Tasks in memory below which the next of the backlog are read.
        reload_at: usize = 100, "matching.getTasksReloadAt" (TaskQueue, Any);
        /// Finished tasks that make a deletion from the backlog worth its write.
        delete_batch: u32 = 100, "matching.maxTaskDeleteBatchSize" (TaskQueue, Positive);
        /// Longest time that a finished task stays in the backlog.
        delete_interval: Duration = SECOND * 15, "matching.taskDeleteInterval" (TaskQueue, Any);
        /// How often the partitions of a queue that is polled ask the store whether another node has had them.
        lease_check_interval: Duration = SECOND * 60, "matching.updateAckInterval" (TaskQueue, Positive);
        /// Polls of a partition that may wait at its parent.
        forwarded_polls_max: usize = 1, "matching.forwarderMaxOutstandingPolls" (TaskQueue, Any);
        /// Tasks and queries of a partition that may wait at its parent.
        forwarded_tasks_max: usize = 1, "matching.forwarderMaxOutstandingTasks" (TaskQueue, Any);
        /// How long a task of the backlog waits at the parent.
        backlog_forward_wait: Duration = SECOND * 60, "matching.backlogTaskForwardTimeout" (TaskQueue, Positive);
        /// Time without a poll after which a query finds no worker.
        query_poller_window: Duration = SECOND * 20, "matching.queryPollerUnavailableWindow" (Global, Any);
        /// How long a poller is remembered.
        poller_history: Duration = SECOND * 300, "matching.PollerHistoryTTL" (Namespace, Positive);
        /// Priority levels; above 10 it is 10.
        priority_levels: usize = 5, "matching.priorityLevels" (TaskQueue, UpTo(10));
        /// Wait of a poll after which its worker is told to send fewer.
        scaling_wait: Duration = SECOND, "matching.pollerScalingWaitTime" (TaskQueue, Any);
        /// Age of a backlog from which workers are told to send more polls.
        scaling_backlog_age: Duration = Duration::from_millis(200), "matching.pollerScalingMinimumBacklog" (TaskQueue, Any);
        /// Tasks added for each one given out over which workers are told that.
        scaling_ratio: f64 = 1.2, "matching.pollerScalingTaskAddToDispatchRatio" (TaskQueue, Any);
        /// How often a second workers are told that.
        scaling_rate: f64 = 10.0, "matching.pollerScalingDecisionsPerSecond" (TaskQueue, Any);
    }
}

impl QueueSettings {
    /// Tasks a second that a partition gives out, whoever says so.
    pub fn rate_max(&self) -> f64 {
        self.dispatch_rate_max.min(self.namespace_dispatch_rate_max)
    }
}

settings! {
    /// How many workers are remembered, and for how long.
    pub struct RegistrySettings {
        /// Silence after which a worker is forgotten.
        ttl: Duration = SECOND * 300, "matching.workerRegistryEntryTTL" (Global, Positive);
        /// Workers that are remembered, of all namespaces together.
        entries_max: usize = 1_000_000, "matching.workerRegistryMaxEntries" (Global, Positive);
        /// Workers heard of within this time are remembered whatever their number.
        evict_age_min: Duration = SECOND * 60, "matching.workerRegistryMinEvictAge" (Global, Any);
        /// How often workers to forget are looked for.
        evict_interval: Duration = SECOND * 60, "matching.workerRegistryEvictionInterval" (Global, Positive);
    }
}
