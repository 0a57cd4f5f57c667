//! A PostgreSQL of the plan's own: its data in a temporary folder, its address in the plan's own network.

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
    process::{Process, Words, run, tail},
};

/// Where packages put its programs, in a folder for each version.
const PACKAGED: &str = "/usr/lib/postgresql";

/// Its port.
pub(super) const PORT: u16 = 5432;

/// The role that nodes use.
pub(super) const USER: &str = "perdure";

/// The database that the cluster uses.
pub(super) const NAME: &str = "perdure";

/// How long a start or an end may take.
pub(super) const PATIENCE: Duration = Duration::from_secs(60);

/// Between two looks at whether it is ready.
pub(super) const LOOK_PAUSE: Duration = Duration::from_millis(50);

/// Who has no rights: PostgreSQL refuses to run as root.
const NOBODY: &str = "65534";

/// The size of its disk where that is made to fill, in MiB.
const DISK_MIB: usize = 256;

pub(super) struct Database {
    programs: PathBuf,
    /// Has all of its files.
    home: PathBuf,
    address: Ipv4Addr,
    pub(super) password: String,
    /// Whether the folder is a disk of its own.
    disk: bool,
    process: RefCell<Option<Process>>,
}

impl Database {
    /// Makes one and starts it. It has what the faults of `plan` need, such as a disk of its own that can be filled.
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
        database.make().await.map_err(|problem| format!("no database could be made: {problem}"))?;
        database.start().await?;
        Ok(database)
    }

    async fn make(&self) -> Result<(), String> {
        let failed = |error: io::Error| format!("{}: {error}", self.home.display());
        fs::create_dir(&self.home).map_err(failed)?;
        if self.disk {
            let size = format!("size={DISK_MIB}m");
            run(Words::new(["mount", "-t", "tmpfs", "-o", size.as_str(), "disk"]).and([&self.home]).command()).await?;
        }
        let secret = self.home.join("password");
        fs::write(&secret, &self.password).map_err(failed)?;
        give_away(&self.home).await?;
        let flags = ["-U", USER, "-A", "scram-sha-256", "-E", "UTF8", "--locale=C", "--nosync", "--pwfile"];
        let mut command = self.program("initdb").and(flags).and([secret]).and(["-D"]).and([self.data()]).command();
        // Whoever runs it may not see this folder.
        command.current_dir("/");
        run(command).await?;
        // Otherwise it only lets in who is on its own host.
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

    /// One of its programs, as somebody who may run it.
    fn program(&self, name: &str) -> Words {
        unprivileged(&self.programs.join(name))
    }

    /// Starts it, and waits until it takes connections.
    pub(super) async fn start(&self) -> Result<(), String> {
        let data = self.data();
        let options = [
            format!("listen_addresses={}", self.address),
            format!("port={PORT}"),
            "unix_socket_directories=".to_owned(),
            "max_connections=400".to_owned(),
            // Its log alone would fill a small disk.
            "max_wal_size=64MB".to_owned(),
            // Processes die here, never the machine: what the operating system has is safe.
            "fsync=off".to_owned(),
            "full_page_writes=off".to_owned(),
        ];
        let options = options.iter().flat_map(|option| ["-c", option]);
        let words = self.program("postgres").and(["-D"]).and([&data]).and(options);
        let mut process = Process::start(words.command().current_dir("/"), &self.log())?;
        let give_up = Instant::now() + PATIENCE;
        while !is_ready(&data, process.pid()) {
            if process.ended().is_some() || Instant::now() > give_up {
                return Err(format!("the database does not start:\n{}", tail(&self.log())));
            }
            sleep(LOOK_PAUSE).await;
        }
        self.process.replace(Some(process));
        Ok(())
    }

    /// Has it end: with SIGINT as its operators do, with SIGQUIT as if it had crashed.
    pub(super) async fn end(&self, signal: Signal) {
        let process = self.process.take();
        if let Some(process) = process {
            process.end(signal, PATIENCE).await;
        }
    }

    /// Whether it ended by itself.
    pub(super) fn has_ended(&self) -> bool {
        self.process.borrow_mut().as_mut().is_some_and(|process| process.ended().is_some())
    }

    /// Has all of its processes stand still, or go on.
    pub(super) fn hold(&self, hold: bool) {
        let signal = if hold { Signal::STOP } else { Signal::CONT };
        if let Some(process) = self.process.borrow_mut().as_mut() {
            // The first one is held first: then there are no new ones.
            process.signal(signal);
            for child in children(process.pid()) {
                // One that has just ended needs no signal.
                let _ = rustix::process::kill_process(child, signal);
            }
        }
    }

    /// Fills its disk to the last byte.
    pub(super) async fn fill(&self) -> Result<(), String> {
        let filler = self.filler();
        // Clients go on meanwhile.
        let filled = tokio::task::spawn_blocking(move || fill(&filler)).await;
        filled.map_err(io::Error::other).flatten().map_err(|error| format!("the database's disk: {error}"))
    }

    /// Makes room on its disk again.
    pub(super) fn make_room(&self) -> Result<(), String> {
        fs::remove_file(self.filler()).map_err(|error| format!("the database's disk: {error}"))
    }

    fn filler(&self) -> PathBuf {
        self.home.join("filler")
    }

    /// Ends it, and gives its disk back. What is on that is saved where it is to be looked at.
    pub(super) async fn remove(&self, is_kept: bool) {
        self.end(Signal::QUIT).await;
        if self.disk {
            let saved = self.home.with_extension("saved");
            if is_kept {
                let _ = run(Words::new(["cp", "-a"]).and([self.data(), saved.clone()]).command()).await;
            }
            // Otherwise it goes with the namespace that it is in.
            let _ = run(Words::new(["umount"]).and([&self.home]).command()).await;
            if is_kept {
                let _ = fs::rename(saved, self.data());
            }
        }
    }
}

/// Runs a program that refuses to run as root.
pub(super) fn unprivileged(program: &Path) -> Words {
    if !rustix::process::geteuid().is_root() {
        Words::default().guarded().and([program])
    } else if is_root() {
        let nobody = ["--reuid", NOBODY, "--regid", NOBODY, "--clear-groups"];
        Words::default().guarded().and(nobody).and([program])
    } else {
        // Root is only what this user is called in a namespace of its own.
        let renamed = ["unshare", "--user", "--map-user=1000", "--map-group=1000"];
        Words::new(renamed).guarded().and([program])
    }
}

/// Gives a folder to the user that [`unprivileged`] programs run as.
pub(super) async fn give_away(folder: &Path) -> Result<(), String> {
    if is_root() {
        run(Words::new(["chown", "-R", NOBODY]).and([folder]).command()).await?;
    }
    Ok(())
}

/// Writes a file until the disk that it is on has no room.
fn fill(filler: &Path) -> io::Result<()> {
    static BLOCK: [u8; 1 << 16] = [0; 1 << 16];
    let mut file = fs::File::create(filler)?;
    // As often as the disk has blocks, and then less than one.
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

/// A folder that has all these programs: the first on the path, or the newest that a package brought.
fn programs(needed: &[&str]) -> Option<PathBuf> {
    let has = |folder: &PathBuf| needed.iter().all(|name| folder.join(name).is_file());
    let on_path = env::var_os("PATH").and_then(|path| env::split_paths(&path).find(has));
    on_path.or_else(|| {
        let versions = fs::read_dir(PACKAGED).ok()?.filter_map(Result::ok).map(|entry| entry.path().join("bin"));
        let number = |folder: &PathBuf| -> Option<u32> { folder.parent()?.file_name()?.to_str()?.parse().ok() };
        versions.filter(has).max_by_key(number)
    })
}

/// Whether this process may take other users: the root of a namespace that knows no others may not.
fn is_root() -> bool {
    const SHORTEST_OF_ROOT: u32 = 65_536;
    let users = fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    let known = users.lines().filter_map(|line| line.split_whitespace().nth(2)?.parse::<u32>().ok());
    rustix::process::geteuid().is_root() && known.max().is_some_and(|known| known >= SHORTEST_OF_ROOT)
}

/// Whether the server of this process takes connections: it writes that down, for its own tools.
fn is_ready(data: &Path, pid: Pid) -> bool {
    const STATUS_LINE: usize = 7;
    let written = fs::read_to_string(data.join("postmaster.pid")).unwrap_or_default();
    let lines: Vec<&str> = written.lines().map(str::trim).collect();
    // In a namespace of users it has the same number.
    lines.first() == Some(&pid.as_raw_nonzero().to_string().as_str()) && lines.get(STATUS_LINE) == Some(&"ready")
}

/// The processes that a process has started.
fn children(parent: Pid) -> Vec<Pid> {
    let processes = fs::read_dir("/proc").into_iter().flatten().filter_map(Result::ok);
    let pids = processes.filter_map(|entry| Pid::from_raw(entry.file_name().to_str()?.parse().ok()?));
    let parent = parent.as_raw_nonzero().to_string();
    let is_child = |pid: &Pid| {
        let stat = fs::read_to_string(format!("/proc/{}/stat", pid.as_raw_nonzero())).unwrap_or_default();
        // After the name, which may have brackets and spaces of its own: the state, then the parent.
        stat.rsplit(')').next().and_then(|rest| rest.split_whitespace().nth(1)) == Some(parent.as_str())
    };
    pids.filter(is_child).collect()
}
