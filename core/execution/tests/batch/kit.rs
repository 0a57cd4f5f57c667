//! Test harness: the shard's view of one batch.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use perdure_execution::{
    Env,
    archetype::{ItemName, Machine, Transition, Verdict},
    batch::{BatchState, BatchStep, Batches, Input, Reply},
    workflow::NewTask,
};
use perdure_kernel::{BusinessKey, Namespace, NamespaceId, ServiceResult, Timestamp, random::SplitMix};
use perdure_proto::{
    api::{
        batch::BatchOperationTermination,
        common::WorkflowExecution,
        workflowservice::{
            DescribeBatchOperationResponse, StartBatchOperationRequest, start_batch_operation_request::Operation,
        },
    },
    peer::{BatchListed, BatchReport, BatchTrouble, BatchWorked, StartBatch, batch_report::Outcome},
    records::{self, BatchPage, BatchTarget},
};

pub(crate) struct Kit {
    namespace: Namespace,
    key: BusinessKey,
    pub(crate) now: Timestamp,
    random: SplitMix,
    pub(crate) state: Option<BatchState>,
    stored: BTreeMap<ItemName, Bytes>,
    /// The last enqueued task.
    pub(crate) task: Option<records::BatchTask>,
}

impl Kit {
    pub(crate) fn new() -> Self {
        let namespace = Namespace::new(NamespaceId::from("01a28512-84ae-7bb6-afd1-a04872bdacd5"), "tests");
        Self {
            key: BusinessKey::batch(&namespace.id, "job"),
            namespace,
            now: Timestamp::from_nanos(1_767_225_600_000_000_000),
            random: SplitMix::new(3),
            state: None,
            stored: BTreeMap::new(),
            task: None,
        }
    }

    /// A harness with a started batch.
    pub(crate) fn with(request: StartBatchOperationRequest) -> Self {
        let mut kit = Self::new();
        kit.start(request, "first").unwrap();
        kit
    }

    pub(crate) fn start(&mut self, request: StartBatchOperationRequest, request_id: &str) -> ServiceResult<Reply> {
        let start = StartBatch { request: Some(request), request_id: request_id.to_owned() };
        self.ask(Input::Start(Box::new(start)))
    }

    pub(crate) fn ask(&mut self, input: Input) -> ServiceResult<Reply> {
        let mut env = Env { now: self.now, namespace: &self.namespace, random: &mut self.random };
        let verdict = Batches.decide(&self.key, self.state.as_ref(), &input, &mut env)?;
        Ok(self.take(verdict))
    }

    pub(crate) fn batch(&self) -> &BatchState {
        self.state.as_ref().unwrap()
    }

    /// The step for the last task.
    pub(crate) fn next_step(&self) -> Option<BatchStep> {
        self.batch().next_step(self.task.as_ref()?)
    }

    /// Reports the last task's result.
    pub(crate) fn report(&mut self, outcome: Outcome) {
        let errand = self.task.as_ref().unwrap().errand;
        self.ask(Input::Report(BatchReport { errand, outcome: Some(outcome) })).unwrap();
    }

    pub(crate) fn list(&mut self, count: usize, next: &'static str) {
        let target = |number| BatchTarget { business_id: format!("w{number}"), run_id: format!("r{number}") };
        let page = Some(BatchPage { targets: (0..count).map(target).collect() });
        self.report(Outcome::Listed(BatchListed { page, next: next.into(), expected: 0 }));
    }

    pub(crate) fn work(&mut self, succeeded: i64, failed: i64) {
        self.report(Outcome::Worked(BatchWorked { succeeded, failed, next_turn: self.now.as_nanos() }));
    }

    pub(crate) fn trouble(&mut self, is_final: bool) {
        self.report(Outcome::Trouble(BatchTrouble { reason: "no lists".to_owned(), is_final }));
    }

    /// Advances time to the next wake-up.
    pub(crate) fn wake(&mut self) -> Duration {
        let at = Batches.wake_at(self.batch()).unwrap();
        let waited = at.since(self.now);
        self.now = self.now.max(at);
        let mut env = Env { now: self.now, namespace: &self.namespace, random: &mut self.random };
        let verdict = Batches.wake(self.state.as_ref().unwrap(), &mut env);
        self.take(verdict);
        waited
    }

    pub(crate) fn describe(&mut self) -> DescribeBatchOperationResponse {
        match self.ask(Input::Describe).unwrap() {
            Reply::Described(described) => *described,
            Reply::Done => panic!("no description"),
        }
    }

    fn take<T>(&mut self, verdict: Verdict<BatchState, T>) -> T {
        let (transition, reply) = match verdict {
            Verdict::Reply(reply) => return reply,
            Verdict::Wait { .. } => panic!("nobody waits for a batch"),
            Verdict::Remove(reply) => {
                self.state = None;
                return reply;
            }
            Verdict::Begin(run, reply) => (run.transition, reply),
            Verdict::Change(transition, reply) => (transition, reply),
        };
        let Transition { state, items, tasks, .. } = transition;
        for item in items {
            match Batches.item(&state, &item) {
                Some(bytes) => self.stored.insert(item, bytes),
                None => self.stored.remove(&item),
            };
        }
        // The state round-trips through storage.
        let stored = self.stored.clone().into_iter().collect();
        assert_eq!(Batches.restore(state.key.clone(), Batches.record(&state), stored).unwrap(), state);
        assert!(tasks.len() <= 1);
        let waits = Batches.wake_at(&state).is_some();
        assert!(tasks.is_empty() == waits, "either something is under way, or it is to be woken");
        self.task = tasks.into_iter().next().map(|task| match task {
            NewTask::Batch(task) => task,
            other => panic!("{other:?}"),
        });
        self.state = Some(state);
        reply
    }
}

/// A request that terminates the matches of a query.
pub(crate) fn by_query() -> StartBatchOperationRequest {
    StartBatchOperationRequest {
        job_id: "job".to_owned(),
        reason: "why".to_owned(),
        visibility_query: "WorkflowType = 'x'".to_owned(),
        operation: Some(Operation::TerminationOperation(BatchOperationTermination {
            identity: "me".to_owned(),
            ..Default::default()
        })),
        ..Default::default()
    }
}

/// A request that terminates the given workflows.
pub(crate) fn by_name(ids: &[&str]) -> StartBatchOperationRequest {
    let execution = |id: &&str| WorkflowExecution { workflow_id: (*id).to_owned(), run_id: String::new() };
    #[expect(deprecated, reason = "clients still send it")]
    StartBatchOperationRequest {
        visibility_query: String::new(),
        executions: ids.iter().map(execution).collect(),
        ..by_query()
    }
}
