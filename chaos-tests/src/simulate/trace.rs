//! What happened in a simulation, in order.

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

/// How long the simulation of this thread has lasted, as its events count it. `None` outside of one.
pub fn elapsed() -> Option<Duration> {
    // Without a runtime the clock is the machine's.
    Handle::try_current().ok().and(ORIGIN.get()).map(|origin| origin.elapsed())
}

/// Something that happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Since the beginning.
    pub at: Duration,
    /// Where: a node, the store, the client.
    pub place: String,
    /// What.
    pub text: String,
    /// Of what lasted until now: the number of the event with which it began.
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

/// Something that lasts: the number of its first event.
#[derive(Clone, Copy, Debug)]
pub(super) struct Began(usize);

impl Trace {
    pub(super) fn new() -> Self {
        ORIGIN.set(Some(Instant::now()));
        Self { events: Rc::default() }
    }

    pub(super) fn say(&self, place: &str, text: impl Into<String>) {
        self.end(None, place, text);
    }

    /// Says what lasts from now on.
    pub(super) fn begin(&self, place: &str, text: impl Into<String>) -> Began {
        self.say(place, text);
        Began(self.events.borrow().len() - 1)
    }

    /// Says with what it is over.
    pub(super) fn end(&self, began: impl Into<Option<Began>>, place: &str, text: impl Into<String>) {
        let ends = began.into().map(|Began(number)| number);
        let event = Event { at: elapsed().unwrap_or_default(), place: place.to_owned(), text: text.into(), ends };
        tracing::info!("{place} {}", event.text);
        self.events.borrow_mut().push(event);
    }

    pub(super) fn taken(&self) -> Vec<Event> {
        self.events.take()
    }
}

/// A number that differs where anything differs.
pub(super) fn fingerprint(parts: impl IntoIterator<Item = String>) -> u64 {
    // Its keys are fixed: two processes come to the same.
    let mut hasher = std::hash::DefaultHasher::new();
    for part in parts {
        hasher.write(part.as_bytes());
        hasher.write_u8(0xff);
    }
    hasher.finish()
}
