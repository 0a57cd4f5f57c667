//! Truncates and escapes log lines, which can contain arbitrary input from callers.

use std::{
    borrow::Cow,
    io::{self, Write},
};

use serde_json::{Map, Value};
use tracing_subscriber::fmt::MakeWriter;

use crate::terminal::printable;

/// The longest line that is not truncated, in bytes. Container runtimes split longer ones.
const LINE_MAX: usize = 16 * 1024;

/// Bytes that are kept of each field of a longer line of JSON.
const FIELD_MAX: usize = 2 * 1024;

/// Marks a truncation.
const CUT: &str = "... (cut)";

/// The format of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LineFormat {
    Json,
    Text,
    /// Text with the logger's own ANSI colour sequences.
    Coloured,
}

/// Passes bounded lines on to a writer.
pub(super) struct BoundedWriter<W>(pub(super) W, pub(super) LineFormat);

impl<'w, W: MakeWriter<'w>> MakeWriter<'w> for BoundedWriter<W> {
    type Writer = BoundedWriter<W::Writer>;

    fn make_writer(&'w self) -> Self::Writer {
        BoundedWriter(self.0.make_writer(), self.1)
    }
}

impl<W: Write> Write for BoundedWriter<W> {
    /// Each call carries one whole line.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(line);
        let kept: &[char] = if self.1 == LineFormat::Coloured { &['\n', '\t', '\x1b'] } else { &['\n', '\t'] };
        self.0.write_all(printable(&shortened(&text, self.1), kept).as_bytes())?;
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

fn shortened(line: &str, form: LineFormat) -> Cow<'_, str> {
    if line.len() <= LINE_MAX {
        return line.into();
    }
    let cut = |text: &str, max: usize| format!("{}{CUT}", &text[..text.floor_char_boundary(max)]);
    let fields = (form == LineFormat::Json).then(|| serde_json::from_str::<Map<String, Value>>(line).ok()).flatten();
    let Some(mut fields) = fields else { return format!("{}\n", cut(line, LINE_MAX)).into() };
    for value in fields.values_mut() {
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        if text.len() > FIELD_MAX {
            *value = cut(&text, FIELD_MAX).into();
        }
    }
    format!("{}\n", Value::Object(fields)).into()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;

    fn written(line: &str, form: LineFormat) -> String {
        let mut writer = BoundedWriter(Vec::new(), form);
        writer.write_all(line.as_bytes()).unwrap();
        String::from_utf8(writer.0).unwrap()
    }

    #[test]
    fn a_long_line_is_cut_and_json_stays_json() {
        let long = "ö".repeat(1_000_000);
        let line = written(&format!("{}\n", json!({"cause": long, "message": "refused"})), LineFormat::Json);
        let expected = json!({"cause": format!("{}{CUT}", "ö".repeat(FIELD_MAX / 2)), "message": "refused"});
        assert_eq!(line, format!("{expected}\n"));
        assert_eq!(written(&long, LineFormat::Text), format!("{}{CUT}\n", "ö".repeat(LINE_MAX / 2)));
    }

    #[test]
    fn escape_sequences_are_shown() {
        assert_eq!(written("id=\x1b[2J\r\n", LineFormat::Text), "id=\\u001b[2J\\u000d\n");
    }
}
