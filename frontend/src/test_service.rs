//! `temporal.api.testservice.v1.TestService`: lets tests control the server's time skipping.

use std::{future::Future, time::Duration};

use perdure_kernel::{Clock, Timestamp, time::span, time_skipping::NotLocked};
use perdure_proto::api::enums::IndexedValueType;
use perdure_proto::temporal::api::testservice::v1::{
    GetCurrentTimeResponse, LockTimeSkippingRequest, LockTimeSkippingResponse, SleepRequest, SleepResponse,
    SleepUntilRequest, UnlockTimeSkippingRequest, UnlockTimeSkippingResponse, test_service_server::TestService,
};
use perdure_runtime::TimeSkipper;
use tonic::{Request, Response, Status};

use crate::connections::Drain;

/// The search attributes that Temporal's test server has without registration.
pub(crate) const TEST_ATTRIBUTES: [(&str, IndexedValueType); 7] = [
    ("CustomBoolField", IndexedValueType::Bool),
    ("CustomDatetimeField", IndexedValueType::Datetime),
    ("CustomDoubleField", IndexedValueType::Double),
    ("CustomIntField", IndexedValueType::Int),
    ("CustomKeywordField", IndexedValueType::Keyword),
    ("CustomStringField", IndexedValueType::Text),
    ("CustomTextField", IndexedValueType::Text),
];

/// The behaviour that is specific to a test server.
#[derive(Clone, Debug)]
pub struct TestTime {
    /// The time-skipping clock, shared by all namespaces.
    pub time: TimeSkipper,
    /// If set, a namespace is created on first use, with this retention.
    pub any_namespace: Option<Duration>,
}

/// The service's server side.
#[derive(Clone)]
pub(crate) struct TestHandler {
    pub(crate) time: TimeSkipper,
    pub(crate) leaving: Drain,
}

impl TestHandler {
    /// Waits for a sleep, unless the server stops first.
    async fn unless_leaving<T>(&self, sleep: impl Future<Output = T>) -> Result<T, Status> {
        tokio::select! {
            biased;
            slept = sleep => Ok(slept),
            () = self.leaving.begun() => Err(Status::unavailable("the server is stopping")),
        }
    }
}

/// Uses the same code as Temporal's test server.
fn not_locked(error: NotLocked) -> Status {
    Status::unknown(error.to_string())
}

#[tonic::async_trait]
impl TestService for TestHandler {
    async fn lock_time_skipping(
        &self,
        _request: Request<LockTimeSkippingRequest>,
    ) -> Result<Response<LockTimeSkippingResponse>, Status> {
        self.time.lock();
        Ok(Response::new(LockTimeSkippingResponse {}))
    }

    async fn unlock_time_skipping(
        &self,
        _request: Request<UnlockTimeSkippingRequest>,
    ) -> Result<Response<UnlockTimeSkippingResponse>, Status> {
        self.time.unlock().map_err(not_locked)?;
        Ok(Response::new(UnlockTimeSkippingResponse {}))
    }

    async fn sleep(&self, request: Request<SleepRequest>) -> Result<Response<SleepResponse>, Status> {
        let until = self.time.time_of_day() + span(request.into_inner().duration.as_ref());
        self.unless_leaving(self.time.sleep_until(until)).await?;
        Ok(Response::new(SleepResponse {}))
    }

    async fn sleep_until(&self, request: Request<SleepUntilRequest>) -> Result<Response<SleepResponse>, Status> {
        // Without an instant there is nothing to wait for.
        let until = request.into_inner().timestamp.as_ref().map_or(Timestamp::EPOCH, Timestamp::from_proto);
        self.unless_leaving(self.time.sleep_until(until)).await?;
        Ok(Response::new(SleepResponse {}))
    }

    async fn unlock_time_skipping_with_sleep(
        &self,
        request: Request<SleepRequest>,
    ) -> Result<Response<SleepResponse>, Status> {
        let duration = span(request.into_inner().duration.as_ref());
        self.unless_leaving(self.time.unlock_with_sleep(duration)).await?.map_err(not_locked)?;
        Ok(Response::new(SleepResponse {}))
    }

    async fn get_current_time(&self, _request: Request<()>) -> Result<Response<GetCurrentTimeResponse>, Status> {
        Ok(Response::new(GetCurrentTimeResponse { time: Some(self.time.time_of_day().to_proto()) }))
    }
}
