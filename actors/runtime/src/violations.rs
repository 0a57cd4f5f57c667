//! Promises that a node found broken: counted, logged and kept, for whoever looks into the node.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex},
};

use perdure_kernel::{
    Timestamp,
    invariants::{Invariant, InvariantViolation},
};

use crate::{ActorSystem, lock};

/// What was found of one promise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// How often it was found broken.
    pub count: u64,
    /// What was found last.
    pub last: InvariantViolation,
    /// When that was.
    pub at: Timestamp,
}

/// What was found, by promise: as many entries as there are promises, at most. Clones share them.
#[derive(Clone, Default)]
pub struct Violations(Arc<Mutex<BTreeMap<Invariant, Violation>>>);

impl Violations {
    /// All of them.
    pub fn all(&self) -> Vec<Violation> {
        lock(&self.0).values().cloned().collect()
    }

    /// Gives whether it is news: not what was found last.
    fn add(&self, broken: InvariantViolation, at: Timestamp) -> bool {
        let mut all = lock(&self.0);
        match all.get_mut(&broken.invariant) {
            Some(violation) => {
                let news = violation.last.about != broken.about;
                *violation = Violation { count: violation.count + 1, last: broken, at };
                news
            }
            None => {
                all.insert(broken.invariant, Violation { count: 1, last: broken, at });
                true
            }
        }
    }
}

impl fmt::Debug for Violations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.all()).finish()
    }
}

impl ActorSystem {
    /// Something was found that must never be. What is found again right away is counted, and not logged again.
    pub fn report_violation(&self, broken: InvariantViolation) {
        let InvariantViolation { invariant, about, found } = &broken;
        metrics::counter!("invariants_broken_total", "invariant" => invariant.name()).increment(1);
        let (invariant, about, found) = (invariant.name(), about.clone(), found.clone());
        if self.violations().add(broken, self.clock().now()) {
            tracing::error!(invariant, about, found, "a promise was found broken: see docs/operations.md");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_promise_is_kept_with_what_was_found_last() {
        let violations = Violations::default();
        let broken =
            |invariant, about: &str| InvariantViolation { invariant, about: about.to_owned(), found: "gap".to_owned() };
        let at = Timestamp::from_nanos;
        assert!(violations.all().is_empty());
        assert!(violations.add(broken(Invariant::EventsAreContiguous, "a"), at(1)));
        assert!(!violations.add(broken(Invariant::EventsAreContiguous, "a"), at(2)));
        assert!(violations.add(broken(Invariant::EventsAreContiguous, "b"), at(3)));
        assert!(violations.add(broken(Invariant::OneOpenRun, "b"), at(4)));
        let expected = [
            Violation { count: 3, last: broken(Invariant::EventsAreContiguous, "b"), at: at(3) },
            Violation { count: 1, last: broken(Invariant::OneOpenRun, "b"), at: at(4) },
        ];
        assert_eq!(violations.all(), expected);
    }
}
