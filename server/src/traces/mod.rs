//! Traces of this process, sent to a collector over OTLP.

mod collector;
mod exporter;
mod form;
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
use collector::{Inlet, Outlet};
use settings::Settings;

/// How long a process that stops waits for its last spans to be taken.
const LAST_SPANS_WAIT: Duration = Duration::from_secs(2);

/// Records calls and sends what it has recorded. Once in a process.
#[derive(Debug)]
pub struct Traces(Option<Inlet>);

/// Records and sends calls from now on, as a configuration and the variables of OpenTelemetry say, from the current tokio
/// runtime. Does nothing where neither names a collector.
///
/// # Errors
///
/// The configuration names one that cannot be asked. What is wrong with the variables is a warning.
pub fn start(otel: &Otel, variable: &dyn Fn(&str) -> Option<String>) -> Result<Traces, StartError> {
    let Some(settings) = Settings::read(otel, variable)? else { return Ok(Traces(None)) };
    let (collector, sampling) = (settings.endpoint.clone(), settings.sampling);
    let (inlet, outlet) = Outlet::new(settings)?;
    if !trace::record(sampling, Arc::new(SystemClock::new()), rand::random(), inlet.clone()) {
        return Err(StartError::Failed("traces are recorded already".to_owned()));
    }
    tokio::spawn(outlet.run());
    info!(collector, "calls are recorded for traces");
    Ok(Traces(Some(inlet)))
}

impl Traces {
    /// Sends what is left, within a moment.
    pub async fn finish(self) {
        let Some(inlet) = self.0 else { return };
        let (done, sent) = oneshot::channel();
        inlet.finish(done);
        // Whoever stops does not wait for a collector that is away.
        let _ = timeout(LAST_SPANS_WAIT, sent).await;
    }
}
