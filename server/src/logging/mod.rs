//! Logs: `tracing` to stderr, stdout or a file.

mod authority;
mod file;
mod line;
mod throttle;
mod time;

use std::{
    io::{IsTerminal, stderr, stdout},
    path::Path,
    sync::OnceLock,
};

use perdure_config::static_config::{self, Log};
use tracing::{level_filters::LevelFilter, subscriber::NoSubscriber};
use tracing_subscriber::{
    Layer,
    filter::Targets,
    fmt::{self, writer::BoxMakeWriter},
    layer::SubscriberExt,
    util::SubscriberInitExt,
};

use crate::{LogFormat, LogLevel, LogOptions, StartError};
use authority::AuthorityWarning;
use file::LineSender;
use line::{BoundedWriter, LineFormat};
use throttle::Throttle;
use time::LogClock;

/// Dependencies that log every frame or statement at debug level. They are limited to warnings.
const CHATTY: [&str; 7] = ["h2", "hyper", "hyper_util", "scylla", "sqlx", "tonic", "tower"];

/// The file that is logged to, if any.
static FILE: OnceLock<LineSender> = OnceLock::new();

/// Starts logging to stderr. Call once per process.
pub fn start(options: LogOptions) -> Result<(), StartError> {
    start_to(options, BoxMakeWriter::new(stderr), stderr().is_terminal(), LogClock::Real)
}

/// Like [`start`], for simulations: lines carry simulated time and are not throttled.
pub fn start_simulated(options: LogOptions) -> Result<(), StartError> {
    start_to(options, BoxMakeWriter::new(stderr), stderr().is_terminal(), LogClock::Simulated)
}

/// Starts logging from a static configuration. `level` and `format` override it. Call once per process.
pub fn start_configured(log: &Log, level: Option<LogLevel>, format: Option<LogFormat>) -> Result<(), StartError> {
    let options = LogOptions {
        level: level.unwrap_or(match *log.level {
            Some(static_config::LogLevel::Debug) => LogLevel::Debug,
            Some(static_config::LogLevel::Info) | None => LogLevel::Info,
            Some(static_config::LogLevel::Warn) => LogLevel::Warn,
            Some(
                static_config::LogLevel::Error
                | static_config::LogLevel::DPanic
                | static_config::LogLevel::Panic
                | static_config::LogLevel::Fatal,
            ) => LogLevel::Error,
        }),
        format: format.unwrap_or(match *log.format {
            Some(static_config::LogFormat::Console) => LogFormat::Text,
            Some(static_config::LogFormat::Json) | None => LogFormat::Json,
        }),
    };
    if *log.stdout {
        return start_to(options, BoxMakeWriter::new(stdout), stdout().is_terminal(), LogClock::Real);
    }
    match log.output_file.as_str() {
        "" => start(options),
        path => {
            let lines = LineSender::to(Path::new(path)).map_err(|error| {
                let text =
                    format!("log.outputFile: {path} cannot be written ({error}); write another, or stdout: true");
                StartError::Usage(text)
            })?;
            start_to(options, BoxMakeWriter::new(lines.clone()), false, LogClock::Real)?;
            let _ = FILE.set(lines);
            Ok(())
        }
    }
}

/// Flushes the log file, waiting briefly. Call before the process exits.
pub fn finish() {
    if let Some(lines) = FILE.get() {
        lines.finish();
    }
}

fn start_to(options: LogOptions, writer: BoxMakeWriter, terminal: bool, time: LogClock) -> Result<(), StartError> {
    let level = match options.level {
        LogLevel::Debug => LevelFilter::DEBUG,
        LogLevel::Info => LevelFilter::INFO,
        LogLevel::Warn => LevelFilter::WARN,
        LogLevel::Error => LevelFilter::ERROR,
        // An embedding program may install its own subscriber.
        LogLevel::Never => return Ok(()),
    };
    let chatty = CHATTY.map(|target| (target, level.min(LevelFilter::WARN)));
    let filter =
        Targets::new().with_default(level).with_targets(chatty).with_target(authority::TARGET, LevelFilter::DEBUG);
    let form = match options.format {
        LogFormat::Json => LineFormat::Json,
        LogFormat::Pretty if terminal => LineFormat::Coloured,
        LogFormat::Pretty | LogFormat::Text => LineFormat::Text,
    };
    let lines = fmt::layer().with_writer(BoundedWriter(writer, form)).with_timer(time);
    let lines = match options.format {
        LogFormat::Text => lines.with_ansi(false).boxed(),
        LogFormat::Pretty => lines.with_ansi(terminal).boxed(),
        LogFormat::Json => lines.json().flatten_event(true).with_current_span(false).boxed(),
    };
    tracing_subscriber::registry()
        .with(lines)
        .with((time == LogClock::Real).then(Throttle::default))
        .with(AuthorityWarning)
        .with(filter)
        .try_init()
        .map_err(|error| StartError::Failed(format!("cannot start logging: {error}")))
}

/// Disables logging for the process, unless a subscriber is already installed. Without any subscriber, `tracing`
/// formats each span for the `log` crate, which costs 5 % of a simulation's time.
pub fn never() {
    let _ = tracing::subscriber::set_global_default(NoSubscriber::default());
}
