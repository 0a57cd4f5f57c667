//! Reports oversized requests as grpc-go does. SDKs match its code and text to distinguish an oversized message from
//! other errors. Most SDKs compress their requests.

use http::{HeaderName, Response};
use tonic::{Code, Status, body::Body};

/// Prefix of tonic's error for an oversized message. The size and limit follow.
const TOO_LONG: &str = "Error, decoded message length too large: found ";
/// Prefix of tonic's error for a message that is oversized after decompression. The limit follows.
const UNPACKED_TOO_LONG: &str = "Error decompressing: size limit, of ";

/// Rewrites the errors that tonic returns before calling a handler.
pub(crate) fn rewrite_error(response: Response<Body>) -> Response<Body> {
    // Only an error has its status in the headers, so other responses cost just this lookup.
    static STATUS: HeaderName = HeaderName::from_static("grpc-status");
    let Some(code) = response.headers().get(&STATUS) else { return response };
    if code != "11" && code != "8" {
        return response;
    }
    let status = Status::from_header_map(response.headers());
    match status.and_then(|status| text(status.message())) {
        Some(text) => Status::new(Code::ResourceExhausted, text).into_http(),
        None => response,
    }
}

fn text(original: &str) -> Option<String> {
    if let Some(sizes) = original.strip_prefix(TOO_LONG) {
        let (size, rest) = sizes.split_once(" bytes, the limit is: ")?;
        let (size, limit) = (number(size)?, number(rest.strip_suffix(" bytes")?)?);
        return Some(format!("grpc: received message larger than max ({size} vs. {limit})"));
    }
    let limit = number(original.strip_prefix(UNPACKED_TOO_LONG)?.split_once(" bytes")?.0)?;
    Some(format!("grpc: received message after decompression larger than max {limit}"))
}

fn number(text: &str) -> Option<u64> {
    text.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_sizes() {
        for (original, expected) in [
            (
                "Error, decoded message length too large: found 5000000 bytes, the limit is: 4194304 bytes",
                Some("grpc: received message larger than max (5000000 vs. 4194304)"),
            ),
            (
                "Error decompressing: size limit, of 4194304 bytes, exceeded while decompressing message",
                Some("grpc: received message after decompression larger than max 4194304"),
            ),
            ("Error, decoded message", None),
            ("service rate limit exceeded", None),
        ] {
            assert_eq!(text(original).as_deref(), expected);
        }
    }
}
