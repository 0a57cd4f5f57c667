//! Shard movement: nodes that join, leave, crash or have different views.

use std::{collections::BTreeMap, fmt::Debug};

use futures::FutureExt;
use perdure_kernel::{ErrorKind, ServiceError, ShardId, error::Retry};
use perdure_persistence::Operation;
use perdure_proto::api::{
    common::WorkflowExecution,
    enums::{ParentClosePolicy, UpdateWorkflowExecutionLifecycleStage as Stage, WorkflowExecutionStatus as Status},
    history::history_event::Attributes,
    workflowservice as ws,
};
use perdure_rpc::other_workflows::ChildStart;
use tokio::time::timeout;

use crate::kit::*;

const SHARDS: u32 = 16;

fn ids() -> Vec<String> {
    (0..24).map(|number| format!("order-{number}")).collect()
}

/// Counts the signals in a workflow's history by name.
async fn signals(node: &Node, id: &str) -> BTreeMap<String, usize> {
    let mut names = BTreeMap::new();
    for event in node.events(id, "").await {
        if let Some(Attributes::WorkflowExecutionSignaledEventAttributes(signaled)) = event.attributes {
            *names.entry(signaled.signal_name).or_default() += 1;
        }
    }
    names
}

/// A signal in flight: its workflow id, its name and its response.
type Signal = (String, String, Pending<ws::SignalWorkflowExecutionResponse>);

/// Signals all workflows through all nodes.
fn round(nodes: &[&Node], number: usize) -> Vec<Signal> {
    let mut sent = Vec::new();
    for (through, node) in nodes.iter().enumerate() {
        for id in ids() {
            let name = format!("{number}-{through}");
            let answer = node.send(&id, signal(&id, &name));
            sent.push((id, name, answer));
        }
    }
    sent
}

/// Load balancers and probes use this to tell that a node is ready.
#[test]
fn a_node_is_loaded_when_it_has_the_leases_of_its_shards() {
    run(async {
        let mut cluster = Cluster::new(SHARDS);
        cluster.world.script.refuse_writes(true);
        cluster.start("a:1", &["a:1"]).await;
        assert!(timeout(secs(60), cluster.node("a:1").loaded()).await.is_err());
        cluster.world.script.refuse_writes(false);
        timeout(secs(5), cluster.node("a:1").loaded()).await.unwrap();

        // A joining node must first acquire its shards. A node that is not a member is not ready.
        cluster.start("b:1", &["a:1", "b:1"]).await;
        assert!(cluster.node("b:1").loaded().now_or_never().is_none());
        cluster.sees("a:1", &["b:1"]);
        timeout(secs(5), cluster.node("b:1").loaded()).await.unwrap();
        assert!(cluster.node("a:1").loaded().now_or_never().is_none());
    });
}

/// Another node took the shard, found the task already in its queue, and deleted its row. The first node is unaware, so
/// a start that it kept in memory would be the only copy.
#[test]
fn a_task_that_waited_in_its_queue_is_started_with_the_lease_alone() {
    run(async {
        let mut cluster = Cluster::new(1);
        cluster.start("a:1", &["a:1"]).await;
        cluster.node("a:1").ask("order", start("order")).await.unwrap();
        let task = cluster.world.matching.task().await;
        cluster.start("b:1", &["b:1"]).await;
        cluster.world.matching.task().await;
        assert_eq!(cluster.node("a:1").take_workflow_task(&task).await.unwrap_err().kind, ErrorKind::Unavailable);
        pass(secs(5)).await;
        cluster.node("a:1").take_workflow_task(&task).await.unwrap();
    });
}

/// Another node took the shard and offers the task again. The first node still offers it too, and gets the start
/// request for either copy. The other node forgets the task once it starts, so the start must be stored.
#[test]
fn a_task_that_another_owner_offers_is_started_with_the_lease_alone() {
    run(async {
        for started_before in [false, true] {
            let mut cluster = Cluster::new(1);
            cluster.world.settings.lazy_flush = secs(3_600);
            cluster.start("a:1", &["a:1"]).await;
            cluster.node("a:1").ask("order", start("order")).await.unwrap();
            let first = cluster.world.matching.offer().await;
            if started_before {
                cluster.node("a:1").take_workflow_task_as(&first.request, "a:1").await.unwrap();
            }
            cluster.start("b:1", &["b:1"]).await;
            let task = cluster.world.matching.task().await;
            let answer = cluster.node("a:1").take_workflow_task_as(&task, "b:1").await;
            cluster.start("c:1", &["c:1"]).await;
            let stored = cluster.node("c:1").events("order", "").await.len();
            assert_eq!(stored, if answer.is_ok() { 3 } else { 2 }, "{started_before}");
        }
    });
}

/// The panic loses the task's start, so the earlier delivery to a worker no longer counts.
#[test]
fn a_shard_that_panicked_ignores_responses_to_earlier_offers() {
    run(async {
        let mut world = World::new();
        world.settings.lazy_flush = secs(3_600);
        let node = world.boot().await;
        node.ask("order", start("order")).await.unwrap();
        let before = world.matching.offer().await;
        node.take_workflow_task_as(&before.request, "a:1").await.unwrap();
        world.script.panic_in_next_call();
        node.ask("other", signal("other", "go")).await.unwrap_err();
        let after = world.matching.offer().await;
        before.reply.send(Ok(()));
        after.refuse(ServiceError::unavailable("not stored"));
        let again = timeout(secs(60), world.matching.task()).await;
        assert!(again.is_ok(), "the task is forgotten");
    });
}

/// Every request gets a response while shards move, and every acknowledged change is applied once.
#[test]
fn a_task_that_both_owners_of_a_moved_shard_have_offered_starts_once() {
    run(async {
        let (mut cluster, both) = (Cluster::new(SHARDS), ["a:1", "b:1"]);
        cluster.start("a:1", &both).await;
        cluster.start("b:1", &both).await;
        let id = cluster.id_at("a:1", &both);
        cluster.node("a:1").ask(&id, start(&id)).await.unwrap();
        let first = cluster.world.matching.offer().await;
        cluster.all_see(&["b:1"]);
        let second = cluster.world.matching.task().await;
        let node = cluster.node("b:1");
        node.take_workflow_task_as(&second, "queue-2:1").await.unwrap();
        pass(secs(5)).await;
        assert_eq!(
            node.take_workflow_task_as(&first.request, "queue-1:1").await.unwrap_err().kind,
            ErrorKind::StaleTask
        );
    });
}

#[test]
fn a_new_owner_waits_for_a_slow_hand_over() {
    run(async {
        let (mut cluster, both) = (Cluster::new(SHARDS), ["a:1", "b:1"]);
        cluster.world.settings.lazy_flush = secs(3_600);
        cluster.start("a:1", &both).await;
        cluster.start("b:1", &both).await;
        let id = cluster.id_at("a:1", &both);
        cluster.node("a:1").ask(&id, start(&id)).await.unwrap();
        let task = cluster.node("a:1").take_workflow_task(&cluster.world.matching.task().await).await.unwrap();
        cluster.world.script.hold_next(Operation::Commit, Moment::Call);
        cluster.all_see(&["b:1"]);
        settle().await;
        cluster.node("b:1").decide(&task, vec![complete_workflow()]).await.unwrap();
    });
}

#[test]
fn after_a_failover_reads_come_from_the_store_before_the_lease_check_returns() {
    run(async {
        let mut cluster = Cluster::new(1);
        cluster.start("a:1", &["a:1"]).await;
        cluster.node("a:1").ask("order", start("order")).await.unwrap();
        cluster.world.matching.task().await;
        cluster.world.script.hold();
        cluster.sees_failover("a:1", &["a:1"]);
        settle().await;
        let loads = cluster.world.script.count(Operation::LoadExecution);
        cluster.node("a:1").events("order", "").await;
        assert_eq!(cluster.world.script.count(Operation::LoadExecution), loads + 1);
        cluster.world.script.release();
    });
}

#[test]
fn a_duplicate_is_acknowledged_only_after_a_lease_check() {
    async fn check<R: Debug + 'static>(world: &World, send: impl Fn() -> Pending<R>) {
        send().wait().await.unwrap();
        world.script.hold();
        let mut duplicate = send();
        pass(secs(1)).await;
        assert!(!duplicate.is_answered(), "{}", std::any::type_name::<R>());
        world.script.release();
        duplicate.wait().await.unwrap();
    }

    run(async {
        let mut cluster = Cluster::new(1);
        cluster.world.archetypes = tally::registry().into();
        cluster.start("a:1", &["a:1"]).await;
        let node = cluster.node("a:1");
        let child = ChildStart {
            request: *start_as("child", "parent:5"),
            parent_namespace_id: String::new(),
            parent_namespace: String::new(),
            parent: WorkflowExecution::default(),
            initiated_event_id: 5,
            root: WorkflowExecution::default(),
            time_skipping: None,
        };
        let world = &cluster.world;
        check(world, || node.send("child", Box::new(child.clone()))).await;
        check(world, || node.send("order", start_as("order", "first"))).await;
        check(world, || node.send("order", signal("order", "once"))).await;
        check(world, || node.tally("t", tally::Input::Read)).await;
    });
}

#[test]
fn a_moved_queue_does_not_repeat_a_workflow_task_from_its_backlog() {
    run(async {
        let mut cluster = Cluster::new(1);
        cluster.start("a:1", &["a:1"]).await;
        let node = cluster.node("a:1");
        node.ask("order", start("order")).await.unwrap();
        let task = cluster.world.matching.task().await;
        let started = node.take_workflow_task_as(&task, "queue-1:7").await.unwrap();
        for _ in 0..2 {
            assert_eq!(node.take_workflow_task_as(&task, "queue-2:1").await.unwrap_err().kind, ErrorKind::StaleTask);
            pass(secs(4)).await;
        }
        node.decide(&started, vec![complete_workflow()]).await.unwrap();
    });
}

#[test]
fn callers_do_not_notice_nodes_that_join_and_leave() {
    run(async {
        let mut cluster = Cluster::new(SHARDS);
        cluster.start("a:1", &["a:1"]).await;
        for id in ids() {
            cluster.node("a:1").ask(&id, start(&id)).await.unwrap();
        }
        let mut sent = Vec::new();
        let mut expected = BTreeMap::<String, usize>::new();
        for number in 0..12 {
            match number {
                2 => {
                    cluster.start("b:1", &["a:1", "b:1"]).await;
                    cluster.sees("a:1", &["a:1", "b:1"]);
                }
                5 => {
                    // One node gets the new view later than the others.
                    cluster.start("c:1", &["a:1", "b:1", "c:1"]).await;
                    cluster.sees("b:1", &["a:1", "b:1", "c:1"]);
                }
                6 => cluster.sees("a:1", &["a:1", "b:1", "c:1"]),
                8 => {
                    cluster.all_see(&["b:1", "c:1"]);
                    cluster.leave("a:1").await;
                }
                _ => {}
            }
            let nodes: Vec<&Node> = ["a:1", "b:1", "c:1"]
                .into_iter()
                .filter(|name| cluster.has(name))
                .map(|name| cluster.node(name))
                .collect();
            sent.extend(round(&nodes, number));
            pass(millis(7)).await;
        }
        for (id, name, answer) in sent {
            answer.wait().await.unwrap_or_else(|error| panic!("{id} {name}: {error:?}"));
            *expected.entry(id).or_default() += 1;
        }
        for id in ids() {
            let found = signals(cluster.node("b:1"), &id).await;
            assert!(found.values().all(|times| *times == 1), "{id}: {found:?}");
            assert_eq!(Some(&found.len()), expected.get(&id), "{id}");
        }
        // Each shard is on one node.
        let mut here = BTreeMap::<String, usize>::new();
        for shard in 1..=SHARDS {
            let node = cluster.node("c:1");
            let told = node.history.describe_shard(ShardId(shard), node.caller()).await.unwrap();
            assert!(told.range_id.is_some());
            *here.entry(told.owner).or_default() += 1;
        }
        assert_eq!(here.values().sum::<usize>(), SHARDS as usize);
    });
}

/// A node that unknowingly lost its shards has stale state. Its callers get retryable errors, and a task queue keeps
/// its tasks.
#[test]
fn a_stale_owner_returns_only_retryable_errors() {
    run(async {
        let mut cluster = Cluster::new(1);
        cluster.start("a:1", &["a:1"]).await;
        cluster.node("a:1").ask("order", start("order")).await.unwrap();
        cluster.node("a:1").ask("order", terminate("order")).await.unwrap();
        cluster.start("b:1", &["b:1"]).await;
        let again = Box::new(ws::StartWorkflowExecutionRequest { request_id: "again".into(), ..*start("order") });
        cluster.node("b:1").ask("order", again).await.unwrap();
        let unaware = cluster.node("a:1");
        let refused = unaware.ask("order", signal("order", "first")).await.unwrap_err();
        assert_eq!(refused.kind.retry(), Retry::Yes, "{refused:?}");
        unaware.ask("order", signal("order", "second")).await.unwrap();
        // With the lease held, the rejection is final.
        let refused = unaware.ask("never", signal("never", "third")).await.unwrap_err();
        assert_eq!(refused.kind, ErrorKind::NotFound);
    });
}

#[test]
fn a_stale_owner_does_not_reject_newer_events_as_invalid() {
    run(async {
        let mut cluster = Cluster::new(1);
        cluster.start("a:1", &["a:1"]).await;
        cluster.node("a:1").ask("order", start("order")).await.unwrap();
        cluster.start("b:1", &["b:1"]).await;
        let task = cluster.world.workflow_task(cluster.node("b:1")).await;
        cluster.node("b:1").decide(&task, Vec::new()).await.unwrap();
        let reset = ws::ResetWorkflowExecutionRequest {
            workflow_execution: execution("order", ""),
            workflow_task_finish_event_id: 4,
            request_id: "reset".into(),
            ..Default::default()
        };
        let refused = cluster.node("a:1").ask("order", Box::new(reset.clone())).await.unwrap_err();
        assert_eq!(refused.kind.retry(), Retry::Yes, "{refused:?}");
        cluster.node("a:1").ask("order", Box::new(reset)).await.unwrap();
    });
}

/// Waiting requests continue to wait at the new owner.
#[test]
fn waiting_requests_move_with_their_shard() {
    run(async {
        let mut cluster = Cluster::new(SHARDS);
        let both = ["a:1", "b:1"];
        cluster.start("a:1", &["a:1"]).await;
        let id = cluster.id_at("b:1", &both);
        let node = cluster.node("a:1");
        node.ask(&id, start(&id)).await.unwrap();
        let task = cluster.world.workflow_task(node).await;
        let mut closed = node.send(&id, watch_close(&id));
        let mut asked = node.send(&id, query(&id));
        let mut updated = node.send(&id, update(&id, "u", Stage::Completed));
        settle().await;
        cluster.start("b:1", &both).await;
        cluster.sees("a:1", &both);
        pass(secs(1)).await;
        assert!(!closed.is_answered() && !asked.is_answered() && !updated.is_answered());
        let (a, b) = (cluster.node("a:1"), cluster.node("b:1"));
        a.decide(&task, Vec::new()).await.unwrap();
        let worker = Updater::default();
        worker.work(&cluster.world, b).await.unwrap();
        updated.wait().await.unwrap();
        let question = cluster.world.matching.query().await;
        question.reply.send(Ok(Default::default()));
        asked.wait().await.unwrap();
        a.ask(&id, terminate(&id)).await.unwrap();
        assert_eq!(closed.wait().await.unwrap().history.unwrap().events.len(), 1);
    });
}

/// Changes that a node acknowledged survive its crash, and its shards are served again immediately.
#[test]
fn the_shards_of_a_node_that_dies_go_to_the_others() {
    run(async {
        let mut cluster = Cluster::new(SHARDS);
        for address in ["a:1", "b:1"] {
            cluster.start(address, &["a:1", "b:1"]).await;
        }
        for id in ids() {
            cluster.node("a:1").ask(&id, start(&id)).await.unwrap();
            cluster.node("a:1").ask(&id, signal(&id, "before")).await.unwrap();
        }
        cluster.kill("b:1").await;
        cluster.all_see(&["a:1"]);
        let node = cluster.node("a:1");
        let began = cluster.world.now();
        for id in ids() {
            node.ask(&id, signal(&id, "after")).await.unwrap();
            assert_eq!(signals(node, &id).await, BTreeMap::from([("before".to_owned(), 1), ("after".to_owned(), 1)]));
        }
        assert!(cluster.world.now().since(began) < secs(1));
    });
}

/// Each of two nodes considers itself the only one. Both make progress in short turns, and no acknowledged change is
/// lost. Then their views converge.
#[test]
fn two_owners_of_a_shard_do_not_contend_forever() {
    run(async {
        let mut cluster = Cluster::new(1);
        cluster.start("a:1", &["a:1"]).await;
        cluster.node("a:1").ask("order", start("order")).await.unwrap();
        cluster.start("b:1", &["b:1"]).await;
        let taken = cluster.world.script.count(Operation::AcquireShard);
        let mut acknowledged = BTreeMap::new();
        for number in 0..600 {
            let through = ["a:1", "b:1"][number % 2];
            let node = cluster.node(through);
            let name = format!("{number}");
            let answer = tokio::time::timeout(secs(1), node.ask("order", signal("order", &name))).await;
            if answer.is_ok_and(|answer| answer.is_ok()) {
                acknowledged.insert(name, 1);
            }
            pass(millis(100)).await;
        }
        let fights = cluster.world.script.count(Operation::AcquireShard) - taken;
        assert!(fights < 60, "{fights} in some minutes");
        assert!(acknowledged.len() > 200, "{} of 600", acknowledged.len());
        cluster.all_see(&["a:1", "b:1"]);
        pass(secs(60)).await;
        for through in ["a:1", "b:1"] {
            let found = signals(cluster.node(through), "order").await;
            assert!(found.values().all(|times| *times == 1), "{found:?}");
            let lost: Vec<_> = acknowledged.keys().filter(|name| !found.contains_key(*name)).collect();
            assert!(lost.is_empty(), "{lost:?}");
        }
    });
}

/// The owner requests its lease, and a node with a stale view takes the lease before the response arrives. That node
/// releases it immediately, and notifies the owner while the owner still waits.
#[test]
fn a_lease_that_was_gone_before_it_arrived_is_taken_again() {
    run(async {
        let mut cluster = Cluster::new(1);
        let all = ["a:1", "b:1"];
        let owner = cluster.owner_of_shard(ShardId(1), &all);
        let other = if owner == "a:1" { "b:1" } else { "a:1" };
        cluster.world.script.hold_next(Operation::AcquireShard, Moment::Answer);
        cluster.start(owner, &all).await;
        pass(secs(1)).await;
        cluster.start(other, &[other]).await;
        pass(secs(1)).await;
        cluster.sees(other, &all);
        pass(HELD).await;
        let node = cluster.node(owner);
        let told = node.history.describe_shard(ShardId(1), node.caller()).await.unwrap();
        // Each acquisition increments the range id.
        assert_eq!(told.range_id, i64::try_from(cluster.world.script.count(Operation::AcquireShard)).ok());
    });
}

/// A partitioned node requests a child's start, the parent closes, and another node takes the shard. The call arrives
/// when no parent waits for the child.
#[test]
fn a_child_that_is_started_after_its_parent_has_ended_ends_too() {
    run(async {
        let mut cluster = Cluster::new(SHARDS);
        let all = ["a:1", "b:1"];
        for address in all {
            cluster.start(address, &all).await;
        }
        let (parent, child) = (cluster.id_at("a:1", &all), cluster.id_at("b:1", &all));
        let node = cluster.node("a:1");
        node.ask(&parent, start(&parent)).await.unwrap();
        let task = cluster.world.workflow_task(node).await;
        cluster.network.part("a:1", "b:1", true);
        node.decide(&task, vec![start_child_with(&child, ParentClosePolicy::Terminate)]).await.unwrap();
        node.ask(&parent, terminate(&parent)).await.unwrap();
        cluster.all_see(&["b:1"]);
        pass(secs(2)).await;
        cluster.network.part("a:1", "b:1", false);
        pass(secs(60)).await;
        let status = cluster.node("b:1").ask(&child, describe(&child)).await;
        let status = status.map(|found| found.workflow_execution_info.unwrap().status());
        assert!(!matches!(status, Ok(Status::Running)), "nobody will ever let it begin");
    });
}

/// A partitioned node keeps serving shards that other nodes now own. Its requests go to the new owner as soon as it
/// learns of that owner.
#[test]
fn a_partitioned_node_forwards_its_requests() {
    run(async {
        let mut cluster = Cluster::new(1);
        let all = ["a:1", "b:1"];
        cluster.start("a:1", &all).await;
        cluster.start("b:1", &all).await;
        pass(secs(1)).await;
        let owner = cluster.owner_of("order", &all);
        let other = if owner == "a:1" { "b:1" } else { "a:1" };
        cluster.node(owner).ask("order", start("order")).await.unwrap();
        cluster.network.part("a:1", "b:1", true);
        cluster.sees(other, &[other]);
        pass(secs(1)).await;
        cluster.node(other).ask("order", signal("order", "there")).await.unwrap();
        // The write is fenced because the lease is lost. The caller gets no response until the request is applied.
        let mut asked = cluster.node(owner).send("order", signal("order", "here"));
        pass(millis(100)).await;
        assert!(!asked.is_answered());
        cluster.network.part("a:1", "b:1", false);
        cluster.sees(owner, &[other]);
        asked.wait().await.unwrap();
        let found = signals(cluster.node(owner), "order").await;
        assert_eq!(found, BTreeMap::from([("there".to_owned(), 1), ("here".to_owned(), 1)]));
    });
}
