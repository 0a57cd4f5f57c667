//! Clients and workers that use a cluster as people do, and hold it to what it acknowledged.
//!
//! A workflow's input says what it does ([`script`]), so that any worker takes it up anywhere (`progress`). Clients start
//! workflows, signal, update, query, reset, cancel and terminate them, and make each call again until it is answered
//! (`client`); workers go away in the middle of their work (`worker`); operators interfere with both (`tending`,
//! `interventions`, `namespaces`). What was acknowledged is in the [`ledger`], and at the end the `audit` reads everything
//! back, in every way that there is.
//!
//! Every RPC that is served is called by some seed: `perdure simulate` names those that none has called.
//!
//! All of it is on one thread, wherever the cluster is.

mod audit;
mod batches;
pub mod calls;
mod client;
mod cluster;
mod deletions;
pub(crate) mod failovers;
mod histories;
mod interventions;
pub mod latencies;
pub mod ledger;
mod lists;
pub mod messages;
mod namespaces;
mod orders;
mod presence;
mod progress;
pub mod reached;
mod reads;
mod reports;
mod rules;
mod schedules;
pub mod script;
mod standalone;
mod task_queues;
mod tending;
pub mod timers;
pub mod updates;
mod withdraw;
mod worker;

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    future::Future,
    rc::Rc,
    time::Duration,
};

use futures::future::join_all;
use perdure_kernel::{Random, invariants::Invariant, invariants::InvariantViolation, random::SplitMix};
use perdure_proto::temporal::api::{
    operatorservice::v1::operator_service_client::OperatorServiceClient,
    workflowservice::v1::workflow_service_client::WorkflowServiceClient,
};
use tokio::{
    task::{JoinHandle, spawn_local},
    time::{Instant, sleep, timeout},
};
use tonic::{Code, Request, Response, Status, transport::Channel};

use calls::{Answer, Counts, OperatorRpc, Rpc, SHORT_CALL, may_retry, until_acknowledged, with_deadline};
use failovers::Failovers;
use latencies::Latencies;
use ledger::Ledger;
use reached::{Reached, refusal};
use timers::TimerTolerance;

/// How long a client goes on with one call: longer than any fault.
const PATIENCE: Duration = Duration::from_secs(600);

/// How far lists may lag, where they do: longer than any fault.
const LISTED_WITHIN: Duration = Duration::from_secs(240);
const LISTS_ASKED_EVERY: Duration = Duration::from_millis(500);

/// How much there is to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Load {
    /// Workflows, all in all.
    pub workflows: u32,
    /// Standalone activities, all in all.
    pub activities: u32,
    /// Workers at a time.
    pub workers: u32,
    /// They begin within this time, evenly.
    pub within: Duration,
    /// Whether nothing is made to fail. A node that nobody reaches may answer queries from what it knew, and a try whose
    /// way to its worker broke off is given to another: both are promised only where nothing fails.
    pub calm: bool,
    /// Whether operators may pause workflows, mend standalone activities and make rules: servers allow it when they are
    /// told to.
    pub operators: bool,
    /// Whether lists may be in a store of their own, which shows a moment later what was acknowledged.
    pub lists_lag: bool,
}

/// What clients and workers share. Cheap to clone; clones share it.
#[derive(Clone)]
pub struct Workload(Rc<Shared>);

struct Shared {
    nodes: Vec<Rpc>,
    operators: Vec<OperatorRpc>,
    counts: Counts,
    latencies: Latencies,
    namespace: String,
    queue: String,
    load: Load,
    timer_tolerance: Cell<Option<TimerTolerance>>,
    failovers: Failovers,
    random: RefCell<SplitMix>,
    ledger: RefCell<Ledger>,
    reached: RefCell<Reached>,
    workers: RefCell<Vec<JoinHandle<()>>>,
}

impl Workload {
    /// A workload for the cluster that these channels lead to: one for each address.
    pub fn new(channels: Vec<Channel>, namespace: &str, load: Load, seed: u64) -> Self {
        Self::with(Counts::default(), channels, namespace, load, seed)
    }

    /// The same, whose calls go through `counts`: they may show a token.
    pub fn with(counts: Counts, channels: Vec<Channel>, namespace: &str, load: Load, seed: u64) -> Self {
        let operators = channels
            .iter()
            .map(|channel| OperatorServiceClient::with_interceptor(channel.clone(), counts.clone()))
            .collect();
        let nodes = channels
            .into_iter()
            .map(|channel| WorkflowServiceClient::with_interceptor(channel, counts.clone()))
            .collect();
        Self(Rc::new(Shared {
            nodes,
            operators,
            counts,
            latencies: Latencies::default(),
            namespace: namespace.to_owned(),
            queue: format!("chaos-{seed}"),
            load,
            timer_tolerance: Cell::new(None),
            failovers: Failovers::default(),
            random: RefCell::new(SplitMix::new(seed)),
            ledger: RefCell::default(),
            reached: RefCell::default(),
            workers: RefCell::default(),
        }))
    }

    /// Lets clients and workers loose; ends when all that clients have begun has ended. Workers stay until the audit.
    pub async fn run(&self) {
        self.restart_workers();
        let lossy = self.0.failovers.are_expected();
        let Load { workflows, activities, within, .. } = self.0.load;
        let spread = move |number: u32, of: u32| within.mul_f64(f64::from(number) / f64::from(of.max(1)));
        let clients = (0..workflows).map(|number| {
            let (this, random) = (self.clone(), self.fork());
            spawn_local(async move {
                sleep(spread(number, workflows)).await;
                if lossy {
                    failovers::clients::workflow(this, number, random).await;
                } else {
                    client::session(this, number, random).await;
                }
            })
        });
        let clients: Vec<_> = clients.collect();
        let alone = (0..activities).map(|number| {
            let this = self.clone();
            spawn_local(async move {
                sleep(spread(number, activities)).await;
                if lossy {
                    failovers::clients::activity(this, number).await;
                } else {
                    standalone::session(this, number).await;
                }
            })
        });
        let alone: Vec<_> = alone.collect();
        // Each of their steps relies on the one before, which a lossy failover may undo.
        let operators = (!lossy).then(|| {
            let founder = spawn_local(namespaces::session(self.clone()));
            let planner = spawn_local(schedules::session(self.clone()));
            [founder, planner, spawn_local(batches::session(self.clone()))]
        });
        join_all(clients.into_iter().chain(alone).chain(operators.into_iter().flatten())).await;
    }

    /// Starts workers with empty caches, in place of those that run.
    fn restart_workers(&self) {
        let workers = (0..self.0.load.workers).map(|slot| spawn_local(worker::keep(self.clone(), slot)));
        self.0.workers.replace(workers.collect()).iter().for_each(JoinHandle::abort);
    }

    /// Says that shards and queues move only because nodes are stopped in good order, or join. No worker's call may fail for
    /// that: no workflow task may be given out twice.
    pub fn expect_planned_moves(&self) {
        self.0.ledger.borrow_mut().workflow_tasks.get_or_insert_default();
    }

    /// Has the audit look for timers that were late. It is for whoever knows when the faults ended.
    pub fn hold_timers_to(&self, timer_tolerance: TimerTolerance) {
        self.0.timer_tolerance.set(Some(timer_tolerance));
    }

    /// Reads everything back, and says which promises were broken.
    pub async fn audit(&self, limit: Duration) -> Vec<InvariantViolation> {
        let audited = timeout(limit, audit::audit(self)).await;
        self.0.workers.take().iter().for_each(JoinHandle::abort);
        if audited.is_err() {
            self.broken(Invariant::EverythingEnds, "the audit", format!("it was not over after {limit:?}"));
        }
        self.0.ledger.borrow().broken.clone()
    }

    /// What has not ended yet, in words, when [`run`](Self::run) has not.
    pub fn unfinished(&self) -> Vec<InvariantViolation> {
        let ledger = self.0.ledger.borrow();
        let workflows = ledger.workflows.iter().filter(|(_, workflow)| workflow.end.is_none());
        let workflows = workflows.map(|(id, workflow)| (id, format!("{workflow:?}")));
        let activities = ledger.activities.iter().filter(|(_, activity)| activity.outcome.is_none());
        let activities = activities.map(|(id, activity)| (id, format!("{activity:?}")));
        let invariant = Invariant::EverythingEnds;
        let unfinished = workflows.chain(activities);
        let mut unfinished: Vec<InvariantViolation> =
            unfinished.map(|(about, found)| InvariantViolation { invariant, about: about.clone(), found }).collect();
        if unfinished.is_empty() {
            let (about, found) = ("an operator".to_owned(), "gets no end of answers".to_owned());
            unfinished.push(InvariantViolation { invariant, about, found });
        }
        unfinished
    }

    /// Promises that have turned out broken so far.
    pub fn broken_so_far(&self) -> Vec<InvariantViolation> {
        self.0.ledger.borrow().broken.clone()
    }

    /// How many workflows and activities were begun, and how many of them have ended.
    pub fn progress(&self) -> (usize, usize) {
        let ledger = self.0.ledger.borrow();
        let workflows = ledger.workflows.values().filter(|workflow| workflow.end.is_some()).count();
        let activities = ledger.activities.values().filter(|activity| activity.outcome.is_some()).count();
        (ledger.workflows.len() + ledger.activities.len(), workflows + activities)
    }

    /// How long calls took that are answered at once.
    pub fn latencies(&self) -> &Latencies {
        &self.0.latencies
    }

    /// How often each RPC was called.
    pub fn calls(&self) -> BTreeMap<String, u64> {
        self.0.counts.taken()
    }

    /// What it came to see so far.
    pub fn reached(&self) -> Reached {
        self.0.reached.borrow().clone()
    }

    fn reach(&self, names: impl IntoIterator<Item = String>) {
        self.0.reached.borrow_mut().extend(names);
    }

    /// Numbers of its own for one of the workload's tasks.
    fn fork(&self) -> SplitMix {
        SplitMix::new(self.0.random.borrow_mut().next_u64())
    }

    fn broken(&self, invariant: Invariant, about: &str, found: impl Into<String>) {
        self.0.ledger.borrow_mut().record_violation(invariant, about, found);
    }

    /// A call was refused that should not have been.
    fn refused(&self, about: &str, what: &str, status: &Status) {
        let found = format!("{what}: {:?} {}", status.code(), status.message());
        self.broken(Invariant::RefusalsAreFair, about, found);
    }

    /// What was answered. A refusal breaks a promise, unless its code is one of the `fair` ones.
    fn answered<R>(&self, about: &str, what: &str, answer: Answer<R>, fair: &[Code]) -> Option<R> {
        match answer.result {
            Ok(response) => Some(response),
            Err(status) => {
                if !fair.contains(&status.code()) {
                    self.refused(about, what, &status);
                }
                None
            }
        }
    }

    /// Has `look` tell what lists lack of something. That breaks a promise: at once, or where lists lag, when it stays so.
    async fn is_listed(&self, about: &str, look: impl AsyncFn() -> Option<String>) {
        let give_up = Instant::now() + LISTED_WITHIN;
        while let Some(lack) = look().await {
            if !self.0.load.lists_lag || Instant::now() >= give_up {
                return self.broken(Invariant::ListsAgree, about, lack);
            }
            sleep(LISTS_ASKED_EVERY).await;
        }
    }

    /// The way to a node.
    fn node(&self, index: usize) -> Rpc {
        self.0.nodes[index % self.0.nodes.len()].clone()
    }

    /// Makes the same request, each time at the next node, until it is acknowledged, refused for good or `within` has
    /// passed.
    async fn repeat<Q, R, F>(
        &self,
        (first, within, deadline): (usize, Duration, Duration),
        request: &Q,
        call: impl Fn(Rpc, Request<Q>) -> F,
    ) -> Answer<R>
    where
        Q: Clone,
        F: Future<Output = Result<Response<R>, Status>>,
    {
        let attempt = |count| {
            let attempt = call(self.node(first + count), with_deadline(request.clone(), deadline));
            let began = Instant::now();
            // Boxed: what waits for one is in every task of the workload.
            Box::pin(async move {
                let result = attempt.await;
                // Others wait for something to happen.
                if deadline <= SHORT_CALL {
                    let answered = result.as_ref().err().is_none_or(|status| !may_retry(status));
                    self.0.latencies.note::<Q>(began, answered);
                }
                result
            })
        };
        until_acknowledged(Instant::now() + within, |status| self.reach([refusal(status.code())]), attempt).await
    }

    /// The same of OperatorService.
    async fn repeat_as_operator<Q, R, F>(
        &self,
        (first, within, deadline): (usize, Duration, Duration),
        request: &Q,
        call: impl Fn(OperatorRpc, Request<Q>) -> F,
    ) -> Answer<R>
    where
        Q: Clone,
        F: Future<Output = Result<Response<R>, Status>>,
    {
        let operators = &self.0.operators;
        let attempt = |count: usize| {
            call(operators[(first + count) % operators.len()].clone(), with_deadline(request.clone(), deadline))
        };
        until_acknowledged(Instant::now() + within, |status| self.reach([refusal(status.code())]), attempt).await
    }
}
