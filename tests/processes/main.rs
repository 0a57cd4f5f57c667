//! Black-box tests of the built server, with the official SDKs and SIGKILL. They need the SDKs' toolchains and take
//! minutes, so plain `cargo test` skips them; `make test` runs them.
//!
//! `PERDURE_BIN` names the binary under test.

#![allow(clippy::unwrap_used)]

mod package;
mod simulations;
mod verdicts;

use std::{
    env,
    ffi::OsStr,
    fs,
    path::{Path, PathBuf},
    process::Command,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Instant,
};

/// Timeout of one test: several times what the slowest takes.
const LONGEST: &str = "15m";

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_path_buf()
}

/// The path of a prebuilt program, from an environment variable.
fn program(variable: &str) -> PathBuf {
    let path = env::var_os(variable).unwrap_or_else(|| panic!("set {variable}; `make test` does"));
    root().join(path)
}

/// A command with a timeout, so that a hung test is named in the log and does not block the others.
fn limited<W: AsRef<OsStr>>(words: &[W]) -> Command {
    let mut command = Command::new("timeout");
    command.args(["--verbose", "--kill-after=10s", LONGEST]).args(words);
    command.current_dir(root()).env("PERDURE_BIN", program("PERDURE_BIN"));
    command
}

/// Runs a command that must succeed. Its output is printed in one piece, because tests run in parallel.
fn run<W: AsRef<OsStr>>(words: &[W]) {
    let (log, began) = (tempfile::NamedTempFile::new().unwrap(), Instant::now());
    let mut command = limited(words);
    command.stdout(log.as_file().try_clone().unwrap()).stderr(log.as_file().try_clone().unwrap());
    let status = command.status().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let (output, name) = (fs::read(log.path()).unwrap(), std::thread::current().name().unwrap().to_owned());
    println!(
        "==== {name}: {} s
{}",
        began.elapsed().as_secs(),
        String::from_utf8_lossy(&output)
    );
    assert!(status.success(), "{command:?}: {status}");
}

/// Serializes the tests whose chaos cluster may run without a network namespace, on fixed loopback addresses.
fn loopback_cluster() -> MutexGuard<'static, ()> {
    static IN_USE: Mutex<()> = Mutex::new(());
    IN_USE.lock().unwrap_or_else(PoisonError::into_inner)
}

fn sdk(part: &str) {
    run(&["tests/sdk/run.sh", part]);
}

#[test]
#[ignore = "needs a built server and npm, which installs PostgreSQL"]
fn a_real_cluster_violates_no_invariant_while_a_node_dies() {
    let folder = tempfile::tempdir().unwrap();
    let report = folder.path().join("report.html");
    run(&["tests/chaos/run.sh", "--plan", "tests/chaos/short.yaml", "--report", report.to_str().unwrap()]);
    let page = fs::read_to_string(report).unwrap();
    assert!(page.contains("No invariant was violated") && page.contains("killed"), "{page}");
}

#[test]
#[ignore = "needs a built server"]
fn nothing_acknowledged_is_lost_to_sigkill() {
    let _exclusive = loopback_cluster();
    let folder = tempfile::tempdir().unwrap();
    let (perdure, report) = (program("PERDURE_BIN"), folder.path().join("report.html"));
    run(&[perdure.to_str().unwrap(), "chaos", "--plan", "kill-server", "--report", report.to_str().unwrap()]);
}

#[test]
#[ignore = "needs a built server, Python, libfaketime and the database servers of tests/services"]
fn data_of_earlier_releases_opens_intact() {
    run(&["tests/releases/run.sh"]);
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
fn official_clients_authenticate_with_valid_credentials() {
    run(&["tests/security/run.sh"]);
}

#[test]
#[ignore = "needs a built server, Python, Go and Chromium"]
fn console_tasks_work_in_a_browser() {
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
fn the_temporal_cli_prints_the_same_as_against_temporal() {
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
