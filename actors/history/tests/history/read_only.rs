//! A store that is read-only for a while because its disk is full.

use perdure_kernel::{ErrorKind, ServiceError, ServiceResult};
use perdure_persistence::Operation;
use perdure_proto::api::enums::{ResourceExhaustedCause, ResourceExhaustedScope, WorkflowExecutionStatus};

use super::commits::signal_names;
use crate::kit::{tally::Input::*, *};

/// Asserts the error that a change gets immediately.
fn require_refusal<T: std::fmt::Debug>(answer: ServiceResult<T>) {
    let refusal = ServiceError::not_stored("as the test wants it");
    let (cause, scope) = (ResourceExhaustedCause::PersistenceStorageLimit, ResourceExhaustedScope::System);
    assert_eq!(refusal.kind, ErrorKind::ResourceExhausted { cause, scope });
    assert_eq!(answer.unwrap_err(), refusal);
}

#[test]
fn a_full_disk_serves_reads_and_rejects_changes() {
    run(async {
        let mut world = World::new();
        world.archetypes = tally::registry().into();
        let mut node = world.boot().await;
        for id in ["a", "b"] {
            node.ask(id, start(id)).await.unwrap();
        }
        node.tally("t", Put("a", 1)).wait().await.unwrap();
        let tasks = world.matching.take_all();
        for restarts in [false, true] {
            world.script.refuse_writes(true);
            if restarts {
                node = world.crash(node).await;
            } else {
                // The first change is attempted.
                let error = node.ask("a", signal("a", "first")).await.unwrap_err();
                assert_eq!(error.kind, ErrorKind::Unavailable);
                assert!(error.message.contains("nothing changed; try again"), "{error}");
            }
            let began = world.now();
            settle().await;
            for _ in 0..3 {
                require_refusal(node.ask("a", signal("a", "refused")).await);
                require_refusal(node.ask("new", start("new")).await);
                require_refusal(node.take_workflow_task(&tasks[0]).await);
                require_refusal(node.tally("t", Put("a", 2)).wait().await);
                assert_eq!(node.status("a").await, WorkflowExecutionStatus::Running);
                assert_eq!(kinds(&node.events("b", "").await).len(), 2);
                assert_eq!(node.tally("t", Read).wait().await.unwrap(), Some(1));
            }
            // The query's workflow task cannot complete.
            require_refusal(node.ask("a", query("a")).await);
            assert_eq!(world.now(), began, "nobody waits");
            world.script.refuse_writes(false);
            pass(secs(1)).await;
            node.ask("a", signal("a", if restarts { "two" } else { "one" })).await.unwrap();
        }
        assert_eq!(signal_names(&node.events("a", "").await), ["one", "two"]);
        for id in ["a", "b"] {
            world.work_until_closed(&node, id).await;
        }
    });
}

/// The shard retries the lease acquisition, which is a write, but not in a busy loop.
#[test]
fn a_long_poll_gets_new_events_once_writes_resume() {
    run(async {
        let mut world = World::new();
        let node = world.boot().await;
        let run_id = node.ask("order", start("order")).await.unwrap().run_id;
        world.script.refuse_writes(true);
        node.ask("order", signal("order", "one")).await.unwrap_err();
        settle().await;
        let mut news = node.send("order", watch("order", &run_id, 3));
        let asked = world.script.count(Operation::AcquireShard);
        pass(secs(10)).await;
        assert!(!news.is_answered());
        assert_eq!(world.script.count(Operation::AcquireShard), asked + 10);
        world.script.refuse_writes(false);
        pass(secs(1)).await;
        assert!(!news.is_answered());
        node.ask("order", signal("order", "one")).await.unwrap();
        let history = news.wait().await.unwrap().history.unwrap();
        assert_eq!(signal_names(&history.events), ["one"]);
    });
}
