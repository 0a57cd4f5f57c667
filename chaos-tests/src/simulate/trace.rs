//! The event trace of a simulation.

use std::{
    cell::{Cell, RefCell},
    fmt,
    hash::Hasher,
    rc::Rc,
    time::Duration,
};

use tokio::{runtime::Handle, time::Instant};

thread_local! {
    /// When the simulation of this thread began.
    static ORIGIN: Cell<Option<Instant>> = const { Cell::new(None) };
}

/// The virtual time since this thread's simulation began. `None` outside a simulation.
pub fn elapsed() -> Option<Duration> {
    // Outside a runtime, `Instant` would read the real clock.
    Handle::try_current().ok().and(ORIGIN.get()).map(|origin| origin.elapsed())
}

/// An event in the trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The time since the start.
    pub at: Duration,
    /// Where: a node, the store, the client.
    pub place: String,
    /// The description.
    pub text: String,
    /// If this event ends a span, the index of the event that began it.
    pub ends: Option<usize>,
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:>10.3} s  {:<8} {}", self.at.as_secs_f64(), self.place, self.text)
    }
}

/// The events of a simulation. Cheap to clone; clones share them.
#[derive(Clone)]
pub(super) struct Trace {
    events: Rc<RefCell<Vec<Event>>>,
}

/// An open span: the index of its first event.
#[derive(Clone, Copy, Debug)]
pub(super) struct OpenSpan(usize);

impl Trace {
    pub(super) fn new() -> Self {
        ORIGIN.set(Some(Instant::now()));
        Self { events: Rc::default() }
    }

    pub(super) fn log(&self, place: &str, text: impl Into<String>) {
        self.end(None, place, text);
    }

    /// Records an event that begins a span.
    pub(super) fn begin(&self, place: &str, text: impl Into<String>) -> OpenSpan {
        self.log(place, text);
        OpenSpan(self.events.borrow().len() - 1)
    }

    /// Records an event that ends the span `began`, if there is one.
    pub(super) fn end(&self, began: impl Into<Option<OpenSpan>>, place: &str, text: impl Into<String>) {
        let ends = began.into().map(|OpenSpan(number)| number);
        let event = Event { at: elapsed().unwrap_or_default(), place: place.to_owned(), text: text.into(), ends };
        tracing::info!("{place} {}", event.text);
        self.events.borrow_mut().push(event);
    }

    pub(super) fn taken(&self) -> Vec<Event> {
        self.events.take()
    }
}

/// A hash of all parts.
pub(super) fn fingerprint(parts: impl IntoIterator<Item = String>) -> u64 {
    // This hasher has fixed keys, so separate processes compute the same value.
    let mut hasher = std::hash::DefaultHasher::new();
    for part in parts {
        hasher.write(part.as_bytes());
        hasher.write_u8(0xff);
    }
    hasher.finish()
}
