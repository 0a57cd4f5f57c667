//! `perdure simulate`. These tests are CPU-bound, so `make test` runs them at low priority beside those that mostly
//! wait.

use std::thread;

use crate::{limited, program};

/// Seeds that once violated an invariant. The code has changed since, so they no longer replay the same run.
const REGRESSION_SEEDS: &[u64] = &[
    5138, 7009, 7108, 30_110, 30_339, 40_063, 900_007, 900_022, 910_094, 910_122, 910_212, 2_100_116, 2_100_533,
    4_003_478, 4_004_162, 4_004_544, 4_005_927, 4_005_928, 4_006_351, 4_006_372, 4_006_573, 4_006_894, 4_007_089,
    4_007_393, 4_007_753, 4_008_161, 4_008_893, 4_009_954, 4_009_955, 4_010_128, 4_010_627, 4_010_942, 4_011_139,
    4_011_193, 4_011_696, 4_011_760, 4_012_294, 4_012_891, 4_013_172, 4_020_028, 4_021_826, 4_025_249, 5_001_298,
    5_018_280, 5_028_846,
];

/// Runs simulations that must violate no invariant. Returns their stdout.
fn simulate(arguments: &[&str]) -> String {
    let perdure = program("PERDURE_BIN");
    let output = limited(&[perdure.to_str().unwrap(), "simulate"]).args(arguments).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{text}");
    text
}

#[test]
#[ignore = "needs a built server"]
fn simulations_violate_no_invariant_and_are_deterministic() {
    let events = |text: String| text.lines().filter(|line| !line.contains(" simulated in ")).collect::<String>();
    for faults in ["calm", "clocks", "restarts"] {
        let text = simulate(&["--faults", faults, "--seed", "100", "--seeds", "12"]);
        assert!(!text.contains("called by no seed"), "{text}");
    }
    // These seeds once dispatched a workflow task to two workers.
    for seed in ["46", "71", "75", "78", "190"] {
        simulate(&["--faults", "restarts", "--seed", seed]);
    }
    let once = || events(simulate(&["--faults", "all", "--seed", "1", "--seeds", "4"]));
    assert_eq!(once(), once());
}

#[test]
#[ignore = "needs a built server"]
fn the_log_of_a_simulation_has_the_time_of_its_report() {
    let perdure = program("PERDURE_BIN");
    let words = [perdure.to_str().unwrap(), "simulate", "--seed", "1", "--faults", "calm", "--log-level", "info"];
    let output = limited(&words).output().unwrap();
    for text in [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap()) {
        let healed = text.lines().find(|line| line.ends_with("faults have ended")).unwrap();
        assert!(healed.trim_start().starts_with("117.000 s "), "{healed}");
    }
}

/// Uses new seeds on each run. The first seed is printed, and a failing one with the command that reproduces it.
#[test]
#[ignore = "needs a built server"]
fn simulations_violate_no_invariant_under_all_faults() {
    let share = REGRESSION_SEEDS.len().div_ceil(thread::available_parallelism().unwrap().get());
    thread::scope(|scope| {
        for seeds in REGRESSION_SEEDS.chunks(share) {
            scope.spawn(move || seeds.iter().for_each(|seed| drop(simulate(&["--seed", &seed.to_string()]))));
        }
    });
    println!("{}", simulate(&["--seeds", "200"]));
}
