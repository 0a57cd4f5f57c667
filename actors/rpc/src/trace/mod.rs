//! Distributed tracing: the work that a call caused, and the duration of each part.
//!
//! The sampling decision is made once, when the call enters the server. Its trace context then propagates in
//! [`Caller`](crate::Caller), including to other nodes. An unsampled call has no context, and nothing is allocated or
//! formatted for it. Like logs and metrics, tracing is process-wide: see [`record`].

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

/// Maximum bytes of a string in a span. Longer strings are truncated.
const TEXT_MAX: usize = 4096;

/// The namespace attribute, named as in Temporal's server.
pub const NAMESPACE: &str = "temporalNamespace";
/// The workflow id attribute, named as in the SDKs.
pub const WORKFLOW_ID: &str = "temporalWorkflowID";
/// The run id attribute, named as in the SDKs.
pub const RUN_ID: &str = "temporalRunID";

/// Receives finished spans. It is called on the thread that ends the span and must not block.
pub trait SpanSink: Send + Sync + 'static {
    /// Receives a span.
    fn take(&self, span: Box<Span>);
}

/// The service that produced a span.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// Answers clients.
    Frontend,
    /// Holds executions.
    History,
    /// Holds task queues.
    Matching,
}

/// The span kind, in OpenTelemetry's terms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// A server span: handles a call from another process.
    Answers,
    /// A client span: waits for another process.
    Asks,
    /// An internal span.
    Works,
}

/// One timed operation in a trace.
#[derive(Clone, Debug, PartialEq)]
pub struct Span {
    /// The trace that it belongs to; never 0.
    pub trace_id: u128,
    /// Its own id; never 0.
    pub id: u64,
    /// The parent span's id.
    pub parent: Option<u64>,
    /// The service that did the work.
    pub part: Part,
    /// The span kind.
    pub role: Role,
    /// The operation name.
    pub name: &'static str,
    /// When it began.
    pub began: Timestamp,
    /// When it ended.
    pub ended: Timestamp,
    /// The span's attributes.
    pub notes: Vec<(&'static str, String)>,
    /// Why it failed, if it did.
    pub failure: Option<String>,
}

/// The process-wide tracing state.
struct Recorder {
    sampling: Sampling,
    clock: Arc<dyn Clock>,
    sink: Box<dyn SpanSink>,
    ids: AtomicU64,
}

static RECORDER: OnceLock<Recorder> = OnceLock::new();

/// Enables tracing in this process. `seed` generates its ids and must differ between processes. Returns false, and
/// changes nothing, if tracing was already enabled.
pub fn record(sampling: Sampling, clock: Arc<dyn Clock>, seed: u64, sink: impl SpanSink) -> bool {
    RECORDER.set(Recorder { sampling, clock, sink: Box::new(sink), ids: AtomicU64::new(seed) }).is_ok()
}

/// Starts the span of an incoming call, if it is sampled. `parent` returns the client's trace context.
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

/// The trace context of a call; empty if the call is not sampled.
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

    /// Starts an internal span.
    pub fn step(&self, part: Part, name: &'static str) -> Recording {
        self.begin(|_| (part, Role::Works), name)
    }

    /// Starts a client span.
    pub fn asks(&self, name: &'static str) -> Recording {
        self.begin(|place| (place.part, Role::Asks), name)
    }

    fn begin(&self, what: impl FnOnce(&Place) -> (Part, Role), name: &'static str) -> Recording {
        let (Some(place), Some(recorder)) = (&self.0, RECORDER.get()) else { return Recording::default() };
        recorder.begin(place.trace_id, Some(place.span_id), what(place), name)
    }

    /// Encodes the context for another node.
    pub(crate) fn to_wire(&self) -> Option<peer::Trace> {
        let place = self.0.as_ref()?;
        let (high, low) = ((place.trace_id >> 64) as u64, place.trace_id as u64);
        Some(peer::Trace { trace_id_high: high, trace_id_low: low, span_id: place.span_id })
    }

    /// Decodes the context of a call from another node; empty if tracing is disabled in this process.
    pub(crate) fn from_wire(encoded: Option<peer::Trace>) -> Self {
        let place = |encoded: peer::Trace| {
            let trace_id = (u128::from(encoded.trace_id_high) << 64) | u128::from(encoded.trace_id_low);
            // `part` is a placeholder: the local handler sets it when it starts its span.
            Arc::new(Place { trace_id, span_id: encoded.span_id, part: Part::Frontend })
        };
        Self(encoded.filter(|encoded| encoded.span_id != 0 && RECORDER.get().is_some()).map(place))
    }
}

/// An open span, which ends on drop. A no-op if the call is not sampled.
#[derive(Default)]
#[must_use = "the span ends when this is dropped"]
pub struct Recording(Option<Box<Span>>);

impl Recording {
    /// The context for child spans.
    pub fn trace(&self) -> Trace {
        let place = |span: &Span| Arc::new(Place { trace_id: span.trace_id, span_id: span.id, part: span.part });
        Trace(self.0.as_deref().map(place))
    }

    /// Adds an attribute. Empty values are omitted.
    pub fn note(&mut self, name: &'static str, text: &str) {
        if let Some(span) = self.0.as_mut().filter(|_| !text.is_empty()) {
            span.notes.push((name, cut(text)));
        }
    }

    /// Marks the span as failed with `error`.
    pub fn fail(&mut self, error: &ServiceError) {
        self.fail_with(&error.message);
    }

    /// Marks the span as failed with a reason.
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
