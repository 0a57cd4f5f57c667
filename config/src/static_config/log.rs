//! `log`: where the server's log goes.

use super::{
    read::{Item, section},
    scalar::choice,
};
use crate::problem::Problems;

section! {
    /// Where the server's log goes.
    pub struct Log {
        /// Write to standard output; otherwise to `output_file` or to standard error.
        "stdout" stdout: Item<bool>,
        /// The minimum level that is logged.
        "level" level: Item<Option<LogLevel>> = Some(LogLevel::Info),
        /// File to write to.
        "outputFile" output_file: Item<String>,
        /// The format of a line.
        "format" format: Item<Option<LogFormat>> = Some(LogFormat::Json),
        /// Whether `dpanic` panics.
        "development" development: Item<bool>,
    }
}

choice! {
    /// The minimum level that is logged.
    pub enum LogLevel, any case: true {
        /// Everything.
        Debug = "debug",
        /// Normal operation.
        Info = "info",
        /// Possible problems.
        Warn = "warn",
        /// Errors.
        Error = "error",
        /// Errors that should be impossible; they panic in development.
        DPanic = "dpanic",
        /// Errors that panic.
        Panic = "panic",
        /// Errors that end the process.
        Fatal = "fatal",
    }
    odd {
        // Temporal's Helm chart writes this value, and its server treats it as `info`.
        "debug,info" = Info,
    }
}

choice! {
    /// The format of a log line.
    pub enum LogFormat, any case: false {
        /// JSON.
        Json = "json",
        /// Human-readable text.
        Console = "console",
    }
}

impl Log {
    pub(super) fn check(&self, problems: &mut Problems) {
        if *self.stdout && self.output_file.is_given() {
            problems.doubt(
                self.output_file.place(&self.origin),
                "log.outputFile has no effect beside stdout: true; remove one of them",
            );
        }
    }
}
