//! Invariant violations that a node detected. They are counted, logged and kept for inspection.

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

/// The violations of one invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The number of violations.
    pub count: u64,
    /// The most recent violation.
    pub last: InvariantViolation,
    /// When it was detected.
    pub at: Timestamp,
}

/// Violations, with at most one entry per invariant. Clones share the entries.
#[derive(Clone, Default)]
pub struct Violations(Arc<Mutex<BTreeMap<Invariant, Violation>>>);

impl Violations {
    /// Returns all entries.
    pub fn all(&self) -> Vec<Violation> {
        lock(&self.0).values().cloned().collect()
    }

    /// Records a violation. Returns true unless the invariant's previous violation had the same subject.
    fn add(&self, reported: InvariantViolation, at: Timestamp) -> bool {
        let mut all = lock(&self.0);
        match all.get_mut(&reported.invariant) {
            Some(violation) => {
                let is_new = violation.last.about != reported.about;
                *violation = Violation { count: violation.count + 1, last: reported, at };
                is_new
            }
            None => {
                all.insert(reported.invariant, Violation { count: 1, last: reported, at });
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
    /// Reports an invariant violation. Consecutive violations for the same subject are counted but logged only once.
    pub fn report_violation(&self, reported: InvariantViolation) {
        let InvariantViolation { invariant, about, found } = &reported;
        metrics::counter!("invariants_broken_total", "invariant" => invariant.name()).increment(1);
        let (invariant, about, found) = (invariant.name(), about.clone(), found.clone());
        if self.violations().add(reported, self.clock().now()) {
            tracing::error!(invariant, about, found, "an invariant was violated: see docs/operating/checking.md");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_invariant_keeps_its_latest_violation() {
        let violations = Violations::default();
        let reported =
            |invariant, about: &str| InvariantViolation { invariant, about: about.to_owned(), found: "gap".to_owned() };
        let at = Timestamp::from_nanos;
        assert!(violations.all().is_empty());
        assert!(violations.add(reported(Invariant::EventsAreContiguous, "a"), at(1)));
        assert!(!violations.add(reported(Invariant::EventsAreContiguous, "a"), at(2)));
        assert!(violations.add(reported(Invariant::EventsAreContiguous, "b"), at(3)));
        assert!(violations.add(reported(Invariant::OneOpenRun, "b"), at(4)));
        let expected = [
            Violation { count: 3, last: reported(Invariant::EventsAreContiguous, "b"), at: at(3) },
            Violation { count: 1, last: reported(Invariant::OneOpenRun, "b"), at: at(4) },
        ];
        assert_eq!(violations.all(), expected);
    }
}
