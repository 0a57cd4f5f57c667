//! Operations with PostgreSQL's client programs: creating and promoting a replica, and restoring a dump.

use std::{ffi::OsStr, fs, io, path::PathBuf};

use tokio::time::timeout;

use super::{NAME, PORT, Plan, TIMEOUT_MAX, TestDatabase, ToDatabase, USER, run};

/// The programs that the faults of a plan run.
pub(super) fn programs_for(plan: &Plan) -> Vec<&'static str> {
    let mut programs = Vec::new();
    if plan.has(ToDatabase::LossyFailover) {
        programs.extend(["pg_basebackup", "pg_ctl"]);
    }
    if plan.has(ToDatabase::RestoreDrill) {
        programs.extend(["pg_dump", "dropdb", "createdb", "pg_restore"]);
    }
    if plan.needs_pooler() {
        programs.push("createdb");
    }
    programs
}

impl TestDatabase {
    /// Makes a replica that has every commit from before this call, and receives none after it.
    pub(in crate::cluster) async fn make_replica(&self) -> Result<(), String> {
        self.tool("pg_basebackup", &["--checkpoint=fast", "--no-sync", "--pgdata"], self.replica()).await
    }

    /// Starts the replica at the address of the primary, which must have ended, and promotes it. It is read-only for a
    /// moment, as it is when an address moves before the promotion.
    pub(in crate::cluster) async fn promote_replica(&self) -> Result<(), String> {
        let failed = |error: io::Error| format!("{}: {error}", self.home.display());
        // Moved, not deleted: the old primary's last processes may still write there.
        let former = self.home.join("former-primary");
        if former.exists() {
            fs::remove_dir_all(&former).map_err(failed)?;
        }
        fs::rename(self.data(), former).map_err(failed)?;
        fs::rename(self.replica(), self.data()).map_err(failed)?;
        fs::write(self.data().join("standby.signal"), "").map_err(failed)?;
        self.start().await?;
        self.tool("pg_ctl", &["promote", "--wait", "--pgdata"], self.data()).await
    }

    /// Dumps the cluster's database and restores it as `copy`, which replaces an earlier one of that name.
    pub(in crate::cluster) async fn restore_as(&self, copy: &str) -> Result<(), String> {
        let dump = self.home.join("dump");
        self.tool("pg_dump", &["--format=custom", "--dbname", NAME, "--file"], &dump).await?;
        self.tool("dropdb", &["--if-exists"], copy).await?;
        self.create(copy).await?;
        self.tool("pg_restore", &["--exit-on-error", "--dbname", copy], &dump).await
    }

    /// Creates an empty database on the server.
    pub(in crate::cluster) async fn create(&self, name: &str) -> Result<(), String> {
        self.tool("createdb", &[], name).await
    }

    fn replica(&self) -> PathBuf {
        self.home.join("replica")
    }

    /// Runs a client program against this server.
    async fn tool(&self, name: &str, flags: &[&str], last: impl AsRef<OsStr>) -> Result<(), String> {
        let mut command = self.program(name).and(flags).and([last]).command();
        // The user's own `PGSERVICE` or `PGHOSTADDR` would lead to another server.
        command.current_dir("/").env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        command.env("PGHOST", self.address.to_string()).env("PGPORT", PORT.to_string());
        command.env("PGUSER", USER).env("PGPASSWORD", &self.password);
        let done = timeout(TIMEOUT_MAX, run(command)).await;
        done.unwrap_or_else(|_elapsed| Err(format!("timed out after {TIMEOUT_MAX:?}")))
            .map_err(|problem| format!("{name}: {problem}"))
    }
}
