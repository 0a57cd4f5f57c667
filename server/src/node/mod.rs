//! A node: every service of the cluster in one process.
//!
//! This is the embedding API: [`Node::start`] runs a server inside any program, [`Node::stop`] ends it
//! without losing anything that was acknowledged.
//!
//! Whoever starts a node says what it is made of ([`Parts`]): options, flags or a static configuration. From
//! there on all nodes come up the same way: the ground that services share, the services one by one
//! (`services`), and the connections at last.

mod census;
mod facts;
mod http;
mod links;
mod node_context;
mod parts;
mod repeated;
mod security;
mod services;
mod settings;
mod tls_probe;

use std::{
    fmt,
    net::{SocketAddr, TcpListener},
    pin::Pin,
    sync::Arc,
    time::{Duration, Instant},
};

use perdure_config::{At, DynamicConfig};
use perdure_console::{Codec, Console};
use perdure_execution::archetype::{Actor, Registry};
use perdure_frontend::{Frontend, ListenerOptions};
use perdure_history::History;
use perdure_kernel::ServiceResult;
use perdure_kernel::settings::ClusterFrontendSettings;
use perdure_membership::Service;
use perdure_namespace::Namespaces;
use perdure_persistence::{SeparateVisibility, SharedStore};
use perdure_proto::api::enums::IndexedValueType;
use perdure_rpc::{NamespaceService, NamespaceSnapshots};
use perdure_runtime::{ActorSystem, Placement, ShutdownReport};
use perdure_tls::ServerSide;

use crate::{
    StartError, TimeSkipping, VERSION,
    actors::Actors,
    dynamic::{Follower, Rejection},
    probes::{Answering, Probe},
    report, time_zones,
};
use links::Links;
pub(crate) use links::{Between, PeerParts};
use node_context::NodeContext;
pub(crate) use parts::{ClusterParts, Entry, Machine, Parts, Stores};
pub(crate) use security::{Security, Sources};

/// What a node is made of.
pub struct NodeOptions {
    /// Where state lives.
    pub store: SharedStore,
    /// Where lists are kept, if not in `store`: rows follow the commits then, with a delay. The node does not close it.
    pub visibility: Option<Arc<dyn SeparateVisibility>>,
    /// Where clients connect: a listening socket that does not block.
    pub listener: TcpListener,
    /// Dynamic configuration, followed live.
    pub config: DynamicConfig,
    /// Namespaces that exist once the node is up.
    pub namespaces: Vec<String>,
    /// Search attributes registered in each of them.
    pub search_attributes: Vec<(String, IndexedValueType)>,
    /// History shards of a new cluster; an existing one keeps its own.
    pub shards: u32,
    /// Threads that actors and connections are spread over.
    pub threads: usize,
    /// Kinds of durable actors beside the server's own.
    pub archetypes: Registry,
    /// Seed of ids and jitter. Differs between processes.
    pub seed: u64,
}

/// A running node.
pub struct Node {
    system: ActorSystem,
    store: SharedStore,
    frontend: Option<Frontend>,
    address: SocketAddr,
    history: Arc<History>,
    namespaces: Arc<Namespaces>,
    /// The way to other nodes; `None` where there can be none.
    links: Option<Arc<Links>>,
    /// Services that answer health checks on ports of their own, with the TLS that there is between nodes.
    probed: Vec<Answering>,
    node_tls: Option<Arc<ServerSide>>,
    /// The TLS of clients, browsers among them.
    client_tls: Option<Arc<ServerSide>>,
    config: DynamicConfig,
    rejection: Rejection,
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node").field("address", &self.address).finish_non_exhaustive()
    }
}

impl Node {
    /// Starts every service. Requests are served once this returns.
    ///
    /// # Errors
    ///
    /// The store fails, or the operating system refuses threads or the socket.
    pub async fn start(options: NodeOptions) -> Result<Self, StartError> {
        Self::assemble(options.into()).await
    }

    /// Starts a test server: a node that skips the time in which nothing happens. Its store must be one that ends with it:
    /// what is stored would lie in the future at the next start.
    ///
    /// # Errors
    ///
    /// As for [`Node::start`].
    pub async fn start_skipping(options: NodeOptions, time: TimeSkipping) -> Result<Self, StartError> {
        Self::assemble(Parts { time_skipping: Some(time), ..options.into() }).await
    }

    /// Starts a node of these parts. Behind a pointer, so that its code is compiled here, and not in every program and
    /// test that starts a node.
    pub(crate) fn assemble(parts: Parts) -> Pin<Box<dyn Future<Output = Result<Self, StartError>> + Send>> {
        Box::pin(Self::assembled(parts))
    }

    async fn assembled(mut parts: Parts) -> Result<Self, StartError> {
        let unusable = |error| failed("the gRPC socket is unusable", &error);
        time_zones::load();
        let address = parts.address().map_err(unusable)?;
        let node_context = NodeContext::lay(address, parts.peers.take(), &parts).await?;
        parts.security.follow(&node_context.system);
        let (history, matching) = services::history_and_matching(&node_context);
        let jobs = services::jobs(&node_context, history.client());
        let rejection = Rejection::default();
        let owners = services::owners(&node_context, &history, &matching, rejection.clone());
        if let Some(links) = &node_context.links {
            links.join(owners).await?;
        }
        let node_tls = parts.security.nodes.server.clone();
        let client_tls = parts.security.clients.clone();
        let frontend = match parts.entry {
            Entry::None => None,
            entry => {
                let Security { clients, nodes, guard, .. } = parts.security;
                let frontend =
                    services::frontend(&node_context, history.client(), matching, jobs, guard, rejection.clone()).await;
                if let Entry::Socket(listener) = entry {
                    frontend
                        .listen(&node_context.system, listener, ListenerOptions { tls: clients, trusted: false })
                        .map_err(unusable)?;
                }
                if let Some(internal) = parts.internal {
                    let listener_options = ListenerOptions { tls: nodes.server, trusted: true };
                    frontend.listen(&node_context.system, internal, listener_options).map_err(unusable)?;
                }
                frontend.set_serving().await;
                if let Some(links) = &node_context.links {
                    services::show_health(&node_context.system, frontend.clone(), links.views());
                }
                Some(frontend)
            }
        };
        let NodeContext { system, stores, namespaces, links, config, .. } = node_context;
        Ok(Self {
            system,
            store: stores.main,
            frontend,
            address,
            history,
            namespaces,
            links,
            probed: Vec::new(),
            node_tls,
            client_tls,
            config,
            rejection,
        })
    }

    /// The public services, for connections that are made within the process.
    pub(crate) fn frontend(&self) -> Option<&Frontend> {
        self.frontend.as_ref()
    }

    /// Keeps the dynamic configuration in step with its file for as long as the node runs.
    pub(crate) fn follow(&self, follower: Follower, interval: Duration) {
        let (follower, stopping) = (follower.reporting_to(self.rejection.clone()), self.system.stopping());
        self.system.spawn_task(Placement::Thread(0), "dynamic config", move || async move {
            tokio::select! {
                biased;
                () = follower.run(interval) => {}
                () = stopping => {}
            }
        });
    }

    /// Answers health checks on these ports.
    pub(crate) async fn answer(&mut self, probes: Vec<Probe>) {
        for probe in probes {
            let (service, history) = (probe.service(), Arc::clone(&self.history));
            let ready = async move {
                if service == Service::History {
                    history.loaded().await;
                }
            };
            self.probed.push(probe.answer(&self.system, self.node_tls.clone(), ready).await);
        }
    }

    /// Serves the console on a listening socket, for as long as the node runs: web pages that show what the cluster does.
    /// Whoever looks at them sees and does there what he may do as a client. Returns the address.
    ///
    /// # Errors
    ///
    /// The node has no frontend, or the socket cannot be used.
    pub fn serve_console(&self, listener: TcpListener) -> Result<SocketAddr, StartError> {
        self.serve_console_with(listener, None)
    }

    pub(crate) fn serve_console_with(
        &self,
        listener: TcpListener,
        codec: Option<Codec>,
    ) -> Result<SocketAddr, StartError> {
        let frontend = self.frontend.clone();
        let frontend =
            frontend.ok_or_else(|| StartError::Usage("a console needs a node with a frontend".to_owned()))?;
        let unusable = |error| failed("the console's socket is unusable", &error);
        let address = listener.local_addr().map_err(unusable)?;
        let console = Console {
            frontend,
            clock: Arc::clone(self.system.clock()),
            secrets: Arc::new(rand::random),
            server: report::friendly(self.address),
            codec,
            version: VERSION,
        };
        console.listen(&self.system, listener, self.client_tls.clone()).map_err(unusable)?;
        Ok(address)
    }

    /// Where clients connect. A node without a frontend gives the address at which other nodes reach it.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Reaches the executions of an archetype in a namespace. It must be among [`NodeOptions::archetypes`].
    ///
    /// # Errors
    ///
    /// There is no such namespace.
    pub async fn archetype<A: Actor>(&self, namespace: &str) -> ServiceResult<Actors<A>> {
        let namespace = match self.namespaces.by_name(namespace) {
            Some(namespace) => namespace,
            None => self.namespaces.resolve(namespace).await?,
        };
        Ok(Actors::new(self.history.client(), self.namespaces.clone(), namespace.id.clone()))
    }

    /// Stops in order: what the node owns goes to others where there are any, clients are sent away with their answers,
    /// actors drained, database closed. What has not ended by `deadline` is cut off; nothing acknowledged is lost by
    /// that. `frontend.shutdownFailHealthCheckDuration` and `frontend.shutdownDrainDuration` extend the deadline.
    pub async fn stop(self, deadline: Duration) -> ShutdownReport {
        let settings: ClusterFrontendSettings = self.config.settings().read(At::Server);
        if let Some(frontend) = &self.frontend {
            frontend.set_stopping().await;
            if !settings.fail_health_check.is_zero() {
                tokio::time::sleep(settings.fail_health_check).await;
            }
        }
        let begun = Instant::now();
        let drain = settings.drain.max(deadline / 2);
        for service in &self.probed {
            service.end().await;
        }
        let clients = async {
            match &self.frontend {
                Some(frontend) => frontend.leave(drain).await,
                None => 0,
            }
        };
        match &self.links {
            // What clients still ask goes to the new owners.
            Some(links) => drop(tokio::join!(clients, links.hand_over(&self.history, deadline / 2))),
            None => drop(clients.await),
        }
        let report = self.system.shutdown(drain.saturating_add(deadline / 2).saturating_sub(begun.elapsed())).await;
        self.store.close().await;
        report
    }
}

fn failed(what: &str, error: &dyn fmt::Display) -> StartError {
    StartError::Failed(format!("{what}: {error}"))
}
