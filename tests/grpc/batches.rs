//! Batch operations, from start to completion.

use std::{sync::Arc, time::Duration};

use perdure_persistence_sql::{SqliteOptions, SqliteStore};
use perdure_proto::api::{
    batch::{
        BatchOperationCancellation, BatchOperationDeleteActivities, BatchOperationDeletion, BatchOperationReset,
        BatchOperationSignal, BatchOperationTerminateActivities, BatchOperationTermination,
        BatchOperationUnpauseActivities, BatchOperationUpdateWorkflowExecutionOptions,
        batch_operation_unpause_activities::Activity,
    },
    common::{Execution, Header, Priority, ResetOptions, reset_options::Target},
    enums::{BatchOperationState as State, BatchOperationType, EventType, ExecutionType, WorkflowExecutionStatus},
    history::history_event::Attributes,
    workflow::WorkflowExecutionOptions,
    workflowservice::{self as ws, start_batch_operation_request::Operation},
};
use tonic::{Code, Status};

use crate::kit::*;

/// A batch operation of one test.
struct Job {
    rpc: Rpc,
    id: String,
}

impl Job {
    fn new(server: &Server) -> Self {
        Self { rpc: server.rpc(), id: unique("job") }
    }

    fn request(&self, operation: Operation) -> ws::StartBatchOperationRequest {
        ws::StartBatchOperationRequest {
            namespace: NAMESPACE.to_owned(),
            job_id: self.id.clone(),
            reason: "why".to_owned(),
            operation: Some(operation),
            ..Default::default()
        }
    }

    async fn start(&self, request: ws::StartBatchOperationRequest) -> Result<(), Status> {
        self.rpc.clone().start_batch_operation(request).await.map(drop)
    }

    /// Runs the operation on the query's matches and waits for completion.
    async fn run(&self, query: &str, operation: Operation) -> ws::DescribeBatchOperationResponse {
        let request = ws::StartBatchOperationRequest { visibility_query: query.to_owned(), ..self.request(operation) };
        self.start(request).await.unwrap();
        self.end().await
    }

    async fn describe(&self) -> Result<ws::DescribeBatchOperationResponse, Status> {
        let request = ws::DescribeBatchOperationRequest { namespace: NAMESPACE.to_owned(), job_id: self.id.clone() };
        Ok(self.rpc.clone().describe_batch_operation(request).await?.into_inner())
    }

    async fn until(
        &self,
        what: impl Fn(&ws::DescribeBatchOperationResponse) -> bool,
    ) -> ws::DescribeBatchOperationResponse {
        loop {
            let described = self.describe().await.unwrap();
            if what(&described) {
                return described;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    async fn end(&self) -> ws::DescribeBatchOperationResponse {
        self.until(|described| described.state() != State::Running).await
    }

    async fn stop(&self) -> Result<(), Status> {
        let request = ws::StopBatchOperationRequest {
            namespace: NAMESPACE.to_owned(),
            job_id: self.id.clone(),
            reason: "enough".to_owned(),
            identity: "me".to_owned(),
        };
        self.rpc.clone().stop_batch_operation(request).await.map(drop)
    }
}

/// Starts workflows and returns them with a query that matches them.
async fn flows(server: &Server, count: usize) -> (Vec<Flow>, String) {
    let queue = unique("queue");
    let mut flows = Vec::new();
    for _ in 0..count {
        let flow = Flow { queue: queue.clone(), ..Flow::new(server) };
        flow.start().await;
        flows.push(flow);
    }
    (flows, format!("TaskQueue = '{queue}'"))
}

fn termination() -> Operation {
    let operation = BatchOperationTermination { identity: "me".to_owned(), details: payloads("details") };
    Operation::TerminationOperation(operation)
}

fn counts(described: &ws::DescribeBatchOperationResponse) -> (i64, i64, i64) {
    (described.total_operation_count, described.complete_operation_count, described.failure_operation_count)
}

#[tokio::test]
pub(crate) async fn a_batch_terminates_what_its_query_finds() {
    let server = Server::start().await;
    let ((flows, query), (others, _)) = (flows(&server, 12).await, flows(&server, 1).await);
    let job = Job::new(&server);
    let described = job.run(&query, termination()).await;
    assert_eq!((described.state(), counts(&described)), (State::Completed, (12, 12, 0)));
    assert_eq!(described.operation_type(), BatchOperationType::TerminateWorkflow);
    assert_eq!((&*described.reason, &*described.identity, &described.query), ("why", "me", &query));
    for flow in &flows {
        let closed = flow.closed().await;
        let Some(Attributes::WorkflowExecutionTerminatedEventAttributes(ended)) = closed.attributes else { panic!() };
        assert_eq!((&*ended.reason, &*ended.identity, ended.details), ("why", "me", payloads("details")));
    }
    assert_eq!(others[0].status("").await, WorkflowExecutionStatus::Running);

    let request = ws::ListBatchOperationsRequest { namespace: NAMESPACE.to_owned(), ..Default::default() };
    let listed = server.rpc().list_batch_operations(request).await.unwrap().into_inner().operation_info;
    let info = listed.iter().find(|info| info.job_id == job.id).unwrap();
    assert_eq!((info.state(), info.operation_type()), (State::Completed, BatchOperationType::TerminateWorkflow));
    assert!(info.start_time.is_some() && info.close_time.is_some());
    server.stop().await;
}

#[tokio::test]
async fn each_operation_reaches_its_workflows() {
    let server = Server::with(&[]).await;
    let (flows, query) = flows(&server, 2).await;
    let flow = &flows[0];
    for _ in &flows {
        let task = flow.task().await;
        flow.complete(&task, Vec::new()).await.unwrap();
    }
    let operation = BatchOperationSignal {
        signal: "s".to_owned(),
        input: payloads("input"),
        header: Some(Header { fields: [("h".to_owned(), Default::default())].into() }),
        identity: "me".to_owned(),
    };
    Job::new(&server).run(&query, Operation::SignalOperation(operation.clone())).await;
    for flow in &flows {
        let events = flow.events().await;
        let signals: Vec<_> = events
            .into_iter()
            .filter_map(|event| match event.attributes {
                Some(Attributes::WorkflowExecutionSignaledEventAttributes(signal)) => Some(signal),
                _another => None,
            })
            .collect();
        assert_eq!(signals.len(), 1);
        assert_eq!((&signals[0].header, &*signals[0].identity), (&operation.header, "me"));
    }

    let options = WorkflowExecutionOptions {
        priority: Some(Priority { priority_key: 2, ..Default::default() }),
        ..Default::default()
    };
    let operation = BatchOperationUpdateWorkflowExecutionOptions {
        identity: "me".to_owned(),
        workflow_execution_options: Some(options),
        update_mask: Some(perdure_proto::FieldMask { paths: vec!["priority".to_owned()] }),
    };
    let described = Job::new(&server).run(&query, Operation::UpdateWorkflowOptionsOperation(operation)).await;
    assert_eq!(counts(&described), (2, 2, 0));
    assert!(flow.kinds().await.contains(&EventType::WorkflowExecutionOptionsUpdated));

    let options = ResetOptions { target: Some(Target::LastWorkflowTask(())), ..Default::default() };
    let operation = BatchOperationReset { options: Some(options), ..Default::default() };
    let before = flow.describe().await.workflow_execution_info.unwrap().execution.unwrap().run_id;
    let described = Job::new(&server).run(&query, Operation::ResetOperation(operation)).await;
    assert_eq!(counts(&described), (2, 2, 0));
    let info = flow.describe().await.workflow_execution_info.unwrap();
    assert!(info.execution.unwrap().run_id != before && info.status == i32::from(WorkflowExecutionStatus::Running));

    // The query matches both runs of each; the first runs are closed.
    Job::new(&server)
        .run(&query, Operation::CancellationOperation(BatchOperationCancellation { identity: "me".to_owned() }))
        .await;
    let events = flow.events().await;
    let cancel = events.into_iter().find_map(|event| match event.attributes {
        Some(Attributes::WorkflowExecutionCancelRequestedEventAttributes(cancel)) => Some(cancel),
        _another => None,
    });
    let cancel = cancel.unwrap();
    assert_eq!((&*cancel.cause, &*cancel.identity), ("why", "me"));

    let described =
        Job::new(&server).run(&query, Operation::DeletionOperation(BatchOperationDeletion::default())).await;
    assert_eq!(counts(&described), (4, 4, 0));
    assert_eq!(flow.describe_run("").await.unwrap_err().code(), Code::NotFound);
    server.stop().await;
}

#[tokio::test]
async fn several_runs_of_an_id_are_reset_once() {
    let server = Server::with(&[]).await;
    let flow = Flow::new(&server);
    for _ in 0..3 {
        flow.begin(vec![complete("result")]).await;
    }
    let options = ResetOptions { target: Some(Target::FirstWorkflowTask(())), ..Default::default() };
    let operation = BatchOperationReset { options: Some(options), ..Default::default() };
    let query = format!("WorkflowId = '{}'", flow.id);
    let described = Job::new(&server).run(&query, Operation::ResetOperation(operation)).await;
    assert_eq!(counts(&described), (3, 3, 0));
    let request = ws::CountWorkflowExecutionsRequest {
        namespace: NAMESPACE.to_owned(),
        query: format!("{query} AND ExecutionStatus = 'Terminated'"),
    };
    assert_eq!(server.rpc().count_workflow_executions(request).await.unwrap().into_inner().count, 0);
    assert_eq!(flow.status("").await, WorkflowExecutionStatus::Running);
    server.stop().await;
}

#[tokio::test]
async fn standalone_activities_are_ended_and_deleted_where_that_is_allowed() {
    let server = Server::with(&[("frontend.enableBatchOperationsForStandaloneActivities", "true")]).await;
    let solo = Solo::new(&server);
    solo.begin().await;
    let job = Job::new(&server);
    let operation = BatchOperationTerminateActivities { identity: "me".to_owned(), ..Default::default() };
    let query = format!("ActivityId = '{}'", solo.id);
    let described = job.run(&query, Operation::TerminateActivitiesOperation(operation.clone())).await;
    assert_eq!(counts(&described), (1, 1, 0));
    assert!(solo.info().await.close_time.is_some());
    let job = Job::new(&server);
    let target =
        Execution { r#type: ExecutionType::Activity.into(), business_id: solo.id.clone(), run_id: String::new() };
    let request = ws::StartBatchOperationRequest {
        target_executions: vec![target],
        ..job.request(Operation::DeleteActivitiesOperation(BatchOperationDeleteActivities {}))
    };
    job.start(request).await.unwrap();
    assert_eq!(counts(&job.end().await), (1, 1, 0));
    assert_eq!(solo.describe(solo.describe_request()).await.unwrap_err().code(), Code::NotFound);

    server.configure(&[("frontend.enableBatchOperationsForStandaloneActivities", "false")]);
    let job = Job::new(&server);
    let request = ws::StartBatchOperationRequest {
        visibility_query: query,
        ..job.request(Operation::TerminateActivitiesOperation(operation))
    };
    let text = "The operation type *workflowservice.StartBatchOperationRequest_TerminateActivitiesOperation is not supported for this namespace";
    refused(job.start(request).await, Code::InvalidArgument, "", text);
    server.stop().await;
}

#[tokio::test]
pub(crate) async fn a_slow_batch_shows_its_progress_and_is_stopped() {
    let server = Server::start().await;
    let (flows, query) = flows(&server, 8).await;
    let job = Job::new(&server);
    let request = ws::StartBatchOperationRequest {
        visibility_query: query.clone(),
        max_operations_per_second: 0.01,
        ..job.request(termination())
    };
    job.start(request.clone()).await.unwrap();
    let described = job.until(|described| described.complete_operation_count > 0).await;
    assert_eq!((described.state(), counts(&described)), (State::Running, (8, 1, 0)));

    // One at a time, and each id once.
    let another = Job::new(&server);
    let text = "Max concurrent batch operations is reached";
    let refusal = another.start(ws::StartBatchOperationRequest { job_id: another.id.clone(), ..request.clone() }).await;
    refused(refusal, Code::ResourceExhausted, "ResourceExhaustedFailure", text);

    job.stop().await.unwrap();
    let described = job.describe().await.unwrap();
    assert_eq!(described.state(), State::Failed);
    assert_eq!(counts(&described), (8, 1, 0));
    refused(job.stop().await, Code::NotFound, "NotFoundFailure", "workflow execution already completed");
    assert_eq!(job.start(request).await.unwrap_err().code(), Code::AlreadyExists);
    assert_eq!(flows[0].status("").await, WorkflowExecutionStatus::Running, "the oldest comes last");
    server.stop().await;
}

#[tokio::test]
async fn who_refuses_counts_as_a_failure() {
    let server = Server::with(&[("history.maximumSignalsPerExecution", "1")]).await;
    let (flows, query) = flows(&server, 2).await;
    flows[0].signal("s").await.unwrap();
    let signal = || Operation::SignalOperation(BatchOperationSignal { signal: "s".to_owned(), ..Default::default() });
    let described = Job::new(&server).run(&query, signal()).await;
    assert_eq!((described.state(), counts(&described)), (State::Completed, (2, 1, 1)));
    server.stop().await;
}

#[tokio::test]
async fn a_stop_ends_no_workflow() {
    let server = Server::with(&[]).await;
    let flow = Flow::new(&server);
    flow.start().await;
    let job = Job { id: flow.id.clone(), ..Job::new(&server) };
    let text = format!("workflow not found for ID: {}", job.id);
    refused(job.stop().await, Code::NotFound, "NotFoundFailure", &text);
    refused(job.describe().await, Code::NotFound, "NotFoundFailure", &text);
    assert_eq!(flow.status("").await, WorkflowExecutionStatus::Running);
    let request = ws::StartBatchOperationRequest {
        visibility_query: "WorkflowId = 'x'".to_owned(),
        ..job.request(termination())
    };
    assert_eq!(job.start(request).await.unwrap_err().code(), Code::AlreadyExists, "ids are those of workflows");
    server.stop().await;
}

#[tokio::test]
async fn a_batch_goes_on_after_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("perdure.db");
    let open = async || {
        let store = SqliteStore::open(SqliteOptions::file(&file)).await.unwrap();
        Server::over(Arc::new(store), &[]).await
    };
    let server = open().await;
    let (flows, query) = flows(&server, 30).await;
    let job = Job::new(&server);
    let signal = BatchOperationSignal { signal: "s".to_owned(), ..Default::default() };
    let request = ws::StartBatchOperationRequest {
        visibility_query: query,
        max_operations_per_second: 10.0,
        ..job.request(Operation::SignalOperation(signal))
    };
    job.start(request).await.unwrap();
    job.until(|described| described.complete_operation_count > 0).await;
    server.stop().await;

    let server = open().await;
    let job = Job { rpc: server.rpc(), ..job };
    let described = job.end().await;
    assert_eq!((described.state(), counts(&described)), (State::Completed, (30, 30, 0)));
    for flow in flows {
        let kinds = Flow { rpc: server.rpc(), ..flow }.kinds().await;
        let signals = kinds.iter().filter(|kind| **kind == EventType::WorkflowExecutionSignaled).count();
        assert_eq!(signals, 1, "each is signalled once");
    }
    server.stop().await;
}

#[tokio::test]
async fn what_cannot_work_is_refused_at_the_start() {
    let server = Server::with(&[]).await;
    let job = Job::new(&server);
    let good = ws::StartBatchOperationRequest {
        visibility_query: "WorkflowId = 'x'".to_owned(),
        ..job.request(termination())
    };
    let missing = "must provide required parameters: BatchType,Reason,Namespace, AND one of (Query OR Executions OR TargetExecutions)";
    let activity =
        Execution { r#type: ExecutionType::Activity.into(), business_id: "a".to_owned(), run_id: String::new() };
    let no_type = BatchOperationUnpauseActivities { activity: Some(Activity::MatchAll(false)), ..Default::default() };
    type Change = Box<dyn Fn(&mut ws::StartBatchOperationRequest)>;
    let cases: Vec<(Change, &str)> = vec![
        (Box::new(|request| request.operation = None), missing),
        (Box::new(|request| request.reason.clear()), missing),
        (Box::new(|request| request.visibility_query.clear()), missing),
        (Box::new(|request| request.job_id.clear()), "JobId is not set on request."),
        (
            Box::new({
                let activity = activity.clone();
                move |request| request.target_executions = vec![activity.clone()]
            }),
            "visibility query, executions, and target executions are mutually exclusive",
        ),
        (
            Box::new(move |request| {
                request.visibility_query.clear();
                request.target_executions = vec![activity.clone()];
            }),
            "target_executions[0] has type Activity, but operation *workflowservice.StartBatchOperationRequest_TerminationOperation requires Workflow",
        ),
        (
            Box::new(|request| request.operation = Some(Operation::SignalOperation(Default::default()))),
            "must provide signal name",
        ),
        (
            Box::new(|request| request.operation = Some(Operation::ResetOperation(Default::default()))),
            "unknown batch reset type Unspecified",
        ),
        (
            Box::new(move |request| {
                request.operation = Some(Operation::UnpauseActivitiesOperation(no_type.clone()));
            }),
            "must provide ActivityType or MatchAll",
        ),
    ];
    for (change, text) in cases {
        let mut request = good.clone();
        change(&mut request);
        refused(job.start(request).await, Code::InvalidArgument, "", text);
    }
    for query in ["WorkflowId =", "Nobody = 'x'"] {
        let request = ws::StartBatchOperationRequest { visibility_query: query.to_owned(), ..good.clone() };
        let refusal = job.start(request).await.unwrap_err();
        assert_eq!(refusal.code(), Code::InvalidArgument);
        assert!(refusal.message().starts_with("invalid visibility query: "), "{refusal:?}");
    }
    server.configure(&[("frontend.enableBatcher", "false")]);
    let text = "Batch operation feature are disabled on this namespace.";
    refused(job.start(good).await, Code::PermissionDenied, "PermissionDeniedFailure", text);
    server.stop().await;
}

#[tokio::test]
async fn a_workflow_does_not_escape_by_continuing_as_new() {
    let server = Server::with(&[]).await;
    let (flows, query) = flows(&server, 2).await;
    let (job, oldest) = (Job::new(&server), &flows[0]);
    oldest.signal("go on").await.unwrap();
    let task = oldest.task().await;
    let slowly = ws::StartBatchOperationRequest { max_operations_per_second: 0.5, ..job.request(termination()) };
    job.start(ws::StartBatchOperationRequest { visibility_query: query, ..slowly }).await.unwrap();
    // Both are in visibility by now, oldest last. On a slow machine the batch may win the race.
    job.until(|described| described.complete_operation_count > 0).await;
    let _ = server.rpc().respond_workflow_task_completed(oldest.completion(&task, vec![continue_as_new()])).await;
    assert_eq!(counts(&job.end().await), (2, 2, 0));
    assert_eq!(oldest.status("").await, WorkflowExecutionStatus::Terminated);
}

#[tokio::test]
async fn nor_does_one_that_continues_as_new_before_its_page_is_listed() {
    let server = Server::with(&[]).await;
    let (flows, query) = flows(&server, 1).await;
    let (job, oldest) = (Job::new(&server), &flows[0]);
    oldest.signal("go on").await.unwrap();
    let task = oldest.task().await;
    for number in 0..1000 {
        let start =
            ws::StartWorkflowExecutionRequest { workflow_id: format!("newer-{number}"), ..oldest.start_request() };
        server.rpc().start_workflow_execution(start).await.unwrap();
    }
    let request = ws::StartBatchOperationRequest {
        visibility_query: format!("({query}) AND ExecutionStatus = 'Running'"),
        max_operations_per_second: 500.0,
        ..job.request(termination())
    };
    job.start(request).await.unwrap();
    job.until(|described| described.total_operation_count > 0).await;
    // On a slow machine the batch may win the race.
    let _ = server.rpc().respond_workflow_task_completed(oldest.completion(&task, vec![continue_as_new()])).await;
    assert_eq!(counts(&job.end().await), (1001, 1001, 0));
    assert_eq!(oldest.status("").await, WorkflowExecutionStatus::Terminated);
}

#[tokio::test]
async fn activities_that_are_named_as_executions_are_described_as_activities() {
    let server = Server::with(&[("frontend.enableBatchOperationsForStandaloneActivities", "true")]).await;
    let (job, solo) = (Job::new(&server), Solo::new(&server));
    let executions = execution(&solo.request().activity_id, &solo.begin().await).into_iter().collect();
    let operation = Operation::TerminateActivitiesOperation(BatchOperationTerminateActivities::default());
    job.start(ws::StartBatchOperationRequest { executions, ..job.request(operation) }).await.unwrap();
    assert_eq!(job.end().await.executions[0].r#type(), ExecutionType::Activity);
}
