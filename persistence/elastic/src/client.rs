//! The HTTP client for an Elasticsearch or OpenSearch cluster.

use std::{
    error::Error,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use http::{
    HeaderValue, Method, Request, StatusCode,
    header::{AUTHORIZATION, CONTENT_TYPE},
};
use http_body_util::{BodyExt, Full, Limited};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::{
    client::legacy::{Client as Http, connect::HttpConnector},
    rt::{TokioExecutor, TokioTimer},
};
use perdure_kernel::Clock;
use perdure_persistence::{Operation, StoreError, StoreErrorKind};
use perdure_tls::DatabaseTls;
use serde_json::Value;

use crate::{
    options::{Address, AwsSigning, ElasticOptions},
    signing::Signed,
};

/// Maximum response size in bytes. A larger response is an error. The largest responses are pages with large memos.
const ANSWER_MAX: usize = 256 << 20;

/// Idle connections kept for each address.
const IDLE_PER_HOST_MAX: usize = 32;

/// How long a server may take to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The response timeout. A caller with a shorter deadline cancels earlier.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// Sends requests to one of the configured addresses, and fails over to the next.
pub(crate) struct ElasticClient {
    http: Http<HttpsConnector<HttpConnector>, Full<Bytes>>,
    addresses: Vec<Address>,
    /// The index of the current address.
    turn: AtomicUsize,
    authorization: Option<HeaderValue>,
    signing: Option<AwsSigning>,
    log: bool,
    clock: Arc<dyn Clock>,
}

/// A server's response.
#[derive(Debug)]
pub(crate) struct HttpResponse {
    pub(crate) status: StatusCode,
    /// `Null` if the body is not JSON.
    pub(crate) body: Value,
}

/// Why a request got no response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RequestError {
    /// The request did not reach a server.
    Unsent(String),
    /// The request may have reached a server.
    Lost(String),
}

/// The content type of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ContentType {
    Json,
    /// Newline-delimited JSON.
    Lines,
}

impl ElasticClient {
    /// Creates a client. The error names the invalid option.
    pub(crate) fn new(options: &ElasticOptions, clock: Arc<dyn Clock>) -> Result<Self, String> {
        let tls = options.tls.clone().unwrap_or_else(|| DatabaseTls { verify_host: true, ..DatabaseTls::default() });
        let needs_tls = options.addresses.iter().any(|address| address.tls);
        // The system may have no CAs, and needs none without TLS.
        let tls = if needs_tls { tls } else { DatabaseTls::default() };
        let tls = tls.config().map_err(|reason| format!("tls cannot be used: {reason}"))?;
        let mut connector = HttpConnector::new();
        connector.enforce_http(false);
        connector.set_nodelay(true);
        connector.set_connect_timeout(Some(CONNECT_TIMEOUT));
        let connector = HttpsConnectorBuilder::new()
            .with_tls_config(Arc::unwrap_or_clone(tls))
            .https_or_http()
            .enable_http1()
            .wrap_connector(connector);
        let mut http = Http::builder(TokioExecutor::new());
        http.pool_timer(TokioTimer::new()).pool_max_idle_per_host(IDLE_PER_HOST_MAX);
        http.pool_idle_timeout(options.idle_timeout);
        let authorization = options.login.as_ref().map(|login| {
            let text = STANDARD.encode(format!("{}:{}", login.user, login.password));
            let mut header = HeaderValue::try_from(format!("Basic {text}")).map_err(|error| error.to_string())?;
            header.set_sensitive(true);
            Ok::<_, String>(header)
        });
        Ok(Self {
            http: http.build(connector),
            addresses: options.addresses.clone(),
            turn: AtomicUsize::new(0),
            authorization: authorization.transpose()?,
            signing: options.signing.clone(),
            log: options.log_requests,
            clock,
        })
    }

    /// Sends a request to the current server, skipping unreachable ones. `path` starts with `/` and may have a query.
    pub(crate) async fn send(
        &self,
        method: Method,
        path: &str,
        form: ContentType,
        body: Bytes,
    ) -> Result<HttpResponse, RequestError> {
        let mut last = RequestError::Unsent("there is no address".to_owned());
        for _ in &self.addresses {
            let turn = self.turn.load(Ordering::Relaxed);
            let address = &self.addresses[turn % self.addresses.len()];
            let began = Instant::now();
            let answer = self.ask(address, &method, path, form, body.clone()).await;
            if self.log {
                let status = answer.as_ref().map_or(0, |answer| answer.status.as_u16());
                tracing::info!(%address, %method, path, status, took = ?began.elapsed(), "request");
            }
            match answer {
                Err(failure) => {
                    // Move other requests to the next address too, unless another request already has.
                    let next = turn.wrapping_add(1);
                    let _ = self.turn.compare_exchange(turn, next, Ordering::Relaxed, Ordering::Relaxed);
                    let lost = matches!(failure, RequestError::Lost(_));
                    last = failure;
                    if lost {
                        break;
                    }
                }
                answer => return answer,
            }
        }
        Err(last)
    }

    async fn ask(
        &self,
        address: &Address,
        method: &Method,
        path: &str,
        form: ContentType,
        body: Bytes,
    ) -> Result<HttpResponse, RequestError> {
        let (path, query) = path.split_once('?').unwrap_or((path, ""));
        let (path, query) = (format!("{}{path}", address.prefix), [query, &address.query].join("&"));
        let query = query.trim_matches('&');
        let scheme = if address.tls { "https" } else { "http" };
        let mut request = Request::builder()
            .method(method)
            .uri(format!("{scheme}://{}{path}{}{query}", address.host, if query.is_empty() { "" } else { "?" }))
            .header(
                CONTENT_TYPE,
                match form {
                    ContentType::Json => "application/json",
                    ContentType::Lines => "application/x-ndjson",
                },
            );
        if let Some(authorization) = &self.authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        if let Some(signing) = &self.signing {
            let signed = Signed { method: method.as_str(), host: &address.host, path: &path, query, body: &body };
            for (name, value) in signing.headers(&signed, self.clock.time_of_day()) {
                request = request.header(name, value);
            }
        }
        let request = request.body(Full::new(body)).map_err(|error| RequestError::Unsent(error.to_string()))?;
        let answer = async {
            let answer = self.http.request(request).await.map_err(|error| {
                let reason = reason(&error);
                if error.is_connect() { RequestError::Unsent(reason) } else { RequestError::Lost(reason) }
            })?;
            let (head, body) = answer.into_parts();
            let body =
                Limited::new(body, ANSWER_MAX).collect().await.map_err(|error| RequestError::Lost(reason(&*error)))?;
            let body = serde_json::from_slice(&body.to_bytes()).unwrap_or_default();
            Ok(HttpResponse { status: head.status, body })
        };
        let late = |_elapsed| Err(RequestError::Lost(format!("no response within {} s", ANSWER_TIMEOUT.as_secs())));
        tokio::time::timeout(ANSWER_TIMEOUT, answer).await.unwrap_or_else(late)
    }
}

/// The root cause of an error. The outer layers only add internal context.
fn reason(error: &(dyn Error + 'static)) -> String {
    let mut innermost = error;
    while let Some(cause) = innermost.source() {
        innermost = cause;
    }
    innermost.to_string()
}

impl RequestError {
    pub(crate) fn reason(&self) -> &str {
        match self {
            Self::Unsent(reason) | Self::Lost(reason) => reason,
        }
    }

    /// Converts the failure to a store error.
    pub(crate) fn of(self, operation: Operation) -> StoreError {
        let kind = match (&self, operation) {
            (Self::Lost(_), Operation::WriteVisibility) => StoreErrorKind::OutcomeUnknown,
            (Self::Unsent(_) | Self::Lost(_), _) => StoreErrorKind::Unavailable,
        };
        StoreError::new(kind, operation.name(), self.reason())
    }
}

impl HttpResponse {
    /// The server's error message, in one line.
    pub(crate) fn reason(&self) -> String {
        let error = &self.body["error"];
        // The root cause is more informative than the outer error.
        let cause = error["root_cause"].get(0).unwrap_or(error);
        match (cause["type"].as_str(), cause["reason"].as_str()) {
            (Some(kind), Some(reason)) => format!("{kind}: {reason}"),
            _ => format!("the response is {}", self.status),
        }
    }

    /// Returns the body of a successful response, or else a store error.
    pub(crate) fn checked(self, operation: Operation) -> Result<Value, StoreError> {
        if self.status.is_success() {
            return Ok(self.body);
        }
        Err(StoreError::new(refusal(self.status, &self.reason()), operation.name(), self.reason()))
    }
}

/// The error kind for an HTTP error status.
pub(crate) fn refusal(status: StatusCode, reason: &str) -> StoreErrorKind {
    match status {
        _ if reason.starts_with("cluster_block_exception") => StoreErrorKind::ReadOnly,
        // Overload, a proxy, or something that an operator can fix, such as a password or an index.
        StatusCode::TOO_MANY_REQUESTS | StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN | StatusCode::NOT_FOUND => {
            StoreErrorKind::Unavailable
        }
        status if status.is_server_error() => StoreErrorKind::Unavailable,
        _ => StoreErrorKind::Corrupt,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use serde_json::json;

    use super::*;

    #[test]
    fn errors_say_whether_to_retry() {
        for (status, kind, expected) in [
            (429, "es_rejected_execution_exception", StoreErrorKind::Unavailable),
            (403, "cluster_block_exception", StoreErrorKind::ReadOnly),
            (401, "security_exception", StoreErrorKind::Unavailable),
            (404, "index_not_found_exception", StoreErrorKind::Unavailable),
            (503, "search_phase_execution_exception", StoreErrorKind::Unavailable),
            (400, "parsing_exception", StoreErrorKind::Corrupt),
        ] {
            let status = StatusCode::from_u16(status).unwrap_or_default();
            let body =
                json!({"error": {"root_cause": [{"type": kind, "reason": "r"}], "type": "outer", "reason": "o"}});
            let error = HttpResponse { status, body }.checked(Operation::ListVisibility).unwrap_err();
            assert_eq!((error.kind, error.message), (expected, format!("{kind}: r")));
        }
    }
}
