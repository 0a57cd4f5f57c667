//! Time skipping, and TestService, through which clients control it. A year-long sleep here ends only because the year
//! is skipped: no call waits longer than a minute.

use std::time::Duration;

use perdure_kernel::Timestamp;
use perdure_proto::{
    api::{
        common::RetryPolicy,
        enums::{EventType as K, ParentClosePolicy, WorkflowExecutionStatus as Status},
        history::HistoryEvent,
        workflowservice as ws,
    },
    temporal::api::testservice::v1::{
        LockTimeSkippingRequest, SleepRequest, SleepUntilRequest, UnlockTimeSkippingRequest,
        test_service_client::TestServiceClient,
    },
};
use perdure_server::TimeSkipping;
use tonic::{Code, transport::Channel};

use crate::{
    children::{Family, news},
    kit::*,
};

const HOUR: Duration = Duration::from_secs(3600);
const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

/// A server configured as SDKs start it.
const LOCKED: TimeSkipping = TimeSkipping { locked: true, any_namespace: true };

/// A client of TestService.
struct Time(TestServiceClient<Channel>);

impl Time {
    fn of(server: &Server) -> Self {
        Self(TestServiceClient::new(server.channel()))
    }

    async fn now(&mut self) -> Timestamp {
        let answer = self.0.get_current_time(()).await.unwrap().into_inner();
        Timestamp::from_proto(&answer.time.unwrap())
    }

    async fn lock(&mut self) {
        self.0.lock_time_skipping(LockTimeSkippingRequest {}).await.unwrap();
    }

    async fn unlock(&mut self) {
        self.0.unlock_time_skipping(UnlockTimeSkippingRequest {}).await.unwrap();
    }

    /// The SDKs' `sleep`.
    async fn skip(&mut self, duration: Duration) {
        self.0.unlock_time_skipping_with_sleep(SleepRequest { duration: span(duration) }).await.unwrap();
    }
}

/// The event that triggered a workflow task.
fn cause(task: &Task) -> HistoryEvent {
    news(task).pop().unwrap()
}

#[tokio::test]
async fn a_workflow_sleeps_a_year_as_soon_as_time_is_unlocked() {
    let server = Server::skipping(LOCKED).await;
    let (mut time, flow) = (Time::of(&server), Flow::new(&server));
    let began = time.now().await;
    flow.begin(vec![timer("year", YEAR)]).await;
    assert!(time.now().await < began + HOUR, "time is locked");
    time.unlock().await;
    let task = flow.task().await;
    let event = cause(&task);
    assert_eq!(event.event_type(), K::TimerFired);
    let fired = Timestamp::from_proto(&event.event_time.unwrap());
    assert!(fired >= began + YEAR && fired < began + YEAR + HOUR, "{fired}");
    flow.complete(&task, vec![complete("done")]).await.unwrap();
    // No timers remain, and closed workflows are retained.
    assert!(time.now().await < began + YEAR + HOUR);
    assert_eq!(flow.status("").await, Status::Completed);
    server.stop().await;
}

#[tokio::test]
async fn clients_sleep_lock_and_unlock() {
    let server = Server::skipping(LOCKED).await;
    let mut time = Time::of(&server);
    let began = time.now().await;
    time.0.sleep_until(SleepUntilRequest { timestamp: Some((began - HOUR).to_proto()) }).await.unwrap();
    time.skip(YEAR).await;
    let later = time.now().await;
    assert!(later >= began + YEAR && later < began + YEAR + HOUR);
    time.unlock().await;
    time.0.sleep(SleepRequest { duration: span(YEAR) }).await.unwrap();
    time.0.sleep_until(SleepUntilRequest { timestamp: Some((began + YEAR * 3).to_proto()) }).await.unwrap();
    assert!(time.now().await >= began + YEAR * 3);
    let refused = time.0.unlock_time_skipping(UnlockTimeSkippingRequest {}).await.unwrap_err();
    assert_eq!(refused.code(), Code::Unknown, "{refused}");
    let refused = time.0.unlock_time_skipping_with_sleep(SleepRequest { duration: span(HOUR) }).await.unwrap_err();
    assert_eq!(refused.code(), Code::Unknown, "{refused}");
    time.lock().await;
    time.skip(YEAR).await;
    // A caller that stops waiting gets its lock back.
    time.lock().await;
    let request = within(Duration::from_millis(50), SleepRequest { duration: span(YEAR) });
    time.0.unlock_time_skipping_with_sleep(request).await.unwrap_err();
    time.unlock().await;
    time.unlock().await;
    server.stop().await;
}

#[tokio::test]
async fn an_activity_that_outlives_its_workflow_does_not_hold_the_clock() {
    let server = Server::skipping(LOCKED).await;
    let (mut time, flow) = (Time::of(&server), Flow::new(&server));
    flow.begin(vec![schedule(activity("a", &flow.queue, 1)), schedule(activity("b", &flow.queue, 1))]).await;
    flow.activity().await;
    flow.terminate().await;
    time.skip(YEAR).await;
    // The same with a started workflow task, and with one that no worker polls.
    flow.start().await;
    flow.task().await;
    flow.terminate().await;
    flow.start().await;
    flow.terminate().await;
    time.skip(YEAR).await;
    server.stop().await;
}

#[tokio::test]
async fn a_parent_goes_on_as_new_while_its_child_sleeps() {
    let server = Server::skipping(LOCKED).await;
    let mut time = Time::of(&server);
    let Family { parent, child: sleeper, .. } = Family::with(&server, |flow| {
        child_with(&flow.id, &flow.queue, |child| child.set_parent_close_policy(ParentClosePolicy::Abandon))
    })
    .await;
    let task = sleeper.task().await;
    sleeper.complete(&task, vec![timer("year", YEAR)]).await.unwrap();
    let task = parent.task().await;
    parent.complete(&task, vec![continue_as_new()]).await.unwrap();
    let task = parent.task().await;
    parent.complete(&task, vec![timer("years", YEAR * 2)]).await.unwrap();
    time.unlock().await;
    let task = sleeper.task().await;
    sleeper.complete(&task, vec![complete("done")]).await.unwrap();
    let task = parent.task().await;
    assert_eq!(cause(&task).event_type(), K::TimerFired);
    parent.complete(&task, vec![complete("done")]).await.unwrap();
    server.stop().await;
}

#[tokio::test]
async fn a_sleep_beside_a_workflow_that_sleeps_longer() {
    let server = Server::skipping(LOCKED).await;
    let (mut time, flow) = (Time::of(&server), Flow::new(&server));
    let began = time.now().await;
    flow.begin(vec![timer("years", YEAR * 2)]).await;
    time.skip(YEAR).await;
    assert!(time.now().await < began + YEAR + HOUR);
    assert_eq!(kinds(&flow.events().await).last(), Some(&K::TimerStarted));
    // The clock pauses midway until the worker is done.
    tokio::join!(time.skip(YEAR * 2), async {
        let task = flow.task().await;
        assert_eq!(cause(&task).event_type(), K::TimerFired);
        flow.complete(&task, vec![complete("done")]).await.unwrap();
    });
    assert!(time.now().await >= began + YEAR * 3);
    server.stop().await;
}

#[tokio::test]
async fn a_worker_that_vanishes_gives_the_clock_back_when_its_task_times_out() {
    let server = Server::skipping(LOCKED).await;
    let (mut time, flow) = (Time::of(&server), Flow::new(&server));
    let mut lost = activity("lost", &flow.queue, 1);
    lost.start_to_close_timeout = seconds(1);
    flow.begin(vec![schedule(lost)]).await;
    flow.activity().await;
    time.unlock().await;
    let task = flow.task().await;
    assert_eq!(cause(&task).event_type(), K::ActivityTaskTimedOut);
    flow.complete(&task, vec![timer("year", YEAR)]).await.unwrap();
    assert_eq!(cause(&flow.task().await).event_type(), K::TimerFired);
    server.stop().await;
}

#[tokio::test]
async fn hours_between_tries_of_an_activity_are_skipped_and_its_timeout_is_not() {
    let server = Server::skipping(TimeSkipping { locked: false, any_namespace: false }).await;
    let (mut time, flow) = (Time::of(&server), Flow::new(&server));
    let began = time.now().await;
    let mut charge = activity("a", &flow.queue, 3);
    charge.retry_policy =
        Some(RetryPolicy { initial_interval: span(HOUR), backoff_coefficient: 2.0, ..Default::default() });
    flow.begin(vec![schedule(charge)]).await;
    for attempt in 1..=2 {
        let task = flow.activity().await;
        assert_eq!(task.attempt, attempt);
        let failed = ws::RespondActivityTaskFailedRequest {
            namespace: NAMESPACE.to_owned(),
            task_token: task.task_token,
            failure: failure("broken", false),
            ..Default::default()
        };
        server.rpc().respond_activity_task_failed(failed).await.unwrap();
    }
    let task = flow.activity().await;
    let now = time.now().await;
    assert!(now >= began + HOUR * 3 && now < began + HOUR * 4, "a worker has it: time goes on as it does");
    let done = ws::RespondActivityTaskCompletedRequest {
        namespace: NAMESPACE.to_owned(),
        task_token: task.task_token,
        ..Default::default()
    };
    server.rpc().respond_activity_task_completed(done).await.unwrap();
    let task = flow.task().await;
    flow.complete(&task, vec![complete("done")]).await.unwrap();
    server.stop().await;
}

#[tokio::test]
async fn a_poll_lasts_through_a_jump() {
    let server = Server::skipping(LOCKED).await;
    let (mut time, flow) = (Time::of(&server), Flow::new(&server));
    let (task, ()) = tokio::join!(flow.task(), async {
        time.skip(YEAR).await;
        flow.start().await;
    });
    flow.complete(&task, vec![complete("done")]).await.unwrap();
    server.stop().await;
}

#[tokio::test]
async fn a_test_server_has_every_namespace() {
    let server = Server::skipping(LOCKED).await;
    let describe = |name: &str| ws::DescribeNamespaceRequest { namespace: name.to_owned(), ..Default::default() };
    let described = server.rpc().describe_namespace(describe("UnitTest")).await.unwrap().into_inner();
    assert_eq!(described.namespace_info.unwrap().name, "UnitTest");
    let flow = Flow::new(&server);
    let request = ws::StartWorkflowExecutionRequest { namespace: "another".to_owned(), ..flow.start_request() };
    server.rpc().start_workflow_execution(request).await.unwrap();
    server.stop().await;

    let server = Server::skipping(TimeSkipping { any_namespace: false, ..LOCKED }).await;
    let refused = server.rpc().describe_namespace(describe("UnitTest")).await.unwrap_err();
    assert_eq!(refused.code(), Code::NotFound);
    server.stop().await;
}

#[tokio::test]
async fn an_ordinary_server_does_not_know_the_service() {
    let server = Server::with(&[]).await;
    let refused = Time::of(&server).0.get_current_time(()).await.unwrap_err();
    assert_eq!(refused.code(), Code::Unimplemented);
    server.stop().await;
}
