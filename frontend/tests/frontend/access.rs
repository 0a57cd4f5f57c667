//! Tests the authorization of every RPC for each role, over a real connection.

use std::{collections::BTreeMap, net::TcpListener, sync::Arc, time::Duration};

use crate::support::{Parts, TestServer, answer_history, answer_matching};
use async_trait::async_trait;
use perdure_auth::{Access, AuthError, AuthInfo, ClaimMapper, Claims, Fetch, Guard, Own, Role, needed};
use perdure_config::static_config::{Authorization, AuthorizationProvider};
use perdure_frontend::ListenerOptions;
use perdure_kernel::{Clock, Timestamp, clock::ManualClock};
use perdure_proto::{FILE_DESCRIPTOR_SET, RPCS, api::workflowservice as ws};
use perdure_runtime::{ActorSystem, SystemClock};
use prost::{
    Message,
    bytes::{BufMut, Bytes},
};
use prost_types::FileDescriptorSet;
use tonic::{
    Code, Request, Status,
    client::Grpc,
    codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder},
    codegen::http::uri::PathAndQuery,
    transport::{Channel, Endpoint},
};

/// Reads tokens such as `reader@default`; `*` is every namespace.
struct Names;

#[async_trait]
impl ClaimMapper for Names {
    async fn claims(&self, info: &AuthInfo<'_>) -> Result<Arc<Claims>, AuthError> {
        let token = info.token.unwrap_or_default();
        let (role, namespace) = token.split_once('@').ok_or_else(|| AuthError("no role".to_owned()))?;
        let role = match role {
            "reader" => Role::READER,
            "writer" => Role::WRITER,
            "admin" => Role::ADMIN,
            _ => Role::WORKER,
        };
        let mut claims = Claims { subject: token.to_owned(), ..Claims::default() };
        match namespace {
            "*" => claims.system = role,
            namespace => claims.namespaces = BTreeMap::from([(namespace.to_owned(), role)]),
        }
        Ok(Arc::new(claims))
    }
}

struct Nowhere;

#[async_trait]
impl Fetch for Nowhere {
    async fn fetch(&self, uri: &str) -> Result<Vec<u8>, String> {
        Err(uri.to_owned())
    }
}

fn guard() -> Guard {
    let config = Authorization { authorizer: Some(AuthorizationProvider::Default).into(), ..Authorization::default() };
    let own = Own { claim_mapper: Some(Arc::new(Names)), authorizer: None };
    let clock: Arc<dyn Clock> = Arc::new(ManualClock::new(Timestamp::EPOCH));
    Guard::new(&config, own, Arc::new(Nowhere), &clock).unwrap().unwrap()
}

/// Sends bytes as they are, and takes any answer.
#[derive(Default)]
struct Raw;

impl Codec for Raw {
    type Encode = Bytes;
    type Decode = ();
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, item: Bytes, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put(item);
        Ok(())
    }
}

impl Decoder for Raw {
    type Item = ();
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<()>, Status> {
        prost::bytes::Buf::advance(buffer, prost::bytes::Buf::remaining(buffer));
        Ok(Some(()))
    }
}

/// A request that names `default` and nothing else.
fn request(api: &FileDescriptorSet, service: &str, rpc: &str) -> Bytes {
    let services = api.file.iter().flat_map(|file| &file.service);
    let service = services.filter(|it| it.name() == service).find(|it| it.method.iter().any(|it| it.name() == rpc));
    let input = service.unwrap().method.iter().find(|it| it.name() == rpc).unwrap().input_type().to_owned();
    let (package, name) = input.trim_start_matches('.').rsplit_once('.').unwrap();
    let messages = api.file.iter().filter(|file| file.package() == package).flat_map(|file| &file.message_type);
    let message = messages.into_iter().find(|message| message.name() == name).unwrap();
    let mut bytes = Vec::new();
    if let Some(field) = message.field.iter().find(|field| field.name() == "namespace") {
        prost::encoding::string::encode(field.number().cast_unsigned(), &"default".to_owned(), &mut bytes);
    }
    bytes.into()
}

async fn call(channel: &Channel, path: &str, body: Bytes, token: Option<&str>) -> Code {
    let mut client = Grpc::new(channel.clone());
    client.ready().await.unwrap();
    let mut request = Request::new(body);
    if let Some(token) = token {
        request.metadata_mut().insert("authorization", token.parse().unwrap());
    }
    let path: PathAndQuery = path.parse().unwrap();
    client.unary(request, path, Raw).await.map_or_else(|status| status.code(), |_| Code::Ok)
}

#[tokio::test]
async fn every_call_requires_its_role() {
    let server = TestServer::guarded(guard()).await;
    let api = FileDescriptorSet::decode(FILE_DESCRIPTOR_SET).unwrap();
    let callers = [
        (None, Access::Free, false),
        (Some("worker@default"), Access::Free, false),
        (Some("reader@default"), Access::Read, false),
        (Some("writer@default"), Access::Write, false),
        (Some("admin@default"), Access::Admin, false),
        (Some("admin@other"), Access::Free, false),
        (Some("reader@*"), Access::Read, true),
        (Some("writer@*"), Access::Write, true),
        (Some("admin@*"), Access::Admin, true),
    ];
    let mut wrong = Vec::new();
    let temporal =
        RPCS.iter().map(|(service, rpc)| (format!("temporal.api.{}", service.to_lowercase()), *service, rpc));
    let actors = perdure_kernel::actor_api::RPCS.iter().map(|rpc| ("perdure.actor".to_owned(), "ActorService", rpc));
    for (package, service, rpc) in temporal.chain(actors) {
        let path = format!("/{package}.v1.{service}/{rpc}");
        let needed = needed(&path).unwrap();
        let body = request(&api, service, rpc);
        for (token, has, of_cluster) in callers {
            // A caller that may read a namespace sees it listed.
            let listed = *rpc == "ListNamespaces" && (has >= Access::Read || token == Some("admin@other"));
            let may =
                listed || (needed.access <= has && (of_cluster || !needed.of_cluster || needed.access == Access::Free));
            let code = call(&server.channel, &path, body.clone(), token).await;
            if may == (code == Code::PermissionDenied) {
                wrong.push(format!("{rpc} by {token:?}: {code:?}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[tokio::test]
async fn what_belongs_to_the_cluster_is_for_its_administrators() {
    let server = TestServer::guarded(guard()).await;
    for (path, token, expected) in [
        ("/perdure.admin.v1.AdminService/DescribeNode", None, Code::PermissionDenied),
        ("/perdure.admin.v1.AdminService/DescribeNode", Some("admin@default"), Code::PermissionDenied),
        ("/perdure.admin.v1.AdminService/DescribeNode", Some("admin@*"), Code::Ok),
        ("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", Some("reader@*"), Code::PermissionDenied),
        ("/grpc.health.v1.Health/Check", None, Code::Ok),
        ("/elsewhere.v1.Service/Call", Some("admin@*"), Code::PermissionDenied),
        // A malformed token is not treated as anonymous.
        ("/temporal.api.workflowservice.v1.WorkflowService/GetSystemInfo", Some("nonsense"), Code::PermissionDenied),
    ] {
        assert_eq!(call(&server.channel, path, Bytes::new(), token).await, expected, "{path} {token:?}");
    }
}

#[tokio::test]
async fn a_denial_reveals_nothing() {
    let server = TestServer::guarded(guard()).await;
    let request = ws::DescribeNamespaceRequest { namespace: "no such namespace".to_owned(), ..Default::default() };
    let status = server.workflows().describe_namespace(request).await.unwrap_err();
    assert_eq!((status.code(), status.message()), (Code::PermissionDenied, "Request unauthorized."));
    assert_eq!(crate::support::detail(&status), "PermissionDeniedFailure");
}

#[tokio::test]
async fn an_internal_frontend_skips_authorization() {
    let parts = Parts::guarded(Default::default(), Some(Arc::new(guard())), answer_history, answer_matching).await;
    let system = ActorSystem::threads(1, Arc::new(SystemClock::new())).unwrap();
    for (trusted, expected) in [(false, Code::PermissionDenied), (true, Code::Ok)] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        parts.frontend.listen(&system, listener, ListenerOptions { tls: None, trusted }).unwrap();
        let channel = Endpoint::from_shared(address).unwrap().connect().await.unwrap();
        let path = "/perdure.admin.v1.AdminService/DescribeNode";
        assert_eq!(call(&channel, path, Bytes::new(), None).await, expected);
    }
    parts.frontend.leave(Duration::ZERO).await;
    assert!(system.shutdown(Duration::from_secs(10)).await.complete);
}

#[tokio::test]
async fn callers_see_the_namespaces_that_they_may_read() {
    let server = TestServer::guarded(guard()).await;
    for (token, expected) in [("reader@other", 1), ("reader@*", 5)] {
        let mut request = Request::new(ws::ListNamespacesRequest::default());
        request.metadata_mut().insert("authorization", token.parse().unwrap());
        let listed = server.workflows().list_namespaces(request).await.unwrap().into_inner().namespaces;
        assert_eq!(listed.len(), expected, "{token}");
    }
}
