//! Clients and workers that use a cluster realistically and verify what it acknowledged.
//!
//! A workflow's input describes what it does ([`script`]), so any worker can continue it from its history (`progress`).
//! Clients start, signal, update, query, reset, cancel and terminate workflows, and retry each call until it is
//! answered (`client`). Workers disappear in the middle of tasks (`worker`). Operators interfere with both (`actions`,
//! `interventions`, `namespaces`). The [`journal`] records what was acknowledged, and at the end the `audit` reads
//! everything back through every read API.
//!
//! Some seed calls every RPC that is served: `perdure simulate` lists those that no seed called.
//!
//! The whole workload runs on one thread.

mod actions;
mod audit;
mod batches;
pub mod calls;
mod cleanup;
mod client;
mod cluster;
mod commands;
pub mod coverage;
mod deletions;
pub(crate) mod failovers;
mod heartbeats;
mod histories;
mod interventions;
pub mod journal;
pub mod latencies;
pub mod messages;
mod namespaces;
mod progress;
mod reads;
mod reports;
mod rules;
mod schedules;
pub mod script;
mod stalls;
mod standalone;
mod task_queues;
pub mod timers;
pub mod updates;
mod visibility;
mod worker;

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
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

use calls::{CallOutcome, Counts, OperatorRpc, Rpc, SHORT_CALL, may_retry, until_acknowledged, with_deadline};
use coverage::{Coverage, error_code};
use failovers::Failovers;
use journal::Journal;
use latencies::Latencies;
use stalls::Stalls;
use timers::TimerTolerance;

use crate::summary::Stall;

/// How long a client retries one call: longer than any fault.
const RETRY_LIMIT: Duration = Duration::from_secs(600);

/// How far a separate visibility store may lag: longer than any fault.
const LISTED_WITHIN: Duration = Duration::from_secs(240);
const VISIBILITY_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The size and options of a workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Load {
    /// The total number of workflows.
    pub workflows: u32,
    /// The total number of standalone activities.
    pub activities: u32,
    /// The number of concurrent workers.
    pub workers: u32,
    /// Starts are spread evenly over this time.
    pub within: Duration,
    /// True if no faults are injected. Only then must queries be current and activity attempts be dispatched once: an
    /// isolated node may answer from stale state, and an attempt is dispatched again if its worker's connection breaks.
    pub calm: bool,
    /// True if operators may pause workflows, update standalone activities and create workflow rules. Servers must have
    /// these APIs enabled.
    pub operators: bool,
    /// True if visibility may be in a separate, eventually consistent store.
    pub visibility_lags: bool,
}

/// The state that clients and workers share. Cheap to clone; clones share it.
#[derive(Clone)]
pub struct Workload(Rc<Shared>);

struct Shared {
    nodes: Vec<Rpc>,
    operators: Vec<OperatorRpc>,
    counts: Counts,
    latencies: Latencies,
    stalls: Stalls,
    namespace: String,
    queue: String,
    load: Load,
    timer_tolerance: Cell<Option<TimerTolerance>>,
    failovers: Failovers,
    random: RefCell<SplitMix>,
    journal: RefCell<Journal>,
    reached: RefCell<Coverage>,
    workers: RefCell<Vec<JoinHandle<()>>>,
}

impl Workload {
    /// Creates a workload for a cluster, given one channel for each of its addresses.
    pub fn new(channels: Vec<Channel>, namespace: &str, load: Load, seed: u64) -> Self {
        Self::with(Counts::default(), channels, namespace, load, seed)
    }

    /// Like [`new`](Self::new), but calls go through `counts`, which may add a token.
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
            stalls: Stalls::default(),
            namespace: namespace.to_owned(),
            queue: format!("chaos-{seed}"),
            load,
            timer_tolerance: Cell::new(None),
            failovers: Failovers::default(),
            random: RefCell::new(SplitMix::new(seed)),
            journal: RefCell::default(),
            reached: RefCell::default(),
            workers: RefCell::default(),
        }))
    }

    /// Runs clients and workers until everything that the clients started has finished. Workers keep running until the
    /// audit.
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
            let admin = spawn_local(namespaces::session(self.clone()));
            let planner = spawn_local(schedules::session(self.clone()));
            [admin, planner, spawn_local(batches::session(self.clone()))]
        });
        join_all(clients.into_iter().chain(alone).chain(operators.into_iter().flatten())).await;
    }

    /// Replaces the running workers by new ones with empty caches.
    fn restart_workers(&self) {
        let workers = (0..self.0.load.workers).map(|slot| spawn_local(worker::keep(self.clone(), slot)));
        self.0.workers.replace(workers.collect()).iter().for_each(JoinHandle::abort);
    }

    /// Declares that shards and task queues move only because nodes join or stop gracefully. Such moves must not fail a
    /// worker's call, so a workflow task that is dispatched twice becomes a violation.
    pub fn expect_planned_moves(&self) {
        self.0.journal.borrow_mut().workflow_tasks.get_or_insert_default();
    }

    /// Exempts the workflow tasks dispatched so far from [`Self::expect_planned_moves`].
    pub(crate) fn allow_repeats_of_dispatched_tasks(&self) {
        self.0.journal.borrow_mut().workflow_tasks.iter_mut().for_each(BTreeSet::clear);
    }

    /// Makes the audit check for late timers. The caller must know when the faults ended.
    pub fn set_timer_tolerance(&self, timer_tolerance: TimerTolerance) {
        self.0.timer_tolerance.set(Some(timer_tolerance));
    }

    /// Reads everything back and returns all violations.
    pub async fn audit(&self, limit: Duration) -> Vec<InvariantViolation> {
        let audited = timeout(limit, audit::audit(self)).await;
        self.0.workers.take().iter().for_each(JoinHandle::abort);
        if audited.is_err() {
            self.broken(Invariant::EverythingEnds, "the audit", format!("timed out after {limit:?}"));
        }
        self.0.journal.borrow().broken.clone()
    }

    /// A violation for everything that is unfinished, for use when [`run`](Self::run) has timed out.
    pub fn unfinished(&self) -> Vec<InvariantViolation> {
        let journal = self.0.journal.borrow();
        let workflows = journal.workflows.iter().filter(|(_, workflow)| workflow.end.is_none());
        let workflows = workflows.map(|(id, workflow)| (id, format!("{workflow:?}")));
        let activities = journal.activities.iter().filter(|(_, activity)| activity.outcome.is_none());
        let activities = activities.map(|(id, activity)| (id, format!("{activity:?}")));
        let invariant = Invariant::EverythingEnds;
        let unfinished = workflows.chain(activities);
        let mut unfinished: Vec<InvariantViolation> =
            unfinished.map(|(about, found)| InvariantViolation { invariant, about: about.clone(), found }).collect();
        if unfinished.is_empty() {
            let (about, found) = ("an operator".to_owned(), "did not finish its operations".to_owned());
            unfinished.push(InvariantViolation { invariant, about, found });
        }
        unfinished
    }

    /// The violations found so far.
    pub fn violations_so_far(&self) -> Vec<InvariantViolation> {
        self.0.journal.borrow().broken.clone()
    }

    /// The numbers of workflows and activities that were started and that have finished.
    pub fn progress(&self) -> (usize, usize) {
        let journal = self.0.journal.borrow();
        let workflows = journal.workflows.values().filter(|workflow| workflow.end.is_some()).count();
        let activities = journal.activities.values().filter(|activity| activity.outcome.is_some()).count();
        (journal.workflows.len() + journal.activities.len(), workflows + activities)
    }

    /// The latencies of calls other than long polls.
    pub fn latencies(&self) -> &Latencies {
        &self.0.latencies
    }

    /// How often each RPC was called.
    pub fn calls(&self) -> BTreeMap<String, u64> {
        self.0.counts.taken()
    }

    /// The coverage so far.
    pub fn reached(&self) -> Coverage {
        self.0.reached.borrow().clone()
    }

    /// The attempts that failed or were slow, with times that count from `origin`.
    pub(crate) fn stalls(&self, origin: Instant) -> Vec<Stall> {
        self.0.stalls.since(origin)
    }

    /// The invariants that clients, workers and the audit check, given how the workload was set up.
    pub(crate) fn checked(&self) -> Vec<Invariant> {
        let is_checked = |invariant: &Invariant| match invariant {
            // These are not visible through the API.
            Invariant::OneOpenRun | Invariant::OldLeasesWriteNothing => false,
            Invariant::TasksAreGivenOnce => self.0.load.calm || self.0.journal.borrow().workflow_tasks.is_some(),
            Invariant::TimersAreNotLate => self.0.timer_tolerance.get().is_some(),
            // The clients for lossy failovers delete nothing.
            Invariant::DeletedIsGone => !self.0.failovers.are_expected(),
            _ => true,
        };
        Invariant::ALL.into_iter().filter(is_checked).collect()
    }

    fn reach(&self, names: impl IntoIterator<Item = String>) {
        self.0.reached.borrow_mut().extend(names);
    }

    /// A separate random number generator for one of the workload's tasks.
    fn fork(&self) -> SplitMix {
        SplitMix::new(self.0.random.borrow_mut().next_u64())
    }

    fn broken(&self, invariant: Invariant, about: &str, found: impl Into<String>) {
        self.0.journal.borrow_mut().record_violation(invariant, about, found);
    }

    /// Records an unexpected error as a violation.
    fn refused(&self, about: &str, what: &str, status: &Status) {
        let found = format!("{what}: {:?} {}", status.code(), status.message());
        self.broken(Invariant::RefusalsAreFair, about, found);
    }

    /// The response of a call. An error is a violation unless its code is in `allowed`.
    fn answered<R>(&self, about: &str, what: &str, answer: CallOutcome<R>, allowed: &[Code]) -> Option<R> {
        match answer.result {
            Ok(response) => Some(response),
            Err(status) => {
                if !allowed.contains(&status.code()) {
                    self.refused(about, what, &status);
                }
                None
            }
        }
    }

    /// Checks visibility with `look`, which returns what is missing. That is a violation at once or, if visibility may
    /// lag, after [`LISTED_WITHIN`].
    async fn is_listed(&self, about: &str, look: impl AsyncFn() -> Option<String>) {
        let give_up = Instant::now() + LISTED_WITHIN;
        while let Some(lack) = look().await {
            if !self.0.load.visibility_lags || Instant::now() >= give_up {
                return self.broken(Invariant::ListsAgree, about, lack);
            }
            sleep(VISIBILITY_POLL_INTERVAL).await;
        }
    }

    /// The stub for a node.
    fn node(&self, index: usize) -> Rpc {
        self.0.nodes[index % self.0.nodes.len()].clone()
    }

    /// Sends a request, retrying on the next node each time, until it succeeds, fails with a non-retryable error or
    /// `within` has passed.
    async fn retry<Q, R, F>(
        &self,
        (first, within, deadline): (usize, Duration, Duration),
        request: &Q,
        call: impl Fn(Rpc, Request<Q>) -> F,
    ) -> CallOutcome<R>
    where
        Q: Clone,
        F: Future<Output = Result<Response<R>, Status>>,
    {
        let since = Instant::now();
        let attempt = |count| {
            let attempt = call(self.node(first + count), with_deadline(request.clone(), deadline));
            let began = Instant::now();
            // Boxed, because this future is part of every task of the workload.
            Box::pin(async move {
                let result = attempt.await;
                // Calls with longer deadlines are long polls, whose latency means nothing.
                if deadline <= SHORT_CALL {
                    let answered = result.as_ref().err().is_none_or(|status| !may_retry(status));
                    if let Some(status) = result.as_ref().err().filter(|_| !answered) {
                        tracing::debug!(rpc = latencies::rpc::<Q>(), %status, "a call failed");
                    }
                    self.0.latencies.note::<Q>(began, answered);
                    self.0.stalls.record(latencies::rpc::<Q>(), since, !answered);
                }
                result
            })
        };
        until_acknowledged(Instant::now() + within, |status| self.reach([error_code(status.code())]), attempt).await
    }

    /// Like `retry`, for OperatorService.
    async fn retry_as_operator<Q, R, F>(
        &self,
        (first, within, deadline): (usize, Duration, Duration),
        request: &Q,
        call: impl Fn(OperatorRpc, Request<Q>) -> F,
    ) -> CallOutcome<R>
    where
        Q: Clone,
        F: Future<Output = Result<Response<R>, Status>>,
    {
        let operators = &self.0.operators;
        let attempt = |count: usize| {
            call(operators[(first + count) % operators.len()].clone(), with_deadline(request.clone(), deadline))
        };
        until_acknowledged(Instant::now() + within, |status| self.reach([error_code(status.code())]), attempt).await
    }
}
