//! `perdure server start-dev`: runs a single node with all services.

use std::{io::Write, net::TcpListener, num::NonZeroUsize, thread, time::Duration};

use perdure_config::{DynamicConfig, static_config::Otel};
use perdure_console::Codec;
use perdure_persistence::SharedStore;

use crate::{
    DevPorts, Node, NodeOptions, Registry, StartDevOptions, StartError, TimeSkipping, dynamic, dynamic::Follower,
    listen, metrics, report, signals, stores, traces,
};

/// How long a graceful shutdown may take before the remaining work is aborted.
const STOP_DEADLINE: Duration = Duration::from_secs(4);

/// History shards of a new development cluster.
const SHARDS: u32 = 4;

/// Maximum number of threads. A development server gains nothing from more.
const THREADS_MAX: usize = 4;

/// Runs a development server until it is asked to stop.
pub(crate) fn run(
    options: &StartDevOptions,
    time_skipping: Option<TimeSkipping>,
    ports: DevPorts,
    archetypes: Registry,
) -> Result<(), StartError> {
    if let Some(line) = report::without_effect(options) {
        tracing::warn!("{line}");
    }
    let (config, follower) = dynamic::start(&options.dynamic_config)?;
    if options.print_config {
        eprint!("{}", report::configuration(options, &config.settings()));
    }
    let codec = ports.codec.as_deref().map(Codec::at).transpose();
    let codec = codec.map_err(|why| StartError::Usage(format!("invalid --ui-codec-endpoint: {why}")))?;
    // Bind the ports first, so that a duplicate server fails before it opens the database.
    let listener = listen::listen("gRPC", "--port", options.frontend)?;
    let http = ports.http.map(|address| listen::listen("HTTP", "--http-port", address)).transpose()?;
    let console = ports.console.map(|address| listen::listen("console", "--ui-port", address)).transpose()?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| StartError::Failed(format!("the runtime cannot be started: {error}")))?;
    runtime.block_on(serve(
        (options, time_skipping),
        archetypes,
        config,
        follower,
        Sockets { listener, http, console, codec },
    ))
}

/// The server's listeners, and the console's default codec server.
struct Sockets {
    listener: TcpListener,
    http: Option<TcpListener>,
    console: Option<TcpListener>,
    codec: Option<Codec>,
}

async fn serve(
    (options, time_skipping): (&StartDevOptions, Option<TimeSkipping>),
    archetypes: Registry,
    config: DynamicConfig,
    follower: Option<Follower>,
    Sockets { listener, http, console, codec }: Sockets,
) -> Result<(), StartError> {
    let stop = signals::stop_requested()
        .map_err(|error| StartError::Failed(format!("signal handlers cannot be installed: {error}")))?;
    let metrics_address = metrics::serve(options.metrics)?;
    let traces = traces::start(&Otel::default(), &|name| std::env::var(name).ok())?;
    let store = open_store(options).await?;
    let parts = NodeOptions {
        store,
        visibility: None,
        listener,
        config,
        namespaces: options.namespaces.clone(),
        search_attributes: options.search_attributes.clone(),
        shards: SHARDS,
        threads: thread::available_parallelism().map_or(1, NonZeroUsize::get).min(THREADS_MAX),
        archetypes,
        seed: rand::random(),
    };
    let node = match time_skipping {
        None => Node::start(parts).await?,
        Some(time) => Node::start_skipping(parts, time).await?,
    };
    if let Some(follower) = follower {
        node.follow(follower, dynamic::POLL_INTERVAL);
    }
    let http_address = http.as_ref().and_then(|listener| listener.local_addr().ok());
    if let Some(listener) = http {
        node.serve_http(listener)?;
    }

    let console = console.map(|listener| node.serve_console_with(listener, codec)).transpose()?;
    // A closed stdout loses only the banner; the server keeps running.
    let addresses =
        report::Addresses { frontend: node.address(), metrics: metrics_address, http: http_address, console };
    let screen = report::screen(options, time_skipping, addresses);
    let _ = std::io::stdout().write_all(screen.as_bytes());
    let asked = stop.await;
    tracing::info!(signal = ?asked, "stopping");
    let report = node.stop(STOP_DEADLINE).await;
    if !report.abandoned.is_empty() {
        tracing::warn!(abandoned = ?report.abandoned, "the shutdown timed out; remaining work was aborted");
    }
    traces.finish().await;
    Ok(())
}

async fn open_store(options: &StartDevOptions) -> Result<SharedStore, StartError> {
    match &options.database {
        Some(path) => stores::file(path, &options.sqlite_pragmas, 0).await,
        None => Ok(stores::memory()),
    }
}
