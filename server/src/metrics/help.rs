//! What each metric means: the `HELP` lines of the endpoint.

use metrics::{KeyName, Recorder};

/// A metric's name, as it is recorded, and its meaning.
type Explained = (&'static str, &'static str);

/// Of every metric that counts up.
pub const COUNTERS: &[Explained] = &[
    ("actor_restarts_total", "Actors that were started anew after a panic, by kind. Each is a fault: see the log."),
    ("batcher_processor_errors", "Executions for which batch operations have failed: the log says why."),
    ("batcher_processor_requests", "Executions that batch operations have dealt with."),
    ("callback_outbound_requests", "Calls made to deliver completion callbacks, by destination and outcome."),
    ("client_errors", "Calls to other nodes that failed or were sent elsewhere, by service and operation."),
    ("client_requests", "Calls to other nodes, by service and operation."),
    ("command", "Commands of workers that were carried out, by namespace and type."),
    ("forward_task_errors", "Tasks that a partition of a task queue could not pass on to its parent."),
    ("forwarded_per_tl", "Polls, tasks and queries that a partition of a task queue passed on to its parent."),
    ("heartbeat_timeout", "Activities that failed because their worker gave no sign of life, by namespace."),
    ("http_service_requests", "Calls over HTTP, by operation. They count among all others too."),
    (
        "invariants_broken_total",
        "What was found that must never be, by the name of the promise. Each is a fault: `perdure describe cluster`.",
    ),
    ("lease_failures", "Leases of task queue partitions that could not be taken."),
    ("lease_requests", "Leases of task queue partitions that were asked for."),
    ("log_lines_dropped_total", "Lines of the log that were dropped because its file took them too slowly."),
    ("membership_changed_count", "Changes of the nodes that run a service."),
    ("membership_unreadable_packets", "Packets between nodes that could not be read."),
    ("no_poller_tasks", "Tasks that were refused because no worker polls their task queue."),
    ("non_retryable_tasks", "Tasks that were dropped because they can never be started: see the log."),
    ("permits_refused_total", "Requests that were refused for want of room, by the room's name."),
    ("persistence_error_with_type", "Calls of the database that failed, by operation and error."),
    ("persistence_errors", "Calls of the database that failed, by operation."),
    ("persistence_requests", "Calls of the database, by operation."),
    ("poll_success", "Polls that were answered with a task."),
    ("poll_success_sync", "Polls that were answered with a task that was never stored in the backlog."),
    ("poll_timeouts", "Polls that were answered without a task."),
    ("reclaim_resources_delete_executions_failure", "Executions of deleted namespaces that could not be removed."),
    ("reclaim_resources_delete_executions_success", "Executions of deleted namespaces that were removed."),
    ("reclaim_resources_namespace_delete_failure", "Deletions of namespaces that stopped and are tried again."),
    ("reclaim_resources_namespace_delete_success", "Namespaces that were deleted with all that was in them."),
    ("restarts", "Starts of the server since its metrics are kept: one while it runs."),
    ("scavenger_errors", "Checks of the database that stopped before their end."),
    ("scavenger_skips", "Checks of the database that were due and left out: switched off, or another node's."),
    ("scavenger_success", "Checks of the database that reached their end."),
    ("scavenger_validation_failures", "What checks of the database found wrong, by problem. Any is worth a look."),
    ("scavenger_validation_requests", "Executions that checks of the database looked at."),
    ("scavenger_validation_skips", "Executions that changed while they were looked at, and were left out."),
    ("schedule_action_errors", "Starts of schedules that were refused for good: their descriptions say why."),
    ("schedule_action_success", "Workflows that schedules have started."),
    ("schedule_buffer_overruns", "Starts of schedules that were dropped because too many were waiting."),
    ("schedule_missed_catchup_window", "Starts of schedules that were left out because it was too late for them."),
    ("schedule_overlap_skipped", "Starts of schedules that were skipped while another one ran."),
    ("schedule_to_close_timeout", "Activities that failed because their time was over, by namespace."),
    (
        "schedule_to_start_timeout",
        "Activities, and workflow tasks of sticky queues, that no worker took in time, by namespace and operation.",
    ),
    ("service_error_with_type", "Requests of clients that failed, by namespace, operation and error."),
    ("service_errors", "Requests of clients that failed, by namespace and operation."),
    (
        "service_errors_authorize_failed",
        "Requests that were refused because nobody could tell who may make them: see the log.",
    ),
    ("service_errors_resource_exhausted", "Requests that were refused for a limit, by namespace, operation and cause."),
    ("service_errors_unauthorized", "Requests that were refused because their callers may not make them."),
    (
        "service_requests",
        "Requests of clients (`service_name` frontend), and tasks that history and matching hand each other.",
    ),
    ("service_tls_handshake_errors", "Clients that had no success with TLS: the log says why."),
    ("sharditem_created_count", "History shards that this node has taken."),
    ("sharditem_removed_count", "History shards that this node has let go or lost."),
    ("start_to_close_timeout", "Activities and workflow tasks that no worker did in time, by namespace and operation."),
    ("task_errors", "Writes to a separate store of lists that failed and are tried again."),
    ("task_requests", "Changes that were written to a separate store of lists."),
    ("task_retry_transient", "Tasks that did not reach their worker and were given to another."),
    ("tasks_added", "Tasks that came to a task queue."),
    ("tasks_dropped", "Tasks that expired in the backlog of a task queue."),
    ("trace_spans_dropped_total", "Spans of traces that were dropped because their collector did not take them."),
    ("trace_spans_sent_total", "Spans of traces that were sent to their collector."),
    ("workflow_cancel", "Workflows that ended cancelled, by namespace, type and task queue."),
    ("workflow_cleanup_delete", "Executions that were removed because their retention was over."),
    ("workflow_continued_as_new", "Runs that went on as new ones, by namespace, type and task queue."),
    ("workflow_failed", "Workflows that failed, by namespace, type and task queue."),
    ("workflow_success", "Workflows that completed, by namespace, type and task queue."),
    ("workflow_terminate", "Workflows that were terminated, by namespace, type and task queue."),
    ("workflow_timeout", "Workflows that ran out of time, by namespace, type and task queue."),
];

/// Of every metric that goes up and down.
pub const GAUGES: &[Explained] = &[
    ("actor_count", "Actors that are running, by kind."),
    ("actor_mailbox_depth", "Messages that wait for actors, by kind."),
    ("certificates_expired", "Certificates in use that have expired, CAs and intermediates included."),
    ("certificates_expiring", "Certificates in use that expire soon, CAs and intermediates included."),
    ("dynamic_config_update_failure", "1 while the file of dynamic configuration has errors: the last good one holds."),
    ("membership_members", "Nodes of the cluster, as this one sees it."),
    ("membership_problems", "What is wrong with the cluster: `perdure describe cluster` tells."),
    ("numshards_gauge", "History shards that this node serves."),
    ("process_max_fds", "Files that the process may have open."),
    ("process_open_fds", "Files that the process has open. Each connection is one."),
    ("process_resident_memory_bytes", "Memory that the process holds."),
    ("process_start_time_seconds", "When the process started, in seconds since 1970."),
    ("service_pending_requests", "Requests of clients that are under way, by namespace and operation."),
    ("worker_registry_capacity_utilization", "Workers that are known, as a share of the most there may be."),
];

/// Of every metric that is a distribution.
pub const HISTOGRAMS: &[Explained] = &[
    ("actor_handling_seconds", "Time that an actor took for a message, by kind."),
    ("archiver_archive_target_latency", "Time that it took to archive a closed workflow, by part of it and outcome."),
    ("asyncmatch_latency", "Time from a task's arrival to its worker, for tasks from the backlog."),
    ("callback_outbound_latency", "Time that a call to deliver a completion callback took."),
    ("client_latency", "Time that a call to another node took, by service and operation. Long polls wait."),
    ("pending_tasks", "Changes that wait for a separate store of lists."),
    ("persistence_latency", "Time that a call of the database took, by operation."),
    ("service_authorization_latency", "Time that it took to tell who makes a request and whether he may."),
    ("service_latency", "Time that a request of a client took, by namespace and operation. Long polls wait."),
    ("shard_commit_executions", "Executions whose changes were written in one commit of a shard."),
    (
        "state_transition_count",
        "Changes that a run has had, with each that is written. Their number is the work that is done.",
    ),
    ("syncmatch_latency", "Time from a task's arrival to its worker, for tasks that were never stored."),
    ("task_latency_queue", "Time from a change to its row in a separate store of lists."),
    ("task_write_latency", "Time that writing tasks to a backlog took."),
];

/// Tells a recorder what everything means.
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
