//! The actor that checks the database periodically and on request.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use perdure_kernel::{
    ErrorKind, ExecutionKey, ServiceError, ServiceResult, backoff,
    invariants::{Invariant, InvariantViolation},
    random::SplitMix,
};
use perdure_persistence::StoreResult;
use perdure_proto::api::enums::{ResourceExhaustedCause, ResourceExhaustedScope};
use perdure_rpc::{
    Caller,
    jobs::{CheckScope, CheckSummary, Finding, FindingSink, RepairOutcome},
    maintenance::RepairRun,
};
use perdure_runtime::{Actor, ActorSystem, Ctx, Reply, lock};

use super::check::{Check, Repairer};
use crate::service::Shared;

/// Interval between periodic checks, the same as for Temporal's scanners.
const INTERVAL: Duration = Duration::from_secs(12 * 3600);

/// Fraction of the interval that jitter may subtract, so that nodes do not check at the same time.
const JITTER: f64 = 0.2;

/// The job name that assigns periodic checks to one node.
const JOB: &str = "scavenger";

pub(crate) enum ScavengerMsg {
    /// Check now.
    Check { scope: CheckScope, sink: Box<dyn FindingSink>, answer: Reply<ServiceResult<CheckSummary>> },
    /// A check has ended. A caller may be waiting for it. `None` means that another node runs the check.
    Ended { result: StoreResult<Option<CheckSummary>>, answer: Option<Reply<ServiceResult<CheckSummary>>> },
}

/// The scavenger actor. Each node has one, and it runs one check at a time.
pub(crate) struct Scavenger {
    shared: Arc<Shared>,
    random: SplitMix,
    running: bool,
}

impl Scavenger {
    pub(crate) fn new(shared: Arc<Shared>, seed: u64) -> Self {
        Self { shared, random: SplitMix::new(seed), running: false }
    }

    fn check(
        &mut self,
        scope: CheckScope,
        sink: Box<dyn FindingSink>,
        answer: Option<Reply<ServiceResult<CheckSummary>>>,
        ctx: &mut Ctx<Self>,
    ) {
        self.running = true;
        let shared = &self.shared;
        let check = Check {
            store: Arc::clone(&shared.store),
            shard_map: shared.history.shard_map(),
            archetypes: Arc::clone(&shared.archetypes),
            clock: Arc::clone(&shared.clock),
            checks_visibility: shared.checks_visibility,
            repairer: Some(Arc::new(ByShard(Arc::clone(shared)))),
            scope,
        };
        let sink = Box::new(ViolationReporter { system: ctx.system().clone(), sink });
        let (shared, asked_for) = (Arc::clone(shared), answer.is_some());
        let run = async move {
            let work = check.run(sink);
            // A requested check skips the lease, so that it does not wait for a periodic one.
            if asked_for { work.await.map(Some) } else { shared.once(JOB, work).await?.transpose() }
        };
        ctx.spawn_io(run, move |result| ScavengerMsg::Ended { result, answer });
    }

    fn ended(&mut self, result: StoreResult<Option<CheckSummary>>, answer: Option<Reply<ServiceResult<CheckSummary>>>) {
        self.running = false;
        let Some(result) = result.transpose() else { return };
        match &result {
            Ok(summary) => {
                metrics::counter!("scavenger_success").increment(1);
                tracing::info!(
                    runs = summary.runs,
                    rows = summary.rows,
                    findings = summary.findings,
                    repaired = summary.repaired,
                    took = ?summary.took,
                    "database checked"
                );
                *lock(&self.shared.last_check) = Some(*summary);
            }
            Err(error) => {
                metrics::counter!("scavenger_errors").increment(1);
                tracing::warn!(%error, "the check of the database stopped");
            }
        }
        if let Some(answer) = answer {
            answer.send(result.map_err(|error| {
                ServiceError::unavailable(format!("the check stopped, start it again: {}", error.message))
            }));
        }
    }

    fn arm(&mut self, ctx: &mut Ctx<Self>) {
        ctx.set_timer(ctx.now() + backoff::jitter_down(INTERVAL, JITTER, &mut self.random));
    }
}

impl Actor for Scavenger {
    type Msg = ScavengerMsg;
    const KIND: &'static str = "scavenger";

    fn started(&mut self, ctx: &mut Ctx<Self>) {
        self.arm(ctx);
    }

    fn handle(&mut self, msg: ScavengerMsg, ctx: &mut Ctx<Self>) {
        match msg {
            ScavengerMsg::Check { answer, .. } if self.running => answer.send(Err(ServiceError::exhausted(
                ResourceExhaustedCause::ConcurrentLimit,
                ResourceExhaustedScope::System,
                "a check is already running; try again when it has ended",
            ))),
            ScavengerMsg::Check { scope, sink, answer } => self.check(scope, sink, Some(answer), ctx),
            ScavengerMsg::Ended { result, answer } => self.ended(result, answer),
        }
    }

    fn timer(&mut self, ctx: &mut Ctx<Self>) {
        self.arm(ctx);
        let settings = (self.shared.settings)();
        if self.running || !settings.scavenger || !self.shared.is_ours(JOB) {
            metrics::counter!("scavenger_skips").increment(1);
            return;
        }
        let scope = CheckScope {
            namespace: None,
            histories: settings.scavenger_histories,
            repair: true,
            rate: Some(settings.scavenger_rate),
        };
        self.check(scope, Box::new(Log), None, ctx);
    }
}

/// Reports unrepaired findings as invariant violations, for requested and periodic checks alike.
struct ViolationReporter {
    system: ActorSystem,
    sink: Box<dyn FindingSink>,
}

#[async_trait]
impl FindingSink for ViolationReporter {
    async fn found(&mut self, finding: Finding) {
        if finding.outcome != RepairOutcome::Repaired {
            let about = finding.run.as_ref().map(|run| run.business.business_id.to_string());
            self.system.report_violation(InvariantViolation {
                invariant: Invariant::StoredStateAgrees,
                about: about.unwrap_or_else(|| "the database".to_owned()),
                found: finding.text.clone(),
            });
        }
        self.sink.found(finding).await;
    }
}

/// Logs the findings of periodic checks.
struct Log;

#[async_trait]
impl FindingSink for Log {
    async fn found(&mut self, finding: Finding) {
        tracing::error!(run = ?finding.run, problem = finding.problem, outcome = ?finding.outcome, "{}", finding.text);
    }
}

/// Repairs runs through their shards.
struct ByShard(Arc<Shared>);

#[async_trait]
impl Repairer for ByShard {
    async fn repair(&self, run: &ExecutionKey) -> ServiceResult<()> {
        let namespace_id = &run.business.namespace_id;
        let namespace =
            self.0.namespaces.by_id(namespace_id).ok_or_else(|| {
                ServiceError::new(ErrorKind::NotFound, format!("there is no namespace {namespace_id}"))
            })?;
        let caller = Caller::server(namespace);
        self.0.history.ask(run.clone().into(), caller, RepairRun, None).await
    }
}
