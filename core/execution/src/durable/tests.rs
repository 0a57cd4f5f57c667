//! The machine of durable actors. After every change, the run is restored from what a shard would have stored.

#![allow(clippy::unwrap_used)]

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use perdure_kernel::{AddressRule, ErrorKind, Namespace, ServiceError, ServiceResult, Timestamp, random::SplitMix};
use perdure_proto::{
    peer::{ActorInput, actor_input::Input},
    records::MessageOrigin,
};
use serde::{Deserialize, Serialize};

use super::{state::ActorState, *};
use crate::{
    Env,
    archetype::{Effect, EffectOutcome, EffectResponse, ItemName, Machine, Verdict},
    workflow::NewTask,
};

#[derive(Default, Serialize, Deserialize)]
struct Counter {
    count: u32,
    notes: Vec<String>,
    ratio: f64,
}

#[derive(Serialize, Deserialize)]
enum Order {
    Add,
    Read,
    Reject,
    Panic,
    Grow(usize),
    Divide,
    /// Signals workflows, each after a delay in seconds.
    Signal(Vec<(String, u64)>),
    Post(String),
    End,
}

impl DurableActor for Counter {
    const NAME: &'static str = "counter";
    type Message = Order;
    type Reply = u32;

    fn handle(&mut self, order: Order, context: &mut Context<'_>) -> ServiceResult<u32> {
        self.count += u32::from(!matches!(order, Order::Read));
        match order {
            Order::Add | Order::Read => {}
            Order::Reject => {
                context.cancel_workflow("never");
                return Err(ServiceError::failed_precondition("no"));
            }
            Order::Panic => panic!("oops"),
            Order::Grow(bytes) => self.notes.push("x".repeat(bytes)),
            Order::Divide => self.ratio = f64::NAN,
            Order::Signal(targets) => {
                for (number, (id, seconds)) in targets.iter().enumerate() {
                    context.signal_workflow(id, &number.to_string(), &()).after(Duration::from_secs(*seconds));
                }
            }
            Order::Post(url) => {
                context.post(&url, &"body").attempts(3).tag("post");
            }
            Order::End => context.end(),
        }
        Ok(self.count)
    }

    fn on_outcome(&mut self, outcome: Outcome, _context: &mut Context<'_>) {
        self.notes.push(format!("{}: {}", outcome.tag, outcome.result.map_or_else(|error| error, |it| it.to_string())));
    }
}

/// What a shard does for one actor.
struct Shard {
    machine: DurableMachine,
    namespace: Namespace,
    random: SplitMix,
    now: Timestamp,
    run: Option<ActorState>,
    items: BTreeMap<ItemName, Bytes>,
    tasks: Vec<NewTask>,
    writes: usize,
}

impl Shard {
    fn new() -> Self {
        let mut namespace = Namespace::new("id".into(), "default");
        namespace.limits.callback_addresses =
            vec![AddressRule { pattern: "allowed.example".to_owned(), allow_insecure: false }].into();
        Self {
            machine: DurableMachine::of::<Counter>(),
            namespace,
            random: SplitMix::new(1),
            now: Timestamp::from_nanos(1_000_000_000),
            run: None,
            items: BTreeMap::new(),
            tasks: Vec::new(),
            writes: 0,
        }
    }

    fn decide(&mut self, input: &ActorInput) -> ServiceResult<String> {
        let mut env = Env { now: self.now, namespace: &self.namespace, random: &mut self.random };
        let key = key(&self.namespace.id, Counter::NAME, "a");
        let verdict = self.machine.decide(&key, self.run.as_ref(), input, &mut env)?;
        Ok(String::from_utf8(self.apply(verdict).reply.to_vec()).unwrap())
    }

    fn send(&mut self, order: &Order) -> ServiceResult<String> {
        self.decide(&input(order))
    }

    fn with_key(&mut self, key: &str, order: &Order) -> String {
        self.decide(&ActorInput { idempotency_key: key.to_owned(), ..input(order) }).unwrap()
    }

    /// Adds one, as a message from a shard's task.
    fn deliver(&mut self, shard: u32, task_id: i64, delivered_below: i64) -> String {
        let origin = Some(MessageOrigin { shard, task_id, delivered_below });
        self.decide(&ActorInput { origin, wants_reply: true, ..input(&Order::Add) }).unwrap()
    }

    fn effect(&mut self, task: &NewTask) -> Option<Effect> {
        let mut env = Env { now: self.now, namespace: &self.namespace, random: &mut self.random };
        self.machine.effect(self.run.as_ref()?, task, MessageOrigin::default(), &mut env)
    }

    fn end(&mut self, task: &NewTask, outcome: EffectOutcome) {
        let mut env = Env { now: self.now, namespace: &self.namespace, random: &mut self.random };
        let verdict = self.machine.effect_ended(self.run.as_ref().unwrap(), task, outcome, &mut env);
        self.apply(verdict);
    }

    /// Ends the effects that have a task, and returns the workflow and signal of each.
    fn signals(&mut self) -> Vec<String> {
        let mut signals = Vec::new();
        for task in std::mem::take(&mut self.tasks) {
            let Some(Effect::SignalWorkflow(request)) = self.effect(&task) else { panic!("not a signal") };
            signals.push(format!("{}{}", request.workflow_execution.unwrap().workflow_id, request.signal_name));
            self.end(&task, Ok(EffectResponse::Done));
        }
        signals
    }

    /// Skips to the next wake-up, and returns how many seconds that took.
    fn wake(&mut self) -> i64 {
        let run = self.run.as_ref().unwrap();
        let before = std::mem::replace(&mut self.now, self.machine.wake_at(run).unwrap());
        let verdict =
            self.machine.wake(run, &mut Env { now: self.now, namespace: &self.namespace, random: &mut self.random });
        self.apply(verdict);
        self.now.nanos_since(before) / 1_000_000_000
    }

    fn apply<R>(&mut self, verdict: Verdict<ActorState, R>) -> R {
        let (transition, reply) = match verdict {
            Verdict::Reply(reply) | Verdict::Wait { otherwise: reply, .. } => return reply,
            Verdict::Change(transition, reply) => (transition, reply),
            Verdict::Begin(new, reply) => {
                self.items.clear();
                (new.transition, reply)
            }
            Verdict::Remove(reply) => {
                self.run = None;
                return reply;
            }
        };
        let state = transition.state;
        for name in transition.items {
            match self.machine.item(&state, &name) {
                Some(bytes) => self.items.insert(name, bytes),
                None => self.items.remove(&name),
            };
        }
        let items = self.items.clone().into_iter().collect();
        let restored = self.machine.restore(state.key.clone(), self.machine.record(&state), items).unwrap();
        let indexes = |run: &ActorState| (run.bytes(), run.delayed.clone(), run.queued.clone(), run.busy.clone());
        assert_eq!(indexes(&restored), indexes(&state));
        self.run = Some(restored);
        self.tasks.extend(transition.tasks);
        self.writes += 1;
        reply
    }

    fn notes(&self) -> Vec<String> {
        handler::decode::<Counter>(&self.run.as_ref().unwrap().record.state).unwrap().notes
    }
}

fn input(order: &Order) -> ActorInput {
    ActorInput { input: Some(Input::Message(serde_json::to_vec(order).unwrap().into())), ..Default::default() }
}

fn signal(targets: &[(&str, u64)]) -> Order {
    Order::Signal(targets.iter().map(|(id, seconds)| ((*id).to_owned(), *seconds)).collect())
}

#[test]
fn the_number_of_a_type_never_changes() {
    assert_eq!(archetype("counter").0, 0x9b71);
}

#[test]
fn a_message_that_changes_nothing_writes_nothing() {
    let mut shard = Shard::new();
    assert_eq!((shard.with_key("k", &Order::Read).as_str(), shard.writes), ("0", 0));
    shard.send(&Order::Add).unwrap();
    assert_eq!((shard.with_key("k", &Order::Read).as_str(), shard.writes), ("1", 1));
}

#[test]
fn a_failed_message_changes_nothing() {
    let mut shard = Shard::new();
    shard.send(&Order::Add).unwrap();
    let many = Order::Signal(vec![("w".to_owned(), 1); EFFECTS_MAX + 1]);
    for (order, expected) in [
        (Order::Reject, "no"),
        (Order::Panic, "the handler of counter panicked: oops"),
        (Order::Grow(STATE_BYTES_MAX), "; the limit is 1048576"),
        (Order::Divide, "the state of counter cannot be decoded"),
        (signal(&[("w", 0), ("", 0)]), "the workflow id is empty"),
        (Order::Post("https://other.example/".to_owned()), "url does not match"),
        (many, "an actor may have 10000 pending effects"),
    ] {
        let error = shard.send(&order).unwrap_err();
        assert!(error.message.contains(expected), "{error}");
    }
    let malformed = ActorInput { input: Some(Input::Message("{".into())), ..Default::default() };
    assert_eq!(shard.decide(&malformed).unwrap_err().kind, ErrorKind::InvalidArgument);
    assert_eq!((shard.send(&Order::Read).unwrap().as_str(), shard.writes, shard.tasks.len()), ("1", 1, 0));
}

#[test]
fn the_newest_idempotency_keys_return_their_first_reply() {
    let mut shard = Shard::new();
    for number in 1..=KEYS_MAX + 1 {
        shard.with_key(&number.to_string(), &Order::Add);
    }
    assert_eq!(shard.with_key("2", &Order::Add), "2");
    assert_eq!(shard.items.len(), KEYS_MAX);
    assert_eq!(shard.with_key("1", &Order::Add), (KEYS_MAX + 2).to_string());
}

#[test]
fn a_message_from_a_shard_counts_once_however_late_its_duplicate() {
    let mut shard = Shard::new();
    // Task 20 overtakes task 10, and another shard has the same task id.
    assert_eq!([shard.deliver(1, 20, 10), shard.deliver(1, 10, 10), shard.deliver(2, 10, 10)], ["1", "2", "3"]);
    assert_eq!([shard.deliver(1, 20, 10), shard.deliver(1, 10, 10)], ["1", "2"]);
    let bytes = shard.run.as_ref().unwrap().bytes();
    for task_id in 21..100 {
        shard.deliver(1, task_id, task_id);
    }
    assert!(shard.run.as_ref().unwrap().bytes() <= bytes, "receipts of delivered messages are kept");
    shard.deliver(1, 10, 10);
    assert_eq!(shard.send(&Order::Read).unwrap(), "82");
}

#[test]
fn effects_for_one_target_keep_their_order() {
    let mut shard = Shard::new();
    shard.send(&signal(&[("a", 9), ("a", 0), ("b", 0), ("a", 0), ("a", 5)])).unwrap();
    assert_eq!((shard.wake(), shard.wake()), (5, 4));
    assert_eq!(shard.signals(), ["a1", "b2"]);
    for expected in ["a3", "a4", "a0"] {
        assert_eq!(shard.signals(), [expected]);
    }
    assert!(shard.items.is_empty() && shard.tasks.is_empty());
    assert_eq!(shard.machine.wake_at(shard.run.as_ref().unwrap()), None);
}

#[test]
fn a_repeated_task_has_no_effect() {
    let mut shard = Shard::new();
    shard.send(&Order::Post("https://allowed.example/".to_owned())).unwrap();
    let task = shard.tasks.remove(0);
    for _ in 0..2 {
        shard.end(&task, Ok(EffectResponse::Http(200, "[1]".into())));
    }
    assert!(shard.effect(&task).is_none());
    assert_eq!(shard.notes(), ["post: [1]"]);
}

#[test]
fn a_post_is_retried_with_backoff_and_one_key() {
    let mut shard = Shard::new();
    shard.send(&Order::Post("https://allowed.example/secret".to_owned())).unwrap();
    let mut keys = Vec::new();
    let failures = [Ok(EffectResponse::Http(503, Bytes::new())), Err(ServiceError::unavailable("no route"))];
    for (failure, backoff) in failures.into_iter().zip([1, 2]) {
        let task = shard.tasks.remove(0);
        let Some(Effect::Post(post)) = shard.effect(&task) else { panic!("not a post") };
        keys.push(post.idempotency_key);
        shard.end(&task, failure);
        assert_eq!(shard.wake(), backoff);
        assert!(shard.effect(&task).is_none(), "the task of an earlier attempt still counts");
    }
    assert_eq!(keys[0], keys[1]);
    assert!(!shard.run.as_ref().unwrap().record.last_error.contains("secret"));
    let task = shard.tasks.remove(0);
    shard.end(&task, Ok(EffectResponse::Http(429, Bytes::new())));
    assert_eq!(shard.notes(), ["post: status 429"]);
}

#[test]
fn an_actor_that_ended_finishes_its_effects_and_recognises_duplicates() {
    let mut shard = Shard::new();
    shard.send(&signal(&[("a", 5)])).unwrap();
    assert_eq!(shard.with_key("end", &Order::End), "2");
    assert_eq!((shard.with_key("end", &Order::End).as_str(), shard.send(&Order::Read).unwrap().as_str()), ("2", "0"));
    assert_eq!((shard.wake(), shard.signals()), (5, vec!["a0".to_owned()]));
    assert_eq!(shard.wake(), 24 * 3600 - 5);
    assert!(shard.run.is_none());
}

#[test]
fn a_new_run_recognises_duplicates_of_the_last_one() {
    let mut shard = Shard::new();
    shard.deliver(1, 10, 10);
    shard.decide(&ActorInput { input: Some(Input::Delete(true)), ..Default::default() }).unwrap();
    assert_eq!(shard.send(&Order::Add).unwrap(), "1");
    shard.deliver(1, 10, 10);
    assert_eq!(shard.send(&Order::Read).unwrap(), "1");
}

#[test]
fn state_can_gain_fields() {
    let mut shard = Shard::new();
    shard.send(&Order::Add).unwrap();
    shard.run.as_mut().unwrap().record.state = r#"{"count":7}"#.into();
    assert_eq!((shard.send(&Order::Read).unwrap().as_str(), shard.writes), ("7", 1));
    assert_eq!(shard.send(&Order::Add).unwrap(), "8");
}
