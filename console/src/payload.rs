//! Renders payloads as JSON or text, or else as their size and encoding.

use std::borrow::Cow;

use maud::{Markup, html};
use perdure_proto::api::common::{Payload, Payloads};

use crate::{display, json};

/// Maximum characters of a payload shown inline. The event's page shows the rest.
const INLINE_MAX: usize = 1500;

/// Maximum characters of a payload on the event's page.
const WHOLE_MAX: usize = 4 * 1024 * 1024;

/// Maximum bytes of an inline payload embedded for the codec server. A larger one is decoded on the event's page.
const CODED_MAX: usize = 4096;

/// One level of JSON indentation.
const INDENT: &str = "  ";

/// JSON up to this length is not indented.
const LINE_MAX: usize = 100;

/// Indentation stops growing at this depth.
const DEPTH_MAX: usize = 40;

/// How much of each payload is shown.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Extent<'a> {
    /// Truncated, with a link to this URL for the rest.
    Beginning(&'a str),
    /// Truncated, without a link.
    Cut,
    /// All of it.
    Whole,
}

/// The display text of a payload.
pub(crate) fn text(payload: &Payload) -> String {
    let encoding = payload.metadata.get("encoding").map(|encoding| String::from_utf8_lossy(encoding));
    let encoding = encoding.as_deref().unwrap_or_default();
    let data = std::str::from_utf8(&payload.data).ok();
    match (encoding, data) {
        ("binary/null", _) => "null".to_owned(),
        ("json/plain" | "json/protobuf", Some(json)) => pretty(&with_letters(json)),
        ("" | "text/plain", Some(text)) => text.to_owned(),
        (_, _) => {
            let encoding = if encoding.is_empty() { "unknown encoding" } else { encoding };
            format!("{}, {encoding}", display::bytes(payload.data.len() as u64))
        }
    }
}

/// True if the payload is null, JSON or text.
pub(crate) fn is_readable(payload: &Payload) -> bool {
    let encoding = payload.metadata.get("encoding").map(|encoding| encoding.as_ref()).unwrap_or_default();
    encoding == b"binary/null"
        || ([&b""[..], b"text/plain", b"json/plain", b"json/protobuf"].contains(&encoding)
            && std::str::from_utf8(&payload.data).is_ok())
}

/// Renders each payload.
pub(crate) fn all(payloads: Option<&Payloads>, extent: Extent<'_>) -> Markup {
    let payloads = payloads.map(|payloads| payloads.payloads.as_slice()).unwrap_or_default();
    html! { @for payload in payloads { (one(payload, extent)) } }
}

/// Renders one payload.
pub(crate) fn one(payload: &Payload, extent: Extent<'_>) -> Markup {
    let whole = text(payload);
    let size = display::bytes(if is_readable(payload) { whole.len() } else { payload.data.len() } as u64);
    let max = if matches!(extent, Extent::Whole) { WHOLE_MAX } else { INLINE_MAX };
    let shown = whole.char_indices().nth(max).map_or(whole.as_str(), |(end, _)| &whole[..end]);
    let is_coded = !is_readable(payload);
    let fits = payload.data.len() <= if matches!(extent, Extent::Whole) { WHOLE_MAX } else { CODED_MAX };
    let coded = if is_coded && fits { json::payload_json(payload) } else { None };
    html! {
        pre.payload.opaque[is_coded] data-payload=[coded] tabindex=[whole.contains('\n').then_some("0")] { (shown) }
        @if shown.len() < whole.len() || (is_coded && !fits) {
            p.more {
                @match extent {
                    Extent::Beginning(address) => { a href=(address) { "Show all " (size) } }
                    Extent::Cut => { "Truncated; the full size is " (size) }
                    Extent::Whole => {
                        "Truncated; download the history for all " (size) "."
                    }
                }
            }
        }
    }
}

/// A one-line summary of the first three payloads.
pub(crate) fn brief(payloads: Option<&Payloads>, max: usize) -> Option<String> {
    let payloads = payloads.filter(|payloads| !payloads.payloads.is_empty())?;
    let texts = payloads.payloads.iter().take(3).map(|payload| {
        let text = text(payload);
        let words: Vec<&str> = text.split_whitespace().take(max).collect();
        words.join(" ")
    });
    Some(display::beginning(&texts.collect::<Vec<_>>().join(", "), max))
}

/// Replaces `\u` escapes, which some SDKs write for all non-ASCII characters. Invisible characters and those that
/// affect the surrounding text stay escaped.
fn with_letters(json: &str) -> Cow<'_, str> {
    let mut out = String::new();
    let mut rest = json;
    while let Some(at) = rest.find('\\') {
        let (before, escape) = rest.split_at(at);
        out.push_str(before);
        let (letter, length) = match escaped(escape) {
            Some((letter, length)) if is_seen(letter) => (Some(letter), length),
            // Keep the backslash and the character after it.
            _ => (None, 1 + escape[1..].chars().next().map_or(0, char::len_utf8)),
        };
        match letter {
            Some(letter) => out.push(letter),
            None => out.push_str(&escape[..length]),
        }
        rest = &escape[length..];
    }
    if out.is_empty() { Cow::Borrowed(json) } else { Cow::Owned(out + rest) }
}

/// Decodes the escape at the start of `text`, and returns the character and the escape's length. A surrogate pair
/// counts as one escape.
fn escaped(text: &str) -> Option<(char, usize)> {
    let unit = |text: &str| {
        let digits =
            text.strip_prefix("\\u")?.get(..4).filter(|digits| digits.bytes().all(|it| it.is_ascii_hexdigit()))?;
        u16::from_str_radix(digits, 16).ok()
    };
    let first = unit(text)?;
    let units = [Some(first), text.get(6..).and_then(unit)];
    let letter = char::decode_utf16(units.into_iter().flatten()).next()?.ok()?;
    Some((letter, 6 * letter.len_utf16()))
}

/// True for a visible non-ASCII character that does not affect the surrounding text.
fn is_seen(letter: char) -> bool {
    !matches!(letter, '\0'..='\u{a0}' | '\u{ad}' | '\u{61c}' | '\u{180e}' | '\u{2000}'..='\u{200f}' | '\u{2028}'..='\u{202f}'
        | '\u{205f}'..='\u{206f}' | '\u{3000}' | '\u{e000}'..='\u{f8ff}' | '\u{feff}' | '\u{fff0}'..='\u{ffff}' | '\u{e0000}'..)
}

/// Indents JSON. Numbers and key order are preserved, which a parser would not guarantee.
fn pretty(json: &str) -> String {
    if json.len() <= LINE_MAX || serde_json::from_str::<serde::de::IgnoredAny>(json).is_err() {
        return json.to_owned();
    }
    let mut out = String::with_capacity(json.len() * 2);
    let (mut depth, mut quoted, mut escaped) = (0_usize, false, false);
    let line = |out: &mut String, depth: usize| {
        out.push('\n');
        out.push_str(&INDENT.repeat(depth.min(DEPTH_MAX)));
    };
    let mut letters = json.chars().peekable();
    while let Some(letter) = letters.next() {
        if quoted {
            out.push(letter);
            quoted = escaped || letter != '"';
            escaped = !escaped && letter == '\\';
            continue;
        }
        match letter {
            '"' => {
                quoted = true;
                out.push(letter);
            }
            '{' | '[' => {
                out.push(letter);
                while letters.next_if(|next| next.is_ascii_whitespace()).is_some() {}
                match letters.next_if(|next| matches!(next, '}' | ']')) {
                    Some(end) => out.push(end),
                    None => {
                        depth += 1;
                        line(&mut out, depth);
                    }
                }
            }
            '}' | ']' => {
                depth = depth.saturating_sub(1);
                line(&mut out, depth);
                out.push(letter);
            }
            ',' => {
                out.push(letter);
                line(&mut out, depth);
            }
            ':' => out.push_str(": "),
            _ if letter.is_ascii_whitespace() => {}
            _ => out.push(letter),
        }
    }
    out
}

/// Parses a user's input: empty, or one JSON value.
///
/// # Errors
///
/// The input is not JSON. The text gives the remedy.
pub(crate) fn typed(text: &str) -> Result<Option<Payloads>, String> {
    if text.is_empty() {
        return Ok(None);
    }
    serde_json::from_str::<serde::de::IgnoredAny>(text).map_err(|error| {
        format!(
            "The input is not JSON ({error}). A string needs quotes, such as \"hello\"; \
             an object is {{\"name\": \"value\"}}."
        )
    })?;
    let metadata = [("encoding".to_owned(), "json/plain".into())].into();
    let payload = Payload { metadata, data: text.as_bytes().to_vec().into(), ..Default::default() };
    Ok(Some(Payloads { payloads: vec![payload] }))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn payload(encoding: &str, data: &[u8]) -> Payload {
        let metadata = [("encoding".to_owned(), encoding.as_bytes().to_vec().into())].into();
        Payload { metadata, data: data.to_vec().into(), ..Default::default() }
    }

    #[test]
    fn what_can_be_read_is_shown() {
        assert_eq!(text(&payload("json/plain", b"{\"a\": 1.10}")), "{\"a\": 1.10}");
        assert_eq!(text(&payload("binary/null", b"")), "null");
        assert_eq!(text(&payload("binary/encrypted", &[0; 2048])), "2.0 kB, binary/encrypted");
        assert_eq!(text(&payload("json/plain", &[0xff, 0xfe])), "2 B, json/plain");
    }

    #[test]
    fn letters_stand_for_their_escapes() {
        for (json, shown) in [
            (r#""\u00dcnal \ud83d\ude00""#, "\"Ünal 😀\""),
            (r#""a\\u00dc \n \u0022 \u000a""#, r#""a\\u00dc \n \u0022 \u000a""#),
            (r#""\u202e \ud83d \u00""#, r#""\u202e \ud83d \u00""#),
            ("\\", "\\"),
            ("\\é", "\\é"),
        ] {
            assert_eq!(with_letters(json), shown);
        }
    }

    #[test]
    fn long_json_is_indented_and_otherwise_unchanged() {
        let json = format!("{{\"z\":[1.50,{{}},[ ]],\"a\":\"x,{{\\\"}}:[ {}\"}}", "y".repeat(LINE_MAX));
        let shown = pretty(&json);
        assert!(
            shown.starts_with("{\n  \"z\": [\n    1.50,\n    {},\n    []\n  ],\n  \"a\": \"x,{\\\"}:[ yy"),
            "{shown}"
        );
        let value = |text: &str| serde_json::from_str::<serde_json::Value>(text).unwrap();
        assert_eq!(value(&shown), value(&json));
    }

    #[test]
    fn text_of_users_stays_text() {
        let shown = one(&payload("json/plain", b"\"<script>alert(1)</script>\""), Extent::Whole).into_string();
        assert!(shown.contains("&lt;script&gt;") && !shown.contains("<script"), "{shown}");
    }

    #[test]
    fn long_ones_are_shown_on_demand() {
        let long = payload("json/plain", format!("\"{}\"", "ä".repeat(INLINE_MAX)).as_bytes());
        let shown = one(&long, Extent::Beginning("/there")).into_string();
        assert!(shown.contains("href=\"/there\"") && shown.chars().count() < INLINE_MAX + 200, "{shown}");
        assert!(!one(&long, Extent::Whole).into_string().contains("href"));
    }

    #[test]
    fn input_is_json() {
        assert_eq!(typed("").unwrap(), None);
        assert_eq!(typed("{\"a\": 1}").unwrap().unwrap().payloads[0].data, "{\"a\": 1}");
        assert!(typed("hello").unwrap_err().contains("needs quotes"));
    }
}
