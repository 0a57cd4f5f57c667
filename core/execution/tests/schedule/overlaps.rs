//! The overlap policies: while something runs, and when several starts are due at once.

use perdure_proto::api::{
    enums::{ScheduleOverlapPolicy as Policy, WorkflowExecutionStatus as Status},
    schedule::SchedulePatch,
};

use crate::kit::*;

/// Three minutes with a workflow that keeps running.
fn busy(policy: Policy) -> Kit {
    let mut kit = Kit::with(policy);
    kit.pass(3 * MINUTE);
    kit
}

/// A four-minute outage.
fn after_outage(policy: Policy) -> Kit {
    let mut kit = Kit::with(policy);
    kit.now = kit.now + 4 * MINUTE;
    kit.wake();
    kit.run_requests();
    kit
}

#[test]
fn skip() {
    let mut kit = busy(Policy::Skip);
    assert_eq!((kit.started(), kit.record().skipped), (vec!["00:01:00Z"], 2));
    kit.complete(0);
    assert_eq!(kit.started(), ["00:01:00Z"]);
    kit.pass(MINUTE);
    assert_eq!(kit.started(), ["00:01:00Z", "00:04:00Z"]);
    let kit = after_outage(Policy::Skip);
    assert_eq!((kit.started(), kit.record().skipped), (vec!["00:01:00Z"], 3));
}

#[test]
fn buffer_one() {
    let mut kit = busy(Policy::BufferOne);
    assert_eq!((kit.started(), kit.record().skipped), (vec!["00:01:00Z"], 1));
    kit.complete(0);
    assert_eq!(kit.started(), ["00:01:00Z", "00:02:00Z"]);
    let mut kit = after_outage(Policy::BufferOne);
    assert_eq!((kit.started(), kit.record().skipped), (vec!["00:01:00Z"], 2));
    kit.complete(0);
    assert_eq!(kit.started(), ["00:01:00Z", "00:02:00Z"]);
}

#[test]
fn buffer_all() {
    for mut kit in [busy(Policy::BufferAll), after_outage(Policy::BufferAll)] {
        for index in 0..3 {
            assert_eq!(kit.runs.len(), index + 1);
            kit.complete(index);
        }
        assert_eq!(kit.started()[..3], ["00:01:00Z", "00:02:00Z", "00:03:00Z"]);
        assert_eq!(kit.record().skipped, 0);
    }
}

#[test]
fn buffered_starts_outlast_a_pause_unless_their_turn_comes_in_it() {
    let pause = || SchedulePatch { pause: "wait".into(), ..Default::default() };
    let mut kit = busy(Policy::BufferAll);
    kit.patch(pause());
    kit.patch(SchedulePatch { unpause: "go on".into(), ..Default::default() });
    kit.complete(0);
    assert_eq!((kit.started(), kit.record().skipped), (vec!["00:01:00Z", "00:02:00Z"], 0));
    kit.patch(pause());
    kit.complete(1);
    assert_eq!((kit.runs.len(), kit.record().skipped), (2, 1));
}

#[test]
fn waiting_behind_a_run_is_not_being_late() {
    let mut kit = Kit::new();
    let mut strict = schedule(every(60), Policy::BufferOne);
    strict.policies.as_mut().unwrap().catchup_window = Some(perdure_proto::Duration { seconds: 10, nanos: 0 });
    kit.create(strict).unwrap();
    kit.pass(4 * MINUTE);
    kit.complete(0);
    assert_eq!((kit.started(), kit.record().missed), (vec!["00:01:00Z", "00:02:00Z"], 0));
}

#[test]
fn cancel_and_terminate_other() {
    for (policy, told) in [(Policy::CancelOther, "cancel"), (Policy::TerminateOther, "terminate")] {
        let mut kit = busy(policy);
        assert_eq!((kit.started(), kit.record().skipped), (vec!["00:01:00Z"], 1));
        assert_eq!(kit.runs[0].told, [told], "once is enough");
        kit.end(0, Status::Canceled, None);
        kit.run_requests();
        assert_eq!(kit.started(), ["00:01:00Z", "00:03:00Z"], "the newest takes its place");
        let kit = after_outage(policy);
        assert_eq!((kit.started(), kit.record().skipped), (vec!["00:04:00Z"], 3));
    }
}

#[test]
fn allow_all() {
    for mut kit in [busy(Policy::AllowAll), after_outage(Policy::AllowAll)] {
        assert_eq!(kit.started()[..3], ["00:01:00Z", "00:02:00Z", "00:03:00Z"]);
        let told = kit.runs.iter().any(|run| !run.request.completion_callbacks.is_empty());
        assert!(!told && kit.describe().info.unwrap().running_workflows.is_empty(), "nobody waits for them");
    }
}

#[test]
fn a_vanished_run_does_not_block_the_schedule() {
    let mut kit = busy(Policy::BufferAll);
    kit.runs[0].open = false;
    kit.pass(6 * MINUTE);
    assert_eq!(kit.started(), ["00:01:00Z", "00:02:00Z"]);
}

#[test]
fn an_outage_loses_nothing_that_may_still_be_done() {
    let mut kit = Kit::new();
    kit.create(schedule(every(1), Policy::AllowAll)).unwrap();
    kit.now = kit.now + 50 * MINUTE;
    kit.pass(std::time::Duration::ZERO);
    assert_eq!(kit.runs.len(), 3000);
    assert_eq!((kit.record().dropped, kit.record().missed), (0, 0));
}

#[test]
fn missed_catchup_windows_are_counted() {
    let mut kit = Kit::new();
    let mut late = schedule(every(60), Policy::AllowAll);
    late.policies.as_mut().unwrap().catchup_window = Some(perdure_proto::Duration { seconds: 150, nanos: 0 });
    kit.create(late).unwrap();
    kit.now = kit.now + 10 * MINUTE;
    kit.pass(std::time::Duration::ZERO);
    assert_eq!(kit.started(), ["00:08:00Z", "00:09:00Z", "00:10:00Z"]);
    assert_eq!(kit.describe().info.unwrap().missed_catchup_window, 7);
}

#[test]
fn buffer_overflow_is_dropped_and_counted() {
    let mut kit = Kit::new();
    kit.create(schedule(every(1), Policy::BufferAll)).unwrap();
    kit.pass(20 * MINUTE);
    let info = kit.describe().info.unwrap();
    assert_eq!((info.buffer_size, info.buffer_dropped, info.action_count), (1000, 199, 1));
}
