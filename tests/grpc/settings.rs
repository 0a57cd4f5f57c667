//! Dynamic configuration that changes while a server runs.

use perdure_proto::api::{
    enums::{ParentClosePolicy, TaskQueueType, UpdateWorkflowExecutionLifecycleStage as Stage},
    filter::WorkflowTypeFilter,
    workflowservice::{self as ws, list_open_workflow_executions_request::Filters},
};
use tonic::Code;
use tonic_health::pb::{HealthCheckRequest, health_check_response::ServingStatus, health_client::HealthClient};

use crate::kit::*;

#[tokio::test]
async fn changed_settings_hold_for_namespaces_that_exist() {
    let server = Server::with(&[]).await;
    let list = async || {
        let request = ws::ListWorkflowRulesRequest { namespace: NAMESPACE.to_owned(), ..Default::default() };
        server.rpc().list_workflow_rules(request).await
    };
    refused(list().await, Code::Unimplemented, "", "method ListWorkflowRules not supported");
    server.configure(&[("frontend.workflowRulesAPIsEnabled", "true")]);
    list().await.unwrap();
    server.configure(&[]);
    refused(list().await, Code::Unimplemented, "", "method ListWorkflowRules not supported");
    server.stop().await;
}

#[tokio::test]
async fn an_operator_turns_features_off() {
    let server = Server::with(&[
        ("system.disallowQuery", "true"),
        ("frontend.disableListVisibilityByFilter", "true"),
        ("frontend.enableUpdateWorkflowExecutionAsyncAccepted", "false"),
        ("history.enableParentClosePolicy", "false"),
        ("matching.maxFairnessKeyWeightOverrides", "1"),
    ])
    .await;
    let flow = Flow::new(&server);
    flow.begin(vec![child(&unique("child"), &flow.queue)]).await;
    assert_eq!(flow.describe().await.pending_children[0].parent_close_policy(), ParentClosePolicy::Abandon);
    assert_eq!(flow.query("state").await.unwrap_err().code(), Code::InvalidArgument);

    let open = |filters| ws::ListOpenWorkflowExecutionsRequest {
        namespace: NAMESPACE.to_owned(),
        filters,
        ..Default::default()
    };
    server.rpc().list_open_workflow_executions(open(None)).await.unwrap();
    let by_type = open(Some(Filters::TypeFilter(WorkflowTypeFilter { name: "Order".to_owned() })));
    let error = server.rpc().list_open_workflow_executions(by_type).await.unwrap_err();
    assert_eq!((error.code(), error.message()), (Code::PermissionDenied, "List is disabled on this namespace."));

    let weights = |keys: &[&str]| ws::UpdateTaskQueueConfigRequest {
        namespace: NAMESPACE.to_owned(),
        task_queue: flow.queue.clone(),
        task_queue_type: TaskQueueType::Activity.into(),
        set_fairness_weight_overrides: keys.iter().map(|key| ((*key).to_owned(), 2.0)).collect(),
        ..Default::default()
    };
    server.rpc().update_task_queue_config(weights(&["a"])).await.unwrap();
    assert_eq!(server.rpc().update_task_queue_config(weights(&["b"])).await.unwrap_err().code(), Code::InvalidArgument);

    let update =
        async |stage| server.rpc().update_workflow_execution(update_request(&flow.id, "u", stage)).await.unwrap_err();
    let capabilities = async || {
        let request = ws::DescribeNamespaceRequest { namespace: NAMESPACE.to_owned(), ..Default::default() };
        let described = server.rpc().describe_namespace(request).await.unwrap().into_inner();
        let capabilities = described.namespace_info.unwrap().capabilities.unwrap();
        (capabilities.sync_update, capabilities.async_update)
    };
    assert_eq!((update(Stage::Accepted).await.code(), capabilities().await), (Code::PermissionDenied, (true, false)));
    server.configure(&[("frontend.enableUpdateWorkflowExecution", "false")]);
    assert_eq!((update(Stage::Completed).await.code(), capabilities().await), (Code::PermissionDenied, (false, true)));
    server.stop().await;
}

/// Calls until one is rejected. A limit of one call per second ensures that, unless every call takes a second.
async fn first_rejection<T>(mut call: impl AsyncFnMut() -> Result<T, tonic::Status>) -> tonic::Status {
    for _ in 0..100 {
        if let Err(status) = call().await {
            return status;
        }
    }
    panic!("no call was rejected");
}

#[tokio::test]
async fn cluster_wide_and_visibility_rates_are_enforced() {
    let server = Server::with(&[("frontend.globalNamespaceRPS.visibility", "1")]).await;
    let count = ws::CountWorkflowExecutionsRequest { namespace: NAMESPACE.to_owned(), ..Default::default() };
    let error = first_rejection(async || server.rpc().count_workflow_executions(count.clone()).await).await;
    assert_eq!((error.code(), error.message()), (Code::ResourceExhausted, "namespace rate limit exceeded"));
    Flow::new(&server).start().await;

    server.configure(&[("frontend.globalRPS", "1")]);
    let error = first_rejection(async || server.rpc().get_system_info(ws::GetSystemInfoRequest::default()).await).await;
    assert_eq!((error.code(), error.message()), (Code::ResourceExhausted, "service rate limit exceeded"));
    server.stop().await;
}

#[tokio::test]
async fn a_stopping_frontend_fails_health_checks_and_keeps_serving() {
    let server = Server::with(&[("frontend.shutdownFailHealthCheckDuration", r#""1h""#)]).await;
    let (flow, mut health) = (Flow::new(&server), HealthClient::new(server.channel()));
    let mut statuses = health.watch(HealthCheckRequest::default()).await.unwrap().into_inner();
    let served = async {
        while statuses.message().await.unwrap().unwrap().status() != ServingStatus::NotServing {}
        flow.start().await;
    };
    tokio::select! {
        () = server.stop() => panic!("it stopped at once"),
        () = served => {}
    }
}
