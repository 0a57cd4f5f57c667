//! An operator's defaults for retry policies. Whoever takes in a policy fills it with these; state machines fill what is still
//! unset with Temporal's own.

use perdure_api::common::RetryPolicy;

use crate::{
    retry_policy::{RetryDefaults, fill_defaults},
    settings,
};

settings! {
    /// Defaults of a namespace's retry policies.
    pub struct RetrySettings {
        /// What unset fields of an activity's retry policy become.
        activity: RetryDefaults = RetryDefaults::default(), "history.defaultActivityRetryPolicy" (Namespace, Any);
        /// The same of a workflow that has a retry policy.
        workflow: RetryDefaults = RetryDefaults::default(), "history.defaultWorkflowRetryPolicy" (Namespace, Any);
    }
}

impl RetrySettings {
    /// An activity is retried even without a policy.
    pub fn fill_activity(&self, policy: &mut Option<RetryPolicy>) {
        fill_defaults(policy.get_or_insert_default(), &self.activity);
    }

    /// A workflow is not.
    pub fn fill_workflow(&self, policy: &mut Option<RetryPolicy>) {
        if let Some(policy) = policy {
            fill_defaults(policy, &self.workflow);
        }
    }
}
