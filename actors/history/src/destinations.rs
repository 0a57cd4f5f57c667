//! Concurrency limits and circuit breakers for the external destinations that this node calls.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
};

use perdure_kernel::{
    CircuitBreaker, NamespaceId, Timestamp,
    circuit_breaker::{Blocked, Pass},
};
use perdure_runtime::lock;

/// Maximum concurrent calls to one destination (`history.outboundQueue.groupLimiter.concurrency`).
const CALLS_MAX: usize = 100;

/// Maximum number of tracked destinations. At the limit, healthy destinations with no call in flight are dropped.
const DESTINATIONS_MAX: usize = 10_000;

/// The calling namespace and the target as `scheme://host:port`.
pub(crate) type CallbackDestination = (NamespaceId, String);

/// The destinations of a node, shared by its shards.
#[derive(Default)]
pub(crate) struct Destinations(Mutex<BTreeMap<CallbackDestination, DestinationHealth>>);

#[derive(Default)]
struct DestinationHealth {
    breaker: CircuitBreaker,
    calls: usize,
}

/// Whether a call may be made now.
pub(crate) enum CallAdmission {
    /// The call is admitted.
    Go(Ticket),
    /// A concurrency limit is reached.
    Full,
    /// The circuit breaker is open, until the given time if known.
    Blocked(Option<Timestamp>),
}

/// A call in flight. If it is dropped without an outcome, it counts as neither success nor failure.
pub(crate) struct Ticket {
    destinations: Arc<Destinations>,
    destination: CallbackDestination,
    pass: Option<Pass>,
}

impl Destinations {
    /// Admits a call, or returns why it cannot start.
    pub(crate) fn enter(self: &Arc<Self>, destination: &CallbackDestination, now: Timestamp) -> CallAdmission {
        let mut all = self.lock();
        if all.len() >= DESTINATIONS_MAX && !all.contains_key(destination) {
            all.retain(|_, health| health.calls > 0 || !health.breaker.is_closed());
            if all.len() >= DESTINATIONS_MAX {
                return CallAdmission::Full;
            }
        }
        let health = all.entry(destination.clone()).or_default();
        if health.calls >= CALLS_MAX {
            return CallAdmission::Full;
        }
        match health.breaker.enter(now) {
            Ok(pass) => {
                health.calls += 1;
                let (destinations, destination) = (Arc::clone(self), destination.clone());
                CallAdmission::Go(Ticket { destinations, destination, pass: Some(pass) })
            }
            Err(Blocked::Until(until)) => CallAdmission::Blocked(Some(until)),
            Err(Blocked::Trying) => CallAdmission::Blocked(None),
        }
    }

    /// Whether a destination's circuit breaker is not closed.
    pub(crate) fn is_blocked(&self, destination: &CallbackDestination) -> bool {
        self.lock().get(destination).is_some_and(|health| !health.breaker.is_closed())
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<CallbackDestination, DestinationHealth>> {
        lock(&self.0)
    }

    fn leave(&self, destination: &CallbackDestination, end: impl FnOnce(&mut CircuitBreaker)) {
        let mut all = self.lock();
        let Some(health) = all.get_mut(destination) else { return };
        health.calls = health.calls.saturating_sub(1);
        end(&mut health.breaker);
        if health.calls == 0 && health.breaker.is_fresh() {
            all.remove(destination);
        }
    }
}

impl Ticket {
    /// Records the call's outcome in the destination's circuit breaker.
    pub(crate) fn done(mut self, succeeded: bool, now: Timestamp) {
        if let Some(pass) = self.pass.take() {
            self.destinations.leave(&self.destination, |breaker| breaker.done(pass, succeeded, now));
        }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        if let Some(pass) = self.pass.take() {
            self.destinations.leave(&self.destination, |breaker| breaker.cancel(pass));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp::from_nanos(1);

    fn enter(destinations: &Arc<Destinations>, name: &str) -> Option<Ticket> {
        match destinations.enter(&(NamespaceId::from("n"), name.to_owned()), NOW) {
            CallAdmission::Go(ticket) => Some(ticket),
            CallAdmission::Full | CallAdmission::Blocked(_) => None,
        }
    }

    #[test]
    fn concurrent_calls_are_limited() {
        let destinations = Arc::<Destinations>::default();
        let calls: Vec<_> = (0..CALLS_MAX).filter_map(|_| enter(&destinations, "a")).collect();
        assert_eq!(calls.len(), CALLS_MAX);
        assert!(enter(&destinations, "a").is_none());
        assert!(enter(&destinations, "b").is_some());
        drop(calls);
        assert!(destinations.lock().is_empty(), "healthy destinations are dropped");
    }

    #[test]
    fn a_failing_destination_is_blocked_and_stays_tracked() {
        let destinations = Arc::<Destinations>::default();
        while let Some(ticket) = enter(&destinations, "a") {
            ticket.done(false, NOW);
        }
        assert!(destinations.is_blocked(&(NamespaceId::from("n"), "a".to_owned())));
        assert!(!destinations.is_blocked(&(NamespaceId::from("other"), "a".to_owned())));
    }
}
