//! The client that a scenario uses to call durable actors in a simulated cluster.

use std::{cell::Cell, rc::Rc, time::Duration};

use perdure_chaos::{
    simulate::NAMESPACE,
    workload::calls::{SHORT_CALL, until_acknowledged, with_deadline},
};
use perdure_execution::durable::payload;
use perdure_proto::actor::{self, actor_service_client::ActorServiceClient};
use tokio::time::Instant;
use tonic::{Code, Request, Response, Status, transport::Channel};

use crate::DurableActor;

/// How long a call is retried: longer than faults last.
const RETRY_LIMIT: Duration = Duration::from_secs(200);

/// Calls actors while faults are injected. Each call is retried on the next node until it has a result. Cheap to clone.
#[derive(Clone, Debug)]
pub struct ActorClient {
    nodes: Rc<[Channel]>,
    calls: Rc<Cell<usize>>,
}

impl ActorClient {
    pub(super) fn new(nodes: Vec<Channel>) -> Self {
        Self { nodes: nodes.into(), calls: Rc::default() }
    }

    /// Sends a message with an idempotency key, so that it is applied once.
    ///
    /// # Errors
    ///
    /// The actor rejects the message, or the cluster has not recovered.
    pub async fn send<A: DurableActor>(&self, id: &str, message: &A::Message) -> Result<A::Reply, String> {
        let number = self.calls.replace(self.calls.get() + 1);
        let request = actor::SendActorMessageRequest {
            namespace: NAMESPACE.to_owned(),
            actor_type: A::NAME.to_owned(),
            actor_id: id.to_owned(),
            message: Some(payload(serde_json::to_vec(message).map_err(|error| error.to_string())?.into())),
            idempotency_key: format!("call-{number}"),
        };
        let response = self.call(request, async |mut stub, request| stub.send_actor_message(request).await).await;
        let reply = response.map_err(|status| status.message().to_owned())?.reply.unwrap_or_default();
        serde_json::from_slice(&reply.data).map_err(|error| error.to_string())
    }

    /// An actor's state: the default one if it does not exist.
    ///
    /// # Errors
    ///
    /// The cluster has not recovered.
    pub async fn state<A: DurableActor>(&self, id: &str) -> Result<A, String> {
        let (namespace, actor_type, actor_id) = (NAMESPACE.to_owned(), A::NAME.to_owned(), id.to_owned());
        let request = actor::DescribeActorRequest { namespace, actor_type, actor_id };
        match self.call(request, async |mut stub, request| stub.describe_actor(request).await).await {
            Ok(found) => {
                serde_json::from_slice(&found.state.unwrap_or_default().data).map_err(|error| error.to_string())
            }
            Err(status) if status.code() == Code::NotFound => Ok(A::default()),
            Err(status) => Err(status.message().to_owned()),
        }
    }

    /// Waits in simulated time, which costs no real time. Faults are injected during the first two minutes.
    pub async fn sleep(&self, time: Duration) {
        tokio::time::sleep(time).await;
    }

    async fn call<Q: Clone, R>(
        &self,
        request: Q,
        rpc: impl AsyncFn(ActorServiceClient<Channel>, Request<Q>) -> Result<Response<R>, Status>,
    ) -> Result<R, Status> {
        let first = self.calls.replace(self.calls.get() + 1) / 2;
        let attempt = |count: usize| {
            let node = self.nodes[(first + count) % self.nodes.len()].clone();
            rpc(ActorServiceClient::new(node), with_deadline(request.clone(), SHORT_CALL))
        };
        until_acknowledged(Instant::now() + RETRY_LIMIT, |_| {}, attempt).await.result
    }
}
