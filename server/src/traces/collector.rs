//! Queues, batches and retries the spans that are sent to the collector.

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
    exporter::{ExportError, Exporter},
    otlp::ProcessResource,
    settings::TraceSettings,
};
use crate::StartError;

/// The minimum backoff, regardless of the configuration.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(100);

/// The minimum interval between warnings about dropped spans.
const LOG_INTERVAL: Duration = Duration::from_secs(300);

/// Capacity of the span queue. Further spans are dropped.
pub(super) const SPANS_WAITING_MAX: usize = 16_384;

/// Maximum spans per batch.
const BATCH_MAX: usize = 512;

/// How long the first span of a batch waits for more.
const BATCH_WAIT: Duration = Duration::from_secs(1);

/// Queues finished spans. Never blocks.
#[derive(Clone, Debug)]
pub(super) struct SpanSender {
    spans: mpsc::Sender<CollectorMsg>,
    lost: Arc<AtomicU64>,
}

#[derive(Debug)]
enum CollectorMsg {
    Span(Box<Span>),
    /// Ends the stream. Acknowledged once all earlier spans are sent.
    Finish(oneshot::Sender<()>),
}

impl SpanSink for SpanSender {
    fn take(&self, span: Box<Span>) {
        if self.spans.try_send(CollectorMsg::Span(span)).is_err() {
            self.lost.fetch_add(1, Ordering::Relaxed);
        }
    }
}

impl SpanSender {
    /// Spans dropped since the last batch because the queue was full.
    #[cfg(test)]
    pub(super) fn lost(&self) -> u64 {
        self.lost.load(Ordering::Relaxed)
    }

    /// Flushes the queue, without retrying the last batch, and then signals `done`.
    pub(super) fn finish(&self, done: oneshot::Sender<()>) {
        // A full queue means that the collector is unavailable, so there is no point in waiting.
        let _ = self.spans.try_send(CollectorMsg::Finish(done));
    }
}

/// Exports the queued spans.
pub(super) struct SpanReceiver {
    notes: mpsc::Receiver<CollectorMsg>,
    lost: Arc<AtomicU64>,
    exporter: Exporter,
    settings: TraceSettings,
    process: ProcessResource,
    counters: (Counter, Counter),
    /// When dropped spans were last logged.
    last_logged: Option<Instant>,
    /// A failure has been logged, and the recovery has not.
    is_failing: bool,
}

impl SpanReceiver {
    pub(super) fn new(settings: TraceSettings) -> Result<(SpanSender, Self), StartError> {
        let (spans, notes) = mpsc::channel(SPANS_WAITING_MAX);
        let lost = Arc::new(AtomicU64::new(0));
        let sender = SpanSender { spans, lost: Arc::clone(&lost) };
        let counters = (metrics::counter!("trace_spans_sent_total"), metrics::counter!("trace_spans_dropped_total"));
        let (exporter, process) = (Exporter::new(&settings)?, ProcessResource::of(&settings));
        Ok((sender, Self { notes, lost, exporter, settings, process, counters, last_logged: None, is_failing: false }))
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
                    Some(CollectorMsg::Span(span)) => batch.push(*span),
                    Some(CollectorMsg::Finish(done)) => finish = Some(done),
                }
                until.get_or_insert_with(|| Instant::now() + BATCH_WAIT);
            }
            self.deliver(batch, finish.is_some()).await;
        }
        if let Some(done) = finish {
            let _ = done.send(());
        }
    }

    /// Sends a batch. Retries with exponential backoff unless it is the `last` one.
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
                    // Log at the first failure instead of after the last retry.
                    self.tell(&reason);
                }
            }
            sleep(pause).await;
            pause = (pause * 2).min(*retry.max_interval).max(RETRY_PAUSE_MIN);
        };
        let lost_spans = self.lost.swap(0, Ordering::Relaxed);
        match &failure {
            None => self.counters.0.increment(count),
            Some(reason) => self.tell(reason),
        }
        let lost = lost_spans + if failure.is_some() { count } else { 0 };
        self.counters.1.increment(lost);
        if lost > 0 {
            self.tell("the span queue is full");
        } else if self.is_failing {
            self.is_failing = false;
            info!(collector = self.settings.endpoint, "the trace collector accepts spans again");
        }
    }

    /// Sends spans once.
    #[cfg(test)]
    pub(super) async fn try_once(&mut self, spans: Vec<Span>) -> Result<(), ExportError> {
        let request = self.process.request(spans);
        self.send(&request).await
    }

    fn tell(&mut self, reason: &str) {
        if !self.is_failing && self.last_logged.is_none_or(|at| at.elapsed() >= LOG_INTERVAL) {
            (self.is_failing, self.last_logged) = (true, Some(Instant::now()));
            let collector = &self.settings.endpoint;
            warn!(collector, reason, "spans cannot be exported to the trace collector; overflow is dropped");
        }
    }

    async fn send(&mut self, message: &ExportTraceServiceRequest) -> Result<(), ExportError> {
        if message.resource_spans.is_empty() {
            return Ok(());
        }
        self.exporter.export(message, &self.settings).await
    }
}
