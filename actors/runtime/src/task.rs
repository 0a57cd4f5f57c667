//! Tasks that are not actors, such as listeners.

use std::{future::Future, panic::AssertUnwindSafe, sync::Arc};

use futures::{
    FutureExt,
    future::{AbortHandle, Abortable},
};

use crate::{
    latch::Latch,
    panic_text,
    roster::Roster,
    turns::{self, Turns},
};

/// A task spawned by [`crate::ActorSystem::spawn_task`]. Dropping this handle does not end the task.
#[derive(Clone, Debug)]
pub struct Task {
    abort: AbortHandle,
    finished: Arc<Latch>,
}

impl Task {
    /// Drops the task at its next await.
    pub fn abort(&self) {
        self.abort.abort();
    }

    /// Whether the task has finished, panicked or been aborted.
    pub fn is_finished(&self) -> bool {
        self.finished.is_set()
    }

    /// Resolves when the task has finished, panicked or been aborted.
    pub fn finished(&self) -> impl Future<Output = ()> + Send + 'static {
        Arc::clone(&self.finished).wait()
    }
}

/// Deregisters the task and wakes its waiters on drop, however the task ends.
struct TaskGuard {
    roster: Arc<Roster>,
    id: Option<u64>,
    finished: Arc<Latch>,
}

impl Drop for TaskGuard {
    fn drop(&mut self) {
        if let Some(id) = self.id {
            self.roster.leave_task(id);
        }
        self.finished.set();
    }
}

/// The handle of a new task, and what to run on its thread (nothing when the system is stopping).
pub(crate) fn prepare<F, Fut>(
    roster: &Arc<Roster>,
    turns: Option<Turns>,
    name: String,
    make: F,
) -> (Task, Option<crate::system::ThreadJob>)
where
    F: FnOnce() -> Fut + Send + 'static,
    Fut: Future<Output = ()> + 'static,
{
    let finished = Arc::<Latch>::default();
    let (abort, registration) = AbortHandle::new_pair();
    let id = roster.enter_task(abort.clone());
    let finish = TaskGuard { roster: Arc::clone(roster), id, finished: Arc::clone(&finished) };
    let job = id.map(|_| -> crate::system::ThreadJob {
        Box::new(move || {
            turns::spawn_local(turns.as_ref(), async move {
                let _finish = finish;
                let run = AssertUnwindSafe(async move { make().await }).catch_unwind();
                match Abortable::new(run, registration).await {
                    Ok(Ok(())) | Err(_) => {}
                    Ok(Err(panic)) => {
                        tracing::error!(name, reason = panic_text(panic.as_ref()), "task panicked");
                    }
                }
            });
        })
    });
    (Task { abort, finished }, job)
}
