//! A child server process, started on a free port and killed through its handle.

use std::{
    fs::File,
    io,
    net::{TcpListener, TcpStream},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

/// How to start a development server.
#[derive(Debug, Clone)]
pub struct ServerCommand {
    /// The program.
    pub program: PathBuf,
    /// Arguments before `--port N`.
    pub arguments: Vec<String>,
}

impl ServerCommand {
    /// `program server start-dev --headless --ip 127.0.0.1`, which both the Temporal CLI and Perdure accept.
    pub fn start_dev(program: impl Into<PathBuf>) -> Self {
        let arguments = ["server", "start-dev", "--headless", "--ip", "127.0.0.1"];
        Self { program: program.into(), arguments: arguments.iter().map(|text| (*text).to_owned()).collect() }
    }

    /// Appends arguments.
    pub fn with<'a>(mut self, more: impl IntoIterator<Item = &'a str>) -> Self {
        self.arguments.extend(more.into_iter().map(str::to_owned));
        self
    }

    /// Starts the server on `port`, appending its output to `log`.
    ///
    /// # Errors
    /// If the program cannot be started or the log cannot be written.
    pub fn start(&self, port: u16, log: &Path) -> io::Result<ChildServer> {
        let log = File::options().create(true).append(true).open(log)?;
        let child = Command::new(&self.program)
            .args(&self.arguments)
            .args(["--port", &port.to_string()])
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()
            .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", self.program.display())))?;
        Ok(ChildServer { child, port })
    }
}

/// A running server. Dropping it kills it.
#[derive(Debug)]
pub struct ChildServer {
    child: Child,
    port: u16,
}

impl ChildServer {
    /// `127.0.0.1:port`.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Its process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Kills the server (SIGKILL) and waits for it to exit.
    ///
    /// # Errors
    /// If it had already exited, which indicates another failure.
    pub fn kill(mut self) -> io::Result<()> {
        if let Some(status) = self.child.try_wait()? {
            return Err(io::Error::other(format!("the server had exited by itself: {status}")));
        }
        self.child.kill()?;
        self.child.wait().map(drop)
    }
}

impl Drop for ChildServer {
    fn drop(&mut self) {
        // Both fail only if the process has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Returns a free port on 127.0.0.1. The port is left in `TIME_WAIT`, so for a minute the OS does not assign it as an
/// ephemeral port, even to outgoing connections.
///
/// # Errors
/// If no port is free.
pub fn free_port() -> io::Result<u16> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?;
    let client = TcpStream::connect(address)?;
    drop(listener.accept()?);
    drop(client);
    Ok(address.port())
}
