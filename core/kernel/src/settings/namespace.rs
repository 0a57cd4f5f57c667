//! Per-namespace settings that are applied where a request enters, so that state machines need not know them.

use perdure_api::common::RetryPolicy;

use super::share_of;
use crate::{
    retry_policy::{RetryDefaults, fill_defaults},
    settings,
};

settings! {
    /// Defaults and feature switches of a namespace.
    #[non_exhaustive]
    pub struct NamespaceSettings {
        /// Defaults for unset fields of an activity's retry policy.
        activity_retries: RetryDefaults = RetryDefaults::default(), "history.defaultActivityRetryPolicy" (Namespace, Any);
        /// Defaults for unset fields of a workflow's retry policy.
        workflow_retries: RetryDefaults = RetryDefaults::default(), "history.defaultWorkflowRetryPolicy" (Namespace, Any);
        /// Whether new child workflows keep their parent close policy. If not, they get `ABANDON`.
        parent_close_policy: bool = true, "history.enableParentClosePolicy" (Namespace, Any);
        /// Whether standalone activities may have completion callbacks.
        activity_callbacks: bool = false, "activity.enableCallbacks" (Namespace, Any);
        /// Whether workflow queries are rejected.
        queries_disallowed: bool = false, "system.disallowQuery" (Namespace, Any);
        /// Whether workflow updates are accepted.
        updates: bool = true, "frontend.enableUpdateWorkflowExecution" (Namespace, Any);
        /// Whether a client may wait for an update's acceptance instead of its completion.
        async_updates: bool = true, "frontend.enableUpdateWorkflowExecutionAsyncAccepted" (Namespace, Any);
        /// Whether schedule listings and the filters of `ListOpenWorkflowExecutions` and `ListClosedWorkflowExecutions` are rejected.
        list_filters_disabled: bool = false, "frontend.disableListVisibilityByFilter" (Namespace, Any);
        /// Whether `ORDER BY` is rejected. Only Elasticsearch and OpenSearch can serve it.
        order_by_disabled: bool = true, "system.visibilityDisableOrderByClause" (Namespace, Any);
        /// Visibility requests per second that one frontend serves for a namespace. 0 is no limit; Temporal's default is 10.
        visibility_rps: usize = 0, "frontend.namespaceRPS.visibility" (Namespace, Any);
        /// Visibility requests per second that all frontends together serve for a namespace. 0:
        /// `frontend.namespaceRPS.visibility` applies.
        visibility_cluster_rps: usize = 0, "frontend.globalNamespaceRPS.visibility" (Namespace, Any);
        /// Burst of visibility requests, as a multiple of their rate.
        visibility_burst_ratio: f64 = 1.0, "frontend.namespaceBurstRatio.visibility" (Namespace, Positive);
    }
}

impl NamespaceSettings {
    /// An activity is retried even without a policy.
    pub fn fill_activity_retries(&self, policy: &mut Option<RetryPolicy>) {
        fill_defaults(policy.get_or_insert_default(), &self.activity_retries);
    }

    /// A workflow is retried only if it has a policy.
    pub fn fill_workflow_retries(&self, policy: &mut Option<RetryPolicy>) {
        if let Some(policy) = policy {
            fill_defaults(policy, &self.workflow_retries);
        }
    }

    /// Divides the cluster-wide limits among `frontends`.
    #[must_use]
    pub fn for_one_of(self, frontends: usize) -> Self {
        Self { visibility_rps: share_of(self.visibility_cluster_rps, frontends, self.visibility_rps), ..self }
    }
}
