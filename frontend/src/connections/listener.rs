//! Accepts client connections, with one actor per listener.

use std::{
    fs::File,
    io,
    net::{IpAddr, TcpListener, TcpStream},
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use perdure_auth::Visitor;
use perdure_runtime::{Actor, ActorSystem, Ctx, Placement, Supervision};
use perdure_tls::{Refusal, ServerSide, Speaks, Stream};
use tokio::time::{Instant, sleep};

use super::ConnectionGuard;
use crate::{Frontend, access::RemoteClient, http::HttpApi};

/// Delay before retrying a failed `accept`.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Minimum interval between log lines about file descriptor exhaustion.
const OUT_OF_FILES_INTERVAL: Duration = Duration::from_secs(60);

/// How long a handshake may continue after draining starts, so that connected clients are still served.
const LAST_HANDSHAKE_WAIT: Duration = Duration::from_secs(1);

/// Shutdown stage of listeners: they stop first. Their sockets close earlier, when draining starts.
const STAGE: u32 = 40;

/// A listener's security options.
#[derive(Clone, Debug, Default)]
pub struct ListenerOptions {
    /// TLS; `None` for plain text.
    pub tls: Option<Arc<ServerSide>>,
    /// The listener is internal to the cluster: its callers skip authorization and have full access.
    pub trusted: bool,
}

impl Frontend {
    /// Accepts clients on `listener` until [`Frontend::leave`]. Connections are assigned round-robin to the system's
    /// threads and stay there.
    ///
    /// # Errors
    ///
    /// The socket cannot be used.
    pub fn listen(
        &self,
        system: &ActorSystem,
        listener: TcpListener,
        listener_options: ListenerOptions,
    ) -> io::Result<()> {
        self.open(system, listener, listener_options, None)
    }

    /// Like [`Frontend::listen`], for the HTTP API. The headers in `forwarded` (names, or `prefix*`) are also passed to
    /// the services.
    ///
    /// # Errors
    ///
    /// The socket cannot be used.
    pub fn listen_http(
        &self,
        system: &ActorSystem,
        listener: TcpListener,
        listener_options: ListenerOptions,
        forwarded: &[String],
    ) -> io::Result<()> {
        self.open(system, listener, listener_options, Some(HttpApi::new(forwarded, self.settings())))
    }

    fn open(
        &self,
        system: &ActorSystem,
        listener: TcpListener,
        listener_options: ListenerOptions,
        api: Option<HttpApi>,
    ) -> io::Result<()> {
        listener.set_nonblocking(true)?;
        let name = format!("listener {}", listener.local_addr()?);
        let (frontend, system_of_connections) = (self.clone(), system.clone());
        let socket = Arc::new(ListenSocket { listener, _connection_guard: self.leaving().connection_guard() });
        system.spawn(Placement::Thread(0), Supervision::new(name, STAGE), move || Acceptor {
            frontend: frontend.clone(),
            system: system_of_connections.clone(),
            socket: Arc::clone(&socket),
            listener: None,
            listener_options: listener_options.clone(),
            api: api.clone(),
            turn: 0,
            out_of_files: OutOfFiles::new(),
        });
        Ok(())
    }
}

enum ListenerMsg {
    /// The result of `accept`.
    Accepted(io::Result<TcpStream>),
    /// The frontend is draining.
    Closing,
}

/// Outlives restarts of its actor, so no connection is refused during a restart.
struct ListenSocket {
    listener: TcpListener,
    /// Makes the drain wait until the listener is closed, so that late connections are still served.
    _connection_guard: ConnectionGuard,
}

/// Accepts connections until the frontend drains.
struct Acceptor {
    frontend: Frontend,
    system: ActorSystem,
    socket: Arc<ListenSocket>,
    /// The listener, registered with this thread's runtime.
    listener: Option<Rc<tokio::net::TcpListener>>,
    listener_options: ListenerOptions,
    /// The HTTP API; `None` for gRPC.
    api: Option<HttpApi>,
    turn: usize,
    out_of_files: OutOfFiles,
}

impl Actor for Acceptor {
    type Msg = ListenerMsg;
    const KIND: &'static str = "frontend";

    fn started(&mut self, ctx: &mut Ctx<Self>) {
        match self.socket.listener.try_clone().and_then(tokio::net::TcpListener::from_std) {
            Ok(listener) => {
                self.listener = Some(Rc::new(listener));
                self.wait(Duration::ZERO, ctx);
            }
            Err(error) => {
                tracing::error!(%error, "failed to register the listener");
                ctx.stop();
            }
        }
    }

    fn handle(&mut self, msg: ListenerMsg, ctx: &mut Ctx<Self>) {
        match msg {
            ListenerMsg::Accepted(Ok(stream)) => {
                self.accept_stream(stream);
                self.wait(Duration::ZERO, ctx);
            }
            ListenerMsg::Accepted(Err(error)) => {
                if is_out_of_files(&error) {
                    self.out_of_files.shed_connection(&self.socket.listener);
                } else {
                    tracing::warn!(%error, "connection not accepted");
                }
                self.wait(RETRY_DELAY, ctx);
            }
            ListenerMsg::Closing => {
                // Closing the socket would reset the connections in the accept backlog.
                while let Ok((stream, _)) = self.socket.listener.accept() {
                    self.accept_stream(stream);
                }
                ctx.stop();
            }
        }
    }
}

impl Acceptor {
    /// Accepts the next client, after a delay of `moment`.
    fn wait(&self, moment: Duration, ctx: &mut Ctx<Self>) {
        let Some(listener) = self.listener.clone() else { return };
        let leaving = self.frontend.leaving().clone();
        let next = async move {
            if !moment.is_zero() {
                sleep(moment).await;
            }
            tokio::select! {
                biased;
                () = leaving.begun() => ListenerMsg::Closing,
                accepted = listener.accept() => ListenerMsg::Accepted(accepted.and_then(|(stream, _)| stream.into_std())),
            }
        };
        ctx.spawn_io(next, |msg| msg);
    }

    fn accept_stream(&mut self, stream: TcpStream) {
        // A connection without it works, only slower.
        let _ = stream.set_nodelay(true);
        let (frontend, listener_options, api) =
            (self.frontend.clone(), self.listener_options.clone(), self.api.clone());
        // Take the guard before spawning, so the drain cannot finish before this connection is served.
        let connection_guard = frontend.leaving().connection_guard();
        self.turn = self.turn.wrapping_add(1);
        self.system.spawn_task(Placement::Thread(self.turn), "connection", move || async move {
            let address = stream.peer_addr().ok().map(|address| address.ip());
            // Register the socket with the serving thread's runtime.
            let stream = stream.set_nonblocking(true).and_then(|()| tokio::net::TcpStream::from_std(stream));
            match stream {
                Ok(stream) => {
                    handshake_and_serve(frontend, (listener_options, api), stream, address, connection_guard).await
                }
                Err(error) => tracing::warn!(%error, "connection not accepted"),
            }
        });
    }
}

/// Performs the TLS handshake, if any, and serves the connection.
async fn handshake_and_serve(
    frontend: Frontend,
    (listener_options, api): (ListenerOptions, Option<HttpApi>),
    stream: tokio::net::TcpStream,
    address: Option<IpAddr>,
    connection_guard: ConnectionGuard,
) {
    let visitor = |certificate| if listener_options.trusted { Visitor::trusted() } else { Visitor::new(certificate) };
    let Some(tls) = &listener_options.tls else {
        return frontend.serve(stream, api, RemoteClient { visitor: visitor(None), address }, connection_guard).await;
    };
    let speaks = if api.is_some() { Speaks::Http } else { Speaks::Grpc };
    let last_call = async {
        frontend.leaving().begun().await;
        sleep(LAST_HANDSHAKE_WAIT).await;
    };
    let accepted = tokio::select! {
        biased;
        accepted = tls.accept_as(stream, speaks) => accepted,
        () = last_call => return,
    };
    match accepted {
        Ok(secured) => {
            let peer = RemoteClient { visitor: visitor(secured.certificate), address };
            match secured.io {
                Stream::Plain(io) => frontend.serve(io, api, peer, connection_guard).await,
                Stream::Tls(io) => frontend.serve(io, api, peer, connection_guard).await,
            }
        }
        Err(refusal) => frontend.log_handshake_failure(&refusal, address),
    }
}

impl Frontend {
    /// Logs why a handshake failed. The client often sees only a broken connection.
    fn log_handshake_failure(&self, refusal: &Refusal, address: Option<IpAddr>) {
        let Refusal { reason, name, has_sent_data } = refusal;
        if !has_sent_data {
            return tracing::debug!(?address, reason, "connection closed before the TLS handshake");
        }
        metrics::counter!("service_tls_handshake_errors", "service_name" => "frontend").increment(1);
        if let Some(more) = self.access().handshakes.should_log(address) {
            let peer = address.map(|address| address.to_string()).unwrap_or_default();
            tracing::warn!(
                peer,
                server_name = name.as_deref().unwrap_or_default(),
                reason,
                more,
                "client TLS handshake failed"
            );
        }
    }
}

/// True if the process or the system is out of file descriptors.
fn is_out_of_files(error: &io::Error) -> bool {
    const ENFILE: i32 = 23;
    const EMFILE: i32 = 24;
    matches!(error.raw_os_error(), Some(ENFILE | EMFILE))
}

/// Sheds clients when file descriptors run out. Closing their connections is better than leaving them waiting, because
/// another server may have capacity.
struct OutOfFiles {
    /// A spare descriptor, released briefly to accept a client and close its connection.
    reserve: Option<File>,
    last_logged: Option<Instant>,
}

impl OutOfFiles {
    fn new() -> Self {
        Self { reserve: File::open("/dev/null").ok(), last_logged: None }
    }

    fn shed_connection(&mut self, listener: &TcpListener) {
        if self.last_logged.is_none_or(|last_logged| last_logged.elapsed() >= OUT_OF_FILES_INTERVAL) {
            self.last_logged = Some(Instant::now());
            tracing::error!(
                "rejecting new connections: the process is out of file descriptors; raise its limit \
                 (ulimit -n, or LimitNOFILE= in a systemd unit)"
            );
        }
        if self.reserve.take().is_some() {
            let _ = listener.accept();
        }
        self.reserve = File::open("/dev/null").ok();
    }
}
