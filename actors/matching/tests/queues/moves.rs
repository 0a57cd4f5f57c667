//! Queues that move to another node.

use std::{future::Future, sync::Arc, time::Duration};

use async_trait::async_trait;
use perdure_execution::archetype::Registry;
use perdure_kernel::{Namespace, NamespaceId, ServiceResult};
use perdure_membership::{Member, Services, View};
use perdure_persistence::{
    Operation, StoreResult, TaskQueueStore,
    decorator::{Decorated, Interceptor},
    memory::MemoryStore,
    task_queue::QueueKey,
};
use perdure_proto::api::workflowservice::{
    DescribeTaskQueueRequest, PollWorkflowTaskQueueRequest, PollWorkflowTaskQueueResponse, UpdateTaskQueueConfigRequest,
};
use perdure_rpc::{
    NamespaceSnapshots, NamespaceSource, PeerClient, QueueName, TaskType, Views, ViewsSender,
    matching::{AddTask, Configure, Poll},
    peer::{Identity, LocalHandlers, Peers},
    transport::Network,
};

use crate::kit::{Node, local, queue, quiesce, settings, task};

/// A slow store. A queue can move before a call reaches the store, or before the response returns.
#[derive(Clone)]
struct Slow;

impl Interceptor for Slow {
    async fn around<T: Send>(
        &self,
        operation: Operation,
        call: impl Future<Output = StoreResult<T>> + Send,
    ) -> StoreResult<T> {
        // Long enough that the next owner acquires the lease before the previous owner's write lands.
        pause(if operation == Operation::PutQueueRecord { 100 } else { 10 }).await;
        let result = call.await;
        pause(10).await;
        result
    }
}

async fn pause(steps: usize) {
    for _ in 0..steps {
        tokio::task::yield_now().await;
    }
}

/// The only namespace.
struct OneNamespace(Arc<Namespace>);

impl NamespaceSnapshots for OneNamespace {
    fn by_name(&self, _name: &str) -> Option<Arc<Namespace>> {
        Some(Arc::clone(&self.0))
    }

    fn by_id(&self, _id: &NamespaceId) -> Option<Arc<Namespace>> {
        Some(Arc::clone(&self.0))
    }
}

#[async_trait]
impl NamespaceSource for OneNamespace {
    async fn refreshed(&self, _id: &NamespaceId, _version: i64) -> ServiceResult<Arc<Namespace>> {
        Ok(Arc::clone(&self.0))
    }
}

/// What the node at `me` sees when all queues belong to `owner`.
fn all_with(me: &str, owner: &str) -> View {
    seen(me, &[owner])
}

/// The view of the node at `me` with these members.
fn seen(me: &str, members: &[&str]) -> View {
    let member = |address: &&str| {
        Arc::new(Member { address: (*address).into(), generation: 1, services: Services::all(), public: "".into() })
    };
    View::new(me.into(), members.iter().map(member).collect(), &[])
}

/// A node that sees all queues at `first`.
fn start(network: &Network, me: &str, store: &Arc<dyn TaskQueueStore>) -> (Node, ViewsSender) {
    let (sender, views) = Views::new(all_with(me, "first"));
    let (transport, archetypes) = (network.node(me), Arc::<Registry>::default());
    let mut told = None;
    let node = Node::start_with(settings(4), Arc::clone(store), |system| {
        let identity = Identity { cluster_id: "tests".to_owned(), address: me.into() };
        let peers = Peers::start(system, identity, transport);
        told = Some(peers.clone());
        Some(PeerClient::new(system, peers, views, Arc::clone(&archetypes), 0))
    });
    told.unwrap().set_owners(LocalHandlers {
        history: None,
        matching: Some(Arc::new(node.matching.clone())),
        namespaces: Arc::new(OneNamespace(Arc::clone(&node.namespace))),
        changes: None,
        archetypes,
        facts: Arc::new(Default::default),
    });
    (node, sender)
}

#[tokio::test(start_paused = true)]
async fn callers_do_not_notice_that_a_queue_moves() {
    local(async {
        let network = Network::default();
        let store: Arc<dyn TaskQueueStore> = Arc::new(Decorated::with(Arc::new(MemoryStore::new()), Slow));
        let (queue, request) =
            (queue(TaskType::Workflow), DescribeTaskQueueRequest { report_stats: true, ..Default::default() });
        let (first, first_sees) = start(&network, "first", &store);
        let (second, second_sees) = start(&network, "second", &store);
        for number in 0..8 {
            first.add(&queue, &format!("run-{number}")).await.unwrap();
        }
        // Vary the number of runtime steps before the queue moves, to hit every stage of a response.
        for steps in 0..200 {
            for owner in ["second", "first"] {
                let configure = Configure {
                    queue: queue.clone(),
                    request: UpdateTaskQueueConfigRequest::default(),
                    overrides_max: 10,
                };
                let caller = first.caller(Duration::from_secs(10));
                let moving = async {
                    pause(steps).await;
                    first_sees.send(all_with("first", owner));
                    second_sees.send(all_with("second", owner));
                    // Makes the new owner acquire the lease.
                    second.describe(&queue, request.clone()).await
                };
                let (described, configured, _) = tokio::join!(
                    first.describe(&queue, request.clone()),
                    first.client.ask(&queue, caller, Box::new(configure), None),
                    moving
                );
                assert_eq!(described.stats.unwrap().approximate_backlog_count, 8, "{steps} steps");
                configured.unwrap();
                quiesce().await;
            }
        }
    })
    .await;
}

/// Nodes learn at different times that a node is back. Meanwhile that node may take a queue, store a task, and release
/// the queue to its owner, which has no reason to read the backlog.
#[tokio::test(start_paused = true)]
async fn a_task_stored_by_a_stale_owner_is_found() {
    local(async {
        let network = Network::default();
        let store: Arc<dyn TaskQueueStore> = Arc::new(MemoryStore::new());
        let queue = queue(TaskType::Workflow);
        let (first, _first_sees) = start(&network, "first", &store);
        let (second, second_sees) = start(&network, "second", &store);
        let request = DescribeTaskQueueRequest { report_stats: true, ..Default::default() };
        let backlog = async || first.describe(&queue, request.clone()).await.stats.unwrap().approximate_backlog_count;
        assert_eq!(backlog().await, 0);

        second_sees.send(all_with("second", "second"));
        second.add(&queue, "run").await.unwrap();
        assert_eq!(backlog().await, 0, "the first node did not look");
        second_sees.send(all_with("second", "first"));
        quiesce().await;
        assert_eq!(backlog().await, 1);
    })
    .await;
}

/// An idle queue with a task in a child partition and a poller at the root. No other requests arrive.
struct Quiet {
    root: QueueName,
    child: QueueName,
}

impl Quiet {
    fn new(name: &str) -> Self {
        let root = QueueName::normal(&NamespaceId::from("ns-id"), name, TaskType::Workflow);
        Self { child: root.with_partition(1), root }
    }

    async fn add(&self, node: &Node) {
        let add = AddTask { queue: self.child.clone(), task: task("run") };
        node.client.ask_partition(&self.child, node.caller(Duration::from_secs(10)), add).await.unwrap();
    }

    /// The run whose task a poll gets within a moment.
    async fn poll(&self, node: &Node) -> Box<PollWorkflowTaskQueueResponse> {
        let poll = Poll { queue: self.root.clone(), request: Arc::new(PollWorkflowTaskQueueRequest::default()) };
        node.client.ask_partition(&self.root, node.caller(Duration::from_secs(5)), poll).await.unwrap()
    }
}

#[tokio::test(start_paused = true)]
async fn a_task_stored_by_a_stale_owner_reaches_a_waiting_poll() {
    local(async {
        let (network, queue) = (Network::default(), Quiet::new("orders"));
        let store: Arc<dyn TaskQueueStore> = Arc::new(MemoryStore::new());
        let (first, first_sees) = start(&network, "first", &store);
        let (second, second_sees) = start(&network, "second", &store);
        second_sees.send(all_with("second", "second"));
        let (answer, ()) = tokio::join!(queue.poll(&second), async {
            quiesce().await;
            queue.add(&first).await;
            first_sees.send(all_with("first", "second"));
        });
        assert_eq!(answer.task_token, "run");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_backlog_that_moves_is_read_by_its_new_owner() {
    local(async {
        let (network, queue) = (Network::default(), Quiet::new("orders"));
        let store: Arc<dyn TaskQueueStore> = Arc::new(MemoryStore::new());
        let (first, first_sees) = start(&network, "first", &store);
        let (_second, second_sees) = start(&network, "second", &store);
        queue.add(&first).await;
        second_sees.send(all_with("second", "second"));
        first_sees.send(all_with("first", "second"));
        quiesce().await;
        let key = QueueKey {
            namespace_id: "ns-id".into(),
            name: queue.child.rpc_name(),
            task_type: TaskType::Workflow as i32,
        };
        assert_eq!(store.acquire_queue(&key).await.unwrap().range_id, 3, "the second node has had the second lease");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_backlog_of_a_node_that_died_reaches_the_next_poll() {
    local(async {
        let network = Network::default();
        let store: Arc<dyn TaskQueueStore> = Arc::new(MemoryStore::new());
        let (first, first_sees) = start(&network, "first", &store);
        let (second, second_sees) = start(&network, "second", &store);
        first_sees.send(seen("first", &["first", "second"]));
        second_sees.send(seen("second", &["first", "second"]));
        let is_split = |queue: &Quiet| {
            let owner = |queue| second.client.owner(queue);
            owner(&queue.root).as_deref() == Some("second") && owner(&queue.child).as_deref() == Some("first")
        };
        let queue = (0..).map(|number| Quiet::new(&format!("orders-{number}"))).find(is_split).unwrap();
        assert_eq!(queue.poll(&second).await.task_token, "");
        queue.add(&first).await;
        first.system.shutdown(Duration::from_secs(5)).await;
        second_sees.send(seen("second", &["second"]));
        assert_eq!(queue.poll(&second).await.task_token, "run");
    })
    .await;
}

/// A partitioned node takes a queue partition, stores a task, and crashes. The owner's view never changes.
#[tokio::test(start_paused = true)]
async fn a_task_stored_by_a_partitioned_node_reaches_a_worker() {
    local(async {
        for partition in [0, 1] {
            let (network, mut queue) = (Network::default(), Quiet::new("orders"));
            queue.child = queue.root.with_partition(partition);
            let store: Arc<dyn TaskQueueStore> = Arc::new(MemoryStore::new());
            let (first, _first_sees) = start(&network, "first", &store);
            let (second, second_sees) = start(&network, "second", &store);
            assert_eq!(queue.poll(&first).await.task_token, "");
            second_sees.send(all_with("second", "second"));
            queue.add(&second).await;
            second.system.shutdown(Duration::from_secs(5)).await;
            let worker = async { while queue.poll(&first).await.task_token != "run" {} };
            let found = tokio::time::timeout(Duration::from_secs(70), worker).await;
            assert!(found.is_ok(), "the task of partition {partition} stands still");
        }
    })
    .await;
}
