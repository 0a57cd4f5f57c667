//! `authorizer: external`: delegates decisions to a service that implements Envoy's external authorization API.

use std::{collections::BTreeMap, fmt, io, sync::Arc, time::Duration};

use async_trait::async_trait;
use aws_lc_rs::digest::{SHA256, digest};
use perdure_config::{Problem, static_config::ExternalAuthorizer};
use perdure_kernel::Clock;
use perdure_proto::api::channel;
use perdure_tls::{ClientSide, dialer, reason};
use prost::Message;
use tokio::time::timeout;
use tonic::{
    client::Grpc,
    codegen::http::uri::{PathAndQuery, Uri},
    transport::{Channel, Endpoint},
};
use tonic_prost::ProstCodec;

use crate::{
    AuthError, Authorizer, CallContext, CallTarget, Claims, Decision, cache::ExpiringCache, forwarded::HeaderSelector,
};

/// The call that is made.
const CHECK: PathAndQuery = PathAndQuery::from_static("/envoy.service.auth.v3.Authorization/Check");

/// A client of `envoy.service.auth.v3.Authorization`. It fails closed: on a timeout the call is denied.
pub struct External {
    channel: Channel,
    tls: Option<Arc<ClientSide>>,
    forwarded: HeaderSelector,
    timeout: Duration,
    cache_for: Duration,
    clock: Arc<dyn Clock>,
    /// Decisions, keyed by the SHA-256 of the whole check request: any part may matter, and headers may be large or
    /// secret. Failures are not cached.
    answers: ExpiringCache<Vec<u8>, bool>,
}

impl External {
    /// Creates a client for the configured service. It connects on first use.
    ///
    /// # Errors
    ///
    /// The address, a certificate or a key cannot be used.
    pub fn new(config: &ExternalAuthorizer, clock: Arc<dyn Clock>) -> Result<Self, String> {
        let wrong = |why: String| format!("{} cannot be used: {why}", config.origin.key("address"));
        let uri: Uri = config.address.parse().map_err(|error| wrong(format!("{error}")))?;
        let tls = client_side(config).map_err(|problem| problem.cause.to_string())?.map(Arc::new);
        let port = uri.port_u16().unwrap_or(if tls.is_some() { 443 } else { 80 });
        let address = format!("{}:{port}", uri.host().unwrap_or_default());
        let dial = dialer(address, tls.clone());
        let connect = move || {
            let dialing = dial();
            async move { dialing.await.map_err(|error| io::Error::new(error.kind(), reason(&error))) }
        };
        let plain = format!("http://{}", uri.authority().map(ToString::to_string).unwrap_or_default());
        let endpoint = Endpoint::from_shared(plain).map_err(|error| wrong(error.to_string()))?;
        Ok(Self {
            channel: channel::lazy(&endpoint, connect),
            tls,
            forwarded: HeaderSelector::new(config),
            timeout: *config.timeout,
            cache_for: *config.cache_for,
            clock,
            answers: ExpiringCache::default(),
        })
    }

    /// Treats these headers, named in lower case, as credentials: no pattern of `external.headers` matches them.
    pub(crate) fn withholding(mut self, credentials: Vec<String>) -> Self {
        self.forwarded.credentials = credentials;
        self
    }

    pub(crate) fn tls(&self) -> Option<Arc<ClientSide>> {
        self.tls.clone()
    }

    async fn ask(&self, question: CheckRequest) -> Result<bool, AuthError> {
        let asking = async {
            let mut client = Grpc::new(self.channel.clone());
            client.ready().await.map_err(|error| error.to_string())?;
            let request = tonic::Request::new(question);
            let codec = ProstCodec::<CheckRequest, CheckResponse>::default();
            client.unary(request, CHECK, codec).await.map_err(|status| status.to_string())
        };
        let failed = |why: String| AuthError(format!("the external authorizer did not respond: {why}"));
        let answer = timeout(self.timeout, asking).await;
        let answer =
            answer.map_err(|_elapsed| failed(format!("timed out after {:?}", self.timeout)))?.map_err(failed)?;
        // As in Envoy, a response without a status allows the call.
        Ok(answer.into_inner().status.is_none_or(|status| status.code == 0))
    }
}

/// TLS towards the service; `None` for an `http://` address.
pub(crate) fn client_side(config: &ExternalAuthorizer) -> Result<Option<ClientSide>, Problem> {
    if !config.address.to_ascii_lowercase().starts_with("https://") {
        return Ok(None);
    }
    let (mut client, shown) = config.tls().sections();
    // A section that no file gives has no path for messages.
    client.origin.path = config.origin.key("tls");
    ClientSide::new(&client, &shown)
}

impl fmt::Debug for External {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("External")
    }
}

#[async_trait]
impl Authorizer for External {
    async fn decide(&self, claims: Option<&Claims>, target: &CallTarget<'_>) -> Result<Decision, AuthError> {
        self.decide_in_context(claims, target, &CallContext::default()).await
    }

    fn reads_header(&self, name: &str) -> bool {
        self.forwarded.includes(name)
    }

    async fn decide_in_context(
        &self,
        claims: Option<&Claims>,
        target: &CallTarget<'_>,
        context: &CallContext,
    ) -> Result<Decision, AuthError> {
        let decision = |allowed| if allowed { Decision::Allow } else { Decision::deny() };
        let question = question(claims, target, context);
        let asked = digest(&SHA256, &question.encode_to_vec()).as_ref().to_vec();
        let now = self.clock.now();
        if let Some(allowed) = self.answers.get(&asked, now) {
            return Ok(decision(allowed));
        }
        let allowed = self.ask(question).await?;
        if !self.cache_for.is_zero() {
            self.answers.put(asked, allowed, now + self.cache_for, now);
        }
        Ok(decision(allowed))
    }
}

fn question(claims: Option<&Claims>, target: &CallTarget<'_>, call: &CallContext) -> CheckRequest {
    // Omit the port, which would give every connection its own cache key.
    let socket = call.address.map(|address| SocketAddress { address: address.to_string() });
    let none = Claims::default();
    let claims = claims.unwrap_or(&none);
    let role: Vec<&str> = claims.role_in(target.namespace).names().collect();
    let context = [
        ("namespace", target.namespace.to_owned()),
        ("subject", claims.subject.clone()),
        ("groups", claims.groups.join(",")),
        ("roles", role.join(",")),
        ("certificate", claims.certificate.join(",")),
    ];
    CheckRequest {
        attributes: Some(AttributeContext {
            source: Some(EnvoyPeer {
                address: socket.map(|socket| EnvoyAddress { socket: Some(socket) }),
                principal: claims.subject.clone(),
            }),
            request: Some(EnvoyRequest {
                http: Some(HttpRequest {
                    method: "POST".to_owned(),
                    headers: call.headers.clone(),
                    path: target.api.to_owned(),
                    protocol: "HTTP/2".to_owned(),
                }),
            }),
            context: context.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
        }),
    }
}

// The subset of Envoy's messages that is used, with Envoy's field numbers.

#[derive(Clone, PartialEq, Message)]
struct CheckRequest {
    #[prost(message, optional, tag = "1")]
    attributes: Option<AttributeContext>,
}

#[derive(Clone, PartialEq, Message)]
struct AttributeContext {
    #[prost(message, optional, tag = "1")]
    source: Option<EnvoyPeer>,
    #[prost(message, optional, tag = "4")]
    request: Option<EnvoyRequest>,
    #[prost(btree_map = "string, string", tag = "10")]
    context: BTreeMap<String, String>,
}

#[derive(Clone, PartialEq, Message)]
struct EnvoyPeer {
    #[prost(message, optional, tag = "1")]
    address: Option<EnvoyAddress>,
    #[prost(string, tag = "4")]
    principal: String,
}

#[derive(Clone, PartialEq, Message)]
struct EnvoyAddress {
    #[prost(message, optional, tag = "1")]
    socket: Option<SocketAddress>,
}

#[derive(Clone, PartialEq, Message)]
struct SocketAddress {
    #[prost(string, tag = "2")]
    address: String,
}

#[derive(Clone, PartialEq, Message)]
struct EnvoyRequest {
    #[prost(message, optional, tag = "2")]
    http: Option<HttpRequest>,
}

#[derive(Clone, PartialEq, Message)]
struct HttpRequest {
    #[prost(string, tag = "2")]
    method: String,
    #[prost(btree_map = "string, string", tag = "3")]
    headers: BTreeMap<String, String>,
    #[prost(string, tag = "4")]
    path: String,
    #[prost(string, tag = "10")]
    protocol: String,
}

#[derive(Clone, PartialEq, Message)]
struct CheckResponse {
    #[prost(message, optional, tag = "1")]
    status: Option<RpcStatus>,
}

#[derive(Clone, PartialEq, Message)]
struct RpcStatus {
    #[prost(int32, tag = "1")]
    code: i32,
}
