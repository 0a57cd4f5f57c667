//! The way of spans to their collector.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use metrics::Counter;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use perdure_rpc::trace::{Span, SpanSink};
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep, timeout_at},
};
use tracing::{info, warn};

use super::{
    exporter::{Exporter, Failure},
    form::Process,
    settings::Settings,
};
use crate::StartError;

/// Shortest wait between two tries, whatever a configuration says.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(100);

/// How often it is said at most that spans are lost.
const SAY_INTERVAL: Duration = Duration::from_secs(300);

/// Spans that wait for the collector. More are lost.
pub(super) const SPANS_WAITING_MAX: usize = 16_384;

/// Spans in one message.
const BATCH_MAX: usize = 512;

/// How long the first span of a message waits for others.
const BATCH_WAIT: Duration = Duration::from_secs(1);

/// Where spans go when they end. Never waits.
#[derive(Clone, Debug)]
pub(super) struct Inlet {
    spans: mpsc::Sender<Note>,
    lost: Arc<AtomicU64>,
}

#[derive(Debug)]
enum Note {
    Span(Box<Span>),
    /// Nothing comes any more: say when all is sent.
    Finish(oneshot::Sender<()>),
}

impl SpanSink for Inlet {
    fn take(&self, span: Box<Span>) {
        if self.spans.try_send(Note::Span(span)).is_err() {
            self.lost.fetch_add(1, Ordering::Relaxed);
        }
    }
}

impl Inlet {
    /// Spans that found no room since the last batch.
    #[cfg(test)]
    pub(super) fn lost(&self) -> u64 {
        self.lost.load(Ordering::Relaxed)
    }

    /// Has what waits sent without further tries, and `done` told.
    pub(super) fn finish(&self, done: oneshot::Sender<()>) {
        // Without room the collector is away, and nobody need wait for it.
        let _ = self.spans.try_send(Note::Finish(done));
    }
}

/// Sends what comes in.
pub(super) struct Outlet {
    notes: mpsc::Receiver<Note>,
    lost: Arc<AtomicU64>,
    exporter: Exporter,
    settings: Settings,
    process: Process,
    counters: (Counter, Counter),
    /// When it was last said that spans are lost.
    said: Option<Instant>,
    /// They are, and it was said.
    troubled: bool,
}

impl Outlet {
    pub(super) fn new(settings: Settings) -> Result<(Inlet, Self), StartError> {
        let (spans, notes) = mpsc::channel(SPANS_WAITING_MAX);
        let lost = Arc::new(AtomicU64::new(0));
        let inlet = Inlet { spans, lost: Arc::clone(&lost) };
        let counters = (metrics::counter!("trace_spans_sent_total"), metrics::counter!("trace_spans_dropped_total"));
        let (exporter, process) = (Exporter::new(&settings)?, Process::of(&settings));
        Ok((inlet, Self { notes, lost, exporter, settings, process, counters, said: None, troubled: false }))
    }

    pub(super) async fn run(mut self) {
        let mut finish = None;
        while finish.is_none() {
            let mut batch = Vec::new();
            let mut until = None;
            while batch.len() < BATCH_MAX && finish.is_none() {
                let note = match until {
                    None => self.notes.recv().await,
                    Some(until) => match timeout_at(until, self.notes.recv()).await {
                        Ok(note) => note,
                        Err(_elapsed) => break,
                    },
                };
                match note {
                    None => return,
                    Some(Note::Span(span)) => batch.push(*span),
                    Some(Note::Finish(done)) => finish = Some(done),
                }
                until.get_or_insert_with(|| Instant::now() + BATCH_WAIT);
            }
            self.deliver(batch, finish.is_some()).await;
        }
        if let Some(done) = finish {
            let _ = done.send(());
        }
    }

    /// Sends a batch, again and again if need be, unless it is the last.
    async fn deliver(&mut self, batch: Vec<Span>, last: bool) {
        let count = batch.len() as u64;
        let request = self.process.request(batch);
        let (retry, began) = (self.settings.retry.clone(), Instant::now());
        let mut pause = retry.initial_interval.max(RETRY_PAUSE_MIN);
        let failure = loop {
            match self.send(&request).await {
                Ok(()) => break None,
                Err((reason, again)) => {
                    let late = began.elapsed() + pause > *retry.max_elapsed_time;
                    if last || late || !again || !*retry.enabled {
                        break Some(reason);
                    }
                    // Whoever looks for traces is told at the first failure, not at the end of all tries.
                    self.tell(&reason);
                }
            }
            sleep(pause).await;
            pause = (pause * 2).min(*retry.max_interval).max(RETRY_PAUSE_MIN);
        };
        let unheard = self.lost.swap(0, Ordering::Relaxed);
        match &failure {
            None => self.counters.0.increment(count),
            Some(reason) => self.tell(reason),
        }
        let lost = unheard + if failure.is_some() { count } else { 0 };
        self.counters.1.increment(lost);
        if lost > 0 {
            self.tell("more spans than it takes");
        } else if self.troubled {
            self.troubled = false;
            info!(collector = self.settings.endpoint, "the collector of traces takes spans again");
        }
    }

    /// Sends spans once.
    #[cfg(test)]
    pub(super) async fn try_once(&mut self, spans: Vec<Span>) -> Result<(), Failure> {
        let request = self.process.request(spans);
        self.send(&request).await
    }

    fn tell(&mut self, reason: &str) {
        if !self.troubled && self.said.is_none_or(|at| at.elapsed() >= SAY_INTERVAL) {
            (self.troubled, self.said) = (true, Some(Instant::now()));
            let collector = &self.settings.endpoint;
            warn!(collector, reason, "the collector of traces does not take spans; what finds no room is dropped");
        }
    }

    async fn send(&mut self, message: &ExportTraceServiceRequest) -> Result<(), Failure> {
        if message.resource_spans.is_empty() {
            return Ok(());
        }
        self.exporter.export(message, &self.settings).await
    }
}
