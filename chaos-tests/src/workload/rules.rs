//! Tests workflow rules. If they are disabled, every call returns `UNIMPLEMENTED`.

use std::time::Duration;

use perdure_kernel::invariants::Invariant;
use perdure_proto::api::{
    rules::{
        WorkflowRuleAction, WorkflowRuleSpec,
        workflow_rule_action::{ActionActivityPause, Variant},
        workflow_rule_spec::{ActivityStartingTrigger, Trigger},
    },
    workflowservice::{
        CreateWorkflowRuleRequest, DeleteWorkflowRuleRequest, DescribeWorkflowRuleRequest, ListWorkflowRulesRequest,
        TriggerWorkflowRuleRequest,
    },
};
use tonic::Code;

use super::{
    RETRY_LIMIT, Workload,
    calls::{SHORT_CALL, rpc},
    messages::execution,
};

/// The id of the rule.
const RULE: &str = "hold-everything";

/// Creates, describes, lists, triggers and deletes a rule.
pub(super) async fn session(workload: &Workload, namespace: &str) {
    let retry_options: (usize, Duration, Duration) = (2, RETRY_LIMIT, SHORT_CALL);
    let trigger = ActivityStartingTrigger { predicate: "ActivityType = 'nothing'".to_owned() };
    let request = CreateWorkflowRuleRequest {
        namespace: namespace.to_owned(),
        spec: Some(WorkflowRuleSpec {
            id: RULE.to_owned(),
            trigger: Some(Trigger::ActivityStart(trigger)),
            actions: vec![WorkflowRuleAction { variant: Some(Variant::ActivityPause(ActionActivityPause {})) }],
            ..Default::default()
        }),
        request_id: format!("{namespace}/{RULE}"),
        ..Default::default()
    };
    // If an attempt with an unknown outcome created or deleted the rule, the retry gets `INVALID_ARGUMENT`.
    let allowed = |ambiguous| {
        if ambiguous { vec![Code::Unimplemented, Code::InvalidArgument] } else { vec![Code::Unimplemented] }
    };
    let made = workload.retry(retry_options, &request, rpc!(create_workflow_rule)).await;
    let known = made.result.is_ok() || made.ambiguous;
    let again = allowed(made.ambiguous);
    workload.answered(namespace, "create a rule", made, &again);

    let request = DescribeWorkflowRuleRequest { namespace: namespace.to_owned(), rule_id: RULE.to_owned() };
    let described = workload.retry(retry_options, &request, rpc!(describe_workflow_rule)).await;
    workload.answered(namespace, "describe a rule", described, &allowed(false));

    let request = ListWorkflowRulesRequest { namespace: namespace.to_owned(), ..Default::default() };
    let listed = workload.retry(retry_options, &request, rpc!(list_workflow_rules)).await;
    if let Some(listed) = workload.answered(namespace, "list rules", listed, &allowed(false))
        && known
        && listed.rules.iter().all(|rule| rule.spec.as_ref().is_none_or(|spec| spec.id != RULE))
    {
        workload.broken(Invariant::ListsAgree, namespace, format!("the rule {RULE} is not listed"));
    }

    let request = TriggerWorkflowRuleRequest {
        namespace: namespace.to_owned(),
        execution: Some(execution(namespace, "")),
        ..Default::default()
    };
    let triggered = workload.retry(retry_options, &request, rpc!(trigger_workflow_rule)).await;
    workload.answered(namespace, "trigger a rule", triggered, &allowed(false));

    let request = DeleteWorkflowRuleRequest { namespace: namespace.to_owned(), rule_id: RULE.to_owned() };
    let deleted = workload.retry(retry_options, &request, rpc!(delete_workflow_rule)).await;
    let again = allowed(deleted.ambiguous);
    workload.answered(namespace, "delete a rule", deleted, &again);
}
