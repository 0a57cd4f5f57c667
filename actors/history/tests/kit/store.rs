//! A store whose calls the test can hold, fail and count.

use std::{
    collections::{BTreeMap, VecDeque},
    future::Future,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use perdure_persistence::{Operation, StoreError, StoreErrorKind, StoreResult, decorator::Interceptor};
use tokio::sync::Notify;

/// How long a single call is held.
pub(crate) const HELD: Duration = Duration::from_secs(5);

/// How a call fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// Before it is applied.
    Before(StoreErrorKind),
    /// After it is applied.
    After(StoreErrorKind),
}

/// The commit faults that storm tests inject.
pub(crate) const COMMIT_FAULTS: [Fault; 5] = [
    Fault::Before(StoreErrorKind::LeaseLost),
    Fault::Before(StoreErrorKind::Conflict),
    Fault::Before(StoreErrorKind::Unavailable),
    Fault::Before(StoreErrorKind::OutcomeUnknown),
    Fault::After(StoreErrorKind::OutcomeUnknown),
];

/// Where held writes wait. Applies to commits and visibility writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Gate {
    Open,
    /// Before they are applied.
    Before,
    /// After they are applied, before the response is sent.
    After,
}

/// The script of a store.
#[derive(Clone)]
pub(crate) struct Script {
    state: Arc<Mutex<State>>,
    changed: Arc<Notify>,
}

struct State {
    gate: Gate,
    /// Writes that may pass the closed gate.
    passes: usize,
    waiting: usize,
    calls: BTreeMap<Operation, usize>,
    /// Per operation: the number of calls that succeed, then the fault for the next one.
    faults: BTreeMap<Operation, VecDeque<(usize, Fault)>>,
    /// Whether all shard writes are rejected.
    refuses_writes: bool,
    panics_next: bool,
    /// The next call of this operation is held, before it is applied or before its response.
    holds_next: Option<(Operation, Moment)>,
}

/// Where a single call is held.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Moment {
    /// Before the call is applied.
    Call,
    /// After the call is applied, before its response.
    Answer,
}

impl Default for Script {
    fn default() -> Self {
        let state = State {
            gate: Gate::Open,
            passes: 0,
            waiting: 0,
            calls: BTreeMap::new(),
            faults: BTreeMap::new(),
            refuses_writes: false,
            panics_next: false,
            holds_next: None,
        };
        Self { state: Arc::new(Mutex::new(state)), changed: Arc::default() }
    }
}

impl Script {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Writes wait before they are applied.
    pub(crate) fn hold(&self) {
        self.state().gate = Gate::Before;
    }

    /// Writes are applied and then wait.
    pub(crate) fn hold_after(&self) {
        self.state().gate = Gate::After;
    }

    /// Releases one waiting write.
    pub(crate) fn release_one(&self) {
        self.state().passes += 1;
        self.changed.notify_waiters();
    }

    /// Releases all waiting writes and stops holding new ones.
    pub(crate) fn release(&self) {
        self.state().gate = Gate::Open;
        self.changed.notify_waiters();
    }

    /// Holds the next call of an operation for [`HELD`].
    pub(crate) fn hold_next(&self, operation: Operation, moment: Moment) {
        self.state().holds_next = Some((operation, moment));
    }

    /// Whether a call is to be held, and where.
    fn holds(&self, operation: Operation) -> Option<Moment> {
        let mut state = self.state();
        let (_, moment) = state.holds_next.filter(|(next, _)| *next == operation)?;
        state.holds_next = None;
        Some(moment)
    }

    /// Writes that wait.
    pub(crate) fn waiting(&self) -> usize {
        self.state().waiting
    }

    /// Lets `after` calls of an operation succeed and fails the next one.
    pub(crate) fn fail(&self, operation: Operation, after: usize, fault: Fault) {
        self.state().faults.entry(operation).or_default().push_back((after, fault));
    }

    /// Sets whether all shard writes are rejected, as with a full disk.
    pub(crate) fn refuse_writes(&self, refuses: bool) {
        self.state().refuses_writes = refuses;
    }

    /// Makes the next call panic.
    pub(crate) fn panic_in_next_call(&self) {
        self.state().panics_next = true;
    }

    /// Calls of an operation so far.
    pub(crate) fn count(&self, operation: Operation) -> usize {
        self.state().calls.get(&operation).copied().unwrap_or(0)
    }

    /// Commits so far.
    pub(crate) fn commits(&self) -> usize {
        self.count(Operation::Commit)
    }

    /// Calls so far.
    pub(crate) fn total(&self) -> usize {
        self.state().calls.values().sum()
    }

    /// Counts a call and returns its fault, if any.
    fn enter(&self, operation: Operation) -> Option<Fault> {
        let panics = std::mem::take(&mut self.state().panics_next);
        assert!(!panics, "made to panic");
        let mut state = self.state();
        *state.calls.entry(operation).or_default() += 1;
        if state.refuses_writes && matches!(operation, Operation::Commit | Operation::AcquireShard) {
            return Some(Fault::Before(StoreErrorKind::ReadOnly));
        }
        let faults = state.faults.get_mut(&operation)?;
        let (left, fault) = faults.front_mut()?;
        if *left > 0 {
            *left -= 1;
            return None;
        }
        let fault = *fault;
        faults.pop_front();
        Some(fault)
    }

    async fn pass(&self, gate: Gate) {
        let _waiting = Waiting::new(self);
        loop {
            let changed = self.changed.notified();
            {
                let mut state = self.state();
                if state.gate != gate {
                    return;
                }
                if state.passes > 0 {
                    state.passes -= 1;
                    return;
                }
            }
            changed.await;
        }
    }
}

/// A write at the gate. It may be dropped there.
struct Waiting<'s>(&'s Script);

impl<'s> Waiting<'s> {
    fn new(script: &'s Script) -> Self {
        script.state().waiting += 1;
        Self(script)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.state().waiting -= 1;
    }
}

impl Interceptor for Script {
    async fn around<T: Send>(
        &self,
        operation: Operation,
        call: impl Future<Output = StoreResult<T>> + Send,
    ) -> StoreResult<T> {
        let fault = self.enter(operation);
        let held = matches!(operation, Operation::Commit | Operation::WriteVisibility);
        // A real store never responds immediately.
        tokio::task::yield_now().await;
        if held {
            self.pass(Gate::Before).await;
        }
        let failed = |kind| Err(StoreError::new(kind, operation.name(), "as the test wants it"));
        if let Some(Fault::Before(kind)) = fault {
            return failed(kind);
        }
        let moment = self.holds(operation);
        if moment == Some(Moment::Call) {
            tokio::time::sleep(HELD).await;
        }
        let result = call.await;
        if moment == Some(Moment::Answer) {
            tokio::time::sleep(HELD).await;
        }
        if held {
            self.pass(Gate::After).await;
        }
        tokio::task::yield_now().await;
        match fault {
            Some(Fault::After(kind)) => failed(kind),
            Some(Fault::Before(_)) | None => result,
        }
    }
}
