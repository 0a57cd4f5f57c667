//! Test harness for one schedule and the workflows that it starts. Checks invariants after every step.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use bytes::Bytes;
use perdure_execution::{
    Env,
    archetype::{ItemName, Machine, Verdict},
    schedule::{Input, Reply, RequestOutcome, ScheduleRequest, ScheduleState, Schedules, spec::canonical},
    workflow::NewTask,
};
use perdure_kernel::{BusinessKey, Namespace, NamespaceId, ServiceResult, Timestamp, random::SplitMix};
use perdure_proto::{
    api::{
        common::{Payload, Payloads, WorkflowType, callback},
        enums::{ScheduleOverlapPolicy, WorkflowExecutionStatus},
        failure::Failure,
        schedule::{
            BackfillRequest, Schedule, ScheduleAction, SchedulePatch, SchedulePolicies, ScheduleSpec,
            ScheduleState as Switches, TriggerImmediatelyRequest, schedule_action::Action,
        },
        taskqueue::TaskQueue,
        workflow::NewWorkflowExecutionInfo,
        workflowservice as ws,
    },
    records,
};
use prost::Message;

/// 2026-01-01T00:00:00Z.
pub(crate) const NEW_YEAR: Timestamp = Timestamp::from_nanos(1_767_225_600_000_000_000);

pub(crate) const MINUTE: Duration = Duration::from_secs(60);

/// A workflow that the schedule started.
#[derive(Clone, Debug)]
pub(crate) struct Run {
    pub(crate) id: String,
    pub(crate) run_id: String,
    pub(crate) request: ws::StartWorkflowExecutionRequest,
    pub(crate) open: bool,
    /// The cancel and terminate requests that it received.
    pub(crate) told: Vec<&'static str>,
}

/// The shard's view of one schedule, with fake workflows.
pub(crate) struct Kit {
    pub(crate) namespace: Namespace,
    pub(crate) key: BusinessKey,
    pub(crate) now: Timestamp,
    random: SplitMix,
    pub(crate) state: Option<ScheduleState>,
    stored: BTreeMap<ItemName, Bytes>,
    pub(crate) tasks: Vec<records::ScheduleTask>,
    pub(crate) runs: Vec<Run>,
    /// Workflow ids that are already in use.
    pub(crate) taken: BTreeSet<String>,
    /// The request ids of all starts so far.
    requests: BTreeSet<String>,
}

impl Kit {
    pub(crate) fn new() -> Self {
        let namespace = Namespace::new(NamespaceId::from("01a28512-84ae-7bb6-afd1-a04872bdacd5"), "tests");
        Self {
            key: BusinessKey::schedule(&namespace.id, "s"),
            namespace,
            now: NEW_YEAR,
            random: SplitMix::new(3),
            state: None,
            stored: BTreeMap::new(),
            tasks: Vec::new(),
            runs: Vec::new(),
            taken: BTreeSet::new(),
            requests: BTreeSet::new(),
        }
    }

    /// A schedule for every minute.
    pub(crate) fn with(policy: ScheduleOverlapPolicy) -> Self {
        let mut kit = Self::new();
        kit.create(schedule(every(60), policy)).unwrap();
        kit
    }

    pub(crate) fn create(&mut self, schedule: Schedule) -> ServiceResult<Reply> {
        let request =
            ws::CreateScheduleRequest { schedule: Some(schedule), request_id: "new".into(), ..Default::default() };
        self.ask(Input::Create(Box::new(request)))
    }

    pub(crate) fn ask(&mut self, input: Input) -> ServiceResult<Reply> {
        let mut env = Env { now: self.now, namespace: &self.namespace, random: &mut self.random };
        let verdict = Schedules.decide(&self.key, self.state.as_ref(), &input, &mut env)?;
        Ok(self.take(verdict))
    }

    /// Applies a verdict and checks the invariants.
    fn take<T>(&mut self, verdict: Verdict<ScheduleState, T>) -> T {
        let (transition, reply) = match verdict {
            Verdict::Reply(reply) => return reply,
            Verdict::Wait { .. } => panic!("nobody waits for a schedule"),
            Verdict::Remove(reply) => {
                self.state = None;
                self.stored.clear();
                return reply;
            }
            Verdict::Change(transition, reply) => (transition, reply),
            Verdict::Begin(new, reply) => (new.transition, reply),
        };
        for item in &transition.items {
            match Schedules.item(&transition.state, item) {
                Some(bytes) => self.stored.insert(item.clone(), bytes),
                None => self.stored.remove(item),
            };
        }
        let state = transition.state;
        let items = self.stored.clone().into_iter().collect();
        let read = Schedules.restore(state.key.clone(), Schedules.record(&state), items).unwrap();
        assert_eq!(read, state, "what is stored is the state");
        let row = |state: &ScheduleState| Schedules.visibility(state).unwrap();
        let differs = self.state.as_ref().is_none_or(|before| row(before) != row(&state));
        assert_eq!(transition.shown, differs, "lists are told what they show");
        for task in transition.tasks {
            let NewTask::Schedule(task) = task else { panic!("{task:?}") };
            self.tasks.push(task);
        }
        self.state = Some(state);
        reply
    }

    pub(crate) fn state(&self) -> &ScheduleState {
        self.state.as_ref().unwrap()
    }

    pub(crate) fn record(&self) -> &records::Schedule {
        &self.state().record
    }

    /// Runs the schedule's tasks until none are left.
    pub(crate) fn run_requests(&mut self) {
        while !self.tasks.is_empty() {
            let task = self.tasks.remove(0);
            self.run_request(&task);
        }
    }

    pub(crate) fn run_request(&mut self, task: &records::ScheduleTask) {
        let schedule_request =
            self.state.as_ref().and_then(|state| state.next_request(task, &self.namespace, self.now));
        let outcome = match schedule_request {
            None => return,
            Some(ScheduleRequest::Late) => RequestOutcome::Late,
            Some(ScheduleRequest::Start(request)) => self.start(*request),
            Some(ScheduleRequest::Cancel(request)) => {
                return self.tell(&request.workflow_execution.unwrap().workflow_id, "cancel");
            }
            Some(ScheduleRequest::Terminate(request)) => {
                return self.tell(&request.workflow_execution.unwrap().workflow_id, "terminate");
            }
            Some(ScheduleRequest::Check(run)) => {
                let runs = self.runs.iter().any(|known| known.run_id == run.run_id && known.open);
                if runs {
                    return;
                }
                RequestOutcome::Gone
            }
        };
        self.hear(task.action_id, outcome);
    }

    pub(crate) fn hear(&mut self, action_id: i64, outcome: RequestOutcome) {
        let mut env = Env { now: self.now, namespace: &self.namespace, random: &mut self.random };
        let transition = self.state.as_ref().and_then(|state| state.on_outcome(action_id, outcome, &mut env));
        if let Some(transition) = transition {
            self.take(Verdict::Change(transition, ()));
        }
    }

    fn tell(&mut self, id: &str, what: &'static str) {
        let run = self.runs.iter_mut().rfind(|run| run.id == id).unwrap();
        run.told.push(what);
    }

    /// Starts a workflow as a shard does: a duplicate request gets the same run.
    fn start(&mut self, request: ws::StartWorkflowExecutionRequest) -> RequestOutcome {
        let id = request.workflow_id.clone();
        if let Some(run) = self.runs.iter().find(|run| run.request.request_id == request.request_id) {
            return RequestOutcome::Started(run.run_id.clone());
        }
        if self.taken.contains(&id) || self.runs.iter().any(|run| run.id == id && run.open) {
            return RequestOutcome::Refused("Workflow execution is already running.".to_owned());
        }
        assert!(self.requests.insert(request.request_id.clone()), "each action starts once");
        let run_id = format!("run-{}", self.runs.len() + 1);
        self.runs.push(Run { id, run_id: run_id.clone(), request, open: true, told: Vec::new() });
        RequestOutcome::Started(run_id)
    }

    /// Closes a workflow and notifies its schedule.
    pub(crate) fn end(&mut self, index: usize, status: WorkflowExecutionStatus, result: Option<&'static str>) {
        let run = &mut self.runs[index];
        run.open = false;
        let Some(callback) = run.request.completion_callbacks.first() else { return };
        let Some(callback::Variant::Internal(watch)) = &callback.variant else { panic!("{callback:?}") };
        let watch = records::ScheduleWatch::decode(watch.data.clone()).unwrap();
        let failed = status == WorkflowExecutionStatus::Failed;
        let close = records::ScheduledRunClosed {
            action_id: watch.action_id,
            run_id: run.run_id.clone(),
            status: status.into(),
            result: result.map(payloads),
            failure: failed.then(|| Failure { message: "broken".into(), ..Default::default() }),
        };
        self.ask(Input::Closed(Box::new(close))).unwrap();
    }

    pub(crate) fn complete(&mut self, index: usize) {
        self.end(index, WorkflowExecutionStatus::Completed, None);
        self.run_requests();
    }

    /// Advances time, handling each deadline as it falls due.
    pub(crate) fn pass(&mut self, time: Duration) {
        let until = self.now + time;
        for _ in 0..100_000 {
            let due = self.state.as_ref().and_then(|state| Schedules.wake_at(state)).filter(|at| *at <= until);
            let Some(at) = due else {
                self.now = until;
                return;
            };
            self.now = self.now.max(at);
            self.wake();
            self.run_requests();
        }
        panic!("wakes without end");
    }

    pub(crate) fn wake(&mut self) {
        let state = self.state.clone().unwrap();
        let mut env = Env { now: self.now, namespace: &self.namespace, random: &mut self.random };
        let verdict = Schedules.wake(&state, &mut env);
        assert!(!matches!(verdict, Verdict::Reply(()) | Verdict::Wait { .. }), "what is due happens");
        self.take(verdict);
    }

    pub(crate) fn patch(&mut self, patch: SchedulePatch) {
        let request = ws::PatchScheduleRequest { patch: Some(patch), ..Default::default() };
        self.ask(Input::Patch(request)).unwrap();
        self.run_requests();
    }

    pub(crate) fn describe(&mut self) -> ws::DescribeScheduleResponse {
        let Reply::Described(answer) = self.ask(Input::Describe).unwrap() else { panic!() };
        *answer
    }

    /// The times in the ids of the workflows that were started.
    pub(crate) fn started(&self) -> Vec<&str> {
        self.runs.iter().map(|run| run.id.strip_prefix("w-2026-01-01T").unwrap_or(&run.id)).collect()
    }
}

pub(crate) fn payloads(text: &'static str) -> Payloads {
    Payloads { payloads: vec![Payload { data: text.into(), ..Default::default() }] }
}

pub(crate) fn every(seconds: i64) -> ScheduleSpec {
    let interval = perdure_proto::api::schedule::IntervalSpec {
        interval: Some(perdure_proto::Duration { seconds, nanos: 0 }),
        phase: None,
    };
    canonical(ScheduleSpec { interval: vec![interval], ..Default::default() }).unwrap()
}

pub(crate) fn schedule(spec: ScheduleSpec, policy: ScheduleOverlapPolicy) -> Schedule {
    let workflow = NewWorkflowExecutionInfo {
        workflow_id: "w".into(),
        workflow_type: Some(WorkflowType { name: "T".into() }),
        task_queue: Some(TaskQueue { name: "q".into(), ..Default::default() }),
        ..Default::default()
    };
    Schedule {
        spec: Some(spec),
        action: Some(ScheduleAction { action: Some(Action::StartWorkflow(workflow)) }),
        policies: Some(SchedulePolicies { overlap_policy: policy.into(), ..Default::default() }),
        state: Some(Switches::default()),
    }
}

pub(crate) fn trigger(policy: ScheduleOverlapPolicy) -> SchedulePatch {
    let trigger = TriggerImmediatelyRequest { overlap_policy: policy.into(), scheduled_time: None };
    SchedulePatch { trigger_immediately: Some(trigger), ..Default::default() }
}

pub(crate) fn backfill(from: Timestamp, to: Timestamp, policy: ScheduleOverlapPolicy) -> SchedulePatch {
    let backfill = BackfillRequest {
        start_time: Some(from.to_proto()),
        end_time: Some(to.to_proto()),
        overlap_policy: policy.into(),
    };
    SchedulePatch { backfill_request: vec![backfill], ..Default::default() }
}
