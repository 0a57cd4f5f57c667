//! Tests the machine against a model of its environment, under random interleavings.

#![allow(clippy::unwrap_used)]

mod fairness;
mod world;

use std::{sync::Arc, time::Duration};

use perdure_kernel::Timestamp;
use perdure_proto::records::QueuedTask;
use perdure_task_queue::{
    AddRefusal, AskId, BacklogSurvey, Forwarded, Input, LevelSurvey, Output, PartitionRole, PollId, Position,
    QueueMachine, Settings, StartOutcome, StoredTask,
};
use proptest::prelude::*;
use world::{Faults, Step, World};

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => (1..=5_i32, 0..4_u8).prop_map(|(priority, key)| Step::Add(priority, key)),
        2 => (1..=5_i32, 1..400_u64).prop_map(|(key, millis)| Step::AddExpiring(key, millis)),
        6 => Just(Step::Poll),
        1 => any::<prop::sample::Index>().prop_map(Step::PollGone),
        2 => (10..3000_u64).prop_map(Step::Query),
        2 => any::<prop::sample::Index>().prop_map(Step::AnswerQuery),
        8 => (any::<prop::sample::Index>(), any::<u8>()).prop_map(|(index, luck)| Step::Io(index, luck)),
        5 => (1..300_u64).prop_map(Step::Wait),
        1 => (0..3_u8).prop_map(Step::Rate),
        1 => Just(Step::Restart),
    ]
}

fn run(role: PartitionRole, faults: Faults, steps: Vec<Step>) -> World {
    let mut world = World::new(role, faults);
    for step in steps {
        world.step(step);
    }
    world.settle();
    world
}

proptest! {
    #![proptest_config(ProptestConfig { max_shrink_iters: 5000, ..ProptestConfig::default() })]

    /// Without faults: every task exactly once, in order within its priority.
    #[test]
    fn calm(steps in prop::collection::vec(step(), 1..250)) {
        run(PartitionRole::Root, Faults::NONE, steps).check_all_delivered();
    }

    /// With failing starts, disconnecting pollers, store failures and restarts, no acknowledged task is lost and none
    /// is started twice.
    #[test]
    fn stormy(steps in prop::collection::vec(step(), 1..250)) {
        run(PartitionRole::Root, Faults::ALL, steps).check_all_delivered();
    }

    /// A child partition forwards polls and tasks, and gets them back.
    #[test]
    fn child(steps in prop::collection::vec(step(), 1..250), faulty in any::<bool>()) {
        let faults = if faulty { Faults::ALL } else { Faults { parent: true, ..Faults::NONE } };
        run(PartitionRole::Child, faults, steps).check_all_delivered();
    }

    /// A draining partition never spins, whatever state it was in.
    #[test]
    fn stopping(steps in prop::collection::vec(step(), 1..100), child in any::<bool>()) {
        let mut world = World::new(if child { PartitionRole::Child } else { PartitionRole::Root }, Faults::ALL);
        steps.into_iter().for_each(|step| world.step(step));
        world.drain_unanswered();
    }

    /// A partition does not spin when `matching.taskDeleteInterval` is zero.
    #[test]
    fn deleting_at_once(steps in prop::collection::vec(step(), 1..250)) {
        let mut world = World::new(PartitionRole::Root, Faults::NONE);
        world.delete_at_once();
        steps.into_iter().for_each(|step| world.step(step));
    }

    /// A sticky queue never touches the store.
    #[test]
    fn sticky(steps in prop::collection::vec(step(), 1..150)) {
        let world = run(PartitionRole::Sticky, Faults { starts: true, pollers: true, ..Faults::NONE }, steps);
        prop_assert!(world.stored().is_empty());
    }
}

#[test]
fn a_partition_that_stops_without_a_lease_does_not_spin() {
    let mut world = World::new(PartitionRole::Root, Faults::ALL);
    let (lease, fails) = (0, 0);
    world.complete_nth(lease, fails);
    // A query needs no lease, and its pending start keeps the drain from finishing.
    world.step(Step::Poll);
    world.step(Step::Query(3000));
    world.drain_unanswered();
}

/// A write with an unknown outcome, positioned before loaded tasks, does not block them. They are served, and the
/// written rows are deleted.
#[test]
fn a_write_of_unknown_outcome_holds_nothing_up() {
    let (done, unsure) = (40, 0);
    let mut world = World::new(PartitionRole::Root, Faults::ALL);
    let lease_then_survey = [0, 0];
    for position in lease_then_survey {
        world.complete_nth(position, done);
    }
    // Three tasks of one key, loaded; the first is served.
    for _ in 0..3 {
        world.step(Step::Add(4, 0));
    }
    world.step(Step::Wait(200));
    world.complete_nth(0, done);
    world.step(Step::Poll);
    world.complete_nth(0, done);
    // A task of another key, with an earlier pass than the remaining ones.
    world.step(Step::Add(4, 1));
    world.step(Step::Wait(200));
    world.complete_nth(0, unsure);
    world.settle();
    world.check_all_delivered();
}

/// After a restart, shards resend tasks that the backlog may already have. Each is stored and counted once.
#[test]
fn duplicates_of_backlog_tasks_are_not_written() {
    let now = Timestamp::from_nanos(1_700_000_000_000_000_000);
    let task = |event, offered_before| {
        Arc::new(QueuedTask {
            scheduled_event_id: event,
            offered_before,
            created_at: now.as_nanos(),
            ..QueuedTask::default()
        })
    };
    let mut machine = QueueMachine::new(PartitionRole::Root, Settings::default(), now);
    let mut out = Vec::new();
    machine.handle(now, Input::Opened, &mut out);
    machine.handle(now, Input::LeaseAcquired { range_id: 2 }, &mut out);
    for event in 1..=3 {
        machine.handle(
            now,
            Input::TaskAdded { ask: AskId(event), task: task(event as i64, true), until: None },
            &mut out,
        );
    }
    let level = LevelSurvey { level: 2, first_pass: 0, ages: vec![(now, 2)], last_passes: Vec::new() };
    machine.handle(now, Input::Surveyed(BacklogSurvey { levels: vec![level] }), &mut out);
    let stored =
        |event| StoredTask { place: Position { level: 2, pass: 0, id: event }, key: 0, task: task(event, false) };
    let last = Some(Position { level: 2, pass: 0, id: 2 });
    machine.handle(now, Input::PageRead { tasks: vec![stored(1), stored(2)], last, full: false }, &mut out);
    out.clear();
    machine.handle(now + Duration::from_secs(1), Input::Tick, &mut out);
    let known = |ask| out.iter().any(|output| matches!(output, Output::AckAdd { ask: acked } if *acked == AskId(ask)));
    assert!(known(1) && known(2) && !known(3));
    let written =
        out.iter().find_map(|output| if let Output::Append { tasks, .. } = output { Some(tasks) } else { None });
    assert_eq!(written.unwrap().iter().map(|stored| stored.task.scheduled_event_id).collect::<Vec<_>>(), [3]);
    assert_eq!(machine.backlog_count(), 3);
    let added: f32 = machine.describe(now).stats.values().map(|stats| stats.tasks_add_rate).sum();
    assert!(added.abs() < f32::EPSILON, "they were added before");
}

/// A partition moves to another node while a task is in flight to a worker that never receives it. The sender may have
/// moved too, so the task is returned to its run.
#[test]
fn an_undelivered_task_is_returned_to_its_run() {
    let now = Timestamp::from_nanos(1_700_000_000_000_000_000);
    let mut machine = QueueMachine::new(PartitionRole::Root, Settings::default(), now);
    let mut handle = |input| {
        let mut out = Vec::new();
        machine.handle(now, input, &mut out);
        out
    };
    handle(Input::Opened);
    handle(Input::LeaseAcquired { range_id: 2 });
    handle(Input::Surveyed(BacklogSurvey { levels: Vec::new() }));
    let ask = AskId(1);
    handle(Input::PollArrived { poll: PollId(1), deadline: now + Duration::from_secs(60) });
    let out = handle(Input::TaskAdded { ask, task: Arc::default(), until: None });
    let started =
        out.iter().find_map(|output| if let Output::Start { start, .. } = output { Some(*start) } else { None });
    let start = started.unwrap();
    handle(Input::Started { start, outcome: StartOutcome::Delivered });
    assert_eq!(handle(Input::Drain), []);
    let out = handle(Input::Lost { start, request_id: "here:1".to_owned(), ask: AskId(2) });
    let task = Arc::new(QueuedTask { start_request_id: "here:1".to_owned(), ..QueuedTask::default() });
    assert_eq!(out, [Output::Return { task, ask: Some(ask) }]);
    assert!(machine.is_drained());
}

/// The parent may have given the task to a worker. If the child rejected it now, its sender would offer it again.
#[test]
fn a_draining_child_waits_for_the_outcome_of_a_forwarded_task() {
    let now = Timestamp::from_nanos(1_700_000_000_000_000_000);
    let ask = AskId(1);
    for parent_responds in [true, false] {
        let mut machine = QueueMachine::new(PartitionRole::Child, Settings::default(), now);
        let mut handle = |at, input| {
            let mut out = Vec::new();
            machine.handle(at, input, &mut out);
            out
        };
        handle(now, Input::Opened);
        handle(now, Input::LeaseAcquired { range_id: 2 });
        handle(now, Input::Surveyed(BacklogSurvey { levels: Vec::new() }));
        let out = handle(now, Input::TaskAdded { ask, task: Arc::default(), until: None });
        let [Output::ForwardTask { forward, .. }] = out[..] else { panic!("{out:?}") };
        assert_eq!(handle(now, Input::Drain), []);
        if parent_responds {
            let out = handle(now, Input::TaskForwarded { forward, outcome: Forwarded::Done });
            assert_eq!(out, [Output::AckAdd { ask }]);
        } else {
            let out = handle(now + Duration::from_secs(60), Input::Tick);
            assert_eq!(out, [Output::RefuseAdd { ask, refusal: AddRefusal::Stopping }]);
        }
        assert!(machine.is_drained());
    }
}
