//! The tasks of a simulated process. They are paused together, and busy loops among them are detected.

use std::{
    cell::{Cell, RefCell},
    future::Future,
    pin::Pin,
    task::{Context, Poll, Waker},
};

use tokio::{task::LocalSet, time::Instant};
use tracing::Span;

/// The most times that a process may be polled at one instant. Virtual time advances only when all tasks are idle, so a
/// busy loop would block the simulation forever. On a real host it would occupy a core.
const ROUNDS_AN_INSTANT_MAX: u32 = 10_000;

/// Whether a process is paused.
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

/// The process busy-looped without letting time advance.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct BusyLoop;

/// A future that drives all tasks of a process unless it is paused. It ends with the last task.
pub(super) struct SimulatedProcess<'a> {
    tasks: LocalSet,
    liveness: &'a Liveness,
    /// Adds the node's name to its log lines.
    span: Span,
    instant: Instant,
    /// The number of polls at `instant`.
    rounds: u32,
}

impl<'a> SimulatedProcess<'a> {
    pub(super) fn new(tasks: LocalSet, liveness: &'a Liveness, span: Span) -> Self {
        Self { tasks, liveness, span, instant: Instant::now(), rounds: 0 }
    }
}

impl Future for SimulatedProcess<'_> {
    type Output = Result<(), BusyLoop>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let Self { tasks, liveness, span, instant, rounds } = &mut *self;
        if liveness.held.get() {
            liveness.waker.replace(Some(cx.waker().clone()));
            return Poll::Pending;
        }
        let now = Instant::now();
        (*instant, *rounds) = (now, if now == *instant { *rounds + 1 } else { 1 });
        if *rounds > ROUNDS_AN_INSTANT_MAX {
            return Poll::Ready(Err(BusyLoop));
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
        for (waits, expected) in [(true, Ok(())), (false, Err(BusyLoop))] {
            let tasks = LocalSet::new();
            tasks.spawn_local(async move {
                for _ in 0..2 * ROUNDS_AN_INSTANT_MAX {
                    if waits { sleep(Duration::from_millis(1)).await } else { yield_now().await }
                }
            });
            assert_eq!(SimulatedProcess::new(tasks, &Liveness::default(), Span::none()).await, expected);
        }
    }
}
