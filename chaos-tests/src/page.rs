//! What happened to a cluster, as a page that a person looks at: one time line with everything on it.
//!
//! The page is one file that needs nothing from elsewhere, nor a script to be read. Its size has a bound whatever there
//! is to show: calls and messages are summed up, and events that find no room on the line are ticks there.

mod chart;
mod lane;
mod traffic;
mod window;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use perdure_kernel::invariants::InvariantViolation;

use lane::{Item, Writing};
use window::{LEFT, RIGHT, WIDTH, Window, clock};

/// Lanes that are drawn.
const LANES_MAX: usize = 40;

/// Broken promises that are listed.
const BROKEN_MAX: usize = 100;

/// Events and faults that are listed below the time line: the last ones.
const LISTED_MAX: usize = 5000;

/// Parts of the time that are drawn again, larger, where not everything can be written on the whole.
const PARTS_MAX: usize = 12;

/// Of so many more texts without room there is one more part.
const TEXTS_A_PART: usize = 40;

/// Characters that are shown of a text.
const TEXT_MAX: usize = 2000;

/// Pixels between a picture's rows of different kinds.
const GAP: f64 = 10.0;

/// What there is to show. Instants count from the beginning.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Page {
    /// The heading.
    pub title: String,
    /// What else to know at first sight: names and values.
    pub facts: Vec<(String, String)>,
    /// What happened.
    pub events: Vec<Mark>,
    /// What lasted.
    pub spans: Vec<Span>,
    /// Load.
    pub calls: Vec<Call>,
    /// What went from one lane to another.
    pub messages: Vec<Message>,
    /// Promises that were not kept. Events that name what one is about are marked.
    pub broken: Vec<InvariantViolation>,
}

/// Something that happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mark {
    /// When.
    pub at: Duration,
    /// Where: a node, the store, the client.
    pub lane: String,
    /// What.
    pub text: String,
}

/// A fault, from its beginning to its end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    /// When it began.
    pub from: Duration,
    /// When it was over.
    pub to: Duration,
    /// Where: a node, the store, the client.
    pub lane: String,
    /// What.
    pub text: String,
}

/// A call that a client made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// When it began.
    pub at: Duration,
    /// Who was called, or who called.
    pub lane: String,
    /// How long it took.
    pub took: Duration,
    /// Whether it succeeded.
    pub ok: bool,
}

/// Bytes that arrived, or a try to reach somebody that failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// When.
    pub at: Duration,
    /// Who sent it.
    pub from: String,
    /// Whom it was for.
    pub to: String,
    /// How much there was of it.
    pub bytes: u64,
    /// Whether it arrived.
    pub arrived: bool,
}

impl Page {
    /// The page as HTML.
    pub fn html(&self) -> String {
        let title = escaped(&self.title);
        let mut page = format!(
            "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\">\
             <meta name=\"viewport\" content=\"width=device-width\">\n<title>{title}</title>\n<style>\n{}</style>\n\
             <h1>{title}</h1>\n{}{}{}",
            include_str!("page/style.css"),
            self.promises(),
            self.stated(),
            self.key(),
        );
        let lanes = self.lanes();
        let whole = Window { from: 0.0, to: self.end() };
        let (picture, unwritten) = self.picture(&lanes, whole, Writing::Texts);
        if unwritten == 0 {
            page.push_str(&picture);
        } else {
            page.push_str(&self.picture(&lanes, whole, Writing::BrokenOnly).0);
            for part in whole.parts((2 + unwritten / TEXTS_A_PART).min(PARTS_MAX)) {
                page.push_str(&format!("<h2>{} to {}</h2>\n", clock(part.from), clock(part.to)));
                page.push_str(&self.picture(&lanes, part, Writing::Texts).0);
            }
        }
        page.push_str(&self.list());
        page.push_str(concat!("<script>\n", include_str!("page/hover.js"), "</script>\n"));
        page
    }

    /// The verdict, and which promises were broken.
    fn promises(&self) -> String {
        let count = self.broken.len();
        if count == 0 {
            return "<p class=\"verdict\">Every promise was kept.</p>\n".to_owned();
        }
        let promises = if count == 1 { "promise was" } else { "promises were" };
        let mut told = format!("<p class=\"verdict bad\">{count} {promises} broken.</p>\n<ul class=\"broken\">\n");
        for InvariantViolation { invariant, about, found } in self.broken.iter().take(BROKEN_MAX) {
            let (about, found) = (escaped(about), escaped(found));
            told.push_str(&format!("<li><b>{invariant}</b> {about}: {found}</li>\n"));
        }
        if count > BROKEN_MAX {
            told.push_str(&format!("<li>and {} more</li>\n", count - BROKEN_MAX));
        }
        told + "</ul>\n"
    }

    fn stated(&self) -> String {
        let fact = |(name, value): &(String, String)| {
            format!("<div><dt>{}</dt><dd>{}</dd></div>", escaped(name), escaped(value))
        };
        format!("<dl>{}</dl>\n", self.facts.iter().map(fact).collect::<String>())
    }

    /// What colours mean, of those that there are.
    fn key(&self) -> String {
        let entries = [
            (!self.spans.is_empty(), "fault", "a fault, as long as it lasts"),
            (!self.events.is_empty(), "event", "an event"),
            (!self.calls.is_empty(), "calls", "calls, median latency"),
            (!self.calls.is_empty(), "slow", "slowest call"),
            (!self.calls.is_empty(), "bad", "failed calls"),
            (!self.broken.is_empty(), "bad", "about a broken promise"),
            (!self.messages.is_empty(), "calls", "messages, the darker the more"),
            (!self.messages.is_empty(), "bad", "messages that did not arrive"),
        ];
        let shown = entries.into_iter().filter(|(there, ..)| *there);
        let key: String = shown.map(|(_, class, text)| format!("<i class=\"{class}\"></i>{text}")).collect();
        format!("<p class=\"key\">{key}</p>\n")
    }

    /// When the last thing happened, in seconds. A little is left behind it, and the line is never empty.
    fn end(&self) -> f64 {
        let events = self.events.iter().map(|event| event.at);
        let spans = self.spans.iter().map(|span| span.to.max(span.from));
        let calls = self.calls.iter().map(|call| call.at);
        let messages = self.messages.iter().map(|message| message.at);
        let last = events.chain(spans).chain(calls).chain(messages).max().unwrap_or_default();
        last.as_secs_f64().max(0.1) * 1.005
    }

    /// What there is in each lane.
    fn lanes(&self) -> BTreeMap<Name<'_>, Vec<Item<'_>>> {
        let abouts: BTreeSet<&str> = self.broken.iter().take(BROKEN_MAX).map(|broken| broken.about.as_str()).collect();
        let is_broken = |text: &str| abouts.iter().any(|about| tells_of(text, about));
        let mut lanes: BTreeMap<Name<'_>, Vec<Item<'_>>> = BTreeMap::new();
        for Span { from, to, lane, text } in &self.spans {
            let (from, to) = (from.as_secs_f64(), to.as_secs_f64());
            let item = Item { from, to: Some(to.max(from)), text, broken: is_broken(text) };
            lanes.entry(Name::of(lane)).or_default().push(item);
        }
        for Mark { at, lane, text } in &self.events {
            let item = Item { from: at.as_secs_f64(), to: None, text, broken: is_broken(text) };
            lanes.entry(Name::of(lane)).or_default().push(item);
        }
        lanes
    }

    /// Everything in a window, and how many texts found no room.
    fn picture(&self, lanes: &BTreeMap<Name<'_>, Vec<Item<'_>>>, window: Window, writing: Writing) -> (String, usize) {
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

    /// Events and faults in the order in which they happened.
    fn list(&self) -> String {
        let events = self.events.iter().map(|event| (event.at, None, &event.lane, &event.text));
        let spans = self.spans.iter().map(|span| (span.from, Some(span.to), &span.lane, &span.text));
        let mut all: Vec<_> = events.chain(spans).collect();
        all.sort();
        let before = all.len().saturating_sub(LISTED_MAX);
        let mut list = "<details><summary>Everything that happened, in order</summary>\n<table>\n".to_owned();
        if before > 0 {
            list.push_str(&format!("<tr><td><td><td>{before} before\n"));
        }
        for (at, until, lane, text) in &all[before..] {
            let until = until.map_or_else(String::new, |until| format!(" (until {:.3} s)", until.as_secs_f64()));
            let (at, lane, text) = (at.as_secs_f64(), escaped(lane), escaped(text));
            list.push_str(&format!("<tr><td>{at:.3} s<td>{lane}<td>{text}{until}\n"));
        }
        list + "</table></details>\n"
    }
}

/// A lane's name. `node-10` comes after `node-9`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Name<'a> {
    kind: &'a str,
    number: Option<u64>,
    whole: &'a str,
}

impl<'a> Name<'a> {
    fn of(whole: &'a str) -> Self {
        let kind = whole.trim_end_matches(|letter: char| letter.is_ascii_digit());
        Self { kind, number: whole[kind.len()..].parse().ok(), whole }
    }
}

/// Whether a text names `about` as a word of its own: `order-1` is not in "order-17 was started".
fn tells_of(text: &str, about: &str) -> bool {
    let in_word = |letter: Option<char>| letter.is_some_and(char::is_alphanumeric);
    !about.is_empty()
        && text.match_indices(about).any(|(at, found)| {
            !in_word(text[..at].chars().next_back()) && !in_word(text[at + found.len()..].chars().next())
        })
}

/// A text from outside as HTML shows it.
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
    fn nothing_is_a_page_too() {
        let page = Page::default().html();
        assert!(page.contains("Every promise was kept."));
        assert!(!page.contains("NaN") && !page.contains("inf"));
    }

    #[test]
    fn texts_from_outside_stay_texts() {
        let evil = "</title><script>alert('1')</script>\n\"&";
        let page = Page {
            title: evil.to_owned(),
            facts: vec![(evil.to_owned(), evil.to_owned())],
            events: vec![at(1.0, evil, evil)],
            spans: vec![Span {
                from: Duration::ZERO,
                to: Duration::from_secs(1),
                lane: evil.to_owned(),
                text: evil.to_owned(),
            }],
            calls: Vec::new(),
            messages: vec![Message {
                at: Duration::ZERO,
                from: evil.to_owned(),
                to: evil.to_owned(),
                bytes: 1,
                arrived: true,
            }],
            broken: vec![lost(evil)],
        };
        let html = page.html();
        assert_eq!(html.matches("<script>").count(), 1, "the page's own");
        assert!(html.contains("&lt;script&gt;alert(&#39;1&#39;)"));
    }

    #[test]
    fn what_a_broken_promise_is_about_is_marked() {
        let events = vec![at(1.0, "client", "order-17 was started"), at(2.0, "client", "order-1 was started")];
        let html = Page { events, broken: vec![lost("order-1")], ..Page::default() }.html();
        let marked: Vec<&str> = html.split("<g>").filter(|mark| mark.contains("tick bad")).collect();
        assert_eq!(marked.len(), 1);
        assert!(marked[0].contains("order-1 was started"));
        assert!(html.contains("1 promise was broken."));
    }

    #[test]
    fn a_page_has_a_bound() {
        let (mut page, text) = (Page::default(), "x".repeat(500));
        for number in 0..10_000_u32 {
            let lane = format!("node-{}", number % 50);
            let (from, mark) = (Duration::from_millis(number.into()), at(f64::from(number) / 1000.0, &lane, &text));
            page.events.push(mark);
            page.spans.push(Span { from, to: from * 2, lane: lane.clone(), text: text.clone() });
            page.calls.push(Call { at: from, lane: lane.clone(), took: from, ok: number.is_multiple_of(3) });
            let to = format!("node-{}", number % 49);
            page.messages.push(Message { at: from, from: lane, to, bytes: number.into(), arrived: true });
            page.broken.push(lost("order-1"));
        }
        let length = page.html().len();
        assert!(length < 40_000_000, "{length}");
    }

    #[test]
    fn lanes_are_in_the_order_of_their_numbers() {
        let mut names = ["node-10", "store", "node-9", "client", "node-99999999999999999999"].map(Name::of);
        names.sort();
        let names = names.map(|name| name.whole);
        assert_eq!(names, ["client", "node-99999999999999999999", "node-9", "node-10", "store"]);
    }
}
