//! Tests of the built server from outside: official SDKs, and SIGKILL. They need the SDKs' languages, and take
//! minutes, so plain `cargo test` leaves them out; `make test` runs them.
//!
//! The program under test is named by `PERDURE_BIN`.

#![allow(clippy::unwrap_used)]

mod package;

use std::{
    env,
    ffi::OsStr,
    path::{Path, PathBuf},
    process::Command,
    thread,
};

/// Several times what the slowest of them takes.
const LONGEST: &str = "15m";

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_path_buf()
}

/// A program that the caller has built.
fn program(variable: &str) -> PathBuf {
    let path = env::var_os(variable).unwrap_or_else(|| panic!("set {variable}; `make test` does"));
    root().join(path)
}

/// A command that ends even if it hangs: the others have their turn, and the log names it.
fn limited<W: AsRef<OsStr>>(words: &[W]) -> Command {
    let mut command = Command::new("timeout");
    command.args(["--verbose", "--kill-after=10s", LONGEST]).args(words);
    command.current_dir(root()).env("PERDURE_BIN", program("PERDURE_BIN"));
    command
}

fn run<W: AsRef<OsStr>>(words: &[W]) {
    let mut command = limited(words);
    let status = command.status().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    assert!(status.success(), "{command:?}: {status}");
}

fn sdk(part: &str) {
    run(&["tests/sdk/run.sh", part]);
}

/// Seeds of simulations that broke a promise once. The code has changed since, and so has what befalls them.
const ONCE_BROKEN: &[u64] = &[
    5138, 7009, 7108, 30_110, 30_339, 40_063, 900_007, 900_022, 910_094, 910_122, 910_212, 2_100_116, 2_100_533,
    4_003_478, 4_004_162, 4_004_544, 4_005_927, 4_005_928, 4_006_351, 4_006_372, 4_006_573, 4_006_894, 4_007_089,
    4_007_393, 4_007_753, 4_008_161, 4_008_893, 4_009_954, 4_009_955, 4_010_128, 4_010_627, 4_010_942, 4_011_139,
    4_011_193, 4_011_696, 4_011_760, 4_012_294, 4_012_891, 4_013_172, 4_020_028, 4_021_826, 4_025_249, 5_001_298,
    5_018_280, 5_028_846,
];

/// Simulates clusters, all of which have to keep their promises. Gives what was printed.
fn simulate(arguments: &[&str]) -> String {
    let perdure = program("PERDURE_BIN");
    let output = limited(&[perdure.to_str().unwrap(), "simulate"]).args(arguments).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{text}");
    text
}

#[test]
#[ignore = "needs a built server"]
fn simulated_clusters_keep_their_promises_and_repeat_themselves() {
    let events = |text: String| text.lines().filter(|line| !line.contains(" simulated in ")).collect::<String>();
    for faults in ["calm", "clocks"] {
        let text = simulate(&["--faults", faults, "--seed", "100", "--seeds", "12"]);
        assert!(!text.contains("called by no seed"), "{text}");
    }
    // Without the flag of .cargo/config.toml the order is tokio's, and another each time.
    if cfg!(tokio_unstable) {
        let once = || events(simulate(&["--faults", "all", "--seed", "1", "--seeds", "4"]));
        assert_eq!(once(), once());
    }
}

#[test]
#[ignore = "needs a built server"]
fn the_log_of_a_simulation_has_the_time_of_its_report() {
    let perdure = program("PERDURE_BIN");
    let words = [perdure.to_str().unwrap(), "simulate", "--seed", "1", "--faults", "calm", "--log-level", "info"];
    let output = limited(&words).output().unwrap();
    for text in [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap()) {
        let healed = text.lines().find(|line| line.ends_with("is whole again")).unwrap();
        assert!(healed.trim_start().starts_with("117.000 s "), "{healed}");
    }
}

/// Other seeds each time. The first is printed, and one that breaks a promise with the command that repeats it.
#[test]
#[ignore = "needs a built server"]
fn simulated_clusters_keep_their_promises_under_all_faults() {
    let share = ONCE_BROKEN.len().div_ceil(thread::available_parallelism().unwrap().get());
    thread::scope(|scope| {
        for seeds in ONCE_BROKEN.chunks(share) {
            scope.spawn(move || seeds.iter().for_each(|seed| drop(simulate(&["--seed", &seed.to_string()]))));
        }
    });
    println!("{}", simulate(&["--seeds", "200"]));
}

#[test]
#[ignore = "needs a built server and npm, which brings PostgreSQL"]
fn a_real_cluster_keeps_its_promises_while_a_node_dies() {
    let folder = tempfile::tempdir().unwrap();
    let report = folder.path().join("report.html");
    run(&["tests/chaos/run.sh", "--plan", "tests/chaos/short.yaml", "--report", report.to_str().unwrap()]);
    let page = std::fs::read_to_string(report).unwrap();
    assert!(page.contains("every promise was kept") && page.contains("killed"), "{page}");
}

#[test]
#[ignore = "needs a built server"]
fn nothing_acknowledged_is_lost_to_sigkill() {
    let folder = tempfile::tempdir().unwrap();
    let (perdure, report) = (program("PERDURE_BIN"), folder.path().join("report.html"));
    run(&[perdure.to_str().unwrap(), "chaos", "--plan", "kill-server", "--report", report.to_str().unwrap()]);
}

#[test]
#[ignore = "needs a built server and Python"]
fn python_sdk() {
    sdk("python");
}

#[test]
#[ignore = "needs a built server and Node"]
fn typescript_sdk() {
    sdk("typescript");
}

#[test]
#[ignore = "needs a built server, Python and Go"]
fn go_sdk() {
    sdk("go");
}

#[test]
#[ignore = "needs a built server, Python, Java and Maven"]
fn java_sdk() {
    sdk("java");
}

#[test]
#[ignore = "needs a built server, Python and Node"]
fn official_clients_get_in_with_what_they_should_have() {
    run(&["tests/security/run.sh"]);
}

#[test]
#[ignore = "needs a built server, Python, Go and Chromium"]
fn people_do_their_tasks_in_a_browser() {
    run(&["tests/browser/run.sh"]);
}

#[test]
#[ignore = "needs a built server, the SDKs' languages, and root for namespaces of its own"]
fn sdks_do_not_notice_nodes_that_come_and_go() {
    run(&["tests/cluster/run.sh"]);
}

#[test]
#[ignore = "needs a built server, Python, Go and Java; runs Temporal's own server beside it"]
fn histories_equal_those_of_temporal() {
    sdk("compare");
}

#[test]
#[ignore = "needs a built server and Python; runs Temporal's own server beside it"]
fn the_command_line_says_what_it_says_to_temporal() {
    run(&["tests/cli/run.sh"]);
}

#[test]
#[ignore = "needs a built server and Python; runs Temporal's own server beside it"]
fn filters_find_what_they_find_on_temporal() {
    run(&["tests/filters/run.sh"]);
}

#[test]
#[ignore = "needs a built server and Python; runs Temporal's own server beside it"]
fn metrics_count_what_those_of_temporal_count() {
    run(&["tests/dashboards/compare.sh"]);
}

#[test]
#[ignore = "needs a built server, Python, libfaketime and the database servers of tests/services"]
fn what_releases_have_stored_opens_whole() {
    run(&["tests/releases/run.sh"]);
}
