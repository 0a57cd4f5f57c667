//! HTTP responses and their security headers.

use bytes::Bytes;
use http::{HeaderValue, Response, StatusCode, header};
use http_body_util::{BodyExt, Full, StreamBody, combinators::UnsyncBoxBody};
use hyper::body::Frame;
use maud::Markup;
use tonic::Status;

/// A body that may be streamed. An error closes the connection, so the browser does not treat a partial body as
/// complete.
pub(crate) type ResponseBody = UnsyncBoxBody<Bytes, Status>;

/// The Content Security Policy: no external resources, inline scripts or styles, or framing. The codec server's origin
/// is appended to `connect-src`.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; form-action 'self'; \
                      base-uri 'none'; frame-ancestors 'none'; connect-src 'self'";

/// A response without the common headers.
#[derive(Debug)]
pub(crate) struct PageResponse(Response<ResponseBody>);

impl PageResponse {
    fn new(status: StatusCode, kind: &'static str, body: impl Into<Bytes>) -> Self {
        let body = Full::new(body.into()).map_err(|never| match never {}).boxed_unsync();
        let mut response = Response::new(body);
        *response.status_mut() = status;
        response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
        Self(response)
    }

    /// A page.
    pub(crate) fn page(status: StatusCode, page: Markup) -> Self {
        Self::new(status, "text/html; charset=utf-8", page.into_string())
    }

    /// A 303 redirect. `Location` is omitted if the URL is not a valid header value.
    pub(crate) fn see(address: &str) -> Self {
        let mut reply = Self::new(StatusCode::SEE_OTHER, "text/plain", "");
        if let Ok(address) = HeaderValue::try_from(address) {
            reply.0.headers_mut().insert(header::LOCATION, address);
        }
        reply
    }

    /// A static asset, which browsers may cache forever.
    pub(crate) fn asset(kind: &'static str, content: &'static [u8]) -> Self {
        let mut reply = Self::new(StatusCode::OK, kind, content);
        let kept = HeaderValue::from_static("public, max-age=31536000, immutable");
        reply.0.headers_mut().insert(header::CACHE_CONTROL, kept);
        reply
    }

    /// A streamed download.
    pub(crate) fn download(
        name: &str,
        parts: impl futures::Stream<Item = Result<Bytes, Status>> + Send + 'static,
    ) -> Self {
        let frames = futures::StreamExt::map(parts, |part| part.map(Frame::data));
        let mut response = Response::new(StreamBody::new(frames).boxed_unsync());
        response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        let plain = |c: char| if c.is_ascii_alphanumeric() || "-_.".contains(c) { c } else { '_' };
        let name: String = name.chars().map(plain).collect();
        if let Ok(value) = HeaderValue::try_from(format!("attachment; filename=\"{name}\"")) {
            response.headers_mut().insert(header::CONTENT_DISPOSITION, value);
        }
        Self(response)
    }

    /// Sets an `HttpOnly`, `SameSite=Strict` cookie. An empty value deletes it.
    pub(crate) fn keep(mut self, name: &str, value: &str, secure: bool) -> Self {
        let secure = if secure { "; Secure" } else { "" };
        let age = if value.is_empty() { "; Max-Age=0" } else { "" };
        let cookie = format!("{name}={value}; Path=/; HttpOnly; SameSite=Strict{secure}{age}");
        if let Ok(cookie) = HeaderValue::try_from(cookie) {
            self.0.headers_mut().append(header::SET_COOKIE, cookie);
        }
        self
    }

    /// Adds the common headers. The page may connect only to this console and `codec`.
    pub(crate) fn finish(self, codec: Option<&str>) -> Response<ResponseBody> {
        let policy = format!("{POLICY} {}", codec.unwrap_or_default());
        let mut response = self.0;
        let headers = response.headers_mut();
        headers.entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
        if let Ok(policy) = HeaderValue::try_from(policy.trim_end()) {
            headers.insert(header::CONTENT_SECURITY_POLICY, policy);
        }
        for (name, value) in [
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (header::X_FRAME_OPTIONS, "DENY"),
            (header::REFERRER_POLICY, "same-origin"),
        ] {
            headers.insert(name, HeaderValue::from_static(value));
        }
        response
    }
}
