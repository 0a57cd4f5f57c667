//! Tests the external authorizer against a mock of Envoy's external authorization API.

use std::{
    collections::HashMap,
    convert::Infallible,
    pin::Pin,
    sync::{Arc, Mutex},
    task::{Context, Poll},
    time::Duration,
};

use perdure_auth::{Authorizer, CallTarget, Claims, Decision, External};
use perdure_config::static_config::ExternalAuthorizer;
use perdure_kernel::{Clock, Timestamp, clock::ManualClock};
use tokio::net::TcpListener;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{
    Request, Response, Status,
    body::Body,
    codegen::http,
    server::{Grpc, NamedService, UnaryService},
    transport::Server,
};
use tonic_prost::ProstCodec;
use tower::Service;

#[derive(Clone, PartialEq, prost::Message)]
struct CheckRequest {
    #[prost(message, optional, tag = "1")]
    attributes: Option<Attributes>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Attributes {
    #[prost(map = "string, string", tag = "10")]
    context: HashMap<String, String>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct CheckResponse {
    #[prost(message, optional, tag = "1")]
    status: Option<Code>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Code {
    #[prost(int32, tag = "1")]
    code: i32,
}

/// Allows everything in `billing` and to the group `everywhere`, and never answers about `slow`.
#[derive(Clone, Default)]
struct Policies(Arc<Mutex<Vec<String>>>);

impl NamedService for Policies {
    const NAME: &'static str = "envoy.service.auth.v3.Authorization";
}

type Answer<T, E> = Pin<Box<dyn Future<Output = Result<T, E>> + Send>>;

impl UnaryService<CheckRequest> for Policies {
    type Response = CheckResponse;
    type Future = Answer<Response<CheckResponse>, Status>;

    fn call(&mut self, request: Request<CheckRequest>) -> Self::Future {
        let context = request.into_inner().attributes.unwrap().context;
        let asked = format!("{} in {}", context["subject"], context["namespace"]);
        self.0.lock().unwrap().push(asked);
        Box::pin(async move {
            if context["namespace"] == "slow" {
                std::future::pending::<()>().await;
            }
            let allowed = context["namespace"] == "billing" || context["groups"] == "everywhere";
            let code = if allowed { 0 } else { 7 };
            Ok(Response::new(CheckResponse { status: Some(Code { code }) }))
        })
    }
}

impl Service<http::Request<Body>> for Policies {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = Answer<http::Response<Body>, Infallible>;

    fn poll_ready(&mut self, _cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let policies = self.clone();
        let codec = ProstCodec::<CheckResponse, CheckRequest>::default();
        Box::pin(async move { Ok(Grpc::new(codec).unary(policies, request).await) })
    }
}

#[tokio::test]
async fn decisions_are_cached_and_failures_deny() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    let policies = Policies::default();
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let server = Server::builder().add_service(policies.clone());
    let server = server.serve_with_incoming_shutdown(TcpListenerStream::new(listener), async {
        let _ = stopped.await;
    });
    let server = tokio::spawn(server);
    let clock = Arc::new(ManualClock::new(Timestamp::from_nanos(1)));
    let config = ExternalAuthorizer {
        address: address.into(),
        timeout: Duration::from_millis(500).into(),
        ..ExternalAuthorizer::default()
    };
    let external = External::new(&config, Arc::clone(&clock) as Arc<dyn Clock>).unwrap();
    let claims = Claims { subject: "worker".to_owned(), ..Claims::default() };
    let decide = async |namespace: &str| {
        let target = CallTarget { api: "/a.v1.Service/Call", namespace, request: &() };
        external.decide(Some(&claims), &target).await
    };
    for _ in 0..2 {
        assert_eq!(decide("billing").await, Ok(Decision::Allow));
        assert_eq!(decide("orders").await, Ok(Decision::deny()));
    }
    assert_eq!(*policies.0.lock().unwrap(), ["worker in billing", "worker in orders"]);
    // The same subject with different claims is a different cache key.
    let more = Claims { groups: vec!["everywhere".to_owned()], ..claims.clone() };
    let target = CallTarget { api: "/a.v1.Service/Call", namespace: "orders", request: &() };
    assert_eq!(external.decide(Some(&more), &target).await, Ok(Decision::Allow));
    let late = decide("slow").await.unwrap_err();
    assert!(late.0.contains("did not respond: timed out after 500ms"), "{late}");

    stop.send(()).unwrap();
    server.await.unwrap().unwrap();
    // A cached decision still applies. After it expires, every call is denied.
    assert_eq!(decide("billing").await, Ok(Decision::Allow));
    clock.advance(Duration::from_secs(6));
    assert!(decide("billing").await.is_err());
}
