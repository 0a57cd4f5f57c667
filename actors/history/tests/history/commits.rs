//! The commit pipeline: no response precedes durability, and waiting decisions share a commit.

use perdure_proto::api::enums::WorkflowIdConflictPolicy;

use crate::kit::*;

#[test]
fn no_response_is_sent_before_its_commit_returns() {
    run(async {
        let mut world = World::new();
        let node = world.boot().await;
        for applied in [false, true] {
            let id = format!("order-{applied}");
            if applied {
                world.script.hold_after()
            } else {
                world.script.hold()
            }
            let mut started = node.send(&id, start(&id));
            let mut described = node.send(&id, describe(&id));
            let mut watched = node.send(&id, read(&id));
            pass(secs(3600)).await;
            assert_eq!(world.script.waiting(), 1);
            assert!(!started.is_answered() && !described.is_answered() && !watched.is_answered());
            assert!(world.matching.try_offer().is_none());

            world.script.release();
            settle().await;
            assert!(started.is_answered() && described.is_answered() && watched.is_answered());
            let task = world.matching.task().await;
            assert_eq!((run_of(&task).business_id, run_of(&task).run_id), (id, started.wait().await.unwrap().run_id));
        }
    });
}

#[test]
fn decisions_made_during_a_commit_share_the_next_commit() {
    run(async {
        let mut world = World::new();
        let node = world.boot().await;
        world.script.hold();
        let mut first = node.send("a", start("a"));
        settle().await;
        let mut others: Vec<_> = ["b", "c", "d", "e"].map(|id| node.send(id, start(id))).into();
        settle().await;
        assert_eq!((world.script.commits(), world.script.waiting()), (1, 1));

        world.script.release_one();
        settle().await;
        assert!(first.is_answered());
        assert!(others.iter_mut().all(|other| !other.is_answered()));
        assert_eq!((world.script.commits(), world.script.waiting()), (2, 1));
        assert_eq!(world.matching.take_all().len(), 1);

        world.script.release_one();
        settle().await;
        assert!(others.iter_mut().all(Pending::is_answered));
        assert_eq!(world.script.commits(), 2);
        assert_eq!(world.matching.take_all().len(), 4);
    });
}

#[test]
fn large_decisions_do_not_share_a_commit() {
    use perdure_proto::api::common::{Payload, Payloads};
    run(async {
        let mut world = World::new();
        let node = world.boot().await;
        world.script.hold();
        let payload = Payload { data: vec![7; 1_500_000].into(), ..Payload::default() };
        let mut starts = ["a", "b", "c", "d"].map(|id| {
            let mut request = start(id);
            request.input = Some(Payloads { payloads: vec![payload.clone()] });
            node.send(id, request)
        });
        settle().await;
        for answered in 1..=starts.len() {
            world.script.release_one();
            settle().await;
            assert_eq!(starts.iter_mut().map(Pending::is_answered).filter(|is| *is).count(), answered);
            assert_eq!(world.matching.take_all().len(), 1);
        }
        assert_eq!(node.violations(), []);
    });
}

/// One commit writes both runs, and another commit is in flight when it returns.
#[test]
fn requests_behind_a_run_and_its_successor_are_served_one_by_one() {
    run(async {
        let mut world = World::new();
        let node = world.boot().await;
        node.ask("a", start("a")).await.unwrap();
        world.script.hold();
        let mut again = start_as("a", "again");
        again.workflow_id_conflict_policy = WorkflowIdConflictPolicy::TerminateExisting.into();
        let started = node.send("a", again);
        settle().await;
        let other = node.send("b", start("b"));
        let signals = ["one", "two"].map(|name| node.send("a", signal("a", name)));
        settle().await;
        world.script.release_one();
        settle().await;
        world.script.release();
        started.wait().await.unwrap();
        other.wait().await.unwrap();
        for signal in signals {
            signal.wait().await.unwrap();
        }
        assert_eq!(node.violations(), []);
    });
}

#[test]
fn one_id_keeps_its_order_and_holds_up_no_other() {
    run(async {
        let mut world = World::new();
        let node = world.boot().await;
        for id in ["a", "b"] {
            node.ask(id, start(id)).await.unwrap();
        }
        world.script.hold();
        let mut signals: Vec<_> = ["one", "two", "three"].map(|name| node.send("a", signal("a", name))).into();
        let mut described = node.send("a", describe("a"));
        let mut other = node.send("b", describe("b"));
        settle().await;
        assert!(other.is_answered());
        assert!(!described.is_answered());

        for answered in 0..3 {
            let state: Vec<_> = signals.iter_mut().map(Pending::is_answered).collect();
            assert_eq!(state, (0..3).map(|index| index < answered).collect::<Vec<_>>());
            world.script.release_one();
            settle().await;
        }
        assert!(described.is_answered());
        assert_eq!(signal_names(&node.events("a", "").await), ["one", "two", "three"]);
    });
}

/// Names of the signals in a history.
pub(crate) fn signal_names(events: &[perdure_proto::api::history::HistoryEvent]) -> Vec<String> {
    use perdure_proto::api::history::history_event::Attributes;
    let name = |event: &perdure_proto::api::history::HistoryEvent| match &event.attributes {
        Some(Attributes::WorkflowExecutionSignaledEventAttributes(signal)) => Some(signal.signal_name.clone()),
        Some(_) | None => None,
    };
    events.iter().filter_map(name).collect()
}
