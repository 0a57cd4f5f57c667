//! The JSON formats that a client can request.

use http::{HeaderMap, HeaderValue, header};

/// How JSON is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct JsonStyle {
    /// Indent the output.
    pub(super) pretty: bool,
    /// Payloads are plain values.
    pub(super) shorthand: bool,
}

/// The media type of each format.
const NAMES: [(&str, JsonStyle); 4] = [
    ("application/json", JsonStyle::PLAIN),
    ("application/json+pretty", JsonStyle { pretty: true, ..JsonStyle::PLAIN }),
    ("application/json+no-payload-shorthand", JsonStyle { shorthand: false, ..JsonStyle::PLAIN }),
    ("application/json+pretty+no-payload-shorthand", JsonStyle { pretty: true, shorthand: false }),
];

impl JsonStyle {
    /// The default format.
    pub(super) const PLAIN: Self = Self { pretty: false, shorthand: true };

    /// The format of a request, from its `Content-Type`.
    pub(super) fn given(headers: &HeaderMap) -> Self {
        named(headers, &header::CONTENT_TYPE).unwrap_or(JsonStyle::PLAIN)
    }

    /// The format of the response: from the query, else from `Accept`, else that of the request.
    pub(super) fn asked(headers: &HeaderMap, query: &str) -> Self {
        let has = |wanted: &str| query.split('&').any(|pair| pair.split('=').next() == Some(wanted));
        let (pretty, full) = (has("pretty"), has("noPayloadShorthand"));
        if pretty || full {
            return Self { pretty, shorthand: !full };
        }
        named(headers, &header::ACCEPT).unwrap_or_else(|| Self::given(headers))
    }

    pub(super) fn content_type(self) -> HeaderValue {
        let name = NAMES.iter().find(|(_, form)| *form == self).map_or(NAMES[0].0, |(name, _)| name);
        HeaderValue::from_static(name)
    }
}

fn named(headers: &HeaderMap, header: &header::HeaderName) -> Option<JsonStyle> {
    let given = headers.get_all(header).iter().filter_map(|value| value.to_str().ok());
    let names = given.map(|value| value.split(';').next().unwrap_or_default().trim());
    let form = |name: &str| NAMES.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, form)| *form);
    names.filter_map(form).next()
}
