//! Page URLs: built here and parsed in `visit`. They match those of Temporal's Web UI where it has the page, so
//! existing links keep working.

use std::fmt::Write;

/// A URL builder: path segments, then query parameters. Both are percent-encoded.
#[derive(Clone, Debug, Default)]
pub(crate) struct UrlBuilder {
    text: String,
    has_parameters: bool,
}

impl UrlBuilder {
    /// The URL of a page in a namespace.
    pub(crate) fn of(namespace: &str, page: &str) -> Self {
        Self::default().to("namespaces").to(namespace).to(page)
    }

    /// The URL of an execution.
    pub(crate) fn execution(namespace: &str, workflow: &str, run: &str) -> Self {
        let address = Self::of(namespace, "workflows").to(workflow);
        if run.is_empty() { address } else { address.to(run) }
    }

    /// The URL of the history import page.
    pub(crate) fn file() -> Self {
        Self::default().to("open")
    }

    /// Appends a path segment.
    pub(crate) fn to(mut self, segment: &str) -> Self {
        self.text.push('/');
        encode(segment, &mut self.text);
        self
    }

    /// Appends a query parameter, unless its value is empty.
    pub(crate) fn with(mut self, name: &str, value: &str) -> Self {
        if !value.is_empty() {
            self.text.push(if self.has_parameters { '&' } else { '?' });
            self.has_parameters = true;
            self.text.push_str(name);
            self.text.push('=');
            encode(value, &mut self.text);
        }
        self
    }
}

impl std::fmt::Display for UrlBuilder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text)
    }
}

impl maud::Render for UrlBuilder {
    fn render_to(&self, buffer: &mut String) {
        // `&` is the only character of an encoded URL that HTML must escape.
        buffer.push_str(&self.text.replace('&', "&amp;"));
    }
}

fn encode(text: &str, into: &mut String) {
    // Browsers would resolve `.` and `..` as relative segments.
    let dots = !text.is_empty() && text.bytes().all(|byte| byte == b'.');
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-_~".contains(&byte) || (byte == b'.' && !dots) {
            into.push(char::from(byte));
        } else {
            // Writing to a String cannot fail.
            let _ = write!(into, "%{byte:02X}");
        }
    }
}

/// Percent-decodes a path segment or, with `plus`, a query or form value, where `+` is a space. Invalid UTF-8 is
/// replaced.
pub(crate) fn decode(text: &str, plus: bool) -> String {
    let (mut bytes, mut rest) = (Vec::with_capacity(text.len()), text.as_bytes());
    while let Some((&first, after)) = rest.split_first() {
        rest = after;
        let hex = |at: usize| after.get(at).and_then(|digit| char::from(*digit).to_digit(16));
        match (first, hex(0), hex(1)) {
            (b'%', Some(high), Some(low)) => {
                bytes.push(u8::try_from(high * 16 + low).unwrap_or_default());
                rest = &after[2..];
            }
            (b'+', ..) if plus => bytes.push(b' '),
            _ => bytes.push(first),
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Parses at most `max` query parameters or form fields.
pub(crate) fn parameters(text: &str, max: usize) -> Vec<(String, String)> {
    let pairs = text.split('&').filter(|pair| !pair.is_empty()).take(max);
    pairs
        .map(|pair| pair.split_once('=').unwrap_or((pair, "")))
        .map(|(n, v)| (decode(n, true), decode(v, true)))
        .collect()
}

/// Hex-encodes a page token for use in a URL.
pub(crate) fn token_text(token: &[u8]) -> String {
    token.iter().fold(String::with_capacity(token.len() * 2), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}

/// Decodes a page token; `None` if it is not valid hex.
pub(crate) fn token(text: &str) -> Option<Vec<u8>> {
    let digits: Option<Vec<u32>> = text.chars().map(|digit| digit.to_digit(16)).collect();
    let digits = digits.filter(|digits| digits.len() % 2 == 0)?;
    Some(digits.chunks(2).filter_map(|pair| u8::try_from(pair[0] * 16 + pair[1]).ok()).collect())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn url_encoding_round_trips() {
        for id in ["order-7", "a/b?c=d&e#f", "ä \"<b>\" %41+", "..", ""] {
            let address = UrlBuilder::of("default", "workflows").to(id).with("query", id).to_string();
            let (path, query) = address.split_once('?').unwrap_or((&address, ""));
            assert_eq!(decode(path.rsplit('/').next().unwrap(), false), id);
            assert!(!path.ends_with("/.."), "{path}");
            let read = parameters(query, 9);
            assert_eq!(read.first().map(|(_, value)| value.as_str()).unwrap_or_default(), id);
        }
        assert_eq!(decode("%4", false), "%4");
        assert_eq!(decode("%ff%zz+", true), "\u{fffd}%zz ");
        assert_eq!(parameters("a=1&b&&c=2", 2), [("a".into(), "1".into()), ("b".into(), String::new())]);
    }

    #[test]
    fn tokens_survive_addresses() {
        let bytes: Vec<u8> = (0..=255).collect();
        assert_eq!(token(&token_text(&bytes)).unwrap(), bytes);
        assert_eq!(token("xy"), None);
        assert_eq!(token("abc"), None);
        assert_eq!(token("é1"), None);
    }
}
