//! The parsed request that page handlers receive.

use std::time::Duration;

use bytes::Bytes;
use http::{Method, header, request::Parts};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use perdure_frontend::InProcessChannel;
use perdure_kernel::Timestamp;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::{
    Console,
    address::{decode, parameters, token},
    caller::ServiceCaller,
    codec::Codec,
    connection::ListenerContext,
    file::SIZE_MAX,
    page::PageError,
};

/// Maximum form size in bytes: the gRPC request limit.
const FORM_SIZE_MAX: usize = perdure_frontend::REQUEST_SIZE_MAX;

/// Timeout for receiving a form.
const FORM_TIME_MAX: Duration = Duration::from_secs(30);

/// Timeout for receiving a file.
const FILE_TIME_MAX: Duration = Duration::from_secs(120);

/// Limits concurrent history imports; others wait. Each can use several times its file size in memory.
static FILES: Semaphore = Semaphore::const_new(2);

/// The header that carries the CSRF token in file uploads.
const TOKEN_HEADER: &str = "perdure-form";

/// Maximum number of query parameters or form fields.
const FIELDS_MAX: usize = 64;

/// Maximum number of path segments.
const SEGMENTS_MAX: usize = 16;

/// One request from a browser, with the user's credentials.
pub(crate) struct PageRequest {
    /// Calls the services as the user.
    pub(crate) caller: ServiceCaller,
    /// The decoded path segments.
    pub(crate) path: Vec<String>,
    /// True for a POST request.
    pub(crate) is_post: bool,
    /// The time of day.
    pub(crate) now: Timestamp,
    /// The CSRF token, which forms submit and a cookie stores.
    pub(crate) form_token: String,
    /// Whether the browser already has the CSRF cookie.
    pub(crate) is_known: bool,
    /// The request id that deduplicates a change.
    pub(crate) request_id: String,
    /// The user's sign-in token.
    pub(crate) credential: Option<String>,
    /// The user's codec server.
    pub(crate) codec: Option<Codec>,
    /// The original path and query, for the redirect after sign-in.
    pub(crate) address: String,
    /// The uploaded history file.
    pub(crate) file: Option<File>,
    parameters: Vec<(String, String)>,
    form: Vec<(String, String)>,
}

/// An uploaded file, with its permit from `FILES`.
pub(crate) struct File {
    pub(crate) bytes: Bytes,
    _place: SemaphorePermit<'static>,
}

/// A cookie name. It includes the port, because cookies are shared between the ports of a host.
pub(crate) fn cookie_name(what: &str, acceptor: ListenerContext) -> String {
    format!("perdure-{what}-{}", acceptor.address.port())
}

fn kept<'a>(parts: &'a Parts, name: &str) -> Option<&'a str> {
    let cookies = parts.headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
    let mut pairs = cookies.flat_map(|line| line.split(';')).filter_map(|pair| pair.trim().split_once('='));
    pairs.find(|(key, _)| *key == name).map(|(_, value)| value).filter(|value| !value.is_empty())
}

impl PageRequest {
    /// Parses a request. Rejects it if the `Host` or CSRF check fails.
    pub(crate) async fn read(
        console: &Console,
        channel: InProcessChannel,
        acceptor: ListenerContext,
        request: http::Request<Incoming>,
    ) -> Result<Self, PageError> {
        let (parts, body) = request.into_parts();
        if !crate::access::is_own_host(acceptor.address, &parts.headers) {
            return Err(PageError::Stranger);
        }
        let is_post = parts.method == Method::POST;
        if !is_post && parts.method != Method::GET && parts.method != Method::HEAD {
            return Err(PageError::Wrong("Use GET to read a page and POST to make a change.".to_owned()));
        }
        let form_token = kept(&parts, &cookie_name("form", acceptor));
        let is_ours = |brought: &str| crate::access::is_same_origin_form(&parts.headers, form_token, Some(brought));
        let (mut form, mut sent) = (Vec::new(), None);
        if let Some(shown) = parts.headers.get(TOKEN_HEADER).filter(|_| is_post) {
            if !shown.to_str().is_ok_and(is_ours) {
                return Err(PageError::NotOurForm);
            }
            sent = Some(file(&parts, body).await?);
        } else if is_post {
            form = fields(body).await?;
            if !is_ours(find(&form, "token")) {
                return Err(PageError::NotOurForm);
            }
        }
        let token = kept(&parts, &cookie_name("token", acceptor)).map(|token| decode(token, false));
        let path = parts.uri.path().split('/').filter(|segment| !segment.is_empty()).take(SEGMENTS_MAX);
        Ok(Self {
            caller: ServiceCaller::new(channel, &parts.headers, token.as_deref()),
            path: path.map(|segment| decode(segment, false)).collect(),
            is_post,
            now: console.clock.time_of_day(),
            is_known: form_token.is_some(),
            form_token: form_token.map_or_else(|| format!("{:032x}", (console.secrets)()), str::to_owned),
            request_id: format!("console-{:032x}", (console.secrets)()),
            credential: token,
            codec: kept(&parts, &cookie_name("codec", acceptor))
                .and_then(Codec::kept)
                .or_else(|| console.codec.clone()),
            address: parts.uri.path_and_query().map(ToString::to_string).unwrap_or_default(),
            file: sent,
            parameters: parameters(parts.uri.query().unwrap_or_default(), FIELDS_MAX),
            form,
        })
    }

    /// A query parameter; empty if absent.
    pub(crate) fn parameter(&self, name: &str) -> &str {
        find(&self.parameters, name)
    }

    /// A form field, trimmed.
    pub(crate) fn field(&self, name: &str) -> &str {
        find(&self.form, name).trim()
    }

    /// The page token in the URL.
    pub(crate) fn page_token(&self) -> Result<Bytes, PageError> {
        let token = token(self.parameter("page"));
        token.map(Bytes::from).ok_or_else(|| PageError::Wrong("The page token in the URL is invalid.".to_owned()))
    }
}

fn find<'a>(pairs: &'a [(String, String)], name: &str) -> &'a str {
    pairs.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str()).unwrap_or_default()
}

async fn fields(body: Incoming) -> Result<Vec<(String, String)>, PageError> {
    let body = received(body, FORM_SIZE_MAX, FORM_TIME_MAX).await?;
    Ok(parameters(&String::from_utf8_lossy(&body), FIELDS_MAX))
}

/// Receives an upload. If `Content-Length` is over the limit, rejects it without reading the body.
async fn file(parts: &Parts, body: Incoming) -> Result<File, PageError> {
    let told = parts.headers.get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse::<usize>().ok());
    if told.is_some_and(|length| length > SIZE_MAX) {
        return Err(too_large(SIZE_MAX));
    }
    let place = tokio::time::timeout(FORM_TIME_MAX, FILES.acquire()).await;
    let Ok(Ok(place)) = place else {
        return Err(PageError::Wrong("Too many files are being imported. Try again in a moment.".to_owned()));
    };
    Ok(File { bytes: received(body, SIZE_MAX, FILE_TIME_MAX).await?, _place: place })
}

async fn received(body: Incoming, size: usize, time: Duration) -> Result<Bytes, PageError> {
    let late = |_elapsed| PageError::Wrong("The upload timed out.".to_owned());
    let body = tokio::time::timeout(time, Limited::new(body, size).collect()).await.map_err(late)?;
    Ok(body.map_err(|_| too_large(size))?.to_bytes())
}

fn too_large(size: usize) -> PageError {
    PageError::Wrong(format!("The request is too large: at most {} MiB are allowed.", size / 1024 / 1024))
}
