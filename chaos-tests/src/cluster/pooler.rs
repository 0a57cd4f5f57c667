//! A PgBouncer in transaction mode between the nodes and their database.

use std::{
    cell::RefCell,
    env, fs, io,
    net::Ipv4Addr,
    path::{Path, PathBuf},
};

use rustix::process::Signal;
use tokio::{
    net::TcpStream,
    time::{Instant, sleep},
};

use super::{
    database::{self, CHECK_PAUSE, TIMEOUT_MAX, USER, chown_to_unprivileged, unprivileged},
    process::{Process, tail},
};

/// Its port, at the database's address.
pub(super) const PORT: u16 = 6432;

/// Server connections: far fewer than the nodes open, so that each serves many clients in turn.
const POOL_SIZE: u32 = 8;

/// Client connections: more than the largest cluster opens.
const CLIENTS_MAX: u32 = 400;

/// Where Debian installs it, outside the path of ordinary users.
const PACKAGED: &str = "/usr/sbin";

const CONFIGURATION: &str = "pgbouncer.ini";

pub(super) struct Pooler {
    program: PathBuf,
    home: PathBuf,
    address: Ipv4Addr,
    process: RefCell<Option<Process>>,
}

impl Pooler {
    /// Starts one beside the database at `address`, with its files in `home`.
    pub(super) async fn new(home: PathBuf, address: Ipv4Addr, password: &str) -> Result<Self, String> {
        let path = env::var_os("PATH").unwrap_or_default();
        let folders = env::split_paths(&path).chain([PACKAGED.into()]);
        let program = folders.map(|folder| folder.join("pgbouncer")).find(|program| program.is_file());
        let program = program.ok_or("PgBouncer is missing. On Debian: apt-get install pgbouncer")?;
        configure(&home, address, password).map_err(|error| format!("{}: {error}", home.display()))?;
        chown_to_unprivileged(&home).await?;
        let pooler = Self { program, home, address, process: RefCell::default() };
        pooler.start().await?;
        Ok(pooler)
    }

    /// Starts PgBouncer and waits until it accepts connections.
    pub(super) async fn start(&self) -> Result<(), String> {
        let log = self.home.with_extension("log");
        let mut command = unprivileged(&self.program).and([self.home.join(CONFIGURATION)]).command();
        let mut process = Process::start(command.current_dir("/"), &log)?;
        let give_up = Instant::now() + TIMEOUT_MAX;
        while TcpStream::connect((self.address, PORT)).await.is_err() {
            if process.ended().is_some() || Instant::now() > give_up {
                return Err(format!("the pooler does not start:\n{}", tail(&log)));
            }
            sleep(CHECK_PAUSE).await;
        }
        self.process.replace(Some(process));
        Ok(())
    }

    /// Kills it, with the transactions that are in flight.
    pub(super) async fn kill(&self) {
        let process = self.process.take();
        if let Some(process) = process {
            process.end(Signal::KILL, TIMEOUT_MAX).await;
        }
    }

    /// Suspends or resumes its process.
    pub(super) fn hold(&self, hold: bool) {
        if let Some(process) = self.process.borrow_mut().as_mut() {
            process.signal(if hold { Signal::STOP } else { Signal::CONT });
        }
    }
}

/// All other settings keep the defaults of the installed version.
fn configure(home: &Path, address: Ipv4Addr, password: &str) -> io::Result<()> {
    fs::create_dir(home)?;
    let users = home.join("users");
    fs::write(&users, format!("\"{USER}\" \"{password}\"\n"))?;
    let settings = format!(
        "\
[databases]
* = host={address} port={database}
[pgbouncer]
listen_addr = {address}
listen_port = {PORT}
unix_socket_dir =
auth_type = scram-sha-256
auth_file = {users}
pool_mode = transaction
default_pool_size = {POOL_SIZE}
max_client_conn = {CLIENTS_MAX}
",
        database = database::PORT,
        users = users.display(),
    );
    fs::write(home.join(CONFIGURATION), settings)
}
