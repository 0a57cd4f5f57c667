//! The RPCs that simulated clusters serve, and those that the workload did not call.

use std::collections::BTreeMap;

use perdure_config::{Assignment, DynamicConfig, Sources, Value};
use perdure_frontend::{OPERATOR_SERVED, WORKFLOW_SERVED};

use crate::StartError;

/// Settings that enable optional APIs.
const ALLOWED: [&str; 5] = [
    "frontend.WorkflowPauseEnabled",
    "frontend.WorkflowTimeSkippingEnabled",
    "frontend.enableBatchOperationsForStandaloneActivities",
    "frontend.workflowRulesAPIsEnabled",
    "history.enableStandaloneActivityOperatorCommands",
];

/// A dynamic configuration with all optional APIs enabled.
pub(super) fn config() -> Result<DynamicConfig, StartError> {
    let allowed = ALLOWED.map(|key| Assignment { key: key.to_owned(), value: Value::Bool(true) });
    let loaded = perdure_config::load(Sources { defaults: &allowed, file: None, overrides: &[] })?;
    Ok(DynamicConfig::new(loaded.settings))
}

/// The served RPCs that are not among the `calls`.
pub(super) fn uncalled(calls: &BTreeMap<String, u64>) -> Vec<&'static str> {
    let served = WORKFLOW_SERVED.iter().chain(OPERATOR_SERVED).copied();
    served.filter(|rpc| !calls.contains_key(*rpc)).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn uncalled_rpcs_are_reported() {
        let all = WORKFLOW_SERVED.iter().chain(OPERATOR_SERVED).map(|rpc| ((*rpc).to_owned(), 1));
        let mut calls: BTreeMap<String, u64> = all.collect();
        assert!(uncalled(&calls).is_empty());
        calls.remove("QueryWorkflow");
        calls.remove("ListClusters");
        assert_eq!(uncalled(&calls), ["QueryWorkflow", "ListClusters"]);
    }

    #[test]
    fn optional_apis_are_enabled() {
        let limits = config().unwrap().settings().limits("default");
        assert!(
            limits.workflow_pause && limits.time_skipping && limits.workflow_rules && limits.activity_operator_commands
        );
    }
}
