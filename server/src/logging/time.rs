//! Timestamps of log lines.

use std::fmt;

use tracing_subscriber::fmt::{
    format::Writer,
    time::{FormatTime, SystemTime},
};

/// The clock that timestamps come from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LogClock {
    Real,
    /// Seconds since the simulation began, as in its report and timeline.
    Simulated,
}

impl FormatTime for LogClock {
    fn format_time(&self, line: &mut Writer<'_>) -> fmt::Result {
        match self {
            Self::Real => SystemTime.format_time(line),
            Self::Simulated => match perdure_chaos::simulate::elapsed() {
                Some(elapsed) => write!(line, "{:.3} s", elapsed.as_secs_f64()),
                None => line.write_str("-"),
            },
        }
    }
}
