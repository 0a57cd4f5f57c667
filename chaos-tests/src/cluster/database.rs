//! The PostgreSQL server of a temporary cluster. Its data is in a temporary directory, and its address is in the
//! cluster's private network.

mod tools;

use std::{
    cell::RefCell,
    env, fs,
    io::{self, Write},
    net::Ipv4Addr,
    path::{Path, PathBuf},
    time::Duration,
};

use perdure_kernel::{Random, random::SplitMix};
use rustix::process::{Pid, Signal};
use tokio::time::{Instant, sleep};

use super::{
    plan::{Plan, ToDatabase},
    process::{CommandLine, Process, run, tail},
};

/// Where Debian packages install the binaries, with one directory for each version.
const PACKAGED: &str = "/usr/lib/postgresql";

/// The server's port.
pub(super) const PORT: u16 = 5432;

/// The role that nodes use.
pub(super) const USER: &str = "perdure";

/// The database that the cluster uses.
pub(super) const NAME: &str = "perdure";

/// Timeout of startup and of shutdown.
pub(super) const TIMEOUT_MAX: Duration = Duration::from_secs(60);

/// Interval between readiness checks.
pub(super) const CHECK_PAUSE: Duration = Duration::from_millis(50);

/// The id of the user `nobody`: PostgreSQL refuses to run as root.
const NOBODY: &str = "65534";

/// The size of the disk in plans that fill it, in MiB.
const DISK_MIB: usize = 256;

pub(super) struct TestDatabase {
    programs: PathBuf,
    /// The directory with all its files.
    home: PathBuf,
    address: Ipv4Addr,
    pub(super) password: String,
    /// True if that directory is a separate tmpfs mount.
    disk: bool,
    process: RefCell<Option<Process>>,
}

impl TestDatabase {
    /// Initializes and starts a server with what the faults of `plan` need, such as a small disk that can be filled.
    pub(super) async fn new(home: PathBuf, address: Ipv4Addr, plan: &Plan, seed: u64) -> Result<Self, String> {
        let mut needed = vec!["initdb", "postgres"];
        needed.extend(tools::programs_for(plan));
        let programs = programs(&needed).ok_or_else(|| {
            format!("PostgreSQL is missing ({}). On Debian: apt-get install postgresql", needed.join(", "))
        })?;
        let disk = plan.has(ToDatabase::Full);
        let mut random = SplitMix::new(seed);
        let password = format!("{:016x}{:016x}", random.next_u64(), random.next_u64());
        let database = Self { programs, home, address, password, disk, process: RefCell::default() };
        database.make().await.map_err(|problem| format!("cannot create the database: {problem}"))?;
        database.start().await?;
        Ok(database)
    }

    async fn make(&self) -> Result<(), String> {
        let failed = |error: io::Error| format!("{}: {error}", self.home.display());
        fs::create_dir(&self.home).map_err(failed)?;
        if self.disk {
            let size = format!("size={DISK_MIB}m");
            run(CommandLine::new(["mount", "-t", "tmpfs", "-o", size.as_str(), "disk"]).and([&self.home]).command())
                .await?;
        }
        let secret = self.home.join("password");
        fs::write(&secret, &self.password).map_err(failed)?;
        chown_to_unprivileged(&self.home).await?;
        let flags = ["-U", USER, "-A", "scram-sha-256", "-E", "UTF8", "--locale=C", "--nosync", "--pwfile"];
        let mut command = self.program("initdb").and(flags).and([secret]).and(["-D"]).and([self.data()]).command();
        // The database user may not have access to the current directory.
        command.current_dir("/");
        run(command).await?;
        // By default it accepts only local connections.
        let allowed = self.data().join("pg_hba.conf");
        fs::write(
            &allowed,
            ["all", "replication"].map(|name| format!("host {name} {USER} all scram-sha-256\n")).concat(),
        )
        .map_err(failed)
    }

    fn data(&self) -> PathBuf {
        self.home.join("data")
    }

    fn log(&self) -> PathBuf {
        // Not on the disk that is filled.
        self.home.with_extension("log")
    }

    /// The command line for a PostgreSQL binary, run as an unprivileged user.
    fn program(&self, name: &str) -> CommandLine {
        unprivileged(&self.programs.join(name))
    }

    /// Starts the server and waits until it accepts connections.
    pub(super) async fn start(&self) -> Result<(), String> {
        let data = self.data();
        let options = [
            format!("listen_addresses={}", self.address),
            format!("port={PORT}"),
            "unix_socket_directories=".to_owned(),
            "max_connections=400".to_owned(),
            // The default WAL size alone would fill the small disk.
            "max_wal_size=64MB".to_owned(),
            // Only processes are killed here, never the machine, so the page cache is durable enough.
            "fsync=off".to_owned(),
            "full_page_writes=off".to_owned(),
        ];
        let options = options.iter().flat_map(|option| ["-c", option]);
        let words = self.program("postgres").and(["-D"]).and([&data]).and(options);
        let mut process = Process::start(words.command().current_dir("/"), &self.log())?;
        let give_up = Instant::now() + TIMEOUT_MAX;
        while !is_ready(&data, process.pid()) {
            if process.ended().is_some() || Instant::now() > give_up {
                return Err(format!("the database does not start:\n{}", tail(&self.log())));
            }
            sleep(CHECK_PAUSE).await;
        }
        self.process.replace(Some(process));
        Ok(())
    }

    /// Stops the server: SIGINT is a fast shutdown, and SIGQUIT simulates a crash.
    pub(super) async fn end(&self, signal: Signal) {
        let process = self.process.take();
        if let Some(process) = process {
            process.end(signal, TIMEOUT_MAX).await;
        }
    }

    /// True if the server exited unexpectedly.
    pub(super) fn has_ended(&self) -> bool {
        self.process.borrow_mut().as_mut().is_some_and(|process| process.ended().is_some())
    }

    /// Pauses or resumes all its processes.
    pub(super) fn hold(&self, hold: bool) {
        let signal = if hold { Signal::STOP } else { Signal::CONT };
        if let Some(process) = self.process.borrow_mut().as_mut() {
            // Pause the postmaster first, so that it forks no new children.
            process.signal(signal);
            for child in children(process.pid()) {
                // A child that has just exited needs no signal.
                let _ = rustix::process::kill_process(child, signal);
            }
        }
    }

    /// Fills the disk completely.
    pub(super) async fn fill(&self) -> Result<(), String> {
        let filler = self.filler();
        // On another thread, so that clients keep running.
        let filled = tokio::task::spawn_blocking(move || fill(&filler)).await;
        filled.map_err(io::Error::other).flatten().map_err(|error| format!("the database's disk: {error}"))
    }

    /// Frees the disk space again.
    pub(super) fn free_disk(&self) -> Result<(), String> {
        fs::remove_file(self.filler()).map_err(|error| format!("the database's disk: {error}"))
    }

    fn filler(&self) -> PathBuf {
        self.home.join("filler")
    }

    /// Stops the server and unmounts its disk. With `is_kept`, the data is copied out first for inspection.
    pub(super) async fn remove(&self, is_kept: bool) {
        self.end(Signal::QUIT).await;
        if self.disk {
            let saved = self.home.with_extension("saved");
            if is_kept {
                let _ = run(CommandLine::new(["cp", "-a"]).and([self.data(), saved.clone()]).command()).await;
            }
            // If this fails, the mount goes away with its namespace.
            let _ = run(CommandLine::new(["umount"]).and([&self.home]).command()).await;
            if is_kept {
                let _ = fs::rename(saved, self.data());
            }
        }
    }
}

/// Runs a program that refuses to run as root.
pub(super) fn unprivileged(program: &Path) -> CommandLine {
    if !rustix::process::geteuid().is_root() {
        CommandLine::default().guarded().and([program])
    } else if is_root() {
        let nobody = ["--reuid", NOBODY, "--regid", NOBODY, "--clear-groups"];
        CommandLine::default().guarded().and(nobody).and([program])
    } else {
        // This user is root only inside its own user namespace.
        let renamed = ["unshare", "--user", "--map-user=1000", "--map-group=1000"];
        CommandLine::new(renamed).guarded().and([program])
    }
}

/// Changes the owner of a directory to the user that [`unprivileged`] programs run as.
pub(super) async fn chown_to_unprivileged(folder: &Path) -> Result<(), String> {
    if is_root() {
        run(CommandLine::new(["chown", "-R", NOBODY]).and([folder]).command()).await?;
    }
    Ok(())
}

/// Writes to a file until its disk is full.
fn fill(filler: &Path) -> io::Result<()> {
    static BLOCK: [u8; 1 << 16] = [0; 1 << 16];
    let mut file = fs::File::create(filler)?;
    // Write large blocks until the disk is full, then small ones.
    for size in [BLOCK.len(), 1 << 12] {
        for _ in 0..DISK_MIB * (1 << 20) / size {
            match file.write_all(&BLOCK[..size]) {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::StorageFull => break,
                Err(error) => return Err(error),
            }
        }
    }
    Ok(())
}

/// A directory with all these binaries: the first on `PATH`, or else the newest packaged version.
fn programs(needed: &[&str]) -> Option<PathBuf> {
    let has = |folder: &PathBuf| needed.iter().all(|name| folder.join(name).is_file());
    let on_path = env::var_os("PATH").and_then(|path| env::split_paths(&path).find(has));
    on_path.or_else(|| {
        let versions = fs::read_dir(PACKAGED).ok()?.filter_map(Result::ok).map(|entry| entry.path().join("bin"));
        let number = |folder: &PathBuf| -> Option<u32> { folder.parent()?.file_name()?.to_str()?.parse().ok() };
        versions.filter(has).max_by_key(number)
    })
}

/// True if this process can switch users. Root in a user namespace that maps no other users cannot.
fn is_root() -> bool {
    const SHORTEST_OF_ROOT: u32 = 65_536;
    let users = fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    let known = users.lines().filter_map(|line| line.split_whitespace().nth(2)?.parse::<u32>().ok());
    rustix::process::geteuid().is_root() && known.max().is_some_and(|known| known >= SHORTEST_OF_ROOT)
}

/// True if the server with this pid accepts connections, according to its `postmaster.pid`.
fn is_ready(data: &Path, pid: Pid) -> bool {
    const STATUS_LINE: usize = 7;
    let written = fs::read_to_string(data.join("postmaster.pid")).unwrap_or_default();
    let lines: Vec<&str> = written.lines().map(str::trim).collect();
    // A user namespace does not change the pid.
    lines.first() == Some(&pid.as_raw_nonzero().to_string().as_str()) && lines.get(STATUS_LINE) == Some(&"ready")
}

/// The child processes of a process.
fn children(parent: Pid) -> Vec<Pid> {
    let processes = fs::read_dir("/proc").into_iter().flatten().filter_map(Result::ok);
    let pids = processes.filter_map(|entry| Pid::from_raw(entry.file_name().to_str()?.parse().ok()?));
    let parent = parent.as_raw_nonzero().to_string();
    let is_child = |pid: &Pid| {
        let stat = fs::read_to_string(format!("/proc/{}/stat", pid.as_raw_nonzero())).unwrap_or_default();
        // The name may contain brackets and spaces. After it come the state and the parent pid.
        stat.rsplit(')').next().and_then(|rest| rest.split_whitespace().nth(1)) == Some(parent.as_str())
    };
    pids.filter(is_child).collect()
}
