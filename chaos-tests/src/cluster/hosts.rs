//! The hosts of a temporary cluster: network namespaces, or loopback addresses.
//!
//! A host is a network namespace nested in this process's private one, so nothing outside is affected. It has two
//! devices: `eth0` leads to the home network of clients and the database, and `net0` leads to the other hosts through
//! [`Wires`].

use std::{
    collections::BTreeMap,
    env, fs, io,
    net::{Ipv4Addr, SocketAddrV4},
    os::unix::process::CommandExt,
    process::{Command, Stdio},
};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    process::Child,
};

use super::{
    plan,
    process::{CommandLine, run},
    wires::{self, Wires},
};

/// The environment variable that names the network namespace that this process left when it re-executed itself.
const LEFT: &str = "PERDURE_CHAOS_LEFT";

/// An unused MAC address: frames sent to it are dropped.
const NOBODY: &str = "02:00:00:00:00:fe";

/// The last octet of the clients' address.
const CLIENTS: u8 = 254;

/// The last octet of the database's address.
const DATABASE: u8 = 253;

/// Hosts of one cluster.
pub(super) enum NetworkNamespaces {
    Apart { hosts: Vec<NetworkNamespace>, wires: Wires },
    Local,
}

/// A network namespace. It lives as long as its holder process, which exits with this one.
pub(super) struct NetworkNamespace {
    number: u8,
    holder: Child,
    pid: u32,
}

/// Moves this process into a private network namespace by re-executing the program, unless it is already in one.
/// Returns the kind of hosts to use: without namespaces, a plan that needs no separate hosts runs on loopback
/// addresses.
///
/// # Errors
///
/// The plan needs separate hosts, and namespaces are not available.
pub fn enter(plan: &plan::Plan) -> Result<plan::Hosts, String> {
    if plan.hosts == Some(plan::Hosts::Local) {
        return Ok(plan::Hosts::Local);
    }
    let failed = |error: io::Error| format!("cannot read the network namespace: {error}");
    let here = fs::read_link("/proc/self/ns/net").map_err(failed)?.into_os_string();
    if let Some(left) = env::var_os(LEFT) {
        // Do not trust the variable alone: hosts must never be created in a network that is in use.
        let unused = fs::read_to_string("/proc/self/net/route").map_err(failed)?.lines().count() <= 1;
        return if left != here && unused {
            Ok(plan::Hosts::Apart)
        } else {
            Err(format!("{LEFT} is set, but is for internal use; unset it"))
        };
    }
    let mut left = Command::new("unshare");
    if !rustix::process::geteuid().is_root() {
        left.args(["--user", "--map-root-user"]);
    }
    left.args(["--net", "--mount", "--"]);
    match (probe_support(&left), plan.needs_hosts().or(plan.hosts.map(|_| "hosts: apart"))) {
        (Ok(()), _) => {
            let program =
                env::current_exe().map_err(|error| format!("cannot find the path of this program: {error}"))?;
            let error = left.arg(program).args(env::args_os().skip(1)).env(LEFT, here).exec();
            Err(format!("unshare: {error}"))
        }
        (Err(_), None) => Ok(plan::Hosts::Local),
        (Err(why), Some(what)) => {
            Err(format!("network namespaces are needed for {what}, but are not available on this machine ({why})"))
        }
    }
}

/// Checks that a process started with this `unshare` command can create hosts.
fn probe_support(left: &Command) -> Result<(), String> {
    let mut tried = Command::new(left.get_program());
    let script = "ip link add switch type bridge; ip link add net0 type vxlan id 1 dstport 4789 dev switch";
    let output = tried.args(left.get_args()).args(["sh", "-ec", script]).stdin(Stdio::null()).output();
    let output = output.map_err(|error| format!("unshare: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    let reported = String::from_utf8_lossy(&output.stderr);
    Err(reported.lines().next().unwrap_or("unshare fails").trim().to_owned())
}

impl NetworkNamespaces {
    /// Creates `count` hosts.
    pub(super) async fn new(kind: plan::Hosts, count: u8, seed: u64) -> Result<Self, String> {
        match kind {
            plan::Hosts::Local => Ok(Self::Local),
            plan::Hosts::Apart => {
                let script = format!(
                    "ip link set lo up
                     ip link add switch type bridge
                     ip link set switch up
                     ip address add {}/24 dev switch
                     ip address add {}/24 dev switch",
                    home(CLIENTS),
                    home(DATABASE)
                );
                shell(&CommandLine::default(), &script).await?;
                let mut hosts = Vec::new();
                for number in 1..=count {
                    hosts.push(NetworkNamespace::new(number).await?);
                }
                let addresses: BTreeMap<_, _> =
                    (1..=count).map(|number| (number, SocketAddrV4::new(home(number), wires::PORT))).collect();
                let wires = Wires::new(SocketAddrV4::new(home(CLIENTS), wires::PORT), addresses, seed);
                Ok(Self::Apart { hosts, wires: wires.map_err(|error| format!("cannot connect the hosts: {error}"))? })
            }
        }
    }

    /// Where a node listens.
    pub(super) fn address(&self, number: u8) -> Ipv4Addr {
        match self {
            Self::Apart { .. } => Ipv4Addr::new(10, 99, 0, number),
            Self::Local => Ipv4Addr::new(127, 83, 0, number),
        }
    }

    /// Where the database listens.
    pub(super) fn database(&self) -> Ipv4Addr {
        match self {
            Self::Apart { .. } => home(DATABASE),
            Self::Local => self.address(DATABASE),
        }
    }

    /// The command prefix that runs a program on a host.
    pub(super) fn words(&self, number: u8) -> CommandLine {
        match self {
            Self::Apart { hosts, .. } => {
                hosts.iter().find(|host| host.number == number).map(NetworkNamespace::words).unwrap_or_default()
            }
            Self::Local => CommandLine::default(),
        }
    }

    /// The links between the hosts, if faults can be injected into them.
    pub(super) fn wires(&self) -> Option<&Wires> {
        match self {
            Self::Apart { wires, .. } => Some(wires),
            Self::Local => None,
        }
    }

    /// Starts or stops dropping everything that a host sends to the database.
    pub(super) async fn lose_database(&self, number: u8, lose: bool) -> Result<(), String> {
        let database = self.database();
        let script = if lose {
            format!("ip neighbour replace {database} lladdr {NOBODY} nud permanent dev eth0")
        } else {
            format!("ip neighbour delete {database} dev eth0")
        };
        shell(&self.words(number), &script).await
    }
}

impl NetworkNamespace {
    async fn new(number: u8) -> Result<Self, String> {
        let failed = |error: io::Error| format!("cannot create a host: {error}");
        // `cat` holds the namespace. Its echo proves that the namespace exists, and it exits when this process does.
        let mut hold = CommandLine::new(["unshare", "--net", "cat"]).command();
        let mut holder = hold.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().map_err(failed)?;
        let pid = holder.id();
        let (Some(input), Some(output), Some(pid)) = (&mut holder.stdin, &mut holder.stdout, pid) else {
            return Err("a host exited immediately".to_owned());
        };
        input.write_all(b"!").await.map_err(failed)?;
        output.read_u8().await.map_err(failed)?;
        let host = Self { number, holder, pid };
        let (outside, address) = (home(number), Ipv4Addr::new(10, 99, 0, number));
        let join = format!(
            "ip link add port{number} type veth peer name eth0 netns {pid}
             ip link set port{number} master switch up
             ip route add {address}/32 via {outside}"
        );
        // Disable segmentation offload: the relay does not split oversized packets.
        let devices = format!(
            "ip link set lo up
             ip link set eth0 up
             ip address add {outside}/24 dev eth0
             ip link add net0 address 02:00:00:00:00:{number:02x} gso_max_segs 1 \
                type vxlan id 1 dstport {port} remote {home} dev eth0 nolearning
             ip link set net0 up
             ip address add {address}/24 dev net0",
            port = wires::PORT,
            home = home(CLIENTS),
        );
        shell(&CommandLine::default(), &join).await?;
        shell(&host.words(), &devices).await?;
        Ok(host)
    }

    fn words(&self) -> CommandLine {
        CommandLine::new(["nsenter".to_owned(), format!("--target={}", self.pid), "--net".to_owned()])
    }
}

impl Drop for NetworkNamespace {
    fn drop(&mut self) {
        // The namespace is removed with its holder.
        let _ = self.holder.start_kill();
    }
}

/// An address in the home network.
fn home(number: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 98, 0, number)
}

/// Runs a shell script in which every line must succeed.
async fn shell(on: &CommandLine, script: &str) -> Result<(), String> {
    run(on.clone().and(["sh", "-ec", script]).command()).await
}
