//! Parses history files from `temporal workflow show --output json` or the console, including files re-encoded by
//! editors and shells. A file can be long, so the parser reads one event at a time and yields to other tasks.

use std::borrow::Cow;

use perdure_proto::api::history::HistoryEvent;
use serde::de::{DeserializeOwned, IgnoredAny};

use crate::{history::EventView, json, state::ReplayedState};

/// Maximum file size in bytes: enough for the longest history that Temporal allows, as JSON.
pub(crate) const SIZE_MAX: usize = 64 * 1024 * 1024;

/// Events per page.
pub(crate) const EVENTS_MAX: usize = crate::history::EVENTS_MAX as usize;

/// Maximum event size in bytes, above the server's limit. A parsed event takes many times its JSON size.
const EVENT_SIZE_MAX: usize = 8 * 1024 * 1024;

/// Maximum number of JSON values on one page.
const SHOWN_VALUES_MAX: usize = 4 * json::VALUES_MAX;

/// UTF-16 units decoded between yields.
const UNITS_A_TURN: usize = 256 * 1024;

/// Bytes of events skipped or parsed between yields.
const BYTES_A_TURN: usize = 256 * 1024;

/// One page of a file.
#[derive(Clone, Debug, Default)]
pub(crate) struct FilePage {
    /// How many events the file has.
    pub(crate) length: usize,
    pub(crate) first: Option<HistoryEvent>,
    pub(crate) last: Option<HistoryEvent>,
    /// The events of the page.
    pub(crate) events: Vec<HistoryEvent>,
}

/// Decodes a file, detecting the encoding from its first bytes.
pub(crate) async fn text(bytes: &[u8]) -> Result<Cow<'_, str>, String> {
    let (mark, is_little) = match bytes {
        [0xff, 0xfe, ..] => (2, true),
        [0xfe, 0xff, ..] => (2, false),
        [_, 0, ..] => (0, true),
        [0, _, ..] => (0, false),
        _ => {
            let text = std::str::from_utf8(bytes).map_err(|_| "The file is not UTF-8 or UTF-16 text.".to_owned())?;
            return Ok(text.trim_start_matches('\u{feff}').into());
        }
    };
    let unit = if is_little { u16::from_le_bytes } else { u16::from_be_bytes };
    let pairs = bytes[mark..].chunks_exact(2).map(|pair| unit([pair[0], pair[1]]));
    let mut letters = char::decode_utf16(pairs).map(|letter| letter.unwrap_or(char::REPLACEMENT_CHARACTER)).peekable();
    let mut text = String::with_capacity(bytes.len() / 2);
    while letters.peek().is_some() {
        text.extend(letters.by_ref().take(UNITS_A_TURN));
        tokio::task::yield_now().await;
    }
    Ok(text.into())
}

/// The page that starts at the zero-based index `from`.
pub(crate) async fn part(text: &str, from: usize) -> Result<FilePage, String> {
    let (mut events, mut part, mut last) = (EventTexts::of(text)?, FilePage::default(), None);
    let (mut turn, mut values) = (Yielder::default(), 0);
    while let Some(event) = events.next()? {
        turn.take(event).await;
        if part.length == 0 {
            part.first = Some(read(event, 0)?);
        }
        if part.length >= from && part.events.len() < EVENTS_MAX {
            part.events.push(read(event, part.length)?);
            values += json::values(event);
            if values > SHOWN_VALUES_MAX {
                let (first, last) = (from + 1, part.length + 1);
                return Err(format!(
                    "Events {first} to {last} have more than {SHOWN_VALUES_MAX} values: too many to show."
                ));
            }
        }
        part.length += 1;
        last = Some(event);
    }
    part.last = last.map(|event| read(event, part.length - 1)).transpose()?;
    Ok(part)
}

/// The event with this id, and the state after it.
pub(crate) async fn moment(text: &str, id: i64) -> Result<Option<EventView>, String> {
    let (mut events, mut state, mut turn) = (EventTexts::of(text)?, ReplayedState::default(), Yielder::default());
    let mut before = None;
    for index in 0.. {
        let Some(event) = events.next()? else { break };
        turn.take(event).await;
        let event = read(event, index)?;
        state.take(&event);
        if event.event_id == id {
            let next = events.next()?.map(|next| read(next, index + 1)).transpose()?;
            let around = before.into_iter().chain([event.clone()]).chain(next).collect();
            return Ok(Some(EventView { event, state, around }));
        }
        before = Some(event);
    }
    Ok(None)
}

fn read(event: &str, index: usize) -> Result<HistoryEvent, String> {
    if event.len() > EVENT_SIZE_MAX {
        return Err(format!("Event {} is too large: the limit is {} MiB.", index + 1, EVENT_SIZE_MAX / 1024 / 1024));
    }
    json::event_from_json(event).map_err(|why| format!("Event {} cannot be read: {why}.", index + 1))
}

/// Yields to other tasks after every `BYTES_A_TURN` bytes.
#[derive(Debug, Default)]
struct Yielder(usize);

impl Yielder {
    async fn take(&mut self, event: &str) {
        self.0 += event.len();
        if self.0 > BYTES_A_TURN {
            self.0 = 0;
            tokio::task::yield_now().await;
        }
    }
}

/// Iterates over the JSON text of a file's events.
struct EventTexts<'a> {
    rest: &'a str,
}

impl<'a> EventTexts<'a> {
    /// Accepts an object with `events`, the same nested under `history`, or a bare array.
    fn of(text: &'a str) -> Result<Self, String> {
        let no_history = || "Not an event history: expected JSON with an \"events\" array.".to_owned();
        Self::find(text).map(|rest| Self { rest }).ok_or_else(no_history)
    }

    fn find(text: &'a str) -> Option<&'a str> {
        let text = text.trim_start();
        if let Some(events) = text.strip_prefix('[') {
            return Some(events);
        }
        let mut rest = text.strip_prefix('{')?;
        loop {
            let (key, after) = value::<String>(rest).ok()?;
            let of = after.trim_start().strip_prefix(':')?.trim_start();
            rest = match key.as_str() {
                "events" => return of.strip_prefix('['),
                "history" => of.strip_prefix('{')?,
                _ => value::<IgnoredAny>(of).ok()?.1.trim_start().strip_prefix(',')?,
            };
        }
    }

    /// The next event; `None` at the end of the array.
    fn next(&mut self) -> Result<Option<&'a str>, String> {
        let rest = self.rest.trim_start();
        let rest = rest.strip_prefix(',').unwrap_or(rest).trim_start();
        if rest.starts_with(']') {
            return Ok(None);
        }
        let (_, after) =
            value::<IgnoredAny>(rest).map_err(|why| format!("The file is truncated or malformed: {why}."))?;
        self.rest = after;
        Ok(Some(&rest[..rest.len() - after.len()]))
    }
}

/// Parses the value at the start of `text`, and returns it with the remainder.
fn value<T: DeserializeOwned>(text: &str) -> Result<(T, &str), String> {
    let mut values = serde_json::Deserializer::from_str(text).into_iter::<T>();
    match values.next() {
        Some(Ok(value)) => Ok((value, text.get(values.byte_offset()..).unwrap_or_default())),
        Some(Err(error)) => Err(error.to_string()),
        None => Err("unexpected end of file".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use futures::FutureExt;

    use super::*;

    /// Abridged output of the `temporal` CLI.
    const PRETTY: &str = r#"{
  "events": [
    {
      "eventId": "1",
      "eventTime": "2026-01-02T03:04:05.678901Z",
      "eventType": "EVENT_TYPE_WORKFLOW_EXECUTION_STARTED",
      "taskId": "1048587",
      "unknown": {"of": "a later release"},
      "workflowExecutionStartedEventAttributes": {
        "workflowType": {"name": "Größe"},
        "attempt": 1
      }
    },
    {
      "eventId": "2",
      "eventType": "EVENT_TYPE_ACTIVITY_TASK_FAILED",
      "activityTaskFailedEventAttributes": {"retryState": "RETRY_STATE_TIMEOUT", "scheduledEventId": "1"}
    }
  ]
}
"#;

    async fn whole(bytes: &[u8]) -> Result<FilePage, String> {
        part(&text(bytes).await?, 0).await
    }

    #[tokio::test]
    async fn common_encodings_and_layouts_are_parsed() {
        let expected = whole(PRETTY.as_bytes()).await.unwrap();
        assert_eq!((expected.length, expected.events.len()), (2, 2));
        assert_eq!(expected.events[1].event_id, 2);
        let utf16 = |text: &str, mark: &[u8], bytes: fn(u16) -> [u8; 2]| {
            mark.iter().copied().chain(text.encode_utf16().flat_map(bytes)).collect::<Vec<u8>>()
        };
        let crlf = PRETTY.replace('\n', "\r\n");
        let compact: serde_json::Value = serde_json::from_str(PRETTY).unwrap();
        let short = PRETTY
            .replace("EVENT_TYPE_WORKFLOW_EXECUTION_STARTED", "WorkflowExecutionStarted")
            .replace("EVENT_TYPE_ACTIVITY_TASK_FAILED", "ActivityTaskFailed")
            .replace("RETRY_STATE_TIMEOUT", "Timeout");
        for (how, bytes) in [
            ("with a mark", [b"\xef\xbb\xbf", PRETTY.as_bytes()].concat()),
            ("from PowerShell", utf16(&crlf, b"\xff\xfe", u16::to_le_bytes)),
            ("the other way round", utf16(&crlf, b"\xfe\xff", u16::to_be_bytes)),
            ("without a mark", utf16(PRETTY, b"", u16::to_le_bytes)),
            ("with CRLF", crlf.clone().into_bytes()),
            ("compact", compact.to_string().into_bytes()),
            ("the events alone", compact["events"].to_string().into_bytes()),
            ("within an answer", format!("{{\"a\": [1, 2.5], \"history\": {PRETTY}}}").into_bytes()),
            ("with short names", short.into_bytes()),
        ] {
            let part = whole(&bytes).await.unwrap();
            assert_eq!(part.events, expected.events, "{how}");
            assert_eq!((part.first, part.last), (expected.first.clone(), expected.last.clone()), "{how}");
        }
    }

    #[tokio::test]
    async fn invalid_files_are_rejected_with_a_reason() {
        for (bytes, expected) in [
            (&b""[..], "Not an event history"),
            (b"hello", "Not an event history"),
            (b"{}", "Not an event history"),
            (b"{\"events\": 1}", "Not an event history"),
            (b"{\"a\": 1}", "Not an event history"),
            (b"{\"events\": [", "truncated"),
            (b"{\"events\": [{\"eventId\": \"1\"}", "truncated"),
            (b"[1]", "Event 1 cannot be read"),
            (b"[{\"eventId\": \"one\"}]", "Event 1 cannot be read"),
            (b"\x89PNG\r\n\x1a\n\x00", "not UTF-8"),
            (b"\xff\xfe\x00", "Not an event history"),
        ] {
            let refusal = whole(bytes).await.unwrap_err();
            assert!(refusal.contains(expected), "{bytes:?}: {refusal}");
        }
        let large = format!("[{{\"eventId\": \"{}\"}}]", "1".repeat(EVENT_SIZE_MAX));
        assert!(whole(large.as_bytes()).await.unwrap_err().contains("Event 1 is too large"));
        assert_eq!(whole(b"{\"events\": []}").await.unwrap().length, 0);
    }

    #[tokio::test]
    async fn a_small_file_that_would_fill_the_memory_is_refused() {
        let event = |payloads: usize| {
            let payloads = vec!["{}"; payloads].join(",");
            format!(r#"{{"workflowExecutionSignaledEventAttributes": {{"input": {{"payloads": [{payloads}]}}}}}}"#)
        };
        let file = |events: usize, payloads| format!("[{}]", vec![event(payloads); events].join(","));
        assert_eq!(whole(file(2, 1_000).as_bytes()).await.unwrap().length, 2);
        let refusal = whole(file(1, json::VALUES_MAX).as_bytes()).await.unwrap_err();
        assert_eq!(refusal, "Event 1 cannot be read: it has more than 50000 values.");
        let refusal = whole(file(20, 20_000).as_bytes()).await.unwrap_err();
        assert_eq!(refusal, "Events 1 to 5 have more than 200000 values: too many to show.");
        assert_eq!(json::values(r#"["a,\",[", 1]"#), 3);
    }

    #[tokio::test]
    async fn a_moment_has_its_neighbours() {
        let found = moment(PRETTY, 2).await.unwrap().unwrap();
        assert_eq!(found.around.iter().map(|event| event.event_id).collect::<Vec<_>>(), [1, 2]);
        assert!(moment(PRETTY, 3).await.unwrap().is_none());
    }

    #[test]
    fn parsing_yields_to_other_tasks() {
        let long = format!("[{}{{}}]", "{},".repeat(BYTES_A_TURN));
        assert!(part(&long, 0).now_or_never().is_none());
    }
}
