//! A node: the services that run in one process.
//!
//! This is the embedding API. [`Node::start`] runs a server inside any program, and [`Node::stop`] shuts it down
//! without losing acknowledged writes.
//!
//! Options, flags and static configurations are all converted to [`Parts`]. From there every node starts the same way:
//! first the shared context, then each service (`services`), then the listeners.

mod facts;
mod http;
mod links;
mod member_counts;
mod node_context;
mod parts;
mod periodic;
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
    probes::{HealthListener, HealthPort},
    report, time_zones,
};
use links::Links;
pub(crate) use links::{PeerParts, PeerTransport};
use node_context::NodeContext;
pub(crate) use parts::{ClientEndpoint, ClusterParts, Parts, Platform, Stores};
use perdure_visibility::{Names, Query};
pub(crate) use security::{KeyFetcher, Security};

/// Options of an embedded node.
pub struct NodeOptions {
    /// The main store.
    pub store: SharedStore,
    /// A separate visibility store, written asynchronously after commits. The node does not close it. With `None`,
    /// visibility records are in `store`.
    pub visibility: Option<Arc<dyn SeparateVisibility>>,
    /// The non-blocking listener for clients.
    pub listener: TcpListener,
    /// Dynamic configuration. Changes apply at run time.
    pub config: DynamicConfig,
    /// Namespaces to create at startup if they are missing.
    pub namespaces: Vec<String>,
    /// Search attributes registered in each of them.
    pub search_attributes: Vec<(String, IndexedValueType)>,
    /// History shards of a new cluster; an existing one keeps its own.
    pub shards: u32,
    /// Threads that actors and connections are spread over.
    pub threads: usize,
    /// Archetypes (kinds of durable actors) in addition to the built-in ones.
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
    /// Membership and peer connections; `None` for a standalone node.
    links: Option<Arc<Links>>,
    /// Services that answer health checks on their own ports, with internode TLS.
    probed: Vec<HealthListener>,
    node_tls: Option<Arc<ServerSide>>,
    /// TLS for clients, including browsers.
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
    /// The store fails, threads cannot be spawned, or the socket is unusable.
    pub async fn start(options: NodeOptions) -> Result<Self, StartError> {
        Self::assemble(options.into()).await
    }

    /// Starts a time-skipping test server. Its store must not outlive it: stored timestamps would be in the future at
    /// the next start.
    ///
    /// # Errors
    ///
    /// As for [`Node::start`].
    pub async fn start_skipping(options: NodeOptions, time: TimeSkipping) -> Result<Self, StartError> {
        Self::assemble(Parts { time_skipping: Some(time), ..options.into() }).await
    }

    /// Starts a node. The future is boxed so that its code is compiled once here, not in every program and test that
    /// starts a node.
    pub(crate) fn assemble(parts: Parts) -> Pin<Box<dyn Future<Output = Result<Self, StartError>> + Send>> {
        Box::pin(Self::assembled(parts))
    }

    async fn assembled(mut parts: Parts) -> Result<Self, StartError> {
        let unusable = |error| failed("the gRPC socket is unusable", &error);
        time_zones::load();
        check_subscriptions(&parts.archetypes)?;
        let address = parts.address().map_err(unusable)?;
        let node_context = NodeContext::create(address, parts.peers.take(), &parts).await?;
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
            ClientEndpoint::None => None,
            entry => {
                let Security { clients, nodes, guard, .. } = parts.security;
                let frontend =
                    services::frontend(&node_context, history.client(), matching, jobs, guard, rejection.clone()).await;
                if let ClientEndpoint::Socket(listener) = entry {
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

    /// The frontend, for in-process connections.
    pub(crate) fn frontend(&self) -> Option<&Frontend> {
        self.frontend.as_ref()
    }

    /// Reloads the dynamic configuration from its file while the node runs.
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
    pub(crate) async fn answer(&mut self, probes: Vec<HealthPort>) {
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

    /// Serves the web console on a listening socket while the node runs, and returns its address. A console user has
    /// the same permissions as a client with the same credentials.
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

    /// The address for clients. A node without a frontend returns its peer address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns a client for an archetype's executions in a namespace. It must be in [`NodeOptions::archetypes`].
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

    /// Shuts down gracefully: hands ownership to other nodes if there are any, finishes requests in flight and
    /// disconnects clients, drains the actors, and closes the database. Work that remains at `deadline` is aborted,
    /// which loses no acknowledged write. `frontend.shutdownFailHealthCheckDuration` and
    /// `frontend.shutdownDrainDuration` extend the deadline.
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
            // Requests that arrive during the drain are routed to the new owners.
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

/// Rejects a subscription that no namespace could evaluate. Custom search attributes are known only by namespace.
fn check_subscriptions(archetypes: &Registry) -> Result<(), StartError> {
    let names = Names { custom: &Default::default(), archetype: None };
    for subscription in archetypes.subscriptions() {
        let problem = match Query::parse(subscription.filter, &names) {
            Ok(query) if query.group_by.is_some() => "it has a GROUP BY".to_owned(),
            Err(error) if !error.is_unknown_attribute() => error.to_string(),
            Ok(_) | Err(_) => continue,
        };
        return Err(StartError::Usage(format!(
            "the subscription of actor type {} is invalid: {problem}",
            subscription.actor_type
        )));
    }
    Ok(())
}
