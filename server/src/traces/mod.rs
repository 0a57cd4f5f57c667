//! Traces of this process, sent to a collector over OTLP.

mod collector;
mod exporter;
mod otlp;
mod settings;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod tls_tests;

use std::{sync::Arc, time::Duration};

use perdure_config::static_config::Otel;
use perdure_rpc::trace;
use perdure_runtime::SystemClock;
use tokio::{sync::oneshot, time::timeout};
use tracing::info;

use crate::StartError;
use collector::{SpanReceiver, SpanSender};
use settings::TraceSettings;

/// How long shutdown waits for the last spans to be exported.
const LAST_SPANS_WAIT: Duration = Duration::from_secs(2);

/// A handle to the process's trace exporter.
#[derive(Debug)]
pub struct Traces(Option<SpanSender>);

/// Starts recording and exporting spans on the current tokio runtime, according to the configuration and the `OTEL_*`
/// environment variables. Does nothing if neither names a collector. Call once per process.
///
/// # Errors
///
/// The configured collector is invalid. Invalid environment variables only cause a warning.
pub fn start(otel: &Otel, variable: &dyn Fn(&str) -> Option<String>) -> Result<Traces, StartError> {
    let Some(settings) = TraceSettings::read(otel, variable)? else { return Ok(Traces(None)) };
    let (collector, sampling) = (settings.endpoint.clone(), settings.sampling);
    let (sender, receiver) = SpanReceiver::new(settings)?;
    if !trace::record(sampling, Arc::new(SystemClock::new()), rand::random(), sender.clone()) {
        return Err(StartError::Failed("tracing is already enabled".to_owned()));
    }
    tokio::spawn(receiver.run());
    info!(collector, "tracing is enabled");
    Ok(Traces(Some(sender)))
}

impl Traces {
    /// Flushes the remaining spans, waiting briefly.
    pub async fn finish(self) {
        let Some(sender) = self.0 else { return };
        let (done, sent) = oneshot::channel();
        sender.finish(done);
        // An unavailable collector must not delay shutdown.
        let _ = timeout(LAST_SPANS_WAIT, sent).await;
    }
}
