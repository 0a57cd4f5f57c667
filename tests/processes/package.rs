//! Installs the Debian package into an empty root and runs the README's example against it.

use std::{
    fs,
    io::{BufRead, BufReader},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use crate::{program, root, run};

/// A process that is killed when the test ends.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
    }
}

/// Replaces `old`, which must occur in the text.
fn replaced(text: &str, old: &str, new: &str) -> String {
    assert!(text.contains(old), "{old:?} is not in\n{text}");
    text.replace(old, new)
}

/// Runs a command that must succeed, and returns its stdout.
fn output(command: &mut Command) -> String {
    let output = command.current_dir(root()).stderr(Stdio::inherit()).output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", output.status);
    String::from_utf8(output.stdout).unwrap()
}

/// Builds the Debian package of the program under test.
fn package() -> PathBuf {
    let program = format!("PROGRAM={}", program("PERDURE_BIN").display());
    let made = output(Command::new("make").args(["--no-print-directory", "package", &program]));
    made.lines().find(|line| line.ends_with(".deb")).expect("no Debian package; dpkg-deb makes it").into()
}

/// Installs the package into the empty root `system`, which has neither its dependencies nor a shell for its scripts.
fn install(package: &Path, system: &Path) {
    fs::create_dir_all(system.join("var/lib/dpkg")).unwrap();
    fs::write(system.join("var/lib/dpkg/status"), "").unwrap();
    let forced = ["--force-not-root", "--force-depends", "--force-script-chrootless"];
    output(Command::new("dpkg").arg("--root").arg(system).args(forced).arg("--install").arg(package));
}

#[test]
#[ignore = "needs a built server, Python and dpkg"]
fn the_package_runs_the_example_of_the_readme() {
    let folder = tempfile::tempdir().unwrap();
    let system = folder.path().join("system");
    install(&package(), &system);
    let completions = system.join("usr/share/bash-completion/completions/perdure");
    output(Command::new("bash").arg("-c").arg("source \"$0\" && complete -p perdure").arg(completions));

    // Use the shipped configuration, with paths under that root and free ports.
    let config = system.join("etc/perdure/perdure.yaml");
    let below = |path: &str| system.join(path).display().to_string();
    let text = fs::read_to_string(&config).unwrap();
    let text = replaced(&text, "/var/lib", &below("var/lib"));
    let text = replaced(&text, "filepath: /etc", &format!("filepath: {}", below("etc")));
    let text = replaced(&text, "grpcPort: 7233", "grpcPort: 0");
    fs::write(&config, replaced(&text, "127.0.0.1:9233", "127.0.0.1:0")).unwrap();
    let mut server = Command::new(system.join("usr/bin/perdure"));
    server.args(["start", "--namespace", "default", "--config-file"]).arg(&config);
    let mut server = Running(server.stdout(Stdio::piped()).spawn().unwrap());
    let mut log = BufReader::new(server.0.stdout.take().unwrap()).lines().map(Result::unwrap);
    let serving = log.find(|line| line.contains(" serving ")).expect("the server ended");
    let address = serving.split("address=").nth(1).and_then(|rest| rest.split_whitespace().next()).unwrap();
    // Keep draining the log, so that the server never writes to a closed pipe.
    std::thread::spawn(move || log.for_each(drop));

    let example = fs::read_to_string(system.join("usr/share/doc/perdure/hello.py")).unwrap();
    let hello = folder.path().join("hello.py");
    fs::write(&hello, replaced(&example, "127.0.0.1:7233", address)).unwrap();
    let packages = "venv=$PWD/tests/sdk/.venv && source tests/sdk/packages.sh && python_packages tests/sdk/python";
    run(&["bash", "-c", packages]);
    // The exit status is ignored: an SDK thread may abort a program that exits right after its worker, also against
    // Temporal's server. With unbuffered output, it has printed everything by then.
    let said = Command::new("tests/sdk/.venv/bin/python").arg("-u").arg(&hello).current_dir(root()).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&said.stdout), "Hello, world\n", "{}", String::from_utf8_lossy(&said.stderr));

    run(&["kill", "-TERM", &server.0.id().to_string()]);
    assert!(server.0.wait().unwrap().success());
}
