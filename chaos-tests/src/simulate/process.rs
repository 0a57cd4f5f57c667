//! All tasks of a simulated process: they stand still together, and are found out when they spin.

use std::{
    cell::{Cell, RefCell},
    future::Future,
    pin::Pin,
    task::{Context, Poll, Waker},
};

use tokio::{task::LocalSet, time::Instant};
use tracing::Span;

/// Rounds of its tasks that a process may take at one instant. Paused time goes on only when everybody waits, so one that
/// never does would hold the simulation up for ever. On a real host it would take a processor.
const ROUNDS_AN_INSTANT_MAX: u32 = 10_000;

/// Whether a process goes on.
#[derive(Default)]
pub(super) struct Liveness {
    held: Cell<bool>,
    waker: RefCell<Option<Waker>>,
}

impl Liveness {
    pub(super) fn hold(&self, held: bool) {
        self.held.set(held);
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

/// A process has worked on and on while no time passed.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Spins;

/// Everything of a process, as long as it may go on. Ends with its last task.
pub(super) struct Process<'a> {
    tasks: LocalSet,
    liveness: &'a Liveness,
    /// Says in whatever is logged which node it was.
    span: Span,
    instant: Instant,
    /// Those taken at `instant`.
    rounds: u32,
}

impl<'a> Process<'a> {
    pub(super) fn new(tasks: LocalSet, liveness: &'a Liveness, span: Span) -> Self {
        Self { tasks, liveness, span, instant: Instant::now(), rounds: 0 }
    }
}

impl Future for Process<'_> {
    type Output = Result<(), Spins>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let Self { tasks, liveness, span, instant, rounds } = &mut *self;
        if liveness.held.get() {
            liveness.waker.replace(Some(cx.waker().clone()));
            return Poll::Pending;
        }
        let now = Instant::now();
        (*instant, *rounds) = (now, if now == *instant { *rounds + 1 } else { 1 });
        if *rounds > ROUNDS_AN_INSTANT_MAX {
            return Poll::Ready(Err(Spins));
        }
        let _entered = span.enter();
        Pin::new(tasks).poll(cx).map(Ok)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::{task::yield_now, time::sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_process_spins_unless_time_passes() {
        for (waits, expected) in [(true, Ok(())), (false, Err(Spins))] {
            let tasks = LocalSet::new();
            tasks.spawn_local(async move {
                for _ in 0..2 * ROUNDS_AN_INSTANT_MAX {
                    if waits { sleep(Duration::from_millis(1)).await } else { yield_now().await }
                }
            });
            assert_eq!(Process::new(tasks, &Liveness::default(), Span::none()).await, expected);
        }
    }
}
