//! Seeded task scheduling and panic injection for simulations.

use std::{
    future::{Future, poll_fn},
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::Poll,
};

use perdure_kernel::{Random, random::SplitMix};
use tokio::task::JoinHandle;

/// A runnable task yields with a probability of one in this number.
const YIELD_PROBABILITY: u64 = 4;

/// No panic is scheduled.
const NEVER: u64 = u64::MAX;

/// The seeded scheduler of a simulated system: a runnable task may yield to others first. Cheap to clone; clones share
/// the random sequence.
#[derive(Clone, Debug)]
pub struct Turns(Arc<TurnsInner>);

#[derive(Debug)]
struct TurnsInner {
    seed: AtomicU64,
    /// Messages until an actor panics.
    panics_after: AtomicU64,
}

impl Turns {
    /// Creates a scheduler. For the same tasks, `seed` fully determines the order.
    pub fn new(seed: u64) -> Self {
        Self(Arc::new(TurnsInner { seed: AtomicU64::new(seed), panics_after: AtomicU64::new(NEVER) }))
    }

    /// Injects a panic: after `messages` more messages in the whole system, the actor that gets the next one panics.
    pub fn panic_after(&self, messages: u64) {
        self.0.panics_after.store(messages, Ordering::Relaxed);
    }

    /// Counts a handled message. Returns true if its actor must panic.
    pub(crate) fn panics(&self) -> bool {
        let left = self.0.panics_after.load(Ordering::Relaxed);
        if left != NEVER {
            self.0.panics_after.store(left.checked_sub(1).unwrap_or(NEVER), Ordering::Relaxed);
        }
        left == 0
    }

    fn should_yield(&self) -> bool {
        // A simulation runs on one thread, so load and store need not be atomic together.
        let mut random = SplitMix::new(self.0.seed.load(Ordering::Relaxed));
        let drawn = random.next_u64();
        self.0.seed.store(drawn, Ordering::Relaxed);
        drawn.is_multiple_of(YIELD_PROBABILITY)
    }
}

/// Spawns a task on this thread, in the order of `turns` where there is one.
pub(crate) fn spawn_local<F>(turns: Option<&Turns>, future: F) -> JoinHandle<()>
where
    F: Future<Output = ()> + 'static,
{
    match turns {
        None => tokio::task::spawn_local(future),
        Some(turns) => tokio::task::spawn_local(in_turn(turns.clone(), Box::pin(future))),
    }
}

async fn in_turn(turns: Turns, mut future: Pin<Box<dyn Future<Output = ()>>>) {
    poll_fn(|cx| {
        if turns.should_yield() {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        future.as_mut().poll(cx)
    })
    .await;
}
