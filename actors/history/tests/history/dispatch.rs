//! Dispatch of tasks to their queues.

use perdure_kernel::{ErrorKind, ServiceError};
use perdure_persistence::{Operation, StoreErrorKind};
use perdure_proto::{
    api::command::command::Attributes,
    peer::{AwaitsWorker, ReturnTask},
    records::QueuedTask,
};
use perdure_rpc::{Address, matching::AddTask};

use crate::kit::*;

/// A node with a workflow whose first task is on offer.
async fn on_offer() -> (World, Node, Offered) {
    let mut world = World::new();
    let node = world.boot().await;
    node.ask("order", start("order")).await.unwrap();
    let offered = world.matching.offer().await;
    (world, node, offered)
}

#[test]
fn a_rejected_task_is_offered_again_and_a_dropped_one_is_not() {
    run(async {
        let mut world = World::new();
        let node = world.boot().await;
        node.ask("order", start("order")).await.unwrap();
        for _ in 0..3 {
            let offered = world.matching.offer().await;
            answer(offered, Err(ServiceError::unavailable("the queue is moving")));
            settle().await;
            assert!(world.matching.try_offer().is_none(), "not in a loop");
        }
        // The offer is dropped without a response. Its outcome is unknown, so it is retried.
        drop(world.matching.offer().await);
        let task = world.matching.task().await;
        pass(secs(10)).await;
        assert!(world.matching.try_offer().is_none());
        node.ask("other", start("other")).await.unwrap();
        let offered = world.matching.offer().await;
        answer(offered, Err(ServiceError::invalid_argument("no such queue")));
        pass(secs(10)).await;
        assert!(world.matching.try_offer().is_none());
        node.take_workflow_task(&task).await.unwrap();
    });
}

/// A workflow task that seemed lost went to a second worker, and both complete it. The second completion has no effect,
/// so it must not succeed or get the activities from the first worker's response. The first worker retries if it never
/// got its response.
#[test]
fn the_second_completion_of_a_workflow_task_gets_no_activities() {
    run(async {
        let (_world, node, offered) = on_offer().await;
        let first = node.take_workflow_task_as(&offered.request, "queue-1:7").await.unwrap();
        let second = node.take_workflow_task_as(&offered.request, "queue-2:1").await.unwrap();
        let mut command = schedule_activity("pack");
        if let Some(Attributes::ScheduleActivityTaskCommandAttributes(activity)) = &mut command.attributes {
            activity.request_eager_execution = true;
        }
        let answer = node.decide(&first, vec![command.clone()]).await.unwrap();
        assert_eq!(answer.activity_tasks.len(), 1);
        assert_eq!(node.decide(&first, vec![command.clone()]).await.unwrap(), answer);
        assert_eq!(node.decide(&second, vec![command]).await.unwrap_err().kind, ErrorKind::NotFound);
    });
}

/// The shard lost its lease, and with it a start that was in memory only. A queue's response to the earlier offer must
/// be ignored, because the worker that got the task will be rejected.
#[test]
fn a_response_to_an_offer_from_a_lost_lease_is_ignored() {
    run(async {
        let (world, node, before) = on_offer().await;
        node.take_workflow_task_as(&before.request, "queue-1:7").await.unwrap();
        world.script.fail(Operation::Commit, 0, Fault::Before(StoreErrorKind::LeaseLost));
        node.ask("other", start("other")).await.unwrap_err();
        let again = world.matching.offer().await;

        answer(before, Ok(()));
        settle().await;
        // The queue that now has the task crashes.
        drop(again);
        pass(secs(5)).await;
        let offered = world.matching.try_offer().expect("the task is offered until a worker has it");
        node.take_workflow_task(&take(offered)).await.unwrap();
    });
}

async fn give_back(node: &Node, task: &AddTask, start: &str) -> bool {
    let task = QueuedTask { start_request_id: start.to_owned(), ..task.task.clone() };
    let request = ReturnTask { task: Some(task), is_workflow_task: true, task_queue: "queue".to_owned() };
    node.history.ask(Address::new(node.key("order"), ""), node.caller(), Box::new(request), None).await.unwrap()
}

/// A moving queue has a start whose response was lost, and the shard has moved since it offered the task.
#[test]
fn a_task_that_its_queue_gives_back_is_offered_with_its_start() {
    run(async {
        let (world, node, offered) = on_offer().await;
        let task = offered.request.clone();
        let started = shared(node.take_workflow_task_as(&task, "queue-1:7").await.unwrap());
        assert!(!give_back(&node, &task, "queue-1:7").await, "the shard hears it from the queue's refusal");

        answer(offered, Ok(()));
        settle().await;
        assert!(give_back(&node, &task, "queue-1:6").await);
        settle().await;
        assert!(world.matching.try_offer().is_none(), "another start than the one that there is");
        assert!(give_back(&node, &task, "queue-1:7").await);
        let again = world.matching.task().await;
        assert_eq!(again.task.start_request_id, "queue-1:7");
        assert_eq!(shared(node.take_workflow_task_as(&again, "queue-1:7").await.unwrap()), started);
    });
}

/// A stopping queue returns the task. The next queue may store it before a worker polls.
#[test]
fn a_task_that_is_offered_again_keeps_its_start() {
    run(async {
        let (world, node, offered) = on_offer().await;
        let started = shared(node.take_workflow_task_as(&offered.request, "queue-1:7").await.unwrap());
        answer(offered, Err(ServiceError::unavailable("the task queue is being stopped")));
        pass(secs(1)).await;
        let offered = world.matching.offer().await;
        let task = offered.request.clone();
        assert_eq!(task.task.start_request_id, "queue-1:7");
        answer(offered, Ok(()));
        settle().await;
        assert_eq!(shared(node.take_workflow_task_as(&task, "queue-1:7").await.unwrap()), started);
    });
}

/// A queue that crashes between a start and its delivery has given the task to no worker. If it had stored the task,
/// only its successor knows of it. Two workers may then have the same workflow task, but never the same activity.
#[test]
fn the_next_queue_takes_over_the_start_of_a_crashed_queue() {
    run(async {
        let (world, node, offered) = on_offer().await;
        let task = offered.request.clone();
        let started = shared(node.take_workflow_task_as(&task, "queue-1:7").await.unwrap());
        let again = node.take_workflow_task_as(&task, "queue-1:8").await.unwrap_err();
        assert_eq!(again.kind, ErrorKind::StaleTask, "the queue itself knows who has it");
        assert_eq!(shared(node.take_workflow_task_as(&task, "queue-2:1").await.unwrap()), started);
        answer(offered, Ok(()));
        settle().await;
        assert_eq!(shared(node.take_workflow_task_as(&task, "queue-3:1").await.unwrap()), started);

        node.decide(&started, vec![schedule_activity("pack")]).await.unwrap();
        let offered = world.matching.offer().await;
        let task = offered.request.clone();
        let started = node.take_activity_task_as(&task, "queue-1:7").await.unwrap();
        assert_eq!(node.take_activity_task_as(&task, "queue-2:1").await.unwrap(), started);
        answer(offered, Ok(()));
        settle().await;
        let late = node.take_activity_task_as(&task, "queue-3:1").await.unwrap_err();
        assert_eq!(late.kind, ErrorKind::StaleTask);
    });
}

#[test]
fn a_task_whose_sticky_worker_is_gone_goes_to_the_normal_queue() {
    run(async {
        let mut world = World::new();
        let node = world.boot().await;
        node.ask("order", start("order")).await.unwrap();
        let task = world.workflow_task(&node).await;
        let mut completion = decisions(&task, Vec::new());
        completion.request.sticky_attributes = sticky("worker-1");
        node.ask("order", completion).await.unwrap();
        node.ask("order", signal("order", "one")).await.unwrap();
        let offered = world.matching.offer().await;
        assert!(is_sticky(&offered.request));
        answer(offered, Err(ServiceError::new(ErrorKind::StickyWorkerUnavailable, "nobody polls")));
        settle().await;
        let task = world.matching.try_offer().map(take).unwrap();
        assert_eq!((is_sticky(&task), &*task.queue.name), (false, QUEUE));
        let taken = node.take_workflow_task(&task).await.unwrap();
        // A worker without the workflow in its cache gets the full history.
        assert_eq!(events_of(&taken)[0].event_id, 1);
        node.decide(&taken, vec![complete_workflow()]).await.unwrap();
    });
}

#[test]
fn a_sticky_worker_gets_only_new_events() {
    run(async {
        let mut world = World::new();
        let node = world.boot().await;
        node.ask("order", start("order")).await.unwrap();
        let task = world.workflow_task(&node).await;
        let mut completion = decisions(&task, Vec::new());
        completion.request.sticky_attributes = sticky("worker-1");
        node.ask("order", completion).await.unwrap();
        for crashes in [false, true] {
            node.ask("order", signal("order", if crashes { "two" } else { "one" })).await.unwrap();
            let task = world.matching.task().await;
            assert!(is_sticky(&task));
            let taken = node.take_workflow_task(&task).await.unwrap();
            let first = events_of(&taken)[0].event_id;
            assert_eq!(first, taken.previous_started_event_id + 1);
            let mut completion = decisions(&taken, Vec::new());
            completion.request.sticky_attributes = sticky("worker-1");
            node.ask("order", completion).await.unwrap();
        }
    });
}

#[test]
fn tasks_wait_for_a_namespace_that_is_not_known_yet() {
    run(async {
        let (mut world, node, first) = on_offer().await;
        world.namespaces.set_unknown(true);
        let node = world.crash(node).await;
        drop(first);
        pass(secs(10)).await;
        assert!(world.matching.try_offer().is_none());
        world.namespaces.set_unknown(false);
        let task = world.matching.task().await;
        node.take_workflow_task(&task).await.unwrap();
    });
}

/// Responses that arrive while the lease is being reacquired must neither be lost nor keep the shard busy.
#[test]
fn answers_about_tasks_of_an_earlier_lease_do_no_harm() {
    run(async {
        use perdure_persistence::{Operation, StoreErrorKind};
        let (world, node, offered) = on_offer().await;
        world.script.fail(Operation::Commit, 0, Fault::Before(StoreErrorKind::LeaseLost));
        for _ in 0..5 {
            world.script.fail(Operation::AcquireShard, 0, Fault::Before(StoreErrorKind::Unavailable));
        }
        node.ask("other", start("other")).await.unwrap_err();
        answer(offered, Err(ServiceError::unavailable("the queue is moving")));
        pass(secs(5)).await;
        let tasks = world.matching.take_all();
        assert_eq!(tasks.len(), 1);
        node.take_workflow_task(&tasks[0]).await.unwrap();
    });
}

/// Rows of finished tasks are deleted in batches. Leftover tasks are not run again, and no queue has to keep them until
/// a worker polls.
#[test]
fn finished_tasks_are_not_offered_after_a_restart() {
    run(async {
        for orderly in [false, true] {
            let mut world = World::new();
            world.archetypes = tally::registry().into();
            let node = world.boot().await;
            for id in ["a", "b", "c"] {
                node.ask(id, start(id)).await.unwrap();
            }
            for _ in 0..3 {
                let task = world.workflow_task(&node).await;
                let events = node.events(&task.workflow_execution.as_ref().unwrap().workflow_id, "").await;
                node.decide(&task, one_activity(&events)).await.unwrap();
            }
            let activities = [world.matching.task().await, world.matching.task().await, world.matching.task().await];
            let done = node.take_activity_task(&activities[0]).await.unwrap();
            node.complete_activity(&done).await.unwrap();
            node.take_activity_task(&activities[1]).await.unwrap();
            let next = world.matching.task().await;
            assert!(is_workflow(&next));
            let node = if orderly {
                assert!(node.stop().await.complete);
                world.boot().await
            } else {
                world.crash(node).await
            };
            settle().await;
            // One activity and one workflow task wait for a worker. A graceful stop records that their queues have
            // them.
            let offered = world.matching.take_all();
            assert_eq!(offered.len(), if orderly { 0 } else { 2 }, "{offered:?}");
            assert!(offered.iter().all(|task| task.task.offered_before), "their queues may have them");
            let mut awaited = Vec::new();
            for task in activities.iter().chain([&next]) {
                let execution = task.task.execution.clone().unwrap();
                let to = Address::new(node.key(&execution.business_id), &execution.run_id);
                let request = AwaitsWorker { task: Some(task.task.clone()), is_workflow_task: is_workflow(task) };
                awaited.push(node.history.ask(to, node.caller(), request, None).await.unwrap());
            }
            assert_eq!(awaited, [false, false, true, true]);
            node.take_activity_task(&activities[2]).await.unwrap();
            node.take_workflow_task(&next).await.unwrap();
        }
    });
}
