//! A claim mapper and an authorizer of a program's own, asked by gRPC, by HTTP and in the console.

use std::net::{SocketAddr, TcpListener};

use perdure_proto::{
    api::workflowservice::DescribeNamespaceRequest,
    temporal::api::workflowservice::v1::workflow_service_client::WorkflowServiceClient,
};
use perdure_server::{ConfigSource, ConfiguredNode};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use tonic::{Code, Request};

// [plugins]
use perdure_server::auth::{AuthError, AuthInfo, Authorizer, CallTarget, ClaimMapper, Claims, Decision, async_trait};
use std::sync::Arc;

/// Uses the token as the caller's name.
struct Names;

#[async_trait]
impl ClaimMapper for Names {
    async fn claims(&self, info: &AuthInfo<'_>) -> Result<Arc<Claims>, AuthError> {
        let name = info.token.and_then(|token| token.strip_prefix("Bearer "));
        let subject = name.ok_or_else(|| AuthError("no bearer token".to_owned()))?.to_owned();
        Ok(Arc::new(Claims { subject, ..Claims::default() }))
    }
}

/// Allows each caller the namespace with its name.
struct OwnNamespace;

#[async_trait]
impl Authorizer for OwnNamespace {
    async fn decide(&self, claims: Option<&Claims>, target: &CallTarget<'_>) -> Result<Decision, AuthError> {
        let is_own = claims.is_some_and(|claims| claims.subject == target.namespace);
        Ok(if is_own { Decision::Allow } else { Decision::deny() })
    }
}
// [/plugins]

/// A plugin that panics for one caller.
struct Faulty<P>(P);

#[async_trait]
impl ClaimMapper for Faulty<Names> {
    async fn claims(&self, info: &AuthInfo<'_>) -> Result<Arc<Claims>, AuthError> {
        assert_ne!(info.token, Some("Bearer breaks-mapper"));
        self.0.claims(info).await
    }
}

#[async_trait]
impl Authorizer for Faulty<OwnNamespace> {
    async fn decide(&self, claims: Option<&Claims>, target: &CallTarget<'_>) -> Result<Decision, AuthError> {
        assert_ne!(claims.map(|claims| claims.subject.as_str()), Some("breaks-authorizer"));
        self.0.decide(claims, target).await
    }
}

const CONFIG: &str = "
persistence:
  numHistoryShards: 1
  defaultStore: main
  visibilityStore: main
  datastores:
    main: {sql: {pluginName: sqlite, databaseName: FILE, connectAddr: localhost, connectProtocol: tcp}}
services:
  frontend: {rpc: {grpcPort: 0, bindOnLocalHost: true}}
clusterMetadata:
  failoverVersionIncrement: 10
  masterClusterName: active
  currentClusterName: active
  clusterInformation:
    active: {enabled: true, initialFailoverVersion: 1, rpcAddress: 'localhost:7233'}
";

async fn status_of_page(address: SocketAddr, path: &str, caller: &str) -> u16 {
    let request = format!("GET {path} HTTP/1.0\r\nhost: {address}\r\nauthorization: Bearer {caller}\r\n\r\n");
    let (mut io, mut answer) = (TcpStream::connect(address).await.unwrap(), String::new());
    io.write_all(request.as_bytes()).await.unwrap();
    io.read_to_string(&mut answer).await.unwrap();
    answer.split(' ').nth(1).expect("the connection ended without an answer").parse().unwrap()
}

#[tokio::test]
async fn plugins_decide_and_a_panic_fails_its_call_alone() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("config.yaml");
    std::fs::write(&file, CONFIG.replace("FILE", folder.path().join("state.db").to_str().unwrap())).unwrap();
    let node = ConfiguredNode::load(&ConfigSource::File(file)).unwrap().namespace("orders");
    let node = Box::pin(node.claim_mapper(Faulty(Names)).authorizer(Faulty(OwnNamespace)).start()).await.unwrap();
    let [http, console] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let http_address = http.local_addr().unwrap();
    node.serve_http(http).unwrap();
    let console_address = node.serve_console(console).unwrap();
    let mut client = WorkflowServiceClient::connect(format!("http://{}", node.address())).await.unwrap();

    for (caller, code, status, page) in [
        ("billing", Code::PermissionDenied, 403, 403),
        ("breaks-mapper", Code::Internal, 500, 502),
        ("breaks-authorizer", Code::Internal, 500, 502),
        ("orders", Code::Ok, 200, 200),
    ] {
        let mut request =
            Request::new(DescribeNamespaceRequest { namespace: "orders".to_owned(), ..Default::default() });
        request.metadata_mut().insert("authorization", format!("Bearer {caller}").parse().unwrap());
        let answer = client.describe_namespace(request).await;
        assert_eq!(answer.map_or_else(|status| status.code(), |_| Code::Ok), code, "{caller}");
        assert_eq!(status_of_page(http_address, "/api/v1/namespaces/orders", caller).await, status, "{caller} by HTTP");
        assert_eq!(
            status_of_page(console_address, "/namespaces/orders", caller).await,
            page,
            "{caller} in the console"
        );
    }
    assert!(node.stop(std::time::Duration::from_secs(10)).await.complete);
}
