//! Bounds that a client can meet.

use std::time::Duration;

use crate::{AllowedAddresses, settings};

const KIB: usize = 1024;
const MIB: usize = 1024 * 1024;
const SECOND: Duration = Duration::from_secs(1);

/// Requests of a namespace that a frontend takes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct RequestLimits {
    /// A second.
    pub rate: f64,
    /// Seconds' worth of them that may come at once.
    pub burst_ratio: f64,
    /// Long-running ones of one kind that may be in flight.
    pub waiting_max: u32,
}

settings! {
    /// What [`RequestLimits`] are made of.
    pub struct RequestSettings {
        /// Requests a second that a frontend serves for a namespace.
        rps: usize = 2400, "frontend.namespaceRPS" (Namespace, Positive);
        /// Burst over the namespace's rate, as a factor. The frontend's own has the same.
        burst_ratio: f64 = 2.0, "frontend.namespaceBurstRatio" (Namespace, Positive);
        /// Polls and other long requests that a frontend holds for a namespace, of each kind.
        waiting_max: usize = 1200, "frontend.namespaceCount" (Namespace, Positive);
        /// Requests a second that all frontends of a cluster serve for a namespace, each its share; 0:
        /// `frontend.namespaceRPS` holds.
        cluster_rps: usize = 0, "frontend.globalNamespaceRPS" (Namespace, Any);
        /// The same of polls and other long requests; 0: `frontend.namespaceCount` holds.
        cluster_waiting_max: usize = 0, "frontend.globalNamespaceCount" (Namespace, Any);
    }
}

impl RequestSettings {
    /// A frontend's part, where limits hold for all `frontends` of a cluster together.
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
    /// Limits in force for a namespace. Sizes are bytes.
    pub struct Limits {
        /// What a frontend takes.
        requests: RequestLimits = RequestSettings::default().limits(1);
        /// Whether workers may tell about themselves.
        worker_heartbeats: bool = true, "frontend.WorkerHeartbeatsEnabled" (Namespace, Any);
        /// Fairness weights that may be set for a task queue.
        fairness_weight_overrides_max: usize = 1000, "matching.maxFairnessKeyWeightOverrides" (TaskQueue, Any);
        /// Whether a worker's polls end when it says that it shuts down.
        cancel_polls_on_shutdown: bool = false, "frontend.enableCancelWorkerPollsOnShutdown" (Namespace, Any);
        /// Longest id, name or type, in bytes.
        id_length_max: usize = 1000, "limit.maxIDLength" (Global, Positive);
        /// Largest payload set, in bytes.
        blob_size_max: usize = 2 * MIB, "limit.blobSize.error" (Namespace, Positive);
        /// Size to which failures that are too large are cut, in bytes.
        blob_size_warn: usize = 512 * KIB, "limit.blobSize.warn" (Namespace, Any);
        /// Largest memo, in bytes.
        memo_size_max: usize = 2 * MIB, "limit.memoSize.error" (Namespace, Positive);
        /// Most search attributes in a request.
        search_attribute_keys_max: usize = 100, "frontend.searchAttributesNumberOfKeysLimit" (Namespace, Any);
        /// Largest search attribute value, in bytes.
        search_attribute_value_size_max: usize = 2 * KIB, "frontend.searchAttributesSizeOfValueLimit" (Namespace, Any);
        /// Largest set of search attributes, in bytes.
        search_attribute_total_size_max: usize = 40 * KIB, "frontend.searchAttributesTotalSizeLimit" (Namespace, Any);
        /// Largest user metadata summary, in bytes.
        user_metadata_summary_size_max: usize = 400, "limit.userMetadataSummarySize" (Namespace, Any);
        /// Largest user metadata details, in bytes.
        user_metadata_details_size_max: usize = 20_000, "limit.userMetadataDetailsSize" (Namespace, Any);
        /// Most links in a request.
        links_per_request_max: usize = 10, "frontend.maxlinksPerRequest" (Namespace, Any);
        /// Largest link, in bytes.
        link_size_max: usize = 4000, "frontend.linkMaxSize" (Namespace, Any);
        /// Most completion callbacks of an execution.
        callbacks_per_execution_max: usize = 2000, "callback.maxPerExecution" (Namespace, Any);
        /// Longest address of a completion callback, in bytes.
        callback_url_length_max: usize = 1000, "frontend.callbackURLMaxLength" (Namespace, Any);
        /// Largest header of a completion callback, in bytes.
        callback_header_size_max: usize = 8192, "frontend.callbackHeaderMaxLength" (Namespace, Any);
        /// Addresses that completion callbacks may go to.
        callback_addresses: AllowedAddresses = AllowedAddresses::default(), "callback.allowedAddresses" (Namespace, Any);
        /// Wait before a completion callback is tried a second time.
        callback_retry_interval_initial: Duration = SECOND, "callback.retryPolicy.initialInterval" (Global, Positive);
        /// Longest wait between tries of a completion callback.
        callback_retry_interval_max: Duration = SECOND * 3600, "callback.retryPolicy.maxInterval" (Global, Positive);
        /// Largest failure of an attempt that is kept while the activity is retried, in bytes.
        activity_failure_size_max: usize = 4 * KIB, "limit.mutableStateActivityFailureSize.error" (Namespace, Positive);
        /// History size from which workers are told to continue as new, in bytes.
        history_size_suggest: usize = 4 * MIB, "limit.historySize.suggestContinueAsNew" (Namespace, Any);
        /// History size over which a workflow is terminated, in bytes.
        history_size_max: usize = 50 * MIB, "limit.historySize.error" (Namespace, Positive);
        /// Event count from which workers are told to continue as new.
        history_count_suggest: usize = 4096, "limit.historyCount.suggestContinueAsNew" (Namespace, Any);
        /// Event count over which a workflow is terminated.
        history_count_max: usize = 51_200, "limit.historyCount.error" (Namespace, Positive);
        /// State size over which a workflow is terminated, in bytes.
        mutable_state_size_max: usize = 8 * MIB, "limit.mutableStateSize.error" (Global, Positive);
        /// Most pending activities of a workflow.
        pending_activities_max: usize = 2000, "limit.numPendingActivities.error" (Namespace, Any);
        /// Most pending children of a workflow.
        pending_children_max: usize = 2000, "limit.numPendingChildExecutions.error" (Namespace, Any);
        /// Most pending signals of a workflow to others.
        pending_external_signals_max: usize = 2000, "limit.numPendingSignals.error" (Namespace, Any);
        /// Most pending cancellations of others by a workflow.
        pending_external_cancels_max: usize = 2000, "limit.numPendingCancelRequests.error" (Namespace, Any);
        /// Most signals of a run; 0 is no limit.
        signals_per_execution_max: usize = 10_000, "history.maximumSignalsPerExecution" (Namespace, Any);
        /// Most events buffered behind a workflow task.
        buffered_events_max: usize = 100, "history.maximumBufferedEventsBatch" (Global, Positive);
        /// Most bytes of events buffered behind a workflow task.
        buffered_events_size_max: usize = 2 * MIB, "history.maximumBufferedEventsSizeInBytes" (Global, Positive);
        /// Most queries that wait for a workflow task.
        buffered_queries_max: usize = 1, "history.MaxBufferedQueryCount" (Global, Any);
        /// Most updates of a workflow that are under way; 0 is no limit.
        updates_in_flight_max: usize = 10, "history.maxInFlightUpdates" (Namespace, Any);
        /// Most bytes of a workflow's updates that are under way; 0 is no limit.
        updates_in_flight_size_max: usize = 20 * MIB, "history.maxInFlightUpdatePayloads" (Namespace, Any);
        /// Most updates of a run; 0 is no limit.
        updates_total_max: usize = 2000, "history.maxTotalUpdates" (Namespace, Any);
        /// Part of the most updates of a run from which on workers are told to continue as new.
        updates_suggest_share: f64 = 0.9, "history.maxTotalUpdates.suggestContinueAsNewThreshold" (Namespace, Any);
        /// Most events that a workflow task which comes to nothing may send again.
        speculative_task_events_max: usize = 10, "history.discardSpeculativeWorkflowTaskMaximumEventsCount" (Global, Any);
        /// Most events of a page of history; above 256 it is 256.
        history_page_size_max: usize = 256, "frontend.historyMaxPageSize" (Namespace, UpTo(256));
        /// Most executions of a page of a list.
        visibility_page_size_max: usize = 1000, "frontend.visibilityMaxPageSize" (Namespace, Positive);
        /// Workflow task timeout when a client names none; above 2 minutes it is 2 minutes.
        workflow_task_timeout_default: Duration = SECOND * 10, "history.defaultWorkflowTaskTimeout" (Namespace, UpTo(120));
        /// Longest workflow task timeout that a client may ask for.
        workflow_task_timeout_max: Duration = SECOND * 120;
        /// Longest chain of workflow task heartbeats.
        workflow_task_heartbeat_max: Duration = SECOND * 1800, "history.workflowTaskHeartbeatTimeout" (Namespace, Positive);
        /// Longest wait between attempts of a failing workflow task.
        workflow_task_retry_interval_max: Duration = SECOND * 600, "history.workflowTaskRetryMaxInterval" (Global, Positive);
        /// Shortest time between runs of a chain; between all runs of a workflow id where that is enforced.
        id_reuse_interval_min: Duration = SECOND, "history.workflowIdReuseMinimalInterval" (Namespace, Any);
        /// Whether a start is refused that follows the last one of its workflow id within that time.
        id_reuse_interval_enforced: bool = false, "history.enableWorkflowIdReuseStartTimeValidation" (Namespace, Any);
        /// How long a wait for history events is held.
        history_long_poll: Duration = SECOND * 20, "history.longPollExpirationInterval" (Namespace, Positive);
        /// Most by which the deletion of a closed workflow is put off, to spread it.
        retention_jitter_max: Duration = SECOND * 1800, "history.retentionTimerJitterDuration" (Global, Any);
        /// Most by which a closed workflow waits to be archived, to spread the load. It never waits longer than its retention.
        archive_delay_max: Duration = SECOND * 300, "history.archivalProcessorArchiveDelay" (Global, Any);
        /// Failing workflow tasks in a row after which they are reported; 0 is never.
        workflow_task_problems_to_report: i32 = 5, "system.numConsecutiveWorkflowTaskProblemsToTriggerSearchAttribute" (Namespace, Any);
        /// Whether workflow rules can be made and read.
        workflow_rules: bool = false, "frontend.workflowRulesAPIsEnabled" (Namespace, Any);
        /// Most workflow rules of a namespace.
        workflow_rules_max: usize = 10, "frontend.maxWorkflowRulesPerNamespace" (Namespace, Any);
        /// Whether a start may answer with the first workflow task.
        eager_workflow_start: bool = true, "system.enableEagerWorkflowStart" (Namespace, Any);
        /// Whether a workflow task completion may answer with activity tasks.
        eager_activities: bool = true, "system.enableActivityEagerExecution" (Namespace, Any);
        /// Whether workflows may be paused.
        workflow_pause: bool = false, "frontend.WorkflowPauseEnabled" (Namespace, Any);
        /// Whether workflows may skip time.
        time_skipping: bool = false, "frontend.WorkflowTimeSkippingEnabled" (Namespace, Any);
        /// Skips of a workflow after which it stops skipping time, unless its client names another number.
        time_skips_max: usize = 200, "frontend.WorkflowTimeSkippingMaxSkipPerSession" (Namespace, Any);
        /// Whether workflows may act on workflows of other namespaces.
        cross_namespace_commands: bool = false, "system.enableCrossNamespaceCommands" (Global, Any);
        /// Children from which a closing parent leaves them to another identity.
        parent_close_policy_threshold: usize = 10, "history.parentClosePolicyThreshold" (Namespace, Any);
        /// Whether there are schedules.
        schedules: bool = true, "frontend.enableSchedules" (Namespace, Any);
        /// Whether there are batch operations.
        batches: bool = true, "frontend.enableBatcher" (Namespace, Any);
        /// Batch operations of a namespace that may run at a time.
        batches_max: usize = 1, "frontend.MaxConcurrentBatchOperationPerNamespace" (Namespace, Any);
        /// Whether batch operations may be about standalone activities.
        activity_batches: bool = false, "frontend.enableBatchOperationsForStandaloneActivities" (Namespace, Any);
        /// Executions a second that a batch operation deals with when its start names no rate.
        batch_rate: usize = 50, "worker.batcherRPS" (Namespace, Positive);
        /// Executions that a batch operation deals with at a time; above 1000 it is 1000. 50, where Temporal's is 5: calls
        /// of one moment share a write, so a high rate needs many of them.
        batch_concurrency: usize = 50, "worker.batcherConcurrency" (Namespace, UpTo(1000));
        /// Whether activities may be started without a workflow.
        standalone_activities: bool = true, "activity.enableStandalone" (Namespace, Any);
        /// Whether the start of a standalone activity may be delayed.
        activity_start_delay: bool = true, "activity.startDelayEnabled" (Namespace, Any);
        /// Whether standalone activities can be paused, unpaused, reset and given other options.
        activity_operator_commands: bool = false, "history.enableStandaloneActivityOperatorCommands" (Namespace, Any);
        /// How long a wait for a standalone activity is held.
        activity_long_poll: Duration = SECOND * 60, "activity.longPollTimeout" (Namespace, Positive);
        /// Most links of a standalone activity.
        links_per_activity_max: usize = 2000, "chasm.maxLinksPerComponent" (Namespace, Any);
        /// Longest duration kept as given; longer ones are cut to it without an error.
        duration_max: Duration = SECOND * (100 * 365 * 24 * 3600);
        /// Shortest retention a namespace may have.
        retention_min: Duration = SECOND * 3600, "system.namespaceMinRetentionLocal" (Global, Any);
        /// Most bad binaries of a namespace.
        bad_binaries_max: usize = 10, "frontend.maxBadBinaries" (Namespace, Any);
    }
}

impl Limits {
    /// Updates of a run from which on workers are told to continue as new; 0 is never.
    pub fn updates_total_suggest(&self) -> usize {
        (self.updates_total_max as f64 * self.updates_suggest_share).ceil() as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_holds_for_a_cluster_is_dealt_out_to_its_frontends() {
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
