//! Health checks on the gRPC ports of history, matching and worker. Temporal's nodes call each other on these ports;
//! Perdure serves only per-service health probes there. History reports serving once the node's shards are loaded.

use std::{
    io,
    net::{SocketAddr, TcpListener},
    sync::Arc,
    time::Duration,
};

use perdure_config::static_config::StaticConfig;
use perdure_membership::{Service, Services};
use perdure_rpc::transport::Connection;
use perdure_runtime::{ActorSystem, Placement, Task};
use perdure_tls::{Opening, Refusal, ServerSide};
use tokio::net::TcpStream;
use tokio_stream::{StreamExt, wrappers::TcpListenerStream};
use tonic::transport::Server;
use tonic_health::{
    ServingStatus,
    pb::health_server::HealthServer,
    server::{HealthReporter, HealthService},
};

use crate::{StartError, bind, listen::listen};

/// For each port: its configuration section, service, health check name and configuration key.
const SERVICES: [(&str, Service, &str, &str); 3] = [
    ("history", Service::History, "temporal.api.workflowservice.v1.HistoryService", "services.history.rpc.grpcPort"),
    (
        "matching",
        Service::Matching,
        "temporal.api.workflowservice.v1.MatchingService",
        "services.matching.rpc.grpcPort",
    ),
    ("worker", Service::Worker, "temporal.api.workflowservice.v1.WorkerService", "services.worker.rpc.grpcPort"),
];

/// Interval of keepalive pings on an idle connection.
const IDLE_MAX: Duration = Duration::from_secs(300);

/// A port that answers health checks.
pub(crate) struct HealthPort {
    service: Service,
    name: &'static str,
    listener: TcpListener,
}

impl HealthPort {
    /// Binds the configured ports of the services that this node runs.
    pub(crate) fn listen(config: &StaticConfig, services: Services) -> Result<Vec<Self>, StartError> {
        let mut probes = Vec::new();
        for (section, service, name, key) in SERVICES.into_iter().filter(|(_, service, ..)| services.contains(*service))
        {
            let Some(rpc) = config.services.get(section).map(|service| &service.rpc) else { continue };
            if *rpc.grpc_port != 0 {
                let address = SocketAddr::new(bind::address(rpc)?, *rpc.grpc_port);
                probes.push(Self { service, name, listener: listen(section, key, address)? });
            }
        }
        Ok(probes)
    }

    /// The service whose port this is.
    pub(crate) fn service(&self) -> Service {
        self.service
    }

    /// Answers health checks for the service and the whole server until the system stops. The status is `SERVING` from
    /// when `ready` resolves until [`HealthListener::end`].
    pub(crate) async fn answer(
        self,
        system: &ActorSystem,
        tls: Option<Arc<ServerSide>>,
        ready: impl Future<Output = ()> + Send + 'static,
    ) -> HealthListener {
        let reporter = HealthReporter::new();
        let names = ["", self.name];
        tell(&reporter, names, ServingStatus::NotServing).await;
        let health = HealthServer::new(HealthService::from_health_reporter(reporter.clone()));
        let (name, stopping) = (self.name, system.stopping());
        system.spawn_task(Placement::Thread(0), format!("health of {name}"), move || async move {
            let listener = match tokio::net::TcpListener::from_std(self.listener) {
                Ok(listener) => listener,
                Err(error) => return tracing::error!(%error, name, "health checks cannot be served"),
            };
            let server = Server::builder().http2_keepalive_interval(Some(IDLE_MAX)).add_service(health);
            let connections =
                TcpListenerStream::new(listener).map(move |io| Ok::<_, io::Error>(open(io?, tls.clone())));
            if let Err(error) = server.serve_with_incoming_shutdown(connections, stopping).await {
                tracing::error!(%error, name, "health checks are no longer served");
            }
        });
        let told = reporter.clone();
        let begin = system.spawn_task(Placement::Thread(0), format!("readiness of {name}"), move || async move {
            ready.await;
            tell(&told, names, ServingStatus::Serving).await;
        });
        HealthListener { names, reporter, begin }
    }
}

/// Accepts a connection, with internode TLS if that is configured.
fn open(io: TcpStream, tls: Option<Arc<ServerSide>>) -> Connection {
    let Some(tls) = tls else { return Connection::new(io) };
    Connection::new(Opening::new(async move {
        let refused = |refusal: Refusal| io::Error::new(io::ErrorKind::ConnectionAborted, refusal.reason);
        tls.accept(io).await.map(|secured| secured.io).map_err(refused)
    }))
}

async fn tell(reporter: &HealthReporter, names: [&str; 2], status: ServingStatus) {
    for name in names {
        reporter.set_service_status(name, status).await;
    }
}

/// A handle to a running health check port.
#[derive(Clone, Debug)]
pub(crate) struct HealthListener {
    names: [&'static str; 2],
    reporter: HealthReporter,
    /// The task that sets the status to `SERVING`.
    begin: Task,
}

impl HealthListener {
    /// Sets the status to `NOT_SERVING` for shutdown.
    pub(crate) async fn end(&self) {
        self.begin.abort();
        self.begin.finished().await;
        tell(&self.reporter, self.names, ServingStatus::NotServing).await;
    }
}
