//! The HTML report of a run: one timeline with all faults, events and calls.
//!
//! The page is a single self-contained file that is readable without JavaScript. Its size is bounded: calls and
//! messages are aggregated, and events whose labels do not fit are drawn as ticks.

mod chart;
mod lane;
mod traffic;
mod window;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use perdure_kernel::invariants::InvariantViolation;

use crate::summary::{Impact, Summary};
use lane::{LabelMode, LaneItem};
use window::{LEFT, RIGHT, TimeRange, WIDTH, clock};

/// The most lanes that are drawn.
const LANES_MAX: usize = 40;

/// The most violations that are listed.
const VIOLATIONS_MAX: usize = 100;

/// The most rows of a table. The table below the timeline keeps the last events and faults.
const LISTED_MAX: usize = 5000;

/// The most zoomed sections that are added when the labels do not fit on the full timeline.
const PARTS_MAX: usize = 12;

/// One more zoomed section is added for this many labels that do not fit.
const TEXTS_A_PART: usize = 40;

/// Texts are truncated to this many characters.
const TEXT_MAX: usize = 2000;

/// Pixels between the sections of a chart.
const GAP: f64 = 10.0;

/// The content of a report. Times count from the start of the run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReportPage {
    /// The heading.
    pub title: String,
    /// Names and values for the header.
    pub facts: Vec<(String, String)>,
    /// Point events.
    pub events: Vec<Mark>,
    /// Faults and other events with a duration.
    pub spans: Vec<FaultSpan>,
    /// The calls of the workload.
    pub calls: Vec<ClientCall>,
    /// Traffic between lanes.
    pub messages: Vec<Transfer>,
    /// Invariant violations. Events that mention the subject of one are highlighted.
    pub broken: Vec<InvariantViolation>,
}

/// A point event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mark {
    /// When it happened.
    pub at: Duration,
    /// Where: a node, the store, the client.
    pub lane: String,
    /// The description.
    pub text: String,
}

/// A fault, from its beginning to its end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultSpan {
    /// When it began.
    pub from: Duration,
    /// When it ended.
    pub to: Duration,
    /// Where: a node, the store, the client.
    pub lane: String,
    /// The description.
    pub text: String,
}

/// A call that a client made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientCall {
    /// When it began.
    pub at: Duration,
    /// The callee or the caller.
    pub lane: String,
    /// How long it took.
    pub took: Duration,
    /// Whether it succeeded.
    pub ok: bool,
}

/// Bytes that were delivered, or a failed attempt to reach a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transfer {
    /// When it was recorded.
    pub at: Duration,
    /// The sender.
    pub from: String,
    /// The receiver.
    pub to: String,
    /// The size in bytes.
    pub bytes: u64,
    /// Whether it arrived.
    pub arrived: bool,
}

impl ReportPage {
    /// The page as HTML.
    pub fn html(&self, summary: &Summary) -> String {
        let title = escaped(&self.title);
        let mut page = format!(
            "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\">\
             <meta name=\"viewport\" content=\"width=device-width\">\n<title>{title}</title>\n<style>\n{}</style>\n\
             <h1>{title}</h1>\n{}{}{}{}",
            include_str!("page/style.css"),
            self.verdict(summary),
            self.stated(),
            impact_table(&summary.faults),
            self.key(),
        );
        let lanes = self.lanes();
        let whole = TimeRange { from: 0.0, to: self.end() };
        let (picture, unwritten) = self.picture(&lanes, whole, LabelMode::Texts);
        if unwritten == 0 {
            page.push_str(&picture);
        } else {
            page.push_str(&self.picture(&lanes, whole, LabelMode::ViolationsOnly).0);
            for part in whole.parts((2 + unwritten / TEXTS_A_PART).min(PARTS_MAX)) {
                page.push_str(&format!("<h2>{} to {}</h2>\n", clock(part.from), clock(part.to)));
                page.push_str(&self.picture(&lanes, part, LabelMode::Texts).0);
            }
        }
        page.push_str(&self.list());
        page.push_str(concat!("<script>\n", include_str!("page/hover.js"), "</script>\n"));
        page
    }

    /// The verdict, the checked invariants and the violations.
    fn verdict(&self, summary: &Summary) -> String {
        let count = self.broken.len();
        let class = if count == 0 && summary.error.is_none() { "verdict" } else { "verdict bad" };
        let verdict = escaped(&summary.verdict(self.broken.iter().map(|broken| broken.invariant)));
        let mut reported = format!("<p class=\"{class}\">{verdict}</p>\n");
        reported.extend(summary.checked_line().map(|checked| format!("<p class=\"key\">{checked}</p>\n")));
        if count == 0 {
            return reported;
        }
        reported.push_str("<ul class=\"broken\">\n");
        for InvariantViolation { invariant, about, found } in self.broken.iter().take(VIOLATIONS_MAX) {
            let (about, found) = (escaped(about), escaped(found));
            reported.push_str(&format!("<li><b>{invariant}</b> {about}: {found}</li>\n"));
        }
        if count > VIOLATIONS_MAX {
            reported.push_str(&format!("<li>and {} more</li>\n", count - VIOLATIONS_MAX));
        }
        reported + "</ul>\n"
    }

    fn stated(&self) -> String {
        let fact = |(name, value): &(String, String)| {
            format!("<div><dt>{}</dt><dd>{}</dd></div>", escaped(name), escaped(value))
        };
        format!("<dl>{}</dl>\n", self.facts.iter().map(fact).collect::<String>())
    }

    /// The legend, with only the colours that are used.
    fn key(&self) -> String {
        let entries = [
            (!self.spans.is_empty(), "fault", "fault duration"),
            (!self.events.is_empty(), "event", "event"),
            (!self.calls.is_empty(), "calls", "calls, median latency"),
            (!self.calls.is_empty(), "slow", "slowest call"),
            (!self.calls.is_empty(), "bad", "failed calls"),
            (!self.broken.is_empty(), "bad", "involved in a violation"),
            (!self.messages.is_empty(), "calls", "messages (darker is more)"),
            (!self.messages.is_empty(), "bad", "undelivered messages"),
        ];
        let shown = entries.into_iter().filter(|(there, ..)| *there);
        let key: String = shown.map(|(_, class, text)| format!("<i class=\"{class}\"></i>{text}")).collect();
        format!("<p class=\"key\">{key}</p>\n")
    }

    /// The end of the timeline in seconds: slightly after the last event, and never zero.
    fn end(&self) -> f64 {
        let events = self.events.iter().map(|event| event.at);
        let spans = self.spans.iter().map(|span| span.to.max(span.from));
        let calls = self.calls.iter().map(|call| call.at);
        let messages = self.messages.iter().map(|message| message.at);
        let last = events.chain(spans).chain(calls).chain(messages).max().unwrap_or_default();
        last.as_secs_f64().max(0.1) * 1.005
    }

    /// The items of each lane.
    fn lanes(&self) -> BTreeMap<LaneName<'_>, Vec<LaneItem<'_>>> {
        let abouts: BTreeSet<&str> =
            self.broken.iter().take(VIOLATIONS_MAX).map(|broken| broken.about.as_str()).collect();
        let is_violation = |text: &str| abouts.iter().any(|about| mentions(text, about));
        let mut lanes: BTreeMap<LaneName<'_>, Vec<LaneItem<'_>>> = BTreeMap::new();
        for FaultSpan { from, to, lane, text } in &self.spans {
            let (from, to) = (from.as_secs_f64(), to.as_secs_f64());
            let item = LaneItem { from, to: Some(to.max(from)), text, broken: is_violation(text) };
            lanes.entry(LaneName::of(lane)).or_default().push(item);
        }
        for Mark { at, lane, text } in &self.events {
            let item = LaneItem { from: at.as_secs_f64(), to: None, text, broken: is_violation(text) };
            lanes.entry(LaneName::of(lane)).or_default().push(item);
        }
        lanes
    }

    /// Draws a time window. Also returns the number of labels that did not fit.
    fn picture(
        &self,
        lanes: &BTreeMap<LaneName<'_>, Vec<LaneItem<'_>>>,
        window: TimeRange,
        writing: LabelMode,
    ) -> (String, usize) {
        let (mut below, mut above, mut y, mut unwritten) = (String::new(), String::new(), window::AXIS, 0);
        if !self.calls.is_empty() {
            let (drawn, height) = chart::draw(&self.calls, window, y);
            above.push_str(&drawn);
            y += height + GAP;
        }
        for (number, (name, items)) in lanes.iter().take(LANES_MAX).enumerate() {
            let lane = lane::draw(name.whole, items, window, y, writing);
            if number % 2 == 0 {
                below.push_str(&format!("<path class=\"band\" d=\"M0 {y:.1}H{WIDTH}v{:.1}H0\"/>", lane.height));
            }
            above.push_str(&lane.drawn);
            y += lane.height;
            unwritten += lane.unwritten;
        }
        if lanes.len() > LANES_MAX {
            let more = lanes.len() - LANES_MAX;
            above
                .push_str(&format!("<text class=\"faint\" x=\"4\" y=\"{:.1}\">and {more} more lanes</text>", y + 14.0));
            y += 20.0;
        }
        if !self.messages.is_empty() {
            let (drawn, height) = traffic::draw(&self.messages, window, y + GAP);
            above.push_str(&drawn);
            y += height + GAP;
        }
        let picture = format!(
            "<div class=\"wide\"><svg width=\"{WIDTH}\" height=\"{y:.0}\" viewBox=\"0 0 {WIDTH} {y:.0}\" \
             data-time=\"{} {} {LEFT} {RIGHT}\">{below}{}{above}</svg></div>\n",
            window.from,
            window.to,
            window.axis(y),
        );
        (picture, unwritten)
    }

    /// A table of events and faults in chronological order.
    fn list(&self) -> String {
        let events = self.events.iter().map(|event| (event.at, None, &event.lane, &event.text));
        let spans = self.spans.iter().map(|span| (span.from, Some(span.to), &span.lane, &span.text));
        let mut all: Vec<_> = events.chain(spans).collect();
        all.sort();
        let before = all.len().saturating_sub(LISTED_MAX);
        let mut list = "<details><summary>All events</summary>\n<table>\n".to_owned();
        if before > 0 {
            list.push_str(&format!("<tr><td><td><td>{before} earlier events\n"));
        }
        for (at, until, lane, text) in &all[before..] {
            let until = until.map_or_else(String::new, |until| format!(" (until {:.3} s)", until.as_secs_f64()));
            let (at, lane, text) = (at.as_secs_f64(), escaped(lane), escaped(text));
            list.push_str(&format!("<tr><td>{at:.3} s<td>{lane}<td>{text}{until}\n"));
        }
        list + "</table></details>\n"
    }
}

/// The failed calls and the longest outage of each fault.
fn impact_table(faults: &[Impact]) -> String {
    if faults.is_empty() {
        return String::new();
    }
    let row = |Impact { fault, failed_calls, longest_outage }: &Impact| {
        format!(
            "<tr><td>{:.1} s<td>{}<td>{}<td>{failed_calls}<td>{:.1} s\n",
            fault.from.as_secs_f64(),
            escaped(&fault.lane),
            escaped(&fault.text),
            longest_outage.as_secs_f64()
        )
    };
    let rows: String = faults.iter().take(LISTED_MAX).map(row).collect();
    format!(
        "<table class=\"faults\">\n<tr><th>Start<th>Target<th>Fault<th>Failed calls<th>Longest outage\n{rows}</table>\n"
    )
}

/// A lane's name. `node-10` comes after `node-9`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct LaneName<'a> {
    kind: &'a str,
    number: Option<u64>,
    whole: &'a str,
}

impl<'a> LaneName<'a> {
    fn of(whole: &'a str) -> Self {
        let kind = whole.trim_end_matches(|letter: char| letter.is_ascii_digit());
        Self { kind, number: whole[kind.len()..].parse().ok(), whole }
    }
}

/// True if `text` contains `about` as a whole word: `order-1` is not in "order-17 was started".
fn mentions(text: &str, about: &str) -> bool {
    let in_word = |letter: Option<char>| letter.is_some_and(char::is_alphanumeric);
    !about.is_empty()
        && text.match_indices(about).any(|(at, found)| {
            !in_word(text[..at].chars().next_back()) && !in_word(text[at + found.len()..].chars().next())
        })
}

/// Escapes and truncates untrusted text for HTML.
fn escaped(text: &str) -> String {
    let mut safe = String::with_capacity(text.len().min(TEXT_MAX));
    for (number, letter) in text.chars().enumerate() {
        if number == TEXT_MAX {
            safe.push('…');
            break;
        }
        match letter {
            '&' => safe.push_str("&amp;"),
            '<' => safe.push_str("&lt;"),
            '>' => safe.push_str("&gt;"),
            '"' => safe.push_str("&quot;"),
            '\'' => safe.push_str("&#39;"),
            other => safe.push(other),
        }
    }
    safe
}

#[cfg(test)]
mod tests {
    use perdure_kernel::invariants::Invariant;

    use super::*;

    fn at(seconds: f64, lane: &str, text: &str) -> Mark {
        Mark { at: Duration::from_secs_f64(seconds), lane: lane.to_owned(), text: text.to_owned() }
    }

    fn lost(about: &str) -> InvariantViolation {
        let found = "it is not there".to_owned();
        InvariantViolation { invariant: Invariant::NothingAcknowledgedIsLost, about: about.to_owned(), found }
    }

    #[test]
    fn an_empty_page_renders() {
        let page = ReportPage::default().html(&Summary::default());
        assert!(page.contains("No invariant was violated"));
        assert!(!page.contains("NaN") && !page.contains("inf"));
    }

    #[test]
    fn a_failed_run_shows_its_error_and_the_impact_of_its_faults() {
        let fault =
            FaultSpan { from: Duration::ZERO, to: Duration::ZERO, lane: "node-1".to_owned(), text: "<b>".to_owned() };
        let faults = vec![Impact { fault, failed_calls: 7, longest_outage: Duration::from_millis(2500) }];
        let html =
            ReportPage::default().html(&Summary { faults, error: Some("stopped".to_owned()), checked: Vec::new() });
        assert!(html.contains("<p class=\"verdict bad\">The run failed: stopped</p>"));
        assert!(html.contains("<td>node-1<td>&lt;b&gt;<td>7<td>2.5 s"));
    }

    #[test]
    fn untrusted_text_is_escaped() {
        let evil = "</title><script>alert('1')</script>\n\"&";
        let page = ReportPage {
            title: evil.to_owned(),
            facts: vec![(evil.to_owned(), evil.to_owned())],
            events: vec![at(1.0, evil, evil)],
            spans: vec![FaultSpan {
                from: Duration::ZERO,
                to: Duration::from_secs(1),
                lane: evil.to_owned(),
                text: evil.to_owned(),
            }],
            calls: Vec::new(),
            messages: vec![Transfer {
                at: Duration::ZERO,
                from: evil.to_owned(),
                to: evil.to_owned(),
                bytes: 1,
                arrived: true,
            }],
            broken: vec![lost(evil)],
        };
        let html = page.html(&Summary::default());
        assert_eq!(html.matches("<script>").count(), 1, "the page's own");
        assert!(html.contains("&lt;script&gt;alert(&#39;1&#39;)"));
    }

    #[test]
    fn the_subject_of_a_violation_is_highlighted() {
        let events = vec![at(1.0, "client", "order-17 was started"), at(2.0, "client", "order-1 was started")];
        let html =
            ReportPage { events, broken: vec![lost("order-1")], ..ReportPage::default() }.html(&Summary::default());
        let marked: Vec<&str> = html.split("<g>").filter(|mark| mark.contains("tick bad")).collect();
        assert_eq!(marked.len(), 1);
        assert!(marked[0].contains("order-1 was started"));
        assert!(html.contains("1 invariant was violated: nothing_acknowledged_is_lost"));
    }

    #[test]
    fn page_size_is_bounded() {
        let (mut page, text) = (ReportPage::default(), "x".repeat(500));
        for number in 0..10_000_u32 {
            let lane = format!("node-{}", number % 50);
            let (from, mark) = (Duration::from_millis(number.into()), at(f64::from(number) / 1000.0, &lane, &text));
            page.events.push(mark);
            page.spans.push(FaultSpan { from, to: from * 2, lane: lane.clone(), text: text.clone() });
            page.calls.push(ClientCall { at: from, lane: lane.clone(), took: from, ok: number.is_multiple_of(3) });
            let to = format!("node-{}", number % 49);
            page.messages.push(Transfer { at: from, from: lane, to, bytes: number.into(), arrived: true });
            page.broken.push(lost("order-1"));
        }
        let length = page.html(&Summary::default()).len();
        assert!(length < 40_000_000, "{length}");
    }

    #[test]
    fn lanes_are_in_the_order_of_their_numbers() {
        let mut names = ["node-10", "store", "node-9", "client", "node-99999999999999999999"].map(LaneName::of);
        names.sort();
        let names = names.map(|name| name.whole);
        assert_eq!(names, ["client", "node-99999999999999999999", "node-9", "node-10", "store"]);
    }
}
