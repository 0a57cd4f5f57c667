//! Converts a simulation into an HTML report.

use std::collections::BTreeSet;

use super::Outcome;
use crate::page::{FaultSpan, Mark, ReportPage};

impl Outcome {
    /// The timeline of the run. It includes messages if they were recorded.
    pub fn page(&self) -> ReportPage {
        let fact = |name: &str, value: String| (name.to_owned(), value);
        let mut page = ReportPage {
            title: format!("Seed {}", self.seed),
            facts: vec![
                fact("Duration", format!("{:.1} s", self.lasted.as_secs_f64())),
                fact("Calls", self.calls.values().sum::<u64>().to_string()),
                fact("Fingerprint", format!("{:x}", self.fingerprint)),
            ],
            messages: self.messages.clone(),
            broken: self.broken.clone(),
            ..ReportPage::default()
        };
        let over: BTreeSet<usize> = self.events.iter().filter_map(|event| event.ends).collect();
        for (number, event) in self.events.iter().enumerate() {
            // A start event and its end event become one span.
            if let Some(began) = event.ends.and_then(|began| self.events.get(began)) {
                let (lane, text) = (began.place.clone(), began.text.clone());
                page.spans.push(FaultSpan { from: began.at, to: event.at, lane, text });
            } else if !over.contains(&number) {
                page.events.push(Mark { at: event.at, lane: event.place.clone(), text: event.text.clone() });
            }
        }
        page
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeMap, time::Duration};

    use super::{super::Event, *};

    #[test]
    fn paired_events_become_spans_and_others_stay_events() {
        let event = |at, text: &str, ends| Event {
            at: Duration::from_secs(at),
            place: "node-1".to_owned(),
            text: text.to_owned(),
            ends,
        };
        let events = vec![
            event(1, "serves", None),
            event(2, "paused", None),
            event(3, "killed", None),
            event(4, "resumed", Some(1)),
        ];
        let outcome = Outcome {
            seed: 7,
            broken: Vec::new(),
            events,
            lasted: Duration::from_secs(5),
            calls: BTreeMap::new(),
            reached: BTreeSet::new(),
            messages: Vec::new(),
            fingerprint: 1,
        };
        let page = outcome.page();
        let spans: Vec<_> = page.spans.iter().map(|span| (span.from, span.to, span.text.as_str())).collect();
        assert_eq!(spans, [(Duration::from_secs(2), Duration::from_secs(4), "paused")]);
        let marks: Vec<&str> = page.events.iter().map(|event| event.text.as_str()).collect();
        assert_eq!(marks, ["serves", "killed"]);
    }
}
