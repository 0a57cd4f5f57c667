//! AWS Signature Version 4 for requests to Amazon OpenSearch Service.

use std::fmt::Write;

use aws_lc_rs::{digest, hmac};
use perdure_kernel::Timestamp;

use crate::options::AwsSigning;

/// The service name in signatures.
const SERVICE: &str = "es";

const ALGORITHM: &str = "AWS4-HMAC-SHA256";

/// The signed parts of a request.
pub(crate) struct Signed<'a> {
    pub(crate) method: &'a str,
    pub(crate) host: &'a str,
    /// As it is sent: encoded.
    pub(crate) path: &'a str,
    /// As it is sent: encoded, without `?`.
    pub(crate) query: &'a str,
    pub(crate) body: &'a [u8],
}

impl AwsSigning {
    /// The headers to add to a request. `now` is the wall-clock time.
    pub(crate) fn headers(&self, request: &Signed<'_>, now: Timestamp) -> Vec<(&'static str, String)> {
        let body = hex(digest::digest(&digest::SHA256, request.body).as_ref());
        let mut headers = vec![("host", request.host.to_owned())];
        headers.push(("x-amz-content-sha256", body.clone()));
        headers.push(("x-amz-date", moment(now)));
        if let Some(token) = &self.credentials.token {
            headers.push(("x-amz-security-token", token.clone()));
        }
        let authorization = self.authorization(request, &headers, &body, SERVICE);
        headers.push(("authorization", authorization));
        // The HTTP client sets the host header.
        headers.remove(0);
        headers
    }

    /// `headers` are sorted by their names, and one of them is the date.
    fn authorization(
        &self,
        request: &Signed<'_>,
        headers: &[(&'static str, String)],
        body: &str,
        service: &str,
    ) -> String {
        let date = headers.iter().find(|(name, _)| *name == "x-amz-date").map_or("", |(_, date)| date);
        let names: Vec<&str> = headers.iter().map(|(name, _)| *name).collect();
        let names = names.join(";");
        let lines: String = headers.iter().map(|(name, value)| format!("{name}:{}\n", value.trim())).collect();
        let mut query: Vec<String> = request.query.split('&').filter(|part| !part.is_empty()).map(with_value).collect();
        query.sort();
        let canonical = format!(
            "{}\n{}\n{}\n{lines}\n{names}\n{body}",
            request.method,
            encoded_again(request.path),
            query.join("&")
        );
        let day = date.get(..8).unwrap_or(date);
        let scope = format!("{day}/{}/{service}/aws4_request", self.region);
        let canonical = hex(digest::digest(&digest::SHA256, canonical.as_bytes()).as_ref());
        let text = format!("{ALGORITHM}\n{date}\n{scope}\n{canonical}");
        let first = format!("AWS4{}", self.credentials.secret).into_bytes();
        let key = [day, &self.region, service, "aws4_request"].iter().fold(first, |key, part| mac(&key, part));
        let signature = hex(&mac(&key, &text));
        format!(
            "{ALGORITHM} Credential={}/{scope}, SignedHeaders={names}, Signature={signature}",
            self.credentials.key_id
        )
    }
}

/// A parameter without a value has an empty one.
fn with_value(parameter: &str) -> String {
    if parameter.contains('=') { parameter.to_owned() } else { format!("{parameter}=") }
}

/// The canonical path is percent-encoded a second time.
fn encoded_again(path: &str) -> String {
    path.replace('%', "%25")
}

fn mac(key: &[u8], text: &str) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes()).as_ref().to_vec()
}

fn hex(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len() * 2);
    for byte in bytes {
        // Writing to a String cannot fail.
        let _ = write!(text, "{byte:02x}");
    }
    text
}

/// `20150830T123600Z`
fn moment(at: Timestamp) -> String {
    let text = Timestamp::from_nanos(at.as_nanos() - at.as_nanos().rem_euclid(1_000_000_000)).to_proto().to_string();
    text.replace(['-', ':'], "")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::options::AwsCredentials;

    fn signing(token: Option<&str>) -> AwsSigning {
        let credentials = AwsCredentials {
            key_id: "AKIDEXAMPLE".to_owned(),
            secret: "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY".to_owned(),
            token: token.map(str::to_owned),
        };
        AwsSigning { region: "us-east-1".to_owned(), credentials }
    }

    /// Amazon's own example, `get-vanilla`.
    #[test]
    fn signs_as_amazon_does() {
        let request = Signed { method: "GET", host: "example.amazonaws.com", path: "/", query: "", body: b"" };
        let at = Timestamp::from_rfc3339("2015-08-30T12:36:00.7Z").unwrap();
        let headers = [("host", request.host.to_owned()), ("x-amz-date", moment(at))];
        let body = hex(digest::digest(&digest::SHA256, b"").as_ref());
        assert_eq!(
            signing(None).authorization(&request, &headers, &body, "service"),
            "AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/20150830/us-east-1/service/aws4_request, \
             SignedHeaders=host;x-amz-date, Signature=5fa00fa31553b73ebf1942676e86291e8372ff2a2260956d9b8aae1d763fbf31"
        );
    }

    #[test]
    fn a_signature_covers_body_query_and_token() {
        let request = |query: &'static str, body: &'static [u8]| {
            let request = Signed { method: "POST", host: "h", path: "/i/_bulk", query, body };
            signing(Some("t")).headers(&request, Timestamp::EPOCH)
        };
        let names: Vec<&str> = request("", b"").iter().map(|(name, _)| *name).collect();
        assert_eq!(names, ["x-amz-content-sha256", "x-amz-date", "x-amz-security-token", "authorization"]);
        assert_ne!(request("", b"a"), request("", b"b"));
        assert_ne!(request("a=1", b""), request("a=2", b""));
        assert_eq!(request("b&a=1", b""), request("a=1&b=", b""));
    }
}
