//! What operators see when a node of a cluster is killed or misconfigured.

use std::{
    fs,
    io::{BufRead, BufReader},
    path::Path,
    process::{Command, Stdio},
    sync::mpsc,
};

use serde_json::Value;
use tempfile::TempDir;

use super::write;
use crate::{PATIENCE, Running, command, on_postgresql, postgres};

/// A node whose log is read for as long as it runs.
struct Watched {
    process: Running,
    lines: mpsc::Receiver<Value>,
    folder: TempDir,
}

impl Watched {
    /// `global` is an extra line for the `global` section.
    fn launch(port: &str, database: &str, global: &str, flags: &[&str]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let text = on_postgresql(folder.path(), port, &format!("perdure_{database}_{}", std::process::id()));
        let text = text.replace("global:\n", &format!("global:\n  {global}\n"));
        write(folder.path(), &text.replace("pollInterval: 10s", "pollInterval: 5s"));
        let mut command = command(folder.path());
        let mut process = Running(command.args(flags).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap());
        let (log, (sender, lines)) = (BufReader::new(process.0.stdout.take().unwrap()), mpsc::channel());
        std::thread::spawn(move || {
            for line in log.lines() {
                let _ = sender.send(serde_json::from_str(&line.unwrap()).unwrap());
            }
        });
        Self { process, lines, folder }
    }

    /// The next line whose message starts with `beginning`.
    fn logs(&self, beginning: &str) -> Value {
        let mut lines = std::iter::repeat_with(|| self.lines.recv_timeout(PATIENCE).expect(beginning));
        lines.find(|line| line["message"].as_str().unwrap().starts_with(beginning)).unwrap()
    }

    fn serves(&self) -> String {
        self.logs("serving")["address"].as_str().unwrap().to_owned()
    }
}

/// The exit code of `describe cluster --check`, and what it prints.
fn check(address: &str) -> (Option<i32>, String) {
    let describe = ["describe", "cluster", "--check", "--address", address];
    let output = Command::new(env!("CARGO_BIN_EXE_perdure")).args(describe).output().unwrap();
    (output.status.code(), String::from_utf8(output.stdout).unwrap())
}

#[test]
fn a_killed_node_is_a_warning_and_a_stopped_one_is_not() {
    let (port, _users) = postgres();
    let [witness, mut stopped, killed] = [(); 3].map(|()| {
        let node = Watched::launch(&port, "killed", "", &[]);
        node.serves();
        node
    });
    stopped.process.stop();
    let line = witness.logs("a node ");
    assert_eq!(line["message"], "a node has left the cluster");
    drop(killed);
    let line = witness.logs("a node ");
    assert!(line["message"].as_str().unwrap().contains("lost without notice"), "{line}");
    assert!(line["level"].as_str().unwrap().eq_ignore_ascii_case("warn"), "{line}");
}

/// The node has no frontend, so only its peers can query it.
#[test]
fn a_rejected_dynamic_configuration_is_a_problem_of_the_cluster() {
    let (port, _users) = postgres();
    let frontend = Watched::launch(&port, "rejected", "", &[]);
    let address = frontend.serves();
    let history = Watched::launch(&port, "rejected", "", &["--service", "history"]);
    history.logs("serving");
    assert_eq!(check(&address).0, Some(0));
    let draft = history.folder.path().join("draft");
    fs::write(&draft, "frontend.rps: [{value: many}]").unwrap();
    fs::rename(draft, history.folder.path().join("dynamic.yaml")).unwrap();
    history.logs("dynamic config rejected");
    let (code, text) = check(&address);
    assert_eq!((code, text.matches("has rejected its dynamic configuration").count()), (Some(1), 1), "{text}");
    assert!(text.contains("frontend.rps") && !text.contains("violated"), "{text}");
}

/// `global.tls` with a CA of its own.
fn internode_tls(folder: &Path) -> String {
    let mut init = Command::new(env!("CARGO_BIN_EXE_perdure"));
    assert!(init.args(["tls", "init", "--host", "127.0.0.1", "--dir"]).arg(folder).output().unwrap().status.success());
    let folder = folder.display();
    format!(
        "tls: {{internode: {{server: {{certFile: {folder}/127.0.0.1.pem, keyFile: {folder}/127.0.0.1.key, \
         requireClientAuth: true, clientCaFiles: [{folder}/ca.pem]}}, \
         client: {{serverName: perdure-node, rootCaFiles: [{folder}/ca.pem]}}}}}}"
    )
}

#[test]
fn a_node_with_other_tls_settings_does_not_start_and_says_why() {
    let ((port, _users), folder) = (postgres(), tempfile::tempdir().unwrap());
    let [tls, other_ca] = ["one", "other"].map(|name| internode_tls(&folder.path().join(name)));
    let clusters =
        [("tls", &*tls), ("plain", "")].map(|(database, global)| Watched::launch(&port, database, global, &[]));
    for cluster in &clusters {
        cluster.serves();
    }
    let newcomers = [
        ("tls", "", "it requires TLS, and this node has none"),
        ("tls", &*other_ca, "the peer's certificate"),
        ("plain", &*tls, "it has no TLS, and this node requires it"),
    ];
    for (mut node, cause) in
        newcomers.map(|(database, global, cause)| (Watched::launch(&port, database, global, &[]), cause))
    {
        // Until its log ends.
        while let Ok(line) = node.lines.recv_timeout(PATIENCE) {
            assert!(line["owns"].as_u64().is_none_or(|owns| owns == 0), "{line}");
        }
        let stderr = std::io::read_to_string(node.process.0.stderr.take().unwrap()).unwrap();
        assert_eq!(node.process.0.wait().unwrap().code(), Some(1), "{stderr}");
        assert!(stderr.contains(cause) && !stderr.contains("firewall"), "{stderr}");
    }
}
