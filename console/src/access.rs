//! Protection against CSRF and DNS rebinding, in addition to the authorizer's checks: another site must not act through
//! an authorized user's browser.

use std::net::{IpAddr, SocketAddr};

use http::{HeaderMap, header};

/// True if the `Host` header is acceptable. A loopback listener accepts only loopback names, because another site could
/// point its own name at this machine (DNS rebinding) and become same-origin.
pub(crate) fn is_own_host(listener: SocketAddr, headers: &HeaderMap) -> bool {
    if !listener.ip().is_loopback() {
        return true;
    }
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        _ => host,
    };
    let name = name.trim_start_matches('[').trim_end_matches(']');
    let name = name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase();
    name == "localhost"
        || name.ends_with(".localhost")
        || name.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

/// The CSRF check. True if the browser reports no cross-origin request and the form's token matches the cookie
/// (`kept`), which other sites cannot read.
pub(crate) fn is_same_origin_form(headers: &HeaderMap, kept: Option<&str>, brought: Option<&str>) -> bool {
    let header = |name| headers.get(name).and_then(|value: &http::HeaderValue| value.to_str().ok());
    let same_site = header(header::HeaderName::from_static("sec-fetch-site")).is_none_or(|site| site == "same-origin");
    let host = header(header::HOST);
    let same_origin = header(header::ORIGIN).is_none_or(|origin| {
        let named = origin.split_once("://").map(|(_, host)| host);
        named.is_some() && named == host
    });
    let same_token = kept.is_some_and(|kept| !kept.is_empty() && brought == Some(kept));
    same_site && same_origin && same_token
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn headers(given: &[(&'static str, &str)]) -> HeaderMap {
        given.iter().map(|(name, value)| (header::HeaderName::from_static(name), value.parse().unwrap())).collect()
    }

    #[test]
    fn a_loopback_listener_accepts_only_loopback_hosts() {
        let local = "127.0.0.1:8233".parse().unwrap();
        for host in ["localhost:8233", "127.0.0.1", "[::1]:8233", "perdure.localhost", "LOCALHOST."] {
            assert!(is_own_host(local, &headers(&[("host", host)])), "{host}");
        }
        for host in ["evil.example:8233", "localhost.evil.example", "10.0.0.1", "", "127.0.0.1.evil.example"] {
            assert!(!is_own_host(local, &headers(&[("host", host)])), "{host}");
        }
        assert!(!is_own_host(local, &HeaderMap::new()));
        assert!(is_own_host("10.0.0.1:8233".parse().unwrap(), &headers(&[("host", "console.example")])));
    }

    #[test]
    fn changes_come_from_our_own_forms() {
        let ours = [("host", "localhost:8233"), ("origin", "http://localhost:8233"), ("sec-fetch-site", "same-origin")];
        assert!(is_same_origin_form(&headers(&ours), Some("a"), Some("a")));
        assert!(is_same_origin_form(&headers(&ours[..1]), Some("a"), Some("a")), "tools send neither header");
        for (kept, brought) in
            [(None, None), (Some("a"), None), (None, Some("a")), (Some("a"), Some("b")), (Some(""), Some(""))]
        {
            assert!(!is_same_origin_form(&headers(&ours), kept, brought), "{kept:?} {brought:?}");
        }
        for strange in [("origin", "http://evil.example"), ("origin", "null"), ("sec-fetch-site", "cross-site")] {
            assert!(!is_same_origin_form(&headers(&[ours[0], strange]), Some("a"), Some("a")), "{strange:?}");
        }
    }
}
