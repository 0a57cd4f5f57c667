//! Shutdown signals.

use std::{future::Future, io};

use tokio::signal::unix::{Signal, SignalKind, signal};

/// The signal that requested the shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// SIGINT: Ctrl-C.
    Interrupt,
    /// SIGTERM: a supervisor.
    Terminate,
}

/// Returns a future that resolves at the first SIGINT or SIGTERM. After that, a second signal exits the process at
/// once. This call replaces the default signal handlers, and needs a tokio runtime.
pub fn stop_requested() -> io::Result<impl Future<Output = Stop> + Send + 'static> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    Ok(async move {
        let first = next(&mut interrupt, &mut terminate).await;
        tokio::spawn(async move {
            let second = next(&mut interrupt, &mut terminate).await;
            crate::logging::finish();
            std::process::exit(second.exit_code());
        });
        first
    })
}

impl Stop {
    /// The shell convention for a process ended by a signal: 128 plus its number.
    fn exit_code(self) -> i32 {
        128 + match self {
            Self::Interrupt => SignalKind::interrupt().as_raw_value(),
            Self::Terminate => SignalKind::terminate().as_raw_value(),
        }
    }
}

async fn next(interrupt: &mut Signal, terminate: &mut Signal) -> Stop {
    tokio::select! {
        biased;
        _ = interrupt.recv() => Stop::Interrupt,
        _ = terminate.recv() => Stop::Terminate,
    }
}
