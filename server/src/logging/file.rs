//! Writes the log file from a dedicated thread. A slow disk drops lines instead of blocking callers.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
        mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel},
    },
    thread,
    time::{Duration, Instant},
};

use tracing_subscriber::fmt::MakeWriter;

/// Capacity of the queue of unwritten lines. Further lines are dropped.
const LINES_WAITING_MAX: usize = 8192;

/// How often to check whether the file was rotated.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How long an exiting process waits for the queue to be flushed.
const LAST_LINES_WAIT: Duration = Duration::from_secs(2);

enum LogCommand {
    Line(Vec<u8>),
    /// Acknowledged once all earlier lines are written.
    Finish(SyncSender<()>),
}

/// Queues lines for the file. Never blocks.
#[derive(Clone)]
pub(super) struct LineSender {
    notes: SyncSender<LogCommand>,
    dropped: Arc<AtomicU64>,
}

impl LineSender {
    /// Opens the file and starts the writer thread.
    pub(super) fn to(path: &Path) -> io::Result<Self> {
        let target = OpenLog::open(path)?;
        let (notes, waiting) = sync_channel(LINES_WAITING_MAX);
        let dropped = Arc::new(AtomicU64::new(0));
        let lines = Self { notes, dropped: Arc::clone(&dropped) };
        thread::Builder::new().name("log".to_owned()).spawn(move || write(target, &waiting, &dropped))?;
        Ok(lines)
    }

    /// Waits up to [`LAST_LINES_WAIT`] for the queued lines to be written.
    pub(super) fn finish(&self) {
        let (done, written) = sync_channel(1);
        if self.notes.try_send(LogCommand::Finish(done)).is_ok() {
            let _ = written.recv_timeout(LAST_LINES_WAIT);
        }
    }
}

impl Write for LineSender {
    /// Each call carries one whole line.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if self.notes.try_send(LogCommand::Line(line.to_vec())).is_err() {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl<'w> MakeWriter<'w> for LineSender {
    type Writer = Self;

    fn make_writer(&'w self) -> Self {
        self.clone()
    }
}

fn write(mut target: OpenLog, waiting: &Receiver<LogCommand>, dropped: &AtomicU64) {
    loop {
        match waiting.recv_timeout(POLL_INTERVAL) {
            Ok(LogCommand::Line(line)) => target.write(&line),
            Ok(LogCommand::Finish(done)) => {
                let _ = done.send(());
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
        target.follow();
        let lines = dropped.swap(0, Ordering::Relaxed);
        if lines > 0 {
            metrics::counter!("log_lines_dropped_total").increment(lines);
        }
    }
}

/// The open log file and its path.
struct OpenLog {
    path: PathBuf,
    file: File,
    looked: Instant,
    /// A write error has been reported.
    is_failing: bool,
}

impl OpenLog {
    fn open(path: &Path) -> io::Result<Self> {
        Ok(Self { path: path.to_owned(), file: open(path)?, looked: Instant::now(), is_failing: false })
    }

    fn write(&mut self, line: &[u8]) {
        let written = self.file.write_all(line);
        self.tell(written);
    }

    /// Reopens the path if log rotation has moved the file. Truncation needs no handling, because writes append.
    fn follow(&mut self) {
        if self.looked.elapsed() < POLL_INTERVAL {
            return;
        }
        self.looked = Instant::now();
        let of = |data: fs::Metadata| (data.dev(), data.ino());
        if fs::metadata(&self.path).ok().map(of) == self.file.metadata().ok().map(of) {
            return;
        }
        let opened = open(&self.path).map(|file| self.file = file);
        self.tell(opened);
    }

    /// Reports the first of a series of errors to stderr, since the log itself is failing.
    fn tell(&mut self, result: io::Result<()>) {
        match result {
            Err(error) if !self.is_failing => {
                self.is_failing = true;
                eprintln!("perdure: the log cannot be written to {}: {error}", self.path.display());
            }
            Err(_) => {}
            Ok(()) => self.is_failing = false,
        }
    }
}

fn open(path: &Path) -> io::Result<File> {
    OpenOptions::new().append(true).create(true).open(path)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn goes_on_when_the_file_was_moved_or_cut() {
        let folder = tempfile::tempdir().unwrap();
        let (path, moved) = (folder.path().join("log"), folder.path().join("log.1"));
        fs::write(&path, "before\n").unwrap();
        let mut target = OpenLog::open(&path).unwrap();
        let mut write = |line: &str| {
            target.looked -= POLL_INTERVAL;
            target.follow();
            target.write(line.as_bytes());
        };
        write("first\n");
        fs::rename(&path, &moved).unwrap();
        write("second\n");
        assert_eq!(fs::read_to_string(&moved).unwrap(), "before\nfirst\n");
        assert_eq!(fs::read_to_string(&path).unwrap(), "second\n");
        fs::write(&path, "").unwrap();
        write("third\n");
        assert_eq!(fs::read_to_string(&path).unwrap(), "third\n");
    }

    #[test]
    fn what_was_logged_is_written_in_the_end() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log");
        let mut lines = LineSender::to(&path).unwrap();
        for line in 0..1000 {
            writeln!(lines, "{line}").unwrap();
        }
        lines.finish();
        assert_eq!(fs::read_to_string(&path).unwrap().lines().count(), 1000);
        assert!(LineSender::to(&folder.path().join("none/log")).is_err());
    }
}
