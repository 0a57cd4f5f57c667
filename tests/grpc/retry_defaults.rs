//! Default retry policies set by an operator.

use perdure_proto::api::{
    command::ScheduleActivityTaskCommandAttributes,
    common::RetryPolicy,
    history::{HistoryEvent, history_event::Attributes},
    workflowservice as ws,
};

use crate::kit::*;

fn policy(event: HistoryEvent) -> Option<RetryPolicy> {
    match event.attributes? {
        Attributes::WorkflowExecutionStartedEventAttributes(started) => started.retry_policy,
        Attributes::ActivityTaskScheduledEventAttributes(scheduled) => scheduled.retry_policy,
        _ => None,
    }
}

#[tokio::test]
async fn unset_fields_of_policies_are_the_operators() {
    let server = Server::with(&[
        ("history.defaultActivityRetryPolicy", r#"{"MaximumAttempts": 2, "InitialIntervalInSeconds": 3}"#),
        ("history.defaultWorkflowRetryPolicy", r#"{"MaximumAttempts": 4, "MaximumIntervalCoefficient": 10}"#),
    ])
    .await;
    let flow = Flow::new(&server);
    let start =
        ws::StartWorkflowExecutionRequest { retry_policy: Some(RetryPolicy::default()), ..flow.start_request() };
    server.rpc().start_workflow_execution(start).await.unwrap();
    let with = |id, retry_policy| {
        schedule(ScheduleActivityTaskCommandAttributes { retry_policy, ..activity(id, &flow.queue, 1) })
    };
    let own = RetryPolicy { maximum_attempts: 7, ..RetryPolicy::default() };
    let completion = flow.completion(&flow.task().await, vec![with("without", None), with("own", Some(own))]);
    server.rpc().respond_workflow_task_completed(completion).await.unwrap();

    let found = flow.events().await.into_iter().filter_map(policy);
    let found: Vec<_> = found.map(|it| (it.maximum_attempts, it.initial_interval, it.maximum_interval)).collect();
    assert_eq!(found, [(4, seconds(1), seconds(10)), (2, seconds(3), seconds(300)), (7, seconds(3), seconds(300))]);

    let solo = Solo::new(&server);
    let start = ws::StartActivityExecutionRequest { retry_policy: None, ..solo.request() };
    server.rpc().start_activity_execution(start).await.unwrap();
    assert_eq!(solo.info().await.retry_policy.unwrap().maximum_attempts, 2);
}
