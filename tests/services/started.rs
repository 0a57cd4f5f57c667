//! A server that a script in this folder starts for store tests, which include this file by path.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::Command,
};

/// A script's exit code when the machine lacks its server's prerequisites.
const CANNOT_RUN: i32 = 3;

/// The server runs while this process holds this value.
#[derive(Debug)]
pub(crate) struct Started {
    /// Where the server and its script keep their files.
    #[allow(dead_code, reason = "not every server has something to read there")]
    pub(crate) home: PathBuf,
    pub(crate) port: u16,
    /// The server stays up while any process holds a lock on this file.
    _users: File,
}

impl Started {
    /// Returns the test server's address and the guard that keeps it running. `variable` names a version of `others`,
    /// or a running server as `host:port`; if it is unset, the script `usual` starts one. `None` if the server cannot
    /// run here.
    #[allow(dead_code, reason = "not every server can be chosen")]
    pub(crate) fn chosen(usual: &str, others: &str, variable: &str) -> Option<(String, Option<Self>)> {
        let chosen = std::env::var(variable).unwrap_or_default();
        if chosen.contains(':') {
            return Some((chosen, None));
        }
        let started = if chosen.is_empty() { Self::find(usual, "") } else { Self::find(others, &chosen) };
        started.map(|started| (format!("127.0.0.1:{}", started.port), Some(started)))
    }

    /// Runs the script `name`, with a version if it has several. `None` if the server cannot run here.
    pub(crate) fn find(name: &str, version: &str) -> Option<Self> {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap();
        let home = root.join(format!("target/services/{name}{version}"));
        fs::create_dir_all(&home).unwrap();
        let users = File::options().create(true).append(true).open(home.join("users")).unwrap();
        users.lock_shared().unwrap();
        let version = Some(version).filter(|version| !version.is_empty());
        let started = Command::new(root.join("tests/services").join(name)).args(version).output().unwrap();
        if started.status.code() == Some(CANNOT_RUN) {
            eprintln!("skipped: {}", String::from_utf8_lossy(&started.stderr).trim());
            return None;
        }
        assert!(started.status.success(), "{}", String::from_utf8_lossy(&started.stderr));
        let port = String::from_utf8(started.stdout).unwrap().trim().parse().unwrap();
        Some(Self { home, port, _users: users })
    }
}
