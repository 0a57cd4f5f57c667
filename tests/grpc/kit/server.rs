//! A complete in-process server, and connections to it.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use perdure_config::{Assignment, DynamicConfig, Settings, Sources, load};
use perdure_persistence::{SeparateVisibility, SharedStore, memory::MemoryStore};
use perdure_proto::{
    api::enums::IndexedValueType,
    perdure::admin::v1::admin_service_client::AdminServiceClient,
    temporal::api::{
        operatorservice::v1::operator_service_client::OperatorServiceClient,
        workflowservice::v1::workflow_service_client::WorkflowServiceClient,
    },
};
use perdure_server::{Node, NodeOptions, Registry, TimeSkipping, listen};
use tonic::transport::{Channel, Endpoint};

use super::Puppet;

/// The stub of WorkflowService.
pub(crate) type Rpc = WorkflowServiceClient<Channel>;

/// The namespace that every server has.
pub(crate) const NAMESPACE: &str = "default";

/// A search attribute of that namespace.
pub(crate) const ATTRIBUTE: (&str, IndexedValueType) = ("Amount", IndexedValueType::Int);

/// Names a Temporal server to test instead of in-process servers. It must have been started with `--search-attribute
/// Amount=Int` and with each value of [`CONFIG`] as a `--dynamic-config-value`.
const ELSEWHERE: &str = "TEMPORAL_ADDRESS";

/// Names the HTTP port of that server.
const ELSEWHERE_HTTP: &str = "TEMPORAL_HTTP_ADDRESS";

/// No delay between runs of a chain, callbacks to localhost, no rate limit on tests, and workflow pausing and time
/// skipping enabled. Everything else is default.
const CONFIG: [(&str, &str); 6] = [
    ("callback.allowedAddresses", "[{\"Pattern\":\"127.0.0.1:*\",\"AllowInsecure\":true}]"),
    ("history.workflowIdReuseMinimalInterval", "\"0s\""),
    ("frontend.rps", "1000000"),
    ("frontend.namespaceRPS", "1000000"),
    ("frontend.WorkflowPauseEnabled", "true"),
    ("frontend.WorkflowTimeSkippingEnabled", "true"),
];

/// A call that takes longer counts as a hang.
const HANG: Duration = Duration::from_secs(40);

/// How long a node may take to stop.
const STOP: Duration = Duration::from_secs(10);

/// A server under test.
pub(crate) struct Server {
    node: Option<Node>,
    address: String,
    channel: Channel,
    config: DynamicConfig,
}

impl Server {
    /// An in-memory server.
    pub(crate) async fn start() -> Self {
        match std::env::var(ELSEWHERE) {
            Ok(address) => {
                let channel = connect(&address).await;
                Self { node: None, channel, address, config: DynamicConfig::default() }
            }
            Err(_) => Self::with(&[]).await,
        }
    }

    /// An in-memory server with these dynamic configuration values (JSON).
    pub(crate) async fn with(config: &[(&str, &str)]) -> Self {
        Self::over(Arc::new(MemoryStore::new()), config).await
    }

    /// A server over a store.
    pub(crate) async fn over(store: SharedStore, config: &[(&str, &str)]) -> Self {
        Self::of(store, None, config, None, Registry::default()).await
    }

    /// A server over a store, with the actor type [`Puppet`].
    pub(crate) async fn with_puppets(store: SharedStore) -> Self {
        Self::of(store, None, &[], None, Registry::default().with_durable::<Puppet>().unwrap()).await
    }

    /// An in-memory server that skips time.
    pub(crate) async fn skipping(time: TimeSkipping) -> Self {
        Self::of(Arc::new(MemoryStore::new()), None, &[], Some(time), Registry::default()).await
    }

    /// An in-memory server with a separate visibility store.
    pub(crate) async fn listing(visibility: Arc<dyn SeparateVisibility>) -> Self {
        Self::of(Arc::new(MemoryStore::new()), Some(visibility), &[], None, Registry::default()).await
    }

    async fn of(
        store: SharedStore,
        visibility: Option<Arc<dyn SeparateVisibility>>,
        config: &[(&str, &str)],
        time_skipping: Option<TimeSkipping>,
        archetypes: Registry,
    ) -> Self {
        let config = DynamicConfig::new(settings(config));
        let options = NodeOptions {
            store,
            visibility,
            listener: listen::listen("gRPC", "--port", ([127, 0, 0, 1], 0).into()).unwrap(),
            config: config.clone(),
            namespaces: vec![NAMESPACE.to_owned()],
            search_attributes: vec![(ATTRIBUTE.0.to_owned(), ATTRIBUTE.1)],
            shards: 4,
            threads: 2,
            archetypes,
            seed: next(),
        };
        let node = match time_skipping {
            None => Node::start(options).await,
            Some(time) => Node::start_skipping(options, time).await,
        };
        let node = node.unwrap();
        let address = node.address().to_string();
        let channel = connect(&address).await;
        Self { node: Some(node), address, channel, config }
    }

    /// Replaces the dynamic configuration values of an in-process server.
    pub(crate) fn configure(&self, config: &[(&str, &str)]) {
        self.config.replace(settings(config));
    }

    /// Whether this is a Temporal server, whose visibility is eventually consistent.
    pub(crate) fn is_elsewhere(&self) -> bool {
        self.node.is_none()
    }

    /// WorkflowService.
    pub(crate) fn rpc(&self) -> Rpc {
        WorkflowServiceClient::new(self.channel.clone())
    }

    /// WorkflowService over a new connection.
    pub(crate) async fn connection(&self) -> Rpc {
        WorkflowServiceClient::new(connect(&self.address).await)
    }

    /// OperatorService.
    pub(crate) fn operator(&self) -> OperatorServiceClient<Channel> {
        OperatorServiceClient::new(self.channel.clone())
    }

    /// The admin service. Perdure only.
    pub(crate) fn admin(&self) -> AdminServiceClient<Channel> {
        AdminServiceClient::new(self.channel.clone())
    }

    /// The console's address. Perdure only.
    pub(crate) fn console(&self) -> SocketAddr {
        let listener = listen::listen("console", "--ui-port", ([127, 0, 0, 1], 0).into()).unwrap();
        self.node.as_ref().unwrap().serve_console(listener).unwrap()
    }

    /// The address of the HTTP API, served on demand.
    pub(crate) fn http(&self) -> String {
        let Some(node) = &self.node else { return std::env::var(ELSEWHERE_HTTP).unwrap() };
        let listener = listen::listen("HTTP", "--http-port", ([127, 0, 0, 1], 0).into()).unwrap();
        let address = listener.local_addr().unwrap().to_string();
        node.serve_http(listener).unwrap();
        address
    }

    /// The channel for other services.
    pub(crate) fn channel(&self) -> Channel {
        self.channel.clone()
    }

    /// Stops the server; all its tasks must exit on their own.
    pub(crate) async fn stop(self) {
        let Some(node) = self.node else { return };
        let report = node.stop(STOP).await;
        assert!(report.complete && report.abandoned.is_empty(), "{report:?}");
    }
}

/// The settings common to all test servers, plus `config`.
fn settings(config: &[(&str, &str)]) -> Settings {
    let assignment = |(key, value): &(&str, &str)| Assignment::from_flag(&format!("{key}={value}")).unwrap();
    // The last value of a key wins.
    let overrides: Vec<Assignment> = CONFIG.iter().chain(config).map(assignment).collect();
    let loaded = load(Sources { overrides: &overrides, ..Default::default() }).unwrap();
    assert!(loaded.warnings.is_empty(), "{:?}", loaded.warnings);
    loaded.settings
}

async fn connect(address: &str) -> Channel {
    Endpoint::from_shared(format!("http://{address}")).unwrap().timeout(HANG).connect().await.unwrap()
}

/// A unique number.
fn next() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// A unique name, even on a server that other tests have used.
pub(crate) fn unique(name: &str) -> String {
    format!("{name}-{:x}-{}", std::process::id(), next())
}
