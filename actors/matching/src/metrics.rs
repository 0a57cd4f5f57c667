//! Partition metrics, under Temporal's names.

use metrics::{Counter, Histogram};
use perdure_rpc::{QueueKind, QueueName, TaskType};

/// A partition's cached metric handles, so that counting is one addition.
pub(crate) struct QueueMetrics {
    /// Requests from history to add a task.
    pub(crate) requests: Counter,
    pub(crate) tasks_added: Counter,
    pub(crate) tasks_dropped: Counter,
    pub(crate) tasks_retried: Counter,
    pub(crate) tasks_not_retryable: Counter,
    pub(crate) tasks_no_poller: Counter,
    pub(crate) poll_success: Counter,
    pub(crate) poll_success_sync: Counter,
    pub(crate) poll_timeouts: Counter,
    pub(crate) forwarded: Counter,
    pub(crate) forward_errors: Counter,
    pub(crate) lease_requests: Counter,
    pub(crate) lease_failures: Counter,
    pub(crate) sync_match: Histogram,
    pub(crate) async_match: Histogram,
    pub(crate) task_write: Histogram,
}

impl QueueMetrics {
    pub(crate) fn new(namespace: &str, queue: &QueueName) -> Self {
        // There is a sticky queue for each worker process, so they all share one label value.
        let (name, partition) = match queue.kind {
            QueueKind::Sticky => ("__sticky__", "__sticky__".to_owned()),
            QueueKind::Normal => (&*queue.name, queue.partition.to_string()),
        };
        let (task_type, request) = match queue.task_type {
            TaskType::Workflow => ("Workflow", "AddWorkflowTask"),
            TaskType::Activity => ("Activity", "AddActivityTask"),
        };
        let labels = [
            ("service_name", "matching".to_owned()),
            ("operation", "TaskQueueMgr".to_owned()),
            ("namespace", namespace.to_owned()),
            ("taskqueue", name.to_owned()),
            ("task_type", task_type.to_owned()),
            ("partition", partition),
        ];
        let asked = [
            ("service_name", "matching".to_owned()),
            ("operation", request.to_owned()),
            ("namespace", namespace.to_owned()),
        ];
        let counter = |name: &'static str| metrics::counter!(name, &labels);
        let histogram = |name: &'static str| metrics::histogram!(name, &labels);
        Self {
            requests: metrics::counter!("service_requests", &asked),
            tasks_added: counter("tasks_added"),
            tasks_dropped: counter("tasks_dropped"),
            tasks_retried: counter("task_retry_transient"),
            tasks_not_retryable: counter("non_retryable_tasks"),
            tasks_no_poller: counter("no_poller_tasks"),
            poll_success: counter("poll_success"),
            poll_success_sync: counter("poll_success_sync"),
            poll_timeouts: counter("poll_timeouts"),
            forwarded: counter("forwarded_per_tl"),
            forward_errors: counter("forward_task_errors"),
            lease_requests: counter("lease_requests"),
            lease_failures: counter("lease_failures"),
            sync_match: histogram("syncmatch_latency"),
            async_match: histogram("asyncmatch_latency"),
            task_write: histogram("task_write_latency"),
        }
    }
}
