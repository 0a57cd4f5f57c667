//! Temporal's HTTP API: the gRPC calls, as JSON.
//!
//! No code here is specific to an RPC. Paths come from the API definition ([`routes`]), and messages are converted to
//! and from JSON by their descriptors ([`perdure_json`]). Each request becomes an in-process gRPC call and passes the
//! same checks as any other. The tables are built on first use, so a server without HTTP clients does not pay for them.

mod body;
mod headers;
mod json_style;
mod openapi;
mod parameters;
mod routes;
#[cfg(test)]
mod tests;

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use hyper::body::Incoming;
use perdure_json::{
    Leniency,
    schema::{MessageId, Schema},
};
use prost::Message;
use tokio::time::timeout;
use tonic::{Code, Extensions, Status, body::Body, client::Grpc, metadata::MetadataMap, service::Routes as Services};

use crate::{
    SettingsSource,
    access::RemoteClient,
    call,
    connections::{Reservation, arrived},
};
use headers::ForwardedHeaders;
use json_style::JsonStyle;
use openapi::SpecVersion;
use perdure_proto::api::codec::Raw;
use routes::{HttpRoute, RouteMatch, Routes};

/// The message type of error responses.
const STATUS: &str = "google.rpc.Status";

/// The API. Clones share what is built.
#[derive(Clone)]
pub(crate) struct HttpApi(Arc<Parts>);

struct Parts {
    forwarded: ForwardedHeaders,
    settings: SettingsSource,
    tables: OnceLock<Option<Tables>>,
}

#[derive(Debug)]
struct Tables {
    schema: &'static Schema,
    routes: Routes,
    status: MessageId,
    /// The OpenAPI documents by [`SpecVersion`], built on first use.
    documents: [OnceLock<Bytes>; 2],
}

/// A request's peer, and the services that handle it.
pub(crate) struct RequestContext {
    pub(crate) services: Services,
    pub(crate) held: Arc<Reservation>,
    pub(crate) peer: Arc<RemoteClient>,
}

impl HttpApi {
    /// Passes these headers on to services too: names, or `prefix*`.
    pub(crate) fn new(forwarded: &[String], settings: &SettingsSource) -> Self {
        let (forwarded, settings) = (ForwardedHeaders::new(forwarded), Arc::clone(settings));
        Self(Arc::new(Parts { forwarded, settings, tables: OnceLock::new() }))
    }

    /// Answers a request.
    pub(crate) async fn answer(&self, request: Request<Incoming>, request_context: RequestContext) -> Response<Body> {
        let Some(tables) = self.0.tables.get_or_init(Tables::build) else {
            return respond(StatusCode::INTERNAL_SERVER_ERROR, JsonStyle::PLAIN, Vec::new());
        };
        let form = JsonStyle::asked(request.headers(), request.uri().query().unwrap_or_default());
        let host = headers::check_host(&request, &(self.0.settings)().http_allowed_hosts);
        if let Some(version) =
            SpecVersion::at(request.uri().path()).filter(|_| host.is_ok() && request.method() == Method::GET)
        {
            return tables.describe(version);
        }
        let answering = async {
            host?;
            tables.call(request, request_context, &self.0.forwarded).await
        };
        let answered = match answering.await {
            Ok((message, bytes)) => tables.json(message, form, &bytes).map(|json| (StatusCode::OK, json)),
            Err(status) => Err(status),
        };
        let (code, json) = answered.unwrap_or_else(|status| tables.refusal(&status, form));
        respond(code, form, json)
    }
}

impl Tables {
    fn build() -> Option<Self> {
        let schema = Schema::shared()?;
        Some(Self { routes: Routes::new(schema), status: schema.find(STATUS)?, schema, documents: Default::default() })
    }

    fn describe(&self, version: SpecVersion) -> Response<Body> {
        let document = self.documents[version as usize]
            .get_or_init(|| openapi::document(self.schema, self.status, version).into());
        let mut response = Response::new(Body::new(body::BufferedBody::new(document.clone())));
        response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(version.content_type()));
        response
    }

    /// Makes the request's call, and returns the response with its message type.
    async fn call(
        &self,
        request: Request<Incoming>,
        request_context: RequestContext,
        forwarded: &ForwardedHeaders,
    ) -> Result<(MessageId, Bytes), Status> {
        let (head, body) = request.into_parts();
        if headers::is_cross_site(&head.headers) {
            return Err(Status::permission_denied("cross-site browser requests are not allowed"));
        }
        let (route, fields) = match self.routes.find(head.method.as_str(), head.uri.path()) {
            RouteMatch::Route(route, fields) => (route, fields),
            RouteMatch::OtherMethod => return Err(Status::unimplemented("Method Not Allowed")),
            RouteMatch::Nothing => return Err(Status::not_found("Not Found")),
        };
        let time = match head.headers.get(&call::TIMEOUT).map(|value| value.to_str().unwrap_or_default()) {
            None => None,
            Some(text) => Some(call::timeout(text).ok_or_else(|| invalid(format!("invalid grpc-timeout: {text}")))?),
        };
        let RequestContext { mut services, held, peer } = request_context;
        let json = body::read(body, &held).await?;
        let query = head.uri.query().unwrap_or_default();
        let message = self.request(route, &fields, query, (&head.headers, &json)).map_err(invalid)?;
        drop(json);

        metrics::counter!("http_service_requests", "service_name" => "frontend", "operation" => route.rpc.path().to_owned())
            .increment(1);
        let metadata = MetadataMap::from_headers(forwarded.metadata(&head.headers, &peer));
        let mut extensions = Extensions::new();
        extensions.insert(peer);
        let request = tonic::Request::from_parts(metadata, extensions, message.into());
        let answering = async {
            let mut services = Grpc::new(&mut services).max_decoding_message_size(usize::MAX);
            services.unary(request, route.rpc.clone(), Raw).await
        };
        let answer = match time {
            None => answering.await,
            Some(time) => {
                let late = |_elapsed| Err(Status::deadline_exceeded("context deadline exceeded"));
                timeout(time, answering).await.unwrap_or_else(late)
            }
        };
        let (_, message, mut extensions) = answer?.into_parts();
        arrived(&mut extensions);
        Ok((route.output, message))
    }

    /// Builds the protobuf request from the body, then the path, then the query.
    fn request(
        &self,
        route: &HttpRoute,
        fields: &[(&str, String)],
        query: &str,
        (headers, json): (&HeaderMap, &[u8]),
    ) -> Result<Vec<u8>, String> {
        let mut message = if route.body {
            let takes = Leniency { shorthand: JsonStyle::given(headers).shorthand, ..Leniency::default() };
            perdure_json::read(self.schema, route.input, takes, json).map_err(|error| error.to_string())?
        } else {
            Vec::new()
        };
        route.put(self.schema, fields, &mut message)?;
        if !route.body {
            parameters::put_query(self.schema, route, query, &mut message)?;
        }
        Ok(message)
    }

    fn json(&self, message: MessageId, form: JsonStyle, bytes: &[u8]) -> Result<Vec<u8>, Status> {
        let json = perdure_json::write(self.schema, message, form.shorthand, bytes);
        let json = json.map_err(|_| Status::internal("the response cannot be encoded as JSON"))?;
        Ok(if form.pretty { perdure_json::indent(&json) } else { json })
    }

    /// Encodes an error and its details as `google.rpc.Status`.
    fn refusal(&self, status: &Status, form: JsonStyle) -> (StatusCode, Vec<u8>) {
        let short;
        let details = if status.details().is_empty() {
            let (code, message) = (status.code() as i32, status.message().to_owned());
            short = perdure_proto::google::rpc::Status { code, message, details: Vec::new() }.encode_to_vec();
            &short
        } else {
            status.details()
        };
        (http_status(status.code()), self.json(self.status, form, details).unwrap_or_default())
    }
}

fn invalid(text: String) -> Status {
    Status::invalid_argument(text)
}

fn respond(code: StatusCode, form: JsonStyle, json: Vec<u8>) -> Response<Body> {
    let mut response = Response::new(Body::new(body::BufferedBody::new(json)));
    *response.status_mut() = code;
    response.headers_mut().insert(header::CONTENT_TYPE, form.content_type());
    response
}

/// Maps gRPC codes to HTTP statuses, as grpc-gateway does.
fn http_status(code: Code) -> StatusCode {
    match code {
        Code::Ok => StatusCode::OK,
        // nginx's "Client Closed Request", which has no constant.
        Code::Cancelled => StatusCode::from_u16(499).unwrap_or(StatusCode::BAD_REQUEST),
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => StatusCode::BAD_REQUEST,
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::AlreadyExists | Code::Aborted => StatusCode::CONFLICT,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::Unknown | Code::Internal | Code::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
    }
}
