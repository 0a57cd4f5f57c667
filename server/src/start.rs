//! `perdure start`: runs a production node from a static configuration.

use std::time::Duration;

use perdure_kernel::Clock;
use perdure_membership::Services;
use perdure_runtime::SystemClock;
use tracing::{info, warn};

use crate::{
    ConfigSource, Frontends, LogFormat, LogLevel, Registry, StartError, VERSION,
    config_source::LoadedConfig,
    configured::ConfiguredNode,
    default_namespace, logging,
    metrics::{self, MetricsOptions},
    notify::{self, ServiceState},
    signals, traces,
};

/// How long a graceful shutdown may take before the remaining work is aborted.
const STOP_DEADLINE: Duration = Duration::from_secs(20);

/// The key of the address that metrics are served at.
const METRICS_ADDRESS: &str = "global.metrics.prometheus.listenAddress";

/// Options of `perdure start`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartOptions {
    /// Where the static configuration comes from.
    pub source: ConfigSource,
    /// The services that this process runs.
    pub services: Services,
    /// Namespaces to create at startup if they are missing.
    pub namespaces: Vec<String>,
    /// Run without authorization, and do not warn about it.
    pub allow_no_auth: bool,
    /// Overrides `log.level`.
    pub log_level: Option<LogLevel>,
    /// Overrides `log.format`.
    pub log_format: Option<LogFormat>,
}

/// Runs a node until it is asked to stop.
///
/// # Errors
///
/// The node does not start; the error says what to change.
pub fn start(options: &StartOptions) -> Result<(), StartError> {
    start_with(options, Frontends::Both)
}

/// Like [`start`], and opens only the ports of `frontends`.
///
/// # Errors
///
/// As for [`start`].
pub fn start_with(options: &StartOptions, frontends: Frontends) -> Result<(), StartError> {
    run(options, frontends, Registry::default())
}

/// Like [`start_with`], for a program that has archetypes of its own.
pub(crate) fn run(options: &StartOptions, frontends: Frontends, archetypes: Registry) -> Result<(), StartError> {
    let loaded = options.source.load(&|name| std::env::var(name).ok())?;
    let without_effect = loaded.served(&[])?;
    let warnings = loaded.credentials(SystemClock::new().time_of_day())?;
    logging::start_configured(&loaded.config.log, options.log_level, options.log_format)?;
    info!(version = VERSION, "perdure starts");
    loaded.warnings.iter().chain(&warnings).for_each(|line| warn!("{line}"));
    if !without_effect.is_empty() {
        warn!("without effect in this release: {}", without_effect.join(", "));
    }
    let authorization = &loaded.config.global.authorization;
    let tls = &loaded.config.global.tls.frontend.server;
    if !options.allow_no_auth && authorization.authorizer.is_none() && !*tls.require_client_auth {
        warn!("authorization is off, so any client can do anything; pass --allow-no-auth if this is intended");
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| StartError::Failed(format!("the runtime cannot be started: {error}")))?;
    runtime.block_on(serve(options, frontends, loaded, archetypes))
}

async fn serve(
    options: &StartOptions,
    frontends: Frontends,
    loaded: LoadedConfig,
    archetypes: Registry,
) -> Result<(), StartError> {
    let mut stop = Box::pin(
        signals::stop_requested()
            .map_err(|error| StartError::Failed(format!("signal handlers cannot be installed: {error}")))?,
    );
    let default_namespace = default_namespace::asked(&|name| std::env::var(name).ok())?;
    serve_metrics(&loaded).await?;
    let traces = traces::start(&loaded.config.otel, &|name| std::env::var(name).ok())?;
    let node =
        ConfiguredNode::new(loaded.config).services(options.services).frontends(frontends).archetypes(archetypes);
    let node = options.namespaces.iter().fold(node, ConfiguredNode::namespace);
    let node = node.namespace_with_retention(default_namespace);
    let node = tokio::select! {
        biased;
        node = node.start() => node?,
        // A signal also interrupts the wait for the database.
        asked = &mut stop => {
            info!(signal = ?asked, "stopped before it served");
            return Ok(());
        }
    };
    info!(address = %node.address(), services = %options.services, "serving");
    notify::tell(ServiceState::Ready);
    let asked = stop.await;
    info!(signal = ?asked, "stopping");
    notify::tell(ServiceState::Stopping);
    let report = node.stop(STOP_DEADLINE).await;
    if !report.abandoned.is_empty() {
        warn!(abandoned = ?report.abandoned, "the shutdown timed out; remaining work was aborted");
    }
    traces.finish().await;
    info!("all services are stopped");
    Ok(())
}

/// Must run before any metric is used: a handle binds to the recorder that is installed at its first use.
async fn serve_metrics(loaded: &LoadedConfig) -> Result<(), StartError> {
    let Some(metrics) = &loaded.config.global.metrics else { return Ok(()) };
    let Some(prometheus) = &metrics.prometheus else { return Ok(()) };
    let given = prometheus.listen_address.as_str();
    // `:9090` is every address of this machine.
    let full = if given.starts_with(':') { format!("0.0.0.0{given}") } else { given.to_owned() };
    let address = tokio::net::lookup_host(&full).await.ok().and_then(|mut addresses| addresses.next());
    let address = address.ok_or_else(|| {
        StartError::Usage(format!("{METRICS_ADDRESS} is {given:?}, which is no address of this machine"))
    })?;
    let address = metrics::serve_with(address, METRICS_ADDRESS, &MetricsOptions::from(metrics))?;
    info!(%address, "metrics are served");
    Ok(())
}
