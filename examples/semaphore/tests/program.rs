//! The example is the whole `perdure` program: its server and its operator commands know the semaphore.

#![allow(clippy::unwrap_used)]

use std::{
    io::{BufRead, BufReader, Lines},
    process::{Child, ChildStdout, Command, Stdio},
};

const PROGRAM: &str = env!("CARGO_BIN_EXE_semaphore");

/// A development server, which is killed when it is dropped.
struct Server {
    process: Child,
    address: String,
    _output: Lines<BufReader<ChildStdout>>,
}

impl Server {
    fn start(file: &str) -> Self {
        let arguments = ["server", "start-dev", "--port", "0", "--headless", "--db-filename", file];
        let mut process = Command::new(PROGRAM).args(arguments).stdout(Stdio::piped()).spawn().unwrap();
        let mut output = BufReader::new(process.stdout.take().unwrap()).lines();
        let address = output.find_map(|line| Some(line.ok()?.split_once("Server:")?.1.trim().to_owned()));
        Self { process, address: address.unwrap(), _output: output }
    }

    fn actor(&self, arguments: &[&str]) -> (i32, String) {
        run(&[&["actor", "--address", &self.address], arguments].concat())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

/// The exit code, and everything that was printed.
fn run(arguments: &[&str]) -> (i32, String) {
    let output = Command::new(PROGRAM).args(arguments).output().unwrap();
    (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[track_caller]
fn expect((code, output): (i32, String), expected_code: i32, expected: &str) {
    assert!(code == expected_code && output.contains(expected), "exit code {code}: {output}");
}

#[test]
fn a_lease_survives_a_kill_and_passes_the_offline_check() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("state.db").display().to_string();
    let server = Server::start(&file);
    let acquire = r#"{"acquire": {"holder": "a", "seconds": 3600}}"#;
    expect(server.actor(&["send", "semaphore", "printer", acquire]), 0, r#"["a"]"#);
    drop(server);

    expect(run(&["db", "check", "--db-filename", &file]), 0, "");
    let server = Server::start(&file);
    expect(server.actor(&["send", "semaphore", "printer", "holders"]), 0, r#"["a"]"#);
    expect(server.actor(&["describe", "semaphore", "printer"]), 0, "delayed");
    expect(server.actor(&["describe", "semaphore", "printer", "-o", "json"]), 0, r#""leases":{"a":1}"#);
    expect(server.actor(&["list"]), 0, "printer");

    expect(server.actor(&["send", "semaphore", "printer", "{"]), 2, "it is not JSON");
    expect(server.actor(&["send", "semaphore", "printer", "lock"]), 1, "unknown variant `lock`");
    expect(server.actor(&["send", "mutex", "printer", "lock"]), 1, "this node has: semaphore");
    expect(server.actor(&["delete", "semaphore", "printer"]), 0, "");
    expect(server.actor(&["describe", "semaphore", "printer"]), 1, "actor not found: semaphore/printer");
}
