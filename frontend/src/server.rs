//! The frontend as a whole, and how connections are served.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use perdure_archive::Archives;
use perdure_auth::Guard;
use perdure_kernel::Clock;
use perdure_persistence::VisibilityStore;
use perdure_proto::{
    actor::actor_service_server::ActorServiceServer,
    perdure::admin::v1::admin_service_server::AdminServiceServer,
    temporal::api::{
        operatorservice::v1::operator_service_server::OperatorServiceServer,
        testservice::v1::test_service_server::TestServiceServer,
        workflowservice::v1::workflow_service_server::WorkflowServiceServer,
    },
};
use perdure_rpc::{HistoryClient, MatchingClient, jobs::JobService};
use perdure_runtime::Permits;
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::{codec::CompressionEncoding, service::Routes};

use crate::{
    ClusterInfo, ClusterSource, NamespaceService, NodeSource, SettingsSource,
    access::{AccessControl, RemoteClient},
    actors::{ActorHandler, ActorTypes},
    admin::Admin,
    admission::{Gates, TokenBucket},
    call::{Ids, Shared, no_namespace},
    client_version::ClientNames,
    confirmations::DelayedConfirmations,
    connections::{self, ConnectionContext, ConnectionGuard, Drain},
    health::Health,
    http::HttpApi,
    operator::OperatorHandler,
    reflection,
    test_service::{TestHandler, TestTime},
    workflow::service::WorkflowHandler,
};

/// Maximum request size in bytes.
pub const REQUEST_SIZE_MAX: usize = 4 * 1024 * 1024;

/// A frontend's dependencies.
pub struct FrontendParts {
    /// Reaches history shards.
    pub history: HistoryClient,
    /// Reaches task queues.
    pub matching: MatchingClient,
    /// The namespace registry.
    pub namespaces: Arc<dyn NamespaceService>,
    /// Archives of closed workflows.
    pub archives: Arc<Archives>,
    /// The visibility store.
    pub visibility: Arc<dyn VisibilityStore>,
    /// Static cluster information.
    pub cluster: ClusterInfo,
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// Returns the current settings.
    pub settings: SettingsSource,
    /// Bounds the requests in flight, long polls included.
    pub permits: Permits,
    /// The server's own jobs.
    pub jobs: Arc<dyn JobService>,
    /// Returns the local node's status.
    pub node: NodeSource,
    /// Collects the status of all nodes.
    pub others: ClusterSource,
    /// Delays delivery confirmation of workflow tasks, so that another node redelivers them if this one is killed;
    /// `None` for a standalone node.
    pub confirmations: Option<DelayedConfirmations>,
    /// Authorizes calls; `None` disables authorization.
    pub guard: Option<Arc<Guard>>,
    /// Test server behaviour; `None` for a normal server.
    pub test: Option<TestTime>,
    /// Seed of the request ids made for clients that send none. Differs between processes.
    pub seed: u64,
}

/// The public gRPC services. Cheap to clone; clones share everything.
///
/// Metric handles are taken from the global recorder when an operation is first used: install it before.
#[derive(Clone)]
pub struct Frontend {
    served: ConnectionContext,
    health: Health,
    settings: SettingsSource,
    /// Counter that numbers connections.
    connections: Arc<AtomicU64>,
}

impl Frontend {
    /// Puts the services together. WorkflowService is reported as not serving until
    /// [`Frontend::set_serving`].
    pub async fn new(parts: FrontendParts) -> Self {
        Self::assemble(parts, Health::new().await)
    }

    /// Not async, because an async function is recompiled in every crate that awaits it, and this one instantiates the
    /// whole public API.
    fn assemble(parts: FrontendParts, health: Health) -> Self {
        let (leaving, settings) = (Drain::new(), Arc::clone(&parts.settings));
        let access = Arc::new(AccessControl::new(parts.guard, Arc::clone(&parts.clock)));
        let test = parts.test.as_ref().map(|test| TestHandler { time: test.time.clone(), leaving: leaving.clone() });
        let shared = Arc::new(Shared {
            access: Arc::clone(&access),
            actor_types: ActorTypes { own: (parts.node)().own.actor_types, cluster: Arc::clone(&parts.others) },
            prepared_for_tests: tokio::sync::Mutex::default(),
            history: parts.history,
            matching: parts.matching,
            namespaces: parts.namespaces,
            archives: parts.archives,
            visibility: parts.visibility,
            cluster: parts.cluster,
            clock: parts.clock,
            settings: parts.settings,
            permits: parts.permits,
            ids: Ids::new(parts.seed),
            gates: Gates::new(),
            host_rate: TokenBucket::default(),
            client_names: ClientNames::new(),
            leaving: leaving.clone(),
            confirmations: parts.confirmations,
            test: parts.test,
            no_namespace: no_namespace(),
        });
        // Go clients compress what they send; answers go out as they are, which costs less on a fast network.
        let workflow = WorkflowServiceServer::new(WorkflowHandler(Arc::clone(&shared)))
            .max_decoding_message_size(REQUEST_SIZE_MAX)
            .accept_compressed(CompressionEncoding::Gzip);
        let admin = Admin { shared: Arc::clone(&shared), jobs: parts.jobs, node: parts.node, others: parts.others };
        let actors = ActorServiceServer::new(ActorHandler(Arc::clone(&shared)))
            .max_decoding_message_size(REQUEST_SIZE_MAX)
            .accept_compressed(CompressionEncoding::Gzip);
        let operator = OperatorServiceServer::new(OperatorHandler(shared))
            .max_decoding_message_size(REQUEST_SIZE_MAX)
            .accept_compressed(CompressionEncoding::Gzip);
        let (reflection_v1, reflection_v1_alpha) = reflection::services();
        let routes = Routes::new(workflow)
            .add_service(operator)
            .add_service(actors)
            .add_service(AdminServiceServer::new(admin))
            .add_service(health.service())
            .add_service(reflection_v1)
            .add_service(reflection_v1_alpha);
        let routes = match test {
            Some(test) => routes.add_service(TestServiceServer::new(test).accept_compressed(CompressionEncoding::Gzip)),
            None => routes,
        };
        let routes = routes.prepare();
        let memory_budget = Permits::new("frontend request bytes", settings().request_bytes_max);
        let served = ConnectionContext { routes, memory_budget, leaving, access };
        Self { served, health, settings, connections: Arc::default() }
    }

    /// The services, for a server that the caller configures.
    pub fn routes(&self) -> Routes {
        self.served.routes.clone()
    }

    /// Makes health checks pass, unless the server is already stopping.
    pub async fn set_serving(&self) {
        if !self.leaving().has_begun() {
            self.health.set_serving().await;
        }
    }

    /// Fails health checks permanently, because this server is stopping. Requests are still answered.
    pub async fn set_stopping(&self) {
        self.health.set_stopping().await;
    }

    /// Fails health checks until [`Self::set_serving`]. Requests are still answered.
    pub async fn set_not_serving(&self) {
        self.health.set_not_serving().await;
    }

    /// Serves one client connection, over any transport, until it ends.
    pub async fn connection(&self, io: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) {
        self.serve(io, None, RemoteClient::default(), self.leaving().connection_guard()).await;
    }

    /// Serves a connection of gRPC, or of the HTTP API.
    pub(crate) async fn serve(
        &self,
        io: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        api: Option<HttpApi>,
        peer: RemoteClient,
        connection_guard: ConnectionGuard,
    ) {
        let settings = (self.settings)();
        self.served.memory_budget.set_limit(settings.request_bytes_max);
        let number = self.connections.fetch_add(1, Ordering::Relaxed);
        let (served, settings) = (self.served.clone(), settings.connections.clone());
        match api {
            None => connections::serve(io, served, settings, number, (peer, connection_guard)).await,
            Some(api) => connections::serve_http(io, (api, served), settings, number, (peer, connection_guard)).await,
        }
    }

    pub(crate) fn settings(&self) -> &SettingsSource {
        &self.settings
    }

    pub(crate) fn leaving(&self) -> &Drain {
        &self.served.leaving
    }

    pub(crate) fn access(&self) -> &Arc<AccessControl> {
        &self.served.access
    }

    /// Drains clients while the services behind the frontend still work: closes listeners, answers long polls
    /// immediately and sends GOAWAY. Returns when all connections have closed or after `limit`, with the number still
    /// open.
    pub async fn leave(&self, limit: Duration) -> usize {
        self.set_stopping().await;
        self.leaving().begin();
        match tokio::time::timeout(limit, self.leaving().ended()).await {
            Ok(()) => 0,
            Err(_elapsed) => self.leaving().connection_guards(),
        }
    }
}
