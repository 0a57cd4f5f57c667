//! The timeline of a run. Events are printed as they happen and kept for the report.

use std::{cell::RefCell, time::Duration};

use tokio::time::Instant;

use crate::page::{FaultSpan, Mark};

/// The most events, and the most spans, that are kept. More would make the report unreadable.
const KEPT_MAX: usize = 10_000;

/// A callback that prints a progress line.
pub type ProgressFn = Box<dyn Fn(&str)>;

/// The timeline of a run.
pub(super) struct Timeline {
    began: Instant,
    log: ProgressFn,
    marks: RefCell<Vec<Mark>>,
    spans: RefCell<Vec<FaultSpan>>,
}

/// A span that ends when this guard is dropped.
pub(super) struct SpanGuard<'a> {
    timeline: &'a Timeline,
    from: Duration,
    lane: String,
    text: String,
}

impl Timeline {
    pub(super) fn new(log: ProgressFn) -> Self {
        Self { began: Instant::now(), log, marks: RefCell::default(), spans: RefCell::default() }
    }

    pub(super) fn began(&self) -> Instant {
        self.began
    }

    /// Records an event.
    pub(super) fn mark(&self, lane: &str, text: impl Into<String>) {
        let mark = Mark { at: self.began.elapsed(), lane: lane.to_owned(), text: text.into() };
        self.tell(mark.at, lane, &mark.text);
        push(&self.marks, mark);
    }

    /// Starts a span.
    pub(super) fn begin(&self, lane: &str, text: impl Into<String>) -> SpanGuard<'_> {
        let span_guard =
            SpanGuard { timeline: self, from: self.began.elapsed(), lane: lane.to_owned(), text: text.into() };
        self.tell(span_guard.from, lane, &span_guard.text);
        span_guard
    }

    /// Prints a progress line that is left out of the report.
    pub(super) fn pass(&self, lane: &str, text: &str) {
        self.tell(self.began.elapsed(), lane, text);
    }

    /// Takes all events and spans.
    pub(super) fn taken(&self) -> (Vec<Mark>, Vec<FaultSpan>) {
        (self.marks.take(), self.spans.take())
    }

    fn tell(&self, at: Duration, lane: &str, text: &str) {
        (self.log)(&format!("{:>8.1} s  {lane:<9} {text}", at.as_secs_f64()));
    }
}

impl Drop for SpanGuard<'_> {
    fn drop(&mut self) {
        let to = self.timeline.began.elapsed();
        let (lane, text) = (std::mem::take(&mut self.lane), std::mem::take(&mut self.text));
        push(&self.timeline.spans, FaultSpan { from: self.from, to, lane, text });
    }
}

fn push<T>(kept: &RefCell<Vec<T>>, item: T) {
    let mut kept = kept.borrow_mut();
    if kept.len() < KEPT_MAX {
        kept.push(item);
    }
}
