//! Limits and feature switches that apply to client requests and executions.

use std::time::Duration;

use crate::{AllowedAddresses, settings};

const KIB: usize = 1024;
const MIB: usize = 1024 * 1024;
const SECOND: Duration = Duration::from_secs(1);

/// One frontend's admission limits for a namespace.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct RequestLimits {
    /// Requests per second.
    pub rate: f64,
    /// Burst size, as a multiple of `rate`.
    pub burst_ratio: f64,
    /// Maximum long-running requests in flight, per request type.
    pub waiting_max: u32,
}

settings! {
    /// The settings from which [`RequestLimits`] are computed.
    pub struct RequestSettings {
        /// Requests per second that one frontend serves for a namespace.
        rps: usize = 2400, "frontend.namespaceRPS" (Namespace, Positive);
        /// Burst of a namespace's requests, as a multiple of its rate limit. The value without constraints also sets
        /// the burst of `frontend.rps`.
        burst_ratio: f64 = 2.0, "frontend.namespaceBurstRatio" (Namespace, Positive);
        /// Maximum concurrent polls and other long-running requests of a namespace, per frontend and request type.
        waiting_max: usize = 1200, "frontend.namespaceCount" (Namespace, Positive);
        /// Requests per second that all frontends together serve for a namespace, divided evenly among them. 0:
        /// `frontend.namespaceRPS` applies.
        cluster_rps: usize = 0, "frontend.globalNamespaceRPS" (Namespace, Any);
        /// Maximum concurrent polls and other long-running requests of a namespace, per request type, across all
        /// frontends. 0: `frontend.namespaceCount` applies.
        cluster_waiting_max: usize = 0, "frontend.globalNamespaceCount" (Namespace, Any);
    }
}

impl RequestSettings {
    /// Returns one frontend's limits. Cluster-wide limits are divided among `frontends`.
    pub fn limits(&self, frontends: usize) -> RequestLimits {
        let count = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        let frontends = frontends.max(1);
        let waiting = count(self.cluster_waiting_max.div_ceil(frontends));
        RequestLimits {
            rate: if self.cluster_rps > 0 { self.cluster_rps as f64 / frontends as f64 } else { self.rps as f64 },
            burst_ratio: self.burst_ratio,
            waiting_max: if waiting > 0 { waiting } else { count(self.waiting_max) },
        }
    }
}

settings! {
    /// The limits in effect for a namespace. Sizes are in bytes.
    pub struct Limits {
        /// Admission limits of one frontend.
        requests: RequestLimits = RequestSettings::default().limits(1);
        /// Whether worker heartbeats are accepted.
        worker_heartbeats: bool = true, "frontend.WorkerHeartbeatsEnabled" (Namespace, Any);
        /// Maximum number of fairness weight overrides of a task queue.
        fairness_weight_overrides_max: usize = 1000, "matching.maxFairnessKeyWeightOverrides" (TaskQueue, Any);
        /// Whether a worker's outstanding polls are canceled when it calls `ShutdownWorker`.
        cancel_polls_on_shutdown: bool = false, "frontend.enableCancelWorkerPollsOnShutdown" (Namespace, Any);
        /// Maximum length of an id, name or type, in bytes.
        id_length_max: usize = 1000, "limit.maxIDLength" (Global, Positive);
        /// Maximum size of a set of payloads, such as an input or a result, in bytes.
        blob_size_max: usize = 2 * MIB, "limit.blobSize.error" (Namespace, Positive);
        /// Size to which oversized failures are truncated, in bytes.
        blob_size_warn: usize = 512 * KIB, "limit.blobSize.warn" (Namespace, Any);
        /// Maximum size of a memo, in bytes.
        memo_size_max: usize = 2 * MIB, "limit.memoSize.error" (Namespace, Positive);
        /// Maximum number of search attributes in a request.
        search_attribute_keys_max: usize = 100, "frontend.searchAttributesNumberOfKeysLimit" (Namespace, Any);
        /// Maximum size of a search attribute value, in bytes.
        search_attribute_value_size_max: usize = 2 * KIB, "frontend.searchAttributesSizeOfValueLimit" (Namespace, Any);
        /// Maximum total size of a set of search attributes, in bytes.
        search_attribute_total_size_max: usize = 40 * KIB, "frontend.searchAttributesTotalSizeLimit" (Namespace, Any);
        /// Maximum size of a user metadata summary, in bytes.
        user_metadata_summary_size_max: usize = 400, "limit.userMetadataSummarySize" (Namespace, Any);
        /// Maximum size of user metadata details, in bytes.
        user_metadata_details_size_max: usize = 20_000, "limit.userMetadataDetailsSize" (Namespace, Any);
        /// Maximum number of links in a request.
        links_per_request_max: usize = 10, "frontend.maxlinksPerRequest" (Namespace, Any);
        /// Maximum size of a link, in bytes.
        link_size_max: usize = 4000, "frontend.linkMaxSize" (Namespace, Any);
        /// Maximum number of completion callbacks of an execution.
        callbacks_per_execution_max: usize = 2000, "callback.maxPerExecution" (Namespace, Any);
        /// Maximum length of a completion callback's URL, in bytes.
        callback_url_length_max: usize = 1000, "frontend.callbackURLMaxLength" (Namespace, Any);
        /// Maximum size of a completion callback's header, in bytes.
        callback_header_size_max: usize = 8192, "frontend.callbackHeaderMaxLength" (Namespace, Any);
        /// Address patterns that completion callbacks may be sent to. An empty list allows no HTTP address.
        callback_addresses: AllowedAddresses = AllowedAddresses::default(), "callback.allowedAddresses" (Namespace, Any);
        /// Delay before the first retry of a completion callback.
        callback_retry_interval_initial: Duration = SECOND, "callback.retryPolicy.initialInterval" (Global, Positive);
        /// Maximum delay between attempts of a completion callback.
        callback_retry_interval_max: Duration = SECOND * 3600, "callback.retryPolicy.maxInterval" (Global, Positive);
        /// Maximum size of the last failure that is stored while an activity is retried, in bytes.
        activity_failure_size_max: usize = 4 * KIB, "limit.mutableStateActivityFailureSize.error" (Namespace, Positive);
        /// History size at which the server suggests continue-as-new, in bytes.
        history_size_suggest: usize = 4 * MIB, "limit.historySize.suggestContinueAsNew" (Namespace, Any);
        /// History size above which a workflow is terminated, in bytes.
        history_size_max: usize = 50 * MIB, "limit.historySize.error" (Namespace, Positive);
        /// History event count at which the server suggests continue-as-new.
        history_count_suggest: usize = 4096, "limit.historyCount.suggestContinueAsNew" (Namespace, Any);
        /// History event count above which a workflow is terminated.
        history_count_max: usize = 51_200, "limit.historyCount.error" (Namespace, Positive);
        /// Mutable state size above which a workflow is terminated, in bytes.
        mutable_state_size_max: usize = 8 * MIB, "limit.mutableStateSize.error" (Global, Positive);
        /// Maximum number of pending activities of a workflow.
        pending_activities_max: usize = 2000, "limit.numPendingActivities.error" (Namespace, Any);
        /// Maximum number of pending child workflows of a workflow.
        pending_children_max: usize = 2000, "limit.numPendingChildExecutions.error" (Namespace, Any);
        /// Maximum number of pending signals from a workflow to other workflows.
        pending_external_signals_max: usize = 2000, "limit.numPendingSignals.error" (Namespace, Any);
        /// Maximum number of pending cancellation requests from a workflow to other workflows.
        pending_external_cancels_max: usize = 2000, "limit.numPendingCancelRequests.error" (Namespace, Any);
        /// Maximum number of signals that a run may receive. 0 is no limit.
        signals_per_execution_max: usize = 10_000, "history.maximumSignalsPerExecution" (Namespace, Any);
        /// Maximum number of events buffered while a workflow task is running.
        buffered_events_max: usize = 100, "history.maximumBufferedEventsBatch" (Global, Positive);
        /// Maximum size of the events buffered while a workflow task is running, in bytes.
        buffered_events_size_max: usize = 2 * MIB, "history.maximumBufferedEventsSizeInBytes" (Global, Positive);
        /// Maximum number of a workflow's queries that wait for a workflow task.
        buffered_queries_max: usize = 1, "history.MaxBufferedQueryCount" (Global, Any);
        /// Maximum number of in-flight updates of a workflow. 0 is no limit.
        updates_in_flight_max: usize = 10, "history.maxInFlightUpdates" (Namespace, Any);
        /// Maximum total size of a workflow's in-flight updates, in bytes. 0 is no limit.
        updates_in_flight_size_max: usize = 20 * MIB, "history.maxInFlightUpdatePayloads" (Namespace, Any);
        /// Maximum number of updates of a run. 0 is no limit.
        updates_total_max: usize = 2000, "history.maxTotalUpdates" (Namespace, Any);
        /// Fraction of `history.maxTotalUpdates` at which the server suggests continue-as-new.
        updates_suggest_share: f64 = 0.9, "history.maxTotalUpdates.suggestContinueAsNewThreshold" (Namespace, Any);
        /// Maximum number of events that a speculative workflow task may carry and still be discarded. The next
        /// workflow task resends them.
        speculative_task_events_max: usize = 10, "history.discardSpeculativeWorkflowTaskMaximumEventsCount" (Global, Any);
        /// Maximum number of events in a page of history. Values above 256 count as 256.
        history_page_size_max: usize = 256, "frontend.historyMaxPageSize" (Namespace, UpTo(256));
        /// Maximum number of executions in a page of visibility results.
        visibility_page_size_max: usize = 1000, "frontend.visibilityMaxPageSize" (Namespace, Positive);
        /// Workflow task timeout if the client sets none. Values above 2 minutes count as 2 minutes.
        workflow_task_timeout_default: Duration = SECOND * 10, "history.defaultWorkflowTaskTimeout" (Namespace, UpTo(120));
        /// Maximum workflow task timeout that a client may request.
        workflow_task_timeout_max: Duration = SECOND * 120;
        /// Maximum time for which a worker may extend a workflow task by heartbeating.
        workflow_task_heartbeat_max: Duration = SECOND * 1800, "history.workflowTaskHeartbeatTimeout" (Namespace, Positive);
        /// Maximum backoff added to the timeout of a workflow task that keeps failing.
        workflow_task_retry_interval_max: Duration = SECOND * 600, "history.workflowTaskRetryMaxInterval" (Global, Positive);
        /// Minimum time between the starts of consecutive runs of a chain. With
        /// `history.enableWorkflowIdReuseStartTimeValidation`, it applies to all runs of a workflow id.
        id_reuse_interval_min: Duration = SECOND, "history.workflowIdReuseMinimalInterval" (Namespace, Any);
        /// Whether a start is rejected if its workflow id was last started within
        /// `history.workflowIdReuseMinimalInterval`.
        id_reuse_interval_enforced: bool = false, "history.enableWorkflowIdReuseStartTimeValidation" (Namespace, Any);
        /// Timeout of a long poll for history events.
        history_long_poll: Duration = SECOND * 20, "history.longPollExpirationInterval" (Namespace, Positive);
        /// Maximum random delay added to a closed workflow's retention, to spread deletions over time.
        retention_jitter_max: Duration = SECOND * 1800, "history.retentionTimerJitterDuration" (Global, Any);
        /// Maximum random delay before a closed workflow is archived, to spread the load. Capped at the retention.
        archive_delay_max: Duration = SECOND * 300, "history.archivalProcessorArchiveDelay" (Global, Any);
        /// Consecutive workflow task failures after which the `TemporalReportedProblems` search attribute is set. 0 is
        /// never.
        workflow_task_problems_to_report: i32 = 5, "system.numConsecutiveWorkflowTaskProblemsToTriggerSearchAttribute" (Namespace, Any);
        /// Whether the workflow rules API is enabled.
        workflow_rules: bool = false, "frontend.workflowRulesAPIsEnabled" (Namespace, Any);
        /// Maximum number of workflow rules of a namespace.
        workflow_rules_max: usize = 10, "frontend.maxWorkflowRulesPerNamespace" (Namespace, Any);
        /// Whether eager workflow start is enabled: the response to a start may carry the first workflow task.
        eager_workflow_start: bool = true, "system.enableEagerWorkflowStart" (Namespace, Any);
        /// Whether eager activities are enabled: the response to a workflow task completion may carry activity tasks.
        eager_activities: bool = true, "system.enableActivityEagerExecution" (Namespace, Any);
        /// Whether workflows may be paused.
        workflow_pause: bool = false, "frontend.WorkflowPauseEnabled" (Namespace, Any);
        /// Whether workflows may use time skipping.
        time_skipping: bool = false, "frontend.WorkflowTimeSkippingEnabled" (Namespace, Any);
        /// Number of skips after which a workflow stops skipping time, unless the client sets its own limit.
        time_skips_max: usize = 200, "frontend.WorkflowTimeSkippingMaxSkipPerSession" (Namespace, Any);
        /// Whether workflow commands may target workflows in other namespaces.
        cross_namespace_commands: bool = false, "system.enableCrossNamespaceCommands" (Global, Any);
        /// Number of children at which a closing parent's close policy is applied under a system worker's identity.
        parent_close_policy_threshold: usize = 10, "history.parentClosePolicyThreshold" (Namespace, Any);
        /// Whether schedules are enabled.
        schedules: bool = true, "frontend.enableSchedules" (Namespace, Any);
        /// Whether batch operations are enabled.
        batches: bool = true, "frontend.enableBatcher" (Namespace, Any);
        /// Maximum number of concurrent batch operations in a namespace.
        batches_max: usize = 1, "frontend.MaxConcurrentBatchOperationPerNamespace" (Namespace, Any);
        /// Whether batch operations may target standalone activities.
        activity_batches: bool = false, "frontend.enableBatchOperationsForStandaloneActivities" (Namespace, Any);
        /// Executions per second that a batch operation processes if its request sets no rate.
        batch_rate: usize = 50, "worker.batcherRPS" (Namespace, Positive);
        /// Executions that a batch operation processes concurrently. Values above 1000 count as 1000. Temporal's
        /// default is 5; here concurrent calls share a commit, so a high rate needs more of them.
        batch_concurrency: usize = 50, "worker.batcherConcurrency" (Namespace, UpTo(1000));
        /// Whether standalone activities (started without a workflow) are enabled.
        standalone_activities: bool = true, "activity.enableStandalone" (Namespace, Any);
        /// Whether the start of a standalone activity may be delayed.
        activity_start_delay: bool = true, "activity.startDelayEnabled" (Namespace, Any);
        /// Whether standalone activities can be paused, unpaused, reset and have their options updated.
        activity_operator_commands: bool = false, "history.enableStandaloneActivityOperatorCommands" (Namespace, Any);
        /// Timeout of a long poll on a standalone activity.
        activity_long_poll: Duration = SECOND * 60, "activity.longPollTimeout" (Namespace, Positive);
        /// Maximum number of links of a standalone activity.
        links_per_activity_max: usize = 2000, "chasm.maxLinksPerComponent" (Namespace, Any);
        /// Maximum duration in a request. Longer durations are capped without an error.
        duration_max: Duration = SECOND * (100 * 365 * 24 * 3600);
        /// Minimum retention of a namespace.
        retention_min: Duration = SECOND * 3600, "system.namespaceMinRetentionLocal" (Global, Any);
        /// Maximum number of bad binaries of a namespace.
        bad_binaries_max: usize = 10, "frontend.maxBadBinaries" (Namespace, Any);
    }
}

impl Limits {
    /// The number of updates in a run at which the server suggests continue-as-new. 0 is never.
    pub fn updates_total_suggest(&self) -> usize {
        (self.updates_total_max as f64 * self.updates_suggest_share).ceil() as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_limits_are_divided_among_frontends() {
        let own = Limits::default().requests;
        let share = |cluster_rps, cluster_waiting_max, frontends| {
            let settings = RequestSettings { cluster_rps, cluster_waiting_max, ..RequestSettings::default() };
            let share = settings.limits(frontends);
            (share.rate, share.waiting_max)
        };
        assert_eq!(share(300, 100, 3), (100.0, 34));
        assert_eq!(
            share(300, 0, 0),
            (300.0, own.waiting_max),
            "a view without a frontend is one that is not there yet"
        );
        assert_eq!(share(0, 0, 3), (own.rate, own.waiting_max));
    }
}
