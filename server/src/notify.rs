//! Readiness notification for systemd's `Type=notify` and compatible service managers.

use std::{ffi::OsString, io, os::unix::net::UnixDatagram};

/// The environment variable with the manager's socket address.
const ADDRESS: &str = "NOTIFY_SOCKET";

/// The state that is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ServiceState {
    /// Requests are served.
    Ready,
    /// Shutdown has begun.
    Stopping,
}

/// Notifies the service manager, if there is one.
pub(crate) fn tell(state: ServiceState) {
    let Some(address) = std::env::var_os(ADDRESS).filter(|address| !address.is_empty()) else { return };
    if let Err(error) = send(address, state) {
        tracing::warn!(%error, "the service manager cannot be notified: {state:?}");
    }
}

fn send(address: OsString, state: ServiceState) -> io::Result<()> {
    let text: &[u8] = match state {
        ServiceState::Ready => b"READY=1",
        ServiceState::Stopping => b"STOPPING=1",
    };
    let socket = UnixDatagram::unbound()?;
    #[cfg(target_os = "linux")]
    if let Some(name) = std::os::unix::ffi::OsStrExt::as_bytes(&*address).strip_prefix(b"@") {
        use std::os::{linux::net::SocketAddrExt, unix::net::SocketAddr};
        return socket.send_to_addr(text, &SocketAddr::from_abstract_name(name)?).map(drop);
    }
    socket.send_to(text, address).map(drop)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn told(manager: &UnixDatagram) -> String {
        let mut text = [0; 64];
        let length = manager.recv(&mut text).unwrap();
        String::from_utf8(text[..length].to_vec()).unwrap()
    }

    #[test]
    fn a_manager_is_notified_at_a_path() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("notify");
        let manager = UnixDatagram::bind(&path).unwrap();
        for (state, text) in [(ServiceState::Ready, "READY=1"), (ServiceState::Stopping, "STOPPING=1")] {
            send(path.clone().into(), state).unwrap();
            assert_eq!(told(&manager), text);
        }
        drop(manager);
        assert!(send(path.into(), ServiceState::Ready).is_err());
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn a_manager_is_notified_at_an_abstract_socket() {
        use std::os::{linux::net::SocketAddrExt, unix::net::SocketAddr};
        let name = format!("perdure-{}", std::process::id());
        let manager = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name).unwrap()).unwrap();
        send(format!("@{name}").into(), ServiceState::Ready).unwrap();
        assert_eq!(told(&manager), "READY=1");
    }
}
