//! Binds ports early in startup, so that a port conflict is reported at once.

use std::net::{SocketAddr, TcpListener};

use socket2::{Domain, Protocol, Socket, Type};

use crate::StartError;

/// The accept backlog, sized for a fleet of workers that all reconnect at once.
const BACKLOG: i32 = 4096;

/// Binds a non-blocking listener that tokio can take over. `service` and `flag` are used in the error message.
pub fn listen(service: &'static str, flag: &'static str, address: SocketAddr) -> Result<TcpListener, StartError> {
    let open = || {
        let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
        // Lets a restarted server rebind while old connections are in TIME_WAIT.
        #[cfg(unix)]
        socket.set_reuse_address(true)?;
        socket.set_nonblocking(true)?;
        socket.bind(&address.into())?;
        socket.listen(BACKLOG)?;
        Ok(socket.into())
    };
    open().map_err(|source| StartError::Address { service, flag, address, source })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn port_0_takes_a_free_one_and_a_taken_one_is_refused() {
        let free = SocketAddr::from(([127, 0, 0, 1], 0));
        let first = listen("gRPC", "--port", free).unwrap();
        let taken = first.local_addr().unwrap();
        let error = listen("gRPC", "--port", taken).unwrap_err();
        assert_eq!(error.exit_code(), 3);
        assert!(error.to_string().contains("is in use"), "{error}");
    }
}
