//! Fuzzes `perdure chaos` plans.

use perdure_chaos::cluster::{
    Plan, SAMPLES,
    plan::{FAULT_LASTS_MAX, FAULTS_MAX, LASTS_MAX, NODES_MAX, STARTS_MAX, WORKERS_MAX},
};
use perdure_tests::fuzz::{Fuzz, escaped};

const WORDS: &[&str] = &[
    ": ",
    "\n  - ",
    "{",
    "[",
    "&a ",
    "*a",
    "<<: ",
    "null",
    ".nan",
    "all",
    "each",
    "database",
    ", from: 1",
    ", every: 1s",
    ", by: -",
    "9999h",
];

/// An accepted plan is bounded.
#[test]
fn plans() {
    let corpus = &SAMPLES.map(|(_, sample)| escaped(sample.as_bytes())).join("\n");
    Fuzz { name: "plans", corpus, words: WORDS, message_at: None, steps: 3000 }.run(|input| {
        let plan = match Plan::read(&String::from_utf8_lossy(input)) {
            Ok(plan) => plan,
            Err(problem) => return problem,
        };
        assert!((1..=NODES_MAX).contains(&plan.nodes) && (1..=WORKERS_MAX).contains(&plan.workers), "{plan:?}");
        assert!(u64::from(plan.workflows) + u64::from(plan.activities) <= STARTS_MAX, "{plan:?}");
        assert!(plan.lasts <= LASTS_MAX && plan.faults.len() <= FAULTS_MAX, "{plan:?}");
        assert!(plan.faults.iter().all(|fault| fault.at < plan.lasts && fault.lasts <= FAULT_LASTS_MAX), "{plan:?}");
        format!("{:?} {:?}", plan.needs_hosts(), plan.fits(false))
    });
}
