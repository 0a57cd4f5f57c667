//! Traces: what a call led to, and how long each part of that took.
//!
//! Whether a call is recorded is decided once, where it comes in. From then on its place in the trace travels in
//! [`Caller`](crate::Caller), to other nodes too. A call that is not recorded has none, and nothing is made, noted or
//! formatted for it. Like logs and metrics, recording is the process's own: see [`record`].

mod parent;
mod sampling;
#[cfg(test)]
mod tests;

use std::{
    fmt,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
};

use perdure_kernel::{Clock, Random, ServiceError, Timestamp, random::SplitMix};
use perdure_proto::peer;

pub use parent::Parent;
pub use sampling::Sampling;

/// Bytes of a text in a span; longer ones are cut.
const TEXT_MAX: usize = 4096;

/// The namespace that a span is about, as Temporal's server calls it.
pub const NAMESPACE: &str = "temporalNamespace";
/// The workflow, as the SDKs call it too.
pub const WORKFLOW_ID: &str = "temporalWorkflowID";
/// The run, likewise.
pub const RUN_ID: &str = "temporalRunID";

/// Takes spans that have ended. Called wherever they end: it must not wait.
pub trait SpanSink: Send + Sync + 'static {
    /// Takes a span.
    fn take(&self, span: Box<Span>);
}

/// Which service did something.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// Answers clients.
    Frontend,
    /// Holds executions.
    History,
    /// Holds task queues.
    Matching,
}

/// How a span stands to the one that it is a part of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It answers a call of another process.
    Answers,
    /// It waits for another process.
    Asks,
    /// It is a step on the way.
    Works,
}

/// A part of a call's work, from its beginning to its end.
#[derive(Clone, Debug, PartialEq)]
pub struct Span {
    /// The trace that it belongs to; never 0.
    pub trace_id: u128,
    /// Its own id; never 0.
    pub id: u64,
    /// The span that it is a part of.
    pub parent: Option<u64>,
    /// Who worked.
    pub part: Part,
    /// What for.
    pub role: Role,
    /// What was done.
    pub name: &'static str,
    /// When it began.
    pub began: Timestamp,
    /// When it ended.
    pub ended: Timestamp,
    /// What it is about.
    pub notes: Vec<(&'static str, String)>,
    /// Why it failed, if it did.
    pub failure: Option<String>,
}

/// How a process records.
struct Recorder {
    sampling: Sampling,
    clock: Arc<dyn Clock>,
    sink: Box<dyn SpanSink>,
    ids: AtomicU64,
}

static RECORDER: OnceLock<Recorder> = OnceLock::new();

/// Has this process record from now on. `seed` makes its ids and differs between processes. Says whether it is so: a
/// second call changes nothing.
pub fn record(sampling: Sampling, clock: Arc<dyn Clock>, seed: u64, sink: impl SpanSink) -> bool {
    RECORDER.set(Recorder { sampling, clock, sink: Box::new(sink), ids: AtomicU64::new(seed) }).is_ok()
}

/// Begins the span of a call that comes in, if it is to be recorded. `parent` is what its client says of its own trace.
pub fn enter(name: &'static str, parent: impl FnOnce() -> Option<Parent>) -> Recording {
    let Some(recorder) = RECORDER.get() else { return Recording::default() };
    let parent = parent();
    let trace_id = parent.as_ref().map_or_else(|| recorder.trace_id(), |parent| parent.trace_id);
    if !recorder.sampling.takes(trace_id, parent.as_ref().map(|parent| parent.recorded)) {
        return Recording::default();
    }
    recorder.begin(trace_id, parent.map(|parent| parent.span_id), (Part::Frontend, Role::Answers), name)
}

impl Recorder {
    fn id(&self) -> u64 {
        // An odd step visits every seed before one repeats.
        SplitMix::new(self.ids.fetch_add(0xd134_2543_de82_ef95, Ordering::Relaxed)).next_u64().max(1)
    }

    fn trace_id(&self) -> u128 {
        (u128::from(self.id()) << 64) | u128::from(self.id())
    }

    fn begin(&self, trace_id: u128, parent: Option<u64>, (part, role): (Part, Role), name: &'static str) -> Recording {
        let now = self.clock.now();
        let (id, notes) = (self.id(), Vec::new());
        let span = Span { trace_id, id, parent, part, role, name, began: now, ended: now, notes, failure: None };
        Recording(Some(Box::new(span)))
    }
}

/// The place of a call in a trace; none for a call that is not recorded.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Trace(Option<Arc<Place>>);

#[derive(Debug, PartialEq)]
struct Place {
    trace_id: u128,
    span_id: u64,
    part: Part,
}

impl Trace {
    /// Whether the call is recorded.
    pub fn is_on(&self) -> bool {
        self.0.is_some()
    }

    /// Begins a step of the call.
    pub fn step(&self, part: Part, name: &'static str) -> Recording {
        self.begin(|_| (part, Role::Works), name)
    }

    /// Begins to wait for another process.
    pub fn asks(&self, name: &'static str) -> Recording {
        self.begin(|place| (place.part, Role::Asks), name)
    }

    fn begin(&self, what: impl FnOnce(&Place) -> (Part, Role), name: &'static str) -> Recording {
        let (Some(place), Some(recorder)) = (&self.0, RECORDER.get()) else { return Recording::default() };
        recorder.begin(place.trace_id, Some(place.span_id), what(place), name)
    }

    /// The place as other nodes hear of it.
    pub(crate) fn to_wire(&self) -> Option<peer::Trace> {
        let place = self.0.as_ref()?;
        let (high, low) = ((place.trace_id >> 64) as u64, place.trace_id as u64);
        Some(peer::Trace { trace_id_high: high, trace_id_low: low, span_id: place.span_id })
    }

    /// The place of a call from another node; none where this process records nothing.
    pub(crate) fn from_wire(encoded: Option<peer::Trace>) -> Self {
        let place = |encoded: peer::Trace| {
            let trace_id = (u128::from(encoded.trace_id_high) << 64) | u128::from(encoded.trace_id_low);
            // Whoever takes the call here says what he is.
            Arc::new(Place { trace_id, span_id: encoded.span_id, part: Part::Frontend })
        };
        Self(encoded.filter(|encoded| encoded.span_id != 0 && RECORDER.get().is_some()).map(place))
    }
}

/// A span that has begun; it ends when this is dropped. Nothing for a call that is not recorded.
#[derive(Default)]
#[must_use = "the span ends when this is dropped"]
pub struct Recording(Option<Box<Span>>);

impl Recording {
    /// The place of what is a part of this.
    pub fn trace(&self) -> Trace {
        let place = |span: &Span| Arc::new(Place { trace_id: span.trace_id, span_id: span.id, part: span.part });
        Trace(self.0.as_deref().map(place))
    }

    /// Notes what this is about. Empty texts are left out.
    pub fn note(&mut self, name: &'static str, text: &str) {
        if let Some(span) = self.0.as_mut().filter(|_| !text.is_empty()) {
            span.notes.push((name, cut(text)));
        }
    }

    /// It has failed.
    pub fn fail(&mut self, error: &ServiceError) {
        self.fail_with(&error.message);
    }

    /// It has failed, and why.
    pub fn fail_with(&mut self, why: &str) {
        if let Some(span) = &mut self.0 {
            span.failure = Some(cut(why));
        }
    }
}

impl Drop for Recording {
    fn drop(&mut self) {
        if let (Some(mut span), Some(recorder)) = (self.0.take(), RECORDER.get()) {
            span.ended = recorder.clock.now();
            recorder.sink.take(span);
        }
    }
}

impl fmt::Debug for Recording {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Recording({:?})", self.0.as_ref().map(|span| span.name))
    }
}

fn cut(text: &str) -> String {
    text[..text.floor_char_boundary(TEXT_MAX)].to_owned()
}
