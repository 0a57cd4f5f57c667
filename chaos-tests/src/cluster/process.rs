//! Child processes, which are tracked by pid and never outlive this process.

use std::{
    ffi::{OsStr, OsString},
    fs::OpenOptions,
    path::Path,
    process::{ExitStatus, Stdio},
    time::Duration,
};

use rustix::process::{Pid, Signal, kill_process};
use tokio::{
    process::{Child, Command},
    time::timeout,
};

/// A command prefix that makes the kernel kill the child when this process exits, for whatever reason.
const GUARDED: [&str; 3] = ["setpriv", "--pdeathsig", "KILL"];

/// How many lines of a log an error includes.
const TAIL_LINES: usize = 3;

/// A command line, word by word.
#[derive(Clone, Debug, Default)]
pub(super) struct CommandLine(Vec<OsString>);

impl CommandLine {
    /// Starts a command line, for example with `nsenter` for another host.
    pub(super) fn new<W: AsRef<OsStr>>(words: impl IntoIterator<Item = W>) -> Self {
        Self::default().and(words)
    }

    pub(super) fn and<W: AsRef<OsStr>>(mut self, words: impl IntoIterator<Item = W>) -> Self {
        self.0.extend(words.into_iter().map(|word| word.as_ref().to_owned()));
        self
    }

    pub(super) fn then(self, others: Self) -> Self {
        self.and(others.0)
    }

    /// Appends [`GUARDED`]. Every program before it must exec the next one in the same process.
    pub(super) fn guarded(self) -> Self {
        self.and(GUARDED)
    }

    pub(super) fn command(&self) -> Command {
        let mut words = self.0.iter();
        let mut command = Command::new(words.next().map_or(OsStr::new("true"), OsString::as_os_str));
        // A separate process group keeps Ctrl-C from reaching the child.
        command.args(words).process_group(0).stdin(Stdio::null()).kill_on_drop(true);
        command
    }
}

/// Runs a command to completion.
///
/// # Errors
///
/// The command cannot be started, or fails. The error includes the last line of its stderr.
pub(super) async fn run(mut command: Command) -> Result<(), String> {
    let program = command.as_std().get_program().to_string_lossy().into_owned();
    let output = command.output().await.map_err(|error| format!("{program}: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    let reported = String::from_utf8_lossy(&output.stderr);
    let reported = reported.lines().rev().find(|line| !line.trim().is_empty()).unwrap_or("no error output");
    Err(format!("{program} failed: {reported}"))
}

/// A long-running child process.
pub(super) struct Process {
    child: Child,
    pid: Pid,
}

impl Process {
    /// Starts a guarded command. Its output is appended to `log`.
    pub(super) fn start(command: &mut Command, log: &Path) -> Result<Self, String> {
        let reported = |error: std::io::Error| format!("{}: {error}", log.display());
        let file = OpenOptions::new().create(true).append(true).open(log).map_err(reported)?;
        command.stdout(file.try_clone().map_err(reported)?).stderr(file);
        let program = command.as_std().get_program().to_string_lossy().into_owned();
        let child = command.spawn().map_err(|error| format!("{program}: {error}"))?;
        let pid = child.id().and_then(|pid| Pid::from_raw(pid.cast_signed()));
        let pid = pid.ok_or_else(|| format!("{program} exited immediately; see {}", log.display()))?;
        Ok(Self { child, pid })
    }

    pub(super) fn pid(&self) -> Pid {
        self.pid
    }

    /// The exit status, if the process has exited.
    pub(super) fn ended(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok().flatten()
    }

    /// Sends a signal. The pid cannot be reused until the child is reaped, and only this type reaps it.
    pub(super) fn signal(&mut self, signal: Signal) {
        if self.ended().is_none() {
            // This fails if the process has just exited, which is harmless.
            let _ = kill_process(self.pid, signal);
        }
    }

    /// Sends `signal` and waits for the exit. Returns false if the process had to be killed after `limit`.
    pub(super) async fn end(mut self, signal: Signal, limit: Duration) -> bool {
        self.signal(signal);
        if timeout(limit, self.child.wait()).await.is_ok() {
            return true;
        }
        let _ = self.child.kill().await;
        false
    }
}

/// The last lines of a log.
pub(super) fn tail(log: &Path) -> String {
    let text = std::fs::read(log).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n")
}
