//! The description of each metric: the endpoint's `HELP` lines and `docs/reference/metrics.md`.

use metrics::{KeyName, Recorder};

/// A metric's name, as it is recorded, and its meaning.
type MetricHelp = (&'static str, &'static str);

/// All counters, sorted by name.
pub const COUNTERS: &[MetricHelp] = &[
    ("actor_restarts_total", "Actor restarts after a panic, by kind. Each one is a bug: see the log."),
    ("batcher_processor_errors", "Executions on which a batch operation failed. The log has the cause."),
    ("batcher_processor_requests", "Executions processed by batch operations."),
    ("callback_outbound_requests", "Calls made to deliver completion callbacks, by destination and outcome."),
    ("client_errors", "Calls to other nodes that failed or were redirected, by service and operation."),
    ("client_requests", "Calls to other nodes, by service and operation."),
    ("command", "Worker commands applied, by namespace and type."),
    ("durable_actor_effects", "Calls that the effects of durable actors made, by namespace, actor type and result."),
    (
        "durable_actor_inputs",
        "Inputs of durable actors, by namespace, actor type and result: read, write, rejected or failed.",
    ),
    ("forward_task_errors", "Tasks that a task queue partition failed to forward to its parent."),
    ("forwarded_per_tl", "Polls, tasks and queries that a task queue partition forwarded to its parent."),
    ("heartbeat_timeout", "Activity heartbeat timeouts, by namespace."),
    ("http_service_requests", "HTTP API requests, by operation. They are also counted with the gRPC requests."),
    (
        "invariants_broken_total",
        "Invariant violations, by invariant. Each one is a bug: see `perdure describe cluster`.",
    ),
    ("lease_failures", "Failed attempts to acquire the lease of a task queue partition."),
    ("lease_requests", "Attempts to acquire the lease of a task queue partition."),
    ("log_lines_dropped_total", "Log lines dropped because the log file was too slow."),
    ("membership_changed_count", "Changes in the set of nodes that run a service."),
    ("membership_unreadable_packets", "Membership packets that could not be decoded."),
    ("no_poller_tasks", "Tasks rejected because no worker polls their task queue."),
    ("non_retryable_tasks", "Tasks that were dropped because they can never be started: see the log."),
    ("permits_refused_total", "Requests rejected by admission control, by the name of the limit."),
    ("persistence_error_with_type", "Failed database calls, by operation and error."),
    ("persistence_errors", "Failed database calls, by operation."),
    ("persistence_requests", "Database calls, by operation."),
    ("poll_success", "Polls that returned a task."),
    ("poll_success_sync", "Polls that returned a sync-matched task, which was never written to the backlog."),
    ("poll_timeouts", "Polls that returned no task."),
    ("reclaim_resources_delete_executions_failure", "Executions of deleted namespaces that could not be removed."),
    ("reclaim_resources_delete_executions_success", "Executions of deleted namespaces that were removed."),
    ("reclaim_resources_namespace_delete_failure", "Failed attempts to delete a namespace. They are retried."),
    ("reclaim_resources_namespace_delete_success", "Namespaces deleted with all their data."),
    ("restarts", "Server starts. Always 1 within one process."),
    ("scavenger_errors", "Scavenger runs (database checks) that did not finish."),
    ("scavenger_skips", "Scavenger runs skipped because the scavenger is disabled or runs on another node."),
    ("scavenger_success", "Scavenger runs that finished."),
    ("scavenger_validation_failures", "Inconsistencies found by the scavenger, by problem. Investigate each one."),
    ("scavenger_validation_requests", "Executions checked by the scavenger."),
    ("scavenger_validation_skips", "Executions that the scavenger skipped because they changed during the check."),
    ("schedule_action_errors", "Scheduled starts that failed permanently. The schedule's description has the cause."),
    ("schedule_action_success", "Workflows that schedules have started."),
    ("schedule_buffer_overruns", "Scheduled starts dropped because the buffer was full."),
    ("schedule_missed_catchup_window", "Scheduled starts skipped because they missed the catch-up window."),
    ("schedule_overlap_skipped", "Scheduled starts skipped because an earlier run was still open."),
    ("schedule_to_close_timeout", "Activity schedule-to-close timeouts, by namespace."),
    (
        "schedule_to_start_timeout",
        "Schedule-to-start timeouts of activities and sticky workflow tasks, by namespace and operation.",
    ),
    ("service_error_with_type", "Failed client requests, by namespace, operation and error."),
    ("service_errors", "Failed client requests, by namespace and operation."),
    ("service_errors_authorize_failed", "Requests rejected because the authorizer itself failed: see the log."),
    ("service_errors_resource_exhausted", "Requests rejected by a limit, by namespace, operation and cause."),
    ("service_errors_unauthorized", "Requests rejected because the caller is not authorized."),
    ("service_requests", "Client requests (`service_name` frontend), and tasks passed between history and matching."),
    ("service_tls_handshake_errors", "Failed TLS handshakes with clients. The log has the cause."),
    ("sharditem_created_count", "History shards that this node has acquired."),
    ("sharditem_removed_count", "History shards that this node has released or lost."),
    ("start_to_close_timeout", "Start-to-close timeouts of activities and workflow tasks, by namespace and operation."),
    ("task_errors", "Failed writes to a separate visibility store. They are retried."),
    ("task_requests", "Changes written to a separate visibility store."),
    ("task_retry_transient", "Tasks that did not reach their worker and were dispatched to another."),
    ("tasks_added", "Tasks added to a task queue."),
    ("tasks_dropped", "Tasks that expired in the backlog of a task queue."),
    ("trace_spans_dropped_total", "Trace spans dropped because they could not be exported."),
    ("trace_spans_sent_total", "Trace spans exported to the collector."),
    ("workflow_cancel", "Workflows that ended cancelled, by namespace, type and task queue."),
    ("workflow_cleanup_delete", "Executions deleted at the end of their retention."),
    ("workflow_continued_as_new", "Runs that continued as new, by namespace, type and task queue."),
    ("workflow_failed", "Workflows that failed, by namespace, type and task queue."),
    ("workflow_success", "Workflows that completed, by namespace, type and task queue."),
    ("workflow_terminate", "Workflows that were terminated, by namespace, type and task queue."),
    ("workflow_timeout", "Workflows that timed out, by namespace, type and task queue."),
];

/// All gauges, sorted by name.
pub const GAUGES: &[MetricHelp] = &[
    ("actor_count", "Actors that are running, by kind."),
    ("actor_mailbox_depth", "Messages queued in actor mailboxes, by kind."),
    ("certificates_expired", "Certificates in use that have expired, CAs and intermediates included."),
    ("certificates_expiring", "Certificates in use that expire soon, CAs and intermediates included."),
    (
        "dynamic_config_update_failure",
        "1 while the dynamic config file is invalid. The last valid one stays in effect.",
    ),
    ("membership_members", "Nodes of the cluster, as this one sees it."),
    ("membership_problems", "Problems detected in the cluster. `perdure describe cluster` lists them."),
    ("numshards_gauge", "History shards that this node serves."),
    ("process_max_fds", "Limit on open file descriptors."),
    ("process_open_fds", "Open file descriptors. Each connection uses one."),
    ("process_resident_memory_bytes", "Resident memory of the process."),
    ("process_start_time_seconds", "When the process started, in seconds since 1970."),
    ("service_pending_requests", "Client requests in flight, by namespace and operation."),
    ("worker_registry_capacity_utilization", "Registered workers as a fraction of the registry's capacity."),
];

/// All histograms, sorted by name.
pub const HISTOGRAMS: &[MetricHelp] = &[
    ("actor_handling_seconds", "Time that an actor spent handling a message, by kind."),
    ("archiver_archive_target_latency", "Latency of archiving a closed workflow, by target and outcome."),
    ("asyncmatch_latency", "Time from a task's arrival to its dispatch, for tasks from the backlog."),
    ("callback_outbound_latency", "Latency of calls that deliver completion callbacks."),
    ("client_latency", "Latency of calls to other nodes, by service and operation. Includes long polls."),
    ("pending_tasks", "Changes waiting to be written to a separate visibility store."),
    ("persistence_latency", "Latency of database calls, by operation."),
    ("service_authorization_latency", "Latency of authenticating and authorizing a request."),
    ("service_latency", "Latency of client requests, by namespace and operation. Includes long polls."),
    ("shard_commit_executions", "Executions written in one group commit of a shard."),
    (
        "state_transition_count",
        "A run's state transitions so far, recorded at each write. The sample count measures throughput.",
    ),
    ("syncmatch_latency", "Time from a task's arrival to its dispatch, for sync-matched tasks."),
    ("task_latency_queue", "Time from a change to its write to a separate visibility store."),
    ("task_write_latency", "Latency of writing tasks to a backlog."),
];

/// Registers the descriptions with a recorder.
pub(super) fn explain(recorder: &impl Recorder) {
    for (name, text) in COUNTERS {
        recorder.describe_counter(KeyName::from_const_str(name), None, (*text).into());
    }
    for (name, text) in GAUGES {
        recorder.describe_gauge(KeyName::from_const_str(name), None, (*text).into());
    }
    for (name, text) in HISTOGRAMS {
        recorder.describe_histogram(KeyName::from_const_str(name), None, (*text).into());
    }
}
