//! The console's listener: accepts connections until the actor system stops.

use std::{io, net::TcpListener, sync::Arc, time::Duration};

use perdure_auth::Visitor;
use perdure_runtime::{ActorSystem, Permits, Placement};
use perdure_tls::{ServerSide, Speaks, Stream};
use tokio::{net::TcpStream, time::sleep};

use crate::{Console, connection};

/// Maximum concurrent connections. Further ones are closed immediately.
const CONNECTIONS_MAX: usize = 256;

/// Delay before retrying a failed `accept`.
const RETRY_DELAY: Duration = Duration::from_millis(50);

impl Console {
    /// Serves pages on `listener` until the system stops, with TLS if there is one.
    ///
    /// # Errors
    ///
    /// The socket cannot be used.
    pub fn listen(self, system: &ActorSystem, listener: TcpListener, tls: Option<Arc<ServerSide>>) -> io::Result<()> {
        listener.set_nonblocking(true)?;
        let acceptor = connection::ListenerContext { address: listener.local_addr()?, secure: tls.is_some() };
        let (connections, stopping) = (system.clone(), system.stopping());
        system.spawn_task(Placement::Thread(0), "console", move || async move {
            let listener = match tokio::net::TcpListener::from_std(listener) {
                Ok(listener) => listener,
                Err(error) => return tracing::error!(%error, "failed to register the console listener"),
            };
            let permits = Permits::new("console connections", CONNECTIONS_MAX);
            let accept = async {
                for turn in 0.. {
                    match listener.accept().await {
                        Ok((io, _)) => {
                            self.spawn_connection(&connections, Placement::Thread(turn), io, (acceptor, &tls), &permits)
                        }
                        Err(error) => {
                            tracing::warn!(%error, "failed to accept a console connection");
                            sleep(RETRY_DELAY).await;
                        }
                    }
                }
            };
            tokio::select! {
                biased;
                () = accept => {}
                () = stopping => {}
            }
        });
        Ok(())
    }

    /// Spawns a task that serves a connection on the given thread.
    fn spawn_connection(
        &self,
        system: &ActorSystem,
        placement: Placement,
        io: TcpStream,
        (acceptor, tls): (connection::ListenerContext, &Option<Arc<ServerSide>>),
        permits: &Permits,
    ) {
        let Some(permit) = permits.try_acquire() else { return };
        let Ok(io) = io.into_std() else { return };
        let (console, tls, stopping) = (self.clone(), tls.clone(), system.stopping());
        system.spawn_task(placement, "console connection", move || async move {
            let _permit = permit;
            let Ok(io) = TcpStream::from_std(io) else { return };
            let address = io.peer_addr().ok().map(|address| address.ip());
            let visitor = |certificate| console.frontend.in_process_channel(Visitor::new(certificate), address);
            let Some(tls) = tls else {
                return connection::serve(io, &console, visitor(None), acceptor, stopping).await;
            };
            match tls.accept_as(io, Speaks::Http1).await {
                Ok(secured) => {
                    let channel = visitor(secured.certificate);
                    match secured.io {
                        Stream::Plain(io) => connection::serve(io, &console, channel, acceptor, stopping).await,
                        Stream::Tls(io) => connection::serve(io, &console, channel, acceptor, stopping).await,
                    }
                }
                Err(refusal) => tracing::debug!(reason = refusal.reason, "console TLS handshake failed"),
            }
        });
    }
}
