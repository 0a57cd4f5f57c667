//! Property tests: invariants that hold for any sequence of operations.

use std::time::Duration;

use perdure_execution::schedule::Input;
use perdure_proto::api::{
    enums::{ScheduleOverlapPolicy as Policy, WorkflowExecutionStatus as Status},
    schedule::SchedulePatch,
    workflowservice as ws,
};
use proptest::prelude::*;

use crate::kit::*;

#[derive(Clone, Debug)]
enum Happening {
    Pass(u16),
    /// The server is down.
    Outage(u16),
    End(u8, u8),
    /// A workflow disappears without notifying the schedule.
    Vanish(u8),
    Trigger(u8),
    Backfill(u8, u8),
    Pause(bool),
    Update(u8, u16, u8),
    Taken(u8),
}

const POLICIES: [Policy; 7] = [
    Policy::Unspecified,
    Policy::Skip,
    Policy::BufferOne,
    Policy::BufferAll,
    Policy::CancelOther,
    Policy::TerminateOther,
    Policy::AllowAll,
];

fn happenings() -> impl Strategy<Value = Vec<Happening>> {
    use Happening::*;
    let one = prop_oneof![
        6 => (0_u16..600).prop_map(Pass),
        2 => (0_u16..2000).prop_map(Outage),
        6 => (0_u8..4, 0_u8..5).prop_map(|(which, how)| End(which, how)),
        1 => (0_u8..4).prop_map(Vanish),
        2 => (0_u8..7).prop_map(Trigger),
        1 => (0_u8..20, 0_u8..7).prop_map(|(minutes, policy)| Backfill(minutes, policy)),
        2 => any::<bool>().prop_map(Pause),
        1 => (0_u8..7, 10_u16..300, 0_u8..5).prop_map(|(policy, every, left)| Update(policy, every, left)),
        1 => (0_u8..10).prop_map(Taken),
    ];
    prop::collection::vec(one, 1..40)
}

fn happen(kit: &mut Kit, happening: &Happening) {
    match happening {
        Happening::Pass(seconds) => kit.pass(Duration::from_secs((*seconds).into())),
        Happening::Outage(seconds) => kit.now = kit.now + Duration::from_secs((*seconds).into()),
        Happening::End(which, how) => {
            let open: Vec<usize> = (0..kit.runs.len()).filter(|index| kit.runs[*index].open).collect();
            if let Some(index) = open.get(usize::from(*which)) {
                let status =
                    [Status::Completed, Status::Failed, Status::TimedOut, Status::Canceled, Status::Terminated];
                kit.end(*index, status[usize::from(*how)], None);
            }
        }
        Happening::Vanish(which) => {
            if let Some(run) = kit.runs.iter_mut().filter(|run| run.open).nth((*which).into()) {
                run.open = false;
            }
        }
        Happening::Trigger(policy) => kit.patch(trigger(POLICIES[usize::from(*policy)])),
        Happening::Backfill(minutes, policy) => {
            let policy = POLICIES[usize::from(*policy)];
            kit.patch(backfill(kit.now - u32::from(*minutes) * MINUTE, kit.now, policy));
        }
        Happening::Pause(true) => kit.patch(SchedulePatch { pause: "p".into(), ..Default::default() }),
        Happening::Pause(false) => kit.patch(SchedulePatch { unpause: "u".into(), ..Default::default() }),
        Happening::Update(policy, seconds, left) => {
            let mut changed = schedule(every((*seconds).into()), POLICIES[usize::from(*policy)]);
            let state = changed.state.as_mut().unwrap();
            (state.limited_actions, state.remaining_actions) = (*left > 0, i64::from(*left));
            let request = ws::UpdateScheduleRequest { schedule: Some(changed), ..Default::default() };
            kit.ask(Input::Update(Box::new(request))).unwrap();
        }
        Happening::Taken(minutes) => {
            kit.taken.insert(format!("w-2026-01-01T00:{minutes:02}:00Z"));
        }
    }
    kit.run_requests();
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, failure_persistence: None, ..ProptestConfig::default() })]

    /// For any sequence of operations: the state round-trips through storage, visibility stays current, each action
    /// starts once, at most one run is awaited, and the schedule never gets stuck.
    #[test]
    fn a_schedule_never_stops_silently(policy in 0_u8..7, happenings in happenings()) {
        let mut kit = Kit::with(POLICIES[usize::from(policy)]);
        for happening in &happenings {
            happen(&mut kit, happening);
            let running = kit.describe().info.unwrap().running_workflows;
            prop_assert!(running.len() <= 1, "{running:?}");
        }
        // Once all workflows have closed, the next scheduled action must start.
        let mut changed = schedule(every(600), Policy::Skip);
        changed.policies.as_mut().unwrap().pause_on_failure = false;
        kit.ask(Input::Update(Box::new(ws::UpdateScheduleRequest { schedule: Some(changed), ..Default::default() }))).unwrap();
        kit.run_requests();
        for _ in 0..5000 {
            let Some(open) = kit.runs.iter().position(|run| run.open) else { break };
            kit.complete(open);
        }
        let before = kit.runs.len();
        kit.taken.clear();
        kit.pass(Duration::from_secs(1500));
        prop_assert!(kit.runs.len() > before, "{:?}", kit.state().actions);
    }
}
