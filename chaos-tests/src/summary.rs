//! The summary that ends a run: its verdict, the invariants that were checked and the impact of each fault.

use std::time::Duration;

use perdure_kernel::invariants::{Invariant, InvariantViolation};
use serde_json::{Value, json};

use crate::page::FaultSpan;

/// How long after its end a fault is still held responsible for failed calls, unless another fault begins first.
const RECOVERY: Duration = Duration::from_secs(30);

/// The summary of a run, apart from its violations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// The invariants that the run checked. Empty if it did not reach the end of its audit.
    pub checked: Vec<Invariant>,
    /// The impact of each fault, in the order in which the faults began.
    pub faults: Vec<Impact>,
    /// Why the run failed, other than by a violation.
    pub error: Option<String>,
}

/// What clients and workers saw during a fault and the recovery from it. Overlapping faults share their calls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Impact {
    /// The fault.
    pub fault: FaultSpan,
    /// Attempts that failed with a retryable error.
    pub failed_calls: usize,
    /// The longest time that one request went unanswered, including its retries.
    pub longest_outage: Duration,
}

/// An attempt that failed or was slow. Times count from the start of the run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stall {
    /// When the first attempt of its request began.
    pub(crate) since: Duration,
    /// When this attempt ended.
    pub(crate) until: Duration,
    pub(crate) failed: bool,
}

/// Attributes stalls to the faults during or shortly after which they happened.
pub(crate) fn impacts(faults: &[FaultSpan], stalls: &[Stall]) -> Vec<Impact> {
    let impact = |fault: &FaultSpan| {
        let later = faults.iter().map(|other| other.from).filter(|from| *from > fault.to);
        let end = later.fold(fault.to + RECOVERY, Duration::min);
        let overlapping = stalls.iter().filter(|stall| stall.until >= fault.from && stall.since < end);
        Impact {
            fault: fault.clone(),
            failed_calls: overlapping.clone().filter(|stall| stall.failed && stall.until < end).count(),
            longest_outage: overlapping
                .map(|stall| stall.until.saturating_sub(stall.since.max(fault.from)))
                .max()
                .unwrap_or_default(),
        }
    };
    let mut impacts: Vec<Impact> = faults.iter().map(impact).collect();
    impacts.sort_by_key(|impact| impact.fault.from);
    impacts
}

impl Summary {
    /// The verdict in one sentence, given the invariant of each violation.
    pub fn verdict(&self, violated: impl IntoIterator<Item = Invariant>) -> String {
        let mut violated: Vec<Invariant> = violated.into_iter().collect();
        violated.sort_unstable();
        violated.dedup();
        let violations = match violated.len() {
            0 => None,
            1 => Some(format!("1 invariant was violated: {}", names(&violated))),
            count => Some(format!("{count} invariants were violated: {}", names(&violated))),
        };
        match (violations, &self.error) {
            (None, None) => "No invariant was violated".to_owned(),
            (None, Some(error)) => format!("The run failed: {error}"),
            (Some(violations), None) => violations,
            (Some(violations), Some(error)) => format!("{violations}; the run failed: {error}"),
        }
    }

    /// A line that lists the checked invariants, if there are any.
    pub fn checked_line(&self) -> Option<String> {
        (!self.checked.is_empty()).then(|| format!("Checked: {}", names(&self.checked)))
    }
}

impl Impact {
    /// The impact as `-o json` prints it.
    pub fn json(&self) -> Value {
        json!({
            "target": self.fault.lane,
            "fault": self.fault.text,
            "startSeconds": seconds(self.fault.from),
            "endSeconds": seconds(self.fault.to),
            "failedCalls": self.failed_calls,
            "longestOutageSeconds": seconds(self.longest_outage),
        })
    }
}

/// A violation as `-o json` prints it.
pub fn violation_json(violation: &InvariantViolation) -> Value {
    json!({ "invariant": violation.invariant.name(), "about": violation.about, "found": violation.found })
}

/// Seconds, truncated to milliseconds.
pub fn seconds(duration: Duration) -> f64 {
    duration.as_millis() as f64 / 1000.0
}

fn names(invariants: &[Invariant]) -> String {
    invariants.iter().map(|invariant| invariant.name()).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stalls_count_for_a_fault_until_the_next_fault_or_the_end_of_recovery() {
        let at = Duration::from_secs;
        let fault = |from, to| FaultSpan { from: at(from), to: at(to), lane: String::new(), text: String::new() };
        let stall = |since, until, failed| Stall { since: at(since), until: at(until), failed };
        let stalls = [
            // Before any fault.
            stall(1, 9, true),
            // One request that began before the first fault: two failed attempts, then an answer.
            stall(8, 11, true),
            stall(8, 13, true),
            stall(8, 14, false),
            // During the second fault: slow, but not failed.
            stall(21, 23, false),
            // After the second fault's recovery.
            stall(60, 69, true),
        ];
        let found = impacts(&[fault(20, 25), fault(10, 12), fault(90, 91)], &stalls);
        let found: Vec<_> = found.iter().map(|one| (one.fault.from, one.failed_calls, one.longest_outage)).collect();
        assert_eq!(found, [(at(10), 2, at(4)), (at(20), 0, at(2)), (at(90), 0, at(0))]);
    }

    #[test]
    fn only_a_complete_run_without_violations_passes() {
        let (complete, stopped) =
            (Summary::default(), Summary { error: Some("stopped".to_owned()), ..Summary::default() });
        assert_eq!(complete.verdict([]), "No invariant was violated");
        assert_eq!(stopped.verdict([]), "The run failed: stopped");
        let violated = [Invariant::ListsAgree, Invariant::OneOpenRun, Invariant::ListsAgree];
        assert_eq!(complete.verdict(violated), "2 invariants were violated: one_open_run, lists_agree");
        assert_eq!(
            stopped.verdict([Invariant::ListsAgree]),
            "1 invariant was violated: lists_agree; the run failed: stopped"
        );
    }
}
