//! A node: one incarnation of the history service.

use std::{future::Future, pin::Pin, sync::Arc, time::Duration};

use futures::FutureExt;
use perdure_history::{History, HistoryParts};
use perdure_kernel::{BusinessKey, Clock, NamespaceId, ServiceResult, ShardMap};
use perdure_rpc::{Address, Ask, Caller, HistoryCall, HistoryClient, PeerClient};
use perdure_runtime::{ActorSystem, ShutdownReport, TokioClock, Violation};
use tokio::task::{JoinHandle, LocalSet};

use super::{Names, Namespaces, World};

/// A running node. It lives in one task, so that it can be crashed instantly.
pub(crate) struct Node {
    pub(crate) history: HistoryClient,
    pub(super) shards: Arc<History>,
    pub(crate) namespace_id: NamespaceId,
    namespaces: Arc<Namespaces>,
    clock: Arc<TokioClock>,
    system: ActorSystem,
    life: JoinHandle<()>,
}

/// A request in flight.
pub(crate) struct Pending<R> {
    answer: Pin<Box<dyn Future<Output = ServiceResult<R>>>>,
    answered: Option<ServiceResult<R>>,
}

impl<R> Pending<R> {
    pub(crate) fn of(answer: impl Future<Output = ServiceResult<R>> + 'static) -> Self {
        Self { answer: Box::pin(answer), answered: None }
    }

    /// Whether the response has arrived.
    pub(crate) fn is_answered(&mut self) -> bool {
        if self.answered.is_none() {
            self.answered = (&mut self.answer).now_or_never();
        }
        self.answered.is_some()
    }

    /// Waits for the response.
    pub(crate) async fn wait(self) -> ServiceResult<R> {
        match self.answered {
            Some(answered) => answered,
            None => self.answer.await,
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "the task is a whole node that can be killed, not work of an actor")]
fn live(node: LocalSet) -> JoinHandle<()> {
    tokio::task::spawn_local(node)
}

impl Drop for Node {
    fn drop(&mut self) {
        self.life.abort();
    }
}

impl Node {
    pub(super) async fn start(world: &World, seed: u64) -> Self {
        Self::start_with(world, seed, |_, _| None).await
    }

    /// Starts a node that reaches other nodes through the peer client that `connect` creates on its actor system.
    pub(super) async fn start_with(
        world: &World,
        seed: u64,
        connect: impl FnOnce(&ActorSystem, &Arc<History>) -> Option<PeerClient>,
    ) -> Self {
        let set = LocalSet::new();
        let clock = Arc::clone(&world.clock);
        let shard_map = ShardMap::uniform(world.shards);
        let history = History::new(shard_map.clone());
        let mut parts = HistoryParts {
            store: Arc::clone(&world.store),
            shard_map,
            namespaces: Arc::clone(&world.namespaces) as _,
            archetypes: Arc::clone(&world.archetypes),
            callbacks: Arc::new(world.callbacks.clone()),
            archives: Arc::clone(&world.archives),
            visibility_store: Arc::clone(&world.store) as _,
            visibility: world.visibility.clone(),
            peer_client: None,
            settings: world.settings.clone(),
            time: None,
            seed,
        };
        let matching = world.matching.client();
        let service = Arc::clone(&history);
        let system = set
            .run_until(async move {
                let system = ActorSystem::local(clock);
                parts.peer_client = connect(&system, &service);
                service.start(&system, &parts, &matching);
                system
            })
            .await;
        Self {
            history: history.client(),
            shards: history,
            namespace_id: world.namespaces.snapshot().id.clone(),
            namespaces: Arc::clone(&world.namespaces),
            clock: Arc::clone(&world.clock),
            system,
            life: live(set),
        }
    }

    /// Resolves when all of this node's shards are ready.
    pub(crate) async fn loaded(&self) {
        self.shards.loaded().await;
    }

    /// Crashes the node: every task is aborted.
    pub(crate) async fn crash(mut self) {
        self.life.abort();
        let ended = (&mut self.life).await;
        assert!(ended.is_err_and(|ended| ended.is_cancelled()));
    }

    /// The invariant violations that the node has reported.
    pub(crate) fn violations(&self) -> Vec<Violation> {
        self.system.violations().all()
    }

    /// Stops the node gracefully.
    pub(crate) async fn stop(&self) -> ShutdownReport {
        self.system.shutdown(Duration::from_secs(30)).await
    }

    pub(crate) fn key(&self, workflow_id: &str) -> BusinessKey {
        BusinessKey::workflow(&self.namespace_id, workflow_id)
    }

    /// A caller without a deadline.
    pub(crate) fn caller(&self) -> Caller {
        Caller { client_name: "temporal-go".into(), ..Caller::server(self.namespaces.snapshot()) }
    }

    /// A caller with the timeout `time`.
    pub(crate) fn caller_for(&self, time: Duration) -> Caller {
        Caller { deadline: Some(self.clock.now() + time), ..self.caller() }
    }

    /// Sends a request at once; the answer may be waited for later.
    pub(crate) fn send<Q: Names + 'static, R>(&self, workflow_id: &str, request: Q) -> Pending<R>
    where
        R: Send + 'static,
        HistoryCall: From<Ask<Q, R>>,
    {
        self.send_as(self.caller(), workflow_id, request)
    }

    /// As [`Node::send`], by another caller.
    pub(crate) fn send_as<Q: Names + 'static, R>(&self, caller: Caller, workflow_id: &str, request: Q) -> Pending<R>
    where
        R: Send + 'static,
        HistoryCall: From<Ask<Q, R>>,
    {
        let to = Address::new(self.key(workflow_id), request.run_id());
        let (ask, answer) = Ask::new(caller, request, None);
        self.history.send(to, ask.into());
        Pending { answer: Box::pin(answer), answered: None }
    }

    /// Sends a request and waits for its answer.
    pub(crate) async fn ask<Q: Names + 'static, R>(&self, workflow_id: &str, request: Q) -> ServiceResult<R>
    where
        R: Send + 'static,
        HistoryCall: From<Ask<Q, R>>,
    {
        self.send(workflow_id, request).wait().await
    }
}
