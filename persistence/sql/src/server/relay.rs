//! Connects to one host while the certificate is checked for the name of another.
//!
//! sqlx dials the name that it verifies, except on a Unix socket. So the driver gets a socket that lives for one connection,
//! and a task copies between that and the real address. TLS still runs from the driver to the server.

use std::{
    future::pending,
    hash::{BuildHasher, RandomState},
    io,
    path::PathBuf,
};

use tokio::{
    io::{AsyncWriteExt, copy, sink},
    net::{TcpStream, UnixListener, UnixStream},
};

use super::ServerAddress;

/// PostgreSQL's driver needs this file name; MySQL's takes any.
const SOCKET_FILE: &str = ".s.PGSQL.5432";

/// Calls `connect` with the address that the driver must dial to reach `address`, if it verifies `server_name`.
pub(crate) async fn dial<T, F: Future<Output = sqlx::Result<T>>>(
    address: &ServerAddress,
    server_name: Option<&str>,
    connect: impl FnOnce(ServerAddress) -> F,
) -> sqlx::Result<T> {
    let server = match address {
        ServerAddress::Tcp { host, port } if server_name.is_some_and(|name| name != host) => {
            TcpStream::connect((host.as_str(), *port)).await?
        }
        ServerAddress::Tcp { .. } | ServerAddress::Unix(_) => return connect(address.clone()).await,
    };
    server.set_nodelay(true)?;
    let folder = Folder::new()?;
    let path = folder.0.join(SOCKET_FILE);
    let listener = UnixListener::bind(&path)?;
    let accept = async {
        let (driver, _) = listener.accept().await?;
        if driver.peer_cred()?.pid().is_some_and(|pid| pid.unsigned_abs() != std::process::id()) {
            return Err(io::Error::other("another process connected to the socket for tls.serverName").into());
        }
        tokio::spawn(relay(driver, server));
        Ok(())
    };
    tokio::try_join!(connect(ServerAddress::Unix(path)), accept).map(|(conn, ())| conn)
}

/// Ends when the driver closes its side. A failure reaches the driver as the end of what the server sends.
async fn relay(mut driver: UnixStream, mut server: TcpStream) {
    let ((mut from_driver, mut to_driver), (mut from_server, mut to_server)) = (driver.split(), server.split());
    let requests = async {
        let _ = copy(&mut from_driver, &mut to_server).await;
        // A server that rejects a login sends the reason and closes. The driver reads it only if its own writes
        // succeed.
        let _ = copy(&mut from_driver, &mut sink()).await;
    };
    let responses = async {
        let _ = copy(&mut from_server, &mut to_driver).await;
        let _ = to_driver.shutdown().await;
        pending().await
    };
    tokio::select! {
        biased;
        () = requests => {}
        () = responses => {}
    }
}

/// Where the socket is. On Linux that is the abstract namespace, which needs no writable file system.
struct Folder(PathBuf);

impl Folder {
    const IS_ABSTRACT: bool = cfg!(target_os = "linux");

    fn new() -> io::Result<Self> {
        let name = format!("perdure-{:016x}", RandomState::new().hash_one(std::process::id()));
        if Self::IS_ABSTRACT {
            return Ok(Self(format!("\0{name}").into()));
        }
        let path = std::env::temp_dir().join(name);
        std::fs::create_dir(&path).map(|()| Self(path))
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        if !Self::IS_ABSTRACT {
            // A leftover directory is never reused.
            let _ = std::fs::remove_dir_all(&self.0);
        }
    }
}
