//! Compact and indented formatting of JSON text.

/// One level of indentation.
const INDENT: &str = "  ";

/// Maximum factor by which indentation may grow a text, in addition to [`INDENTED_BYTES_FREE`]. Histories grow by about
/// 2.
const INDENTED_GROWTH_MAX: usize = 8;

/// A fixed allowance for indentation, in bytes.
const INDENTED_BYTES_FREE: usize = 64 * 1024;

/// Copies JSON without whitespace between tokens.
pub(crate) fn compact(json: &str, out: &mut Vec<u8>) {
    parts(json.as_bytes(), |part| out.extend_from_slice(part));
}

/// Indents compact JSON. Indentation grows with the square of the depth, so very deeply nested JSON is returned
/// unchanged.
pub fn indent(json: &[u8]) -> Vec<u8> {
    let size_max = json.len().saturating_mul(INDENTED_GROWTH_MAX).saturating_add(INDENTED_BYTES_FREE);
    let mut out = Vec::with_capacity(json.len() * 2);
    let (mut depth, mut opened) = (0, false);
    let line = |depth: usize, out: &mut Vec<u8>| {
        out.push(b'\n');
        (0..depth).for_each(|_| out.extend_from_slice(INDENT.as_bytes()));
    };
    parts(json, |part| {
        if out.len() > size_max {
            return;
        }
        let closes = matches!(part, b"}" | b"]");
        if closes {
            depth -= usize::from(depth > 0);
        }
        // Empty objects and arrays stay on one line.
        if opened != closes {
            line(depth, &mut out);
        }
        opened = matches!(part, b"{" | b"[");
        depth += usize::from(opened);
        out.extend_from_slice(part);
        match part {
            b"," => line(depth, &mut out),
            b":" => out.push(b' '),
            _ => {}
        }
    });
    if out.len() > size_max { json.to_vec() } else { out }
}

/// Visits each token (string, bracket, comma, colon or other literal), skipping whitespace.
fn parts(json: &[u8], mut each: impl FnMut(&[u8])) {
    let mut rest = json;
    while let Some(first) = rest.first() {
        let length = match first {
            b'"' => text_length(rest),
            b'{' | b'}' | b'[' | b']' | b',' | b':' => 1,
            byte if byte.is_ascii_whitespace() => {
                rest = &rest[1..];
                continue;
            }
            _ => {
                let ends = |byte: &u8| byte.is_ascii_whitespace() || b"{}[],:\"".contains(byte);
                rest.iter().position(ends).unwrap_or(rest.len())
            }
        };
        let (part, after) = rest.split_at(length);
        each(part);
        rest = after;
    }
}

/// The length of the string that `json` begins with, including its quotes.
fn text_length(json: &[u8]) -> usize {
    let mut escaped = false;
    for (at, byte) in json.iter().enumerate().skip(1) {
        match byte {
            _ if escaped => escaped = false,
            b'\\' => escaped = true,
            b'"' => return at + 1,
            _ => {}
        }
    }
    json.len()
}
