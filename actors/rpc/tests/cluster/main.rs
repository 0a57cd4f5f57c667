//! Calls between nodes, in paused time: responses, errors, deadlines, cancellations, moves and broken connections.

// Tests drive nodes from tasks of their own.
#![allow(clippy::unwrap_used, clippy::disallowed_methods)]

mod kit;
mod released;
mod tcp;

use std::{
    sync::{Arc, mpsc},
    time::Duration,
};

use bytes::Bytes;
use futures::FutureExt;
use perdure_execution::activity;
use perdure_kernel::{BusinessKey, ErrorKind, NamespaceId, ServiceError, ServiceResult, ShardId};
use perdure_proto::api::{
    common::{Payload, Payloads},
    history::{History, HistoryEvent, history_event::Attributes},
    workflowservice as ws,
};
use perdure_rpc::{
    Address, Addressed, Ask, GossipWire, HistoryCall, MatchingCall, NamespaceSnapshots, QueueName, TaskType,
    WorkersCall, history::Acted, matching::Poll, transport::Network, workers::AboutWorkers,
};
use perdure_runtime::{Answer, Delivery, DeliveryOutcome, Reply};
use tokio::time::{Instant, sleep, timeout};

use crate::kit::{NAMESPACE, Node, id_at, run, secs, workflow};

const BOTH: [&str; 2] = ["a:1", "b:1"];
const ALL: [&str; 3] = ["a:1", "b:1", "c:1"];

fn two() -> (Network, Node, Node) {
    let network = Network::default();
    let (a, b) = (Node::start(&network, "a:1", &BOTH), Node::start(&network, "b:1", &BOTH));
    (network, a, b)
}

/// Waits long enough for work in flight to finish.
async fn settle() {
    sleep(Duration::from_millis(50)).await;
}

#[test]
fn a_remote_owner_responds() {
    run(async {
        let (_network, a, mut b) = two();
        let id = id_at("b:1", &BOTH);
        let (answer, ()) = tokio::join!(a.signal(&id, "r-1", a.caller_for(secs(7))), async {
            let signal = b.signalled().await;
            assert_eq!(signal.address, workflow(&id));
            let caller = &signal.ask.caller;
            assert_eq!((caller.namespace.name.as_str(), &*caller.client_name), ("tests", "temporal-go"));
            // The clocks differ by a minute; the time left does not.
            assert_eq!(caller.deadline, Some(b.now() + secs(7)));
            assert_eq!(signal.ask.request.request_id, "r-1");
            signal.accept();
        });
        answer.unwrap();
        // A call to a local owner stays local.
        let mut a = a;
        let here = id_at("a:1", &BOTH);
        let client = a.history.clone();
        let describe = ws::DescribeWorkflowExecutionRequest::default();
        let caller = a.caller();
        let asked = client.ask(workflow(&here), caller, describe, None);
        let (answer, ()) = tokio::join!(asked, async {
            match a.shards.next().await.unwrap().call {
                HistoryCall::DescribeWorkflow(ask) => ask.reply.send(Ok(Default::default())),
                other => panic!("{} came", other.name()),
            }
        });
        answer.unwrap();
    });
}

#[test]
fn an_error_arrives_intact() {
    run(async {
        let (_network, a, mut b) = two();
        let refusal = ServiceError::new(
            ErrorKind::WorkflowExecutionAlreadyStarted {
                start_request_id: "s".to_owned(),
                run_id: "r".to_owned(),
                first_execution_run_id: "f".to_owned(),
            },
            "Workflow execution is already running.",
        );
        let (answer, ()) = tokio::join!(a.signal(&id_at("b:1", &BOTH), "", a.caller()), async {
            b.signalled().await.ask.refuse(refusal.clone());
        });
        assert_eq!(answer.unwrap_err(), refusal);
        // If the owner drops a request, the error says that the outcome is unknown.
        let (answer, ()) = tokio::join!(a.signal(&id_at("b:1", &BOTH), "", a.caller()), async {
            drop(b.signalled().await);
        });
        assert_eq!(answer.unwrap_err().kind, ErrorKind::Unavailable);
    });
}

#[test]
fn cancellation_reaches_the_owner() {
    run(async {
        let (_network, a, mut b) = two();
        let id = id_at("b:1", &BOTH);
        let mut waiting = Box::pin(a.signal(&id, "r-1", a.caller()));
        assert!(waiting.as_mut().now_or_never().is_none());
        let signal = b.signalled().await;
        settle().await;
        assert!(!signal.ask.reply.is_closed());
        drop(waiting);
        settle().await;
        assert!(signal.ask.reply.is_closed());
        // The connection still serves other calls.
        let (answer, ()) = tokio::join!(a.signal(&id, "r-2", a.caller()), async { b.signalled().await.accept() });
        answer.unwrap();
        assert_eq!(a.troubles(), 0);
    });
}

#[test]
fn calls_about_one_thing_keep_their_order() {
    run(async {
        let (_network, a, mut b) = two();
        let id = id_at("b:1", &BOTH);
        let requests: Vec<String> = (0..200).map(|number| number.to_string()).collect();
        let signals = futures::future::join_all(requests.iter().map(|request| a.signal(&id, request, a.caller())));
        let (answers, ()) = tokio::join!(signals, async {
            for request in &requests {
                let signal = b.signalled().await;
                assert_eq!(signal.ask.request.request_id, *request);
                signal.accept();
            }
        });
        assert!(answers.iter().all(Result::is_ok));
    });
}

#[test]
fn a_moved_owner_is_followed() {
    run(async {
        let network = Network::default();
        let a = Node::start(&network, "a:1", &BOTH);
        // Node `b` knows of a third node that took the shard over.
        let _b = Node::start(&network, "b:1", &ALL);
        let mut c = Node::start(&network, "c:1", &ALL);
        let map = a.history.shard_map();
        let id = (0..)
            .map(|number| format!("order-{number}"))
            .find(|id| {
                let shard = map.shard_of(&workflow(id).key);
                let owner = |members: &[&str]| id_owner(shard, members);
                owner(&BOTH) == "b:1" && owner(&ALL) == "c:1"
            })
            .unwrap();
        let begun = Instant::now();
        let (answer, ()) = tokio::join!(a.signal(&id, "", a.caller()), async { c.signalled().await.accept() });
        answer.unwrap();
        assert!(begun.elapsed() < Duration::from_millis(10), "{:?}", begun.elapsed());
    });
}

fn id_owner(shard: ShardId, members: &[&str]) -> &'static str {
    let sees = kit::view("", members);
    ALL.into_iter().find(|address| *sees.shard_owner(shard).unwrap().address == **address).unwrap()
}

#[test]
fn a_redirect_loop_ends_in_an_error() {
    run(async {
        let network = Network::default();
        let a = Node::start(&network, "a:1", &BOTH);
        // Node `b`'s view contains only `a`.
        let mut b = Node::start(&network, "b:1", &["a:1"]);
        let begun = Instant::now();
        let refused = a.signal(&id_at("b:1", &BOTH), "", a.caller()).await.unwrap_err();
        assert_eq!(refused.kind, ErrorKind::Unavailable);
        assert!((secs(1)..=secs(10)).contains(&begun.elapsed()), "{:?}", begun.elapsed());
        assert!(b.shards.try_next().is_none());
        // As soon as the views agree, the call gets through.
        let (answer, ()) = tokio::join!(a.signal(&id_at("b:1", &BOTH), "", a.caller()), async {
            settle().await;
            b.sees(&BOTH);
            b.signalled().await.accept();
        });
        answer.unwrap();
    });
}

#[test]
fn an_unsent_call_is_retried() {
    run(async {
        let (network, a, mut b) = two();
        network.refuse("a:1", "b:1", true);
        let (answer, ()) = tokio::join!(a.signal(&id_at("b:1", &BOTH), "", a.caller()), async {
            sleep(secs(2)).await;
            assert_eq!(*a.gossip.connection_lost.lock().unwrap()[0], *"b:1");
            network.refuse("a:1", "b:1", false);
            b.signalled().await.accept();
        });
        answer.unwrap();
        assert!(b.shards.try_next().is_none());

        // Retries end at the caller's deadline, and are bounded without one.
        network.cut("a:1", "b:1");
        network.refuse("a:1", "b:1", true);
        settle().await;
        for (caller, longest) in [(a.caller_for(secs(3)), 3), (a.caller(), 10)] {
            let begun = Instant::now();
            let refused = a.signal(&id_at("b:1", &BOTH), "", caller).await.unwrap_err();
            assert_eq!(refused.kind, ErrorKind::Unavailable);
            assert_eq!(begun.elapsed().as_secs(), longest);
        }
    });
}

#[test]
fn a_sent_call_is_retried_only_if_idempotent() {
    run(async {
        let (network, a, mut b) = two();
        let id = id_at("b:1", &BOTH);
        let (answer, ()) = tokio::join!(a.signal(&id, "r-1", a.caller()), async {
            let first = b.signalled().await;
            network.cut("a:1", "b:1");
            let second = b.signalled().await;
            assert_eq!(second.ask.request, first.ask.request);
            assert!(first.ask.reply.is_closed());
            second.accept();
        });
        answer.unwrap();
        assert_eq!(a.troubles(), 1);

        let (answer, _first) = tokio::join!(a.signal(&id, "", a.caller()), async {
            let first = b.signalled().await;
            network.cut("a:1", "b:1");
            first
        });
        let refused = answer.unwrap_err();
        assert_eq!(refused.kind, ErrorKind::Unavailable);
        assert!(refused.message.contains("may or may not"), "{refused}");
        settle().await;
        assert!(b.shards.try_next().is_none());
    });
}

#[test]
fn a_retried_signal_does_not_fail_with_not_found() {
    run(async {
        let (network, mut a, mut b) = two();
        let (id, too_late) = (id_at("b:1", &BOTH), || ServiceError::not_found("workflow execution already completed"));
        let (answer, ()) = tokio::join!(a.signal(&id, "r-1", a.caller()), async {
            b.signalled().await.ask.refuse(too_late());
        });
        assert_eq!(answer.unwrap_err().kind, ErrorKind::NotFound);

        let (answer, ()) = tokio::join!(a.signal(&id, "r-2", a.caller()), async {
            let _first = b.signalled().await;
            network.cut("a:1", "b:1");
            a.sees(&["a:1"]);
            // Shards hold errors back like this until they have checked their lease.
            a.signalled().await.ask.intercept_error(|error, refuse| refuse(error)).refuse(too_late());
        });
        let refused = answer.unwrap_err();
        assert!(refused.kind == ErrorKind::Unavailable && refused.message.contains("may or may not"), "{refused}");
    });
}

#[test]
fn a_silent_peer_is_noticed_and_its_successor_answers() {
    run(async {
        let network = Network::default();
        let (a, mut b) = (Node::start(&network, "a:1", &ALL), Node::start(&network, "b:1", &ALL));
        let mut c = Node::start(&network, "c:1", &ALL);
        let id = (0..)
            .map(|number| format!("order-{number}"))
            .find(|id| {
                let shard = a.history.shard_map().shard_of(&workflow(id).key);
                id_owner(shard, &ALL) == "b:1" && id_owner(shard, &["a:1", "c:1"]) == "c:1"
            })
            .unwrap();
        let begun = Instant::now();
        let (answer, ()) = tokio::join!(a.signal(&id, "r-1", a.caller()), async {
            let _lost = b.signalled().await;
            network.part("a:1", "b:1", true);
            while a.troubles() == 0 {
                sleep(Duration::from_millis(10)).await;
            }
            assert!(begun.elapsed() <= secs(5), "{:?}", begun.elapsed());
            a.sees(&["a:1", "c:1"]);
            c.sees(&["a:1", "c:1"]);
            c.signalled().await.accept();
        });
        answer.unwrap();
        assert!(begun.elapsed() <= secs(5), "{:?}", begun.elapsed());
    });
}

#[test]
fn a_node_that_stops_ends_its_connections_without_a_fault() {
    run(async {
        let (_network, a, mut b) = two();
        let id = id_at("b:1", &BOTH);
        let (answer, ()) = tokio::join!(a.signal(&id, "", a.caller()), async { b.signalled().await.accept() });
        answer.unwrap();
        assert!(b.system.shutdown(secs(5)).await.complete);
        settle().await;
        assert_eq!(a.troubles(), 0);
        // Calls to the stopped node wait for an updated view.
        let mut a = a;
        let client = a.history.clone();
        let (caller, request) = (a.caller(), ws::DescribeWorkflowExecutionRequest::default());
        let (answer, ()) = tokio::join!(client.ask(workflow(&id), caller, request, None), async {
            settle().await;
            a.sees(&["a:1"]);
            match a.shards.next().await.unwrap().call {
                HistoryCall::DescribeWorkflow(ask) => ask.reply.send(Ok(Default::default())),
                other => panic!("{} came", other.name()),
            }
        });
        answer.unwrap();
    });
}

type TaskAnswer = Answer<ServiceResult<Box<ws::PollActivityTaskQueueResponse>>>;

/// Polls at `a` and has the owner respond with a tracked delivery. Returns the response, not yet taken, at `a`.
async fn poll(a: &Node, owner: &mut Node, queue: &QueueName, told: &mpsc::Sender<DeliveryOutcome>) -> TaskAnswer {
    let (reply, answer) = Reply::channel();
    let request = Poll { queue: queue.clone(), request: Arc::default() };
    a.matching.send(queue, Ask { caller: a.caller(), request, reply, permit: None }.into());
    let MatchingCall::PollActivityTask(ask) = owner.queues.next().await.unwrap() else { panic!("another call came") };
    let told = told.clone();
    ask.reply.deliver(
        Ok(Box::default()),
        Delivery::with_callback(move |delivery_outcome| told.send(delivery_outcome).unwrap()),
    );
    settle().await;
    answer
}

#[test]
fn the_owner_receives_the_delivery_outcome() {
    run(async {
        let (network, a, b) = two();
        let queue = QueueName::normal(&NamespaceId::from(NAMESPACE), "orders", TaskType::Activity);
        let (a, mut b) = if b.owns(&queue, &BOTH) { (a, b) } else { (b, a) };
        let (told, delivery_outcomes) = mpsc::channel();
        let mut answer = poll(&a, &mut b, &queue, &told).await;
        assert!(delivery_outcomes.try_recv().is_err(), "it has only reached the other node");
        answer.try_take().unwrap().unwrap().unwrap();
        settle().await;
        assert_eq!(delivery_outcomes.try_recv(), Ok(DeliveryOutcome::Arrived));
        // The caller leaves without taking the response, or its node is cut off.
        drop(poll(&a, &mut b, &queue, &told).await);
        settle().await;
        assert_eq!(delivery_outcomes.try_recv(), Ok(DeliveryOutcome::Lost));
        let _waiting = poll(&a, &mut b, &queue, &told).await;
        network.cut("a:1", "b:1");
        settle().await;
        assert_eq!(delivery_outcomes.try_recv(), Ok(DeliveryOutcome::Lost));
    });
}

#[test]
fn a_departed_member_still_receives_delivery_reports() {
    run(async {
        let (_network, a, b) = two();
        let queue = QueueName::normal(&NamespaceId::from(NAMESPACE), "orders", TaskType::Activity);
        let (a, mut b, stays) = if b.owns(&queue, &BOTH) { (a, b, "a:1") } else { (b, a, "b:1") };
        let (told, delivery_outcomes) = mpsc::channel();
        let mut answer = poll(&a, &mut b, &queue, &told).await;
        a.sees(&[stays]);
        settle().await;
        answer.try_take().unwrap().unwrap().unwrap();
        settle().await;
        assert_eq!(delivery_outcomes.try_recv(), Ok(DeliveryOutcome::Arrived));
    });
}

#[test]
fn a_departed_member_is_disconnected_after_its_last_response() {
    run(async {
        let (_network, a, mut b) = two();
        let (answer, ()) = tokio::join!(a.signal(&id_at("b:1", &BOTH), "", a.caller()), async {
            let signal = b.signalled().await;
            a.sees(&["a:1"]);
            settle().await;
            signal.accept();
        });
        answer.unwrap();
        settle().await;
        assert_eq!(a.troubles(), 0);
    });
}

#[test]
fn another_cluster_is_refused() {
    run(async {
        let network = Network::default();
        let a = Node::start(&network, "a:1", &BOTH);
        let mut stranger = Node::start_in("another cluster", &network, "b:1", &BOTH);
        GossipWire::send(&a.peers, &"b:1".into(), Bytes::from_static(b"hello"));
        let refused = a.signal(&id_at("b:1", &BOTH), "r-1", a.caller_for(secs(2))).await.unwrap_err();
        assert_eq!(refused.kind, ErrorKind::Unavailable);
        assert!(stranger.shards.try_next().is_none() && stranger.gossip.packets.lock().unwrap().is_empty());
        assert!(a.troubles() > 0);
    });
}

#[test]
fn gossip_goes_beside_calls() {
    run(async {
        let (_network, a, b) = two();
        GossipWire::send(&a.peers, &"b:1".into(), Bytes::from_static(b"hello"));
        settle().await;
        assert_eq!(*b.gossip.packets.lock().unwrap(), [Bytes::from_static(b"hello")]);
    });
}

#[test]
fn an_older_snapshot_of_a_namespace_is_refreshed() {
    run(async {
        let (_network, a, mut b) = two();
        a.namespaces.rename("renamed");
        b.namespaces.rename("renamed");
        a.namespaces.read();
        let (answer, ()) = tokio::join!(a.signal(&id_at("b:1", &BOTH), "", a.caller()), async {
            let signal = b.signalled().await;
            assert_eq!(signal.ask.caller.namespace.name, "renamed");
            signal.accept();
        });
        answer.unwrap();
    });
}

#[test]
fn the_largest_frontend_messages_fit() {
    run(async {
        let (_network, a, mut b) = two();
        let id = id_at("b:1", &BOTH);
        let blob =
            |bytes: usize| Payloads { payloads: vec![Payload { data: vec![7; bytes].into(), ..Payload::default() }] };
        let request = ws::StartWorkflowExecutionRequest { input: Some(blob(4 << 20)), ..Default::default() };
        let client = a.history.clone();
        let asked = client.ask(workflow(&id), a.caller(), Box::new(request.clone()), None);
        let (answer, ()) = tokio::join!(asked, async {
            match b.shards.next().await.unwrap().call {
                HistoryCall::StartWorkflow(ask) => {
                    assert!(*ask.request == request);
                    ask.reply.send(Ok(Default::default()));
                }
                other => panic!("{} came", other.name()),
            }
        });
        answer.unwrap();

        // A page of history with as many large events as a page may have.
        let event = |id| {
            let attributes = Attributes::WorkflowExecutionSignaledEventAttributes(
                perdure_proto::api::history::WorkflowExecutionSignaledEventAttributes {
                    input: Some(blob(2 << 20)),
                    ..Default::default()
                },
            );
            HistoryEvent { event_id: id, attributes: Some(attributes), ..Default::default() }
        };
        let history = History { events: (1..=32).map(event).collect() };
        let queue = QueueName::normal(&NamespaceId::from(NAMESPACE), "orders", TaskType::Workflow);
        let (a, mut b) = if b.owns(&queue, &BOTH) { (a, b) } else { (b, a) };
        let poll = Poll { queue: queue.clone(), request: Arc::default() };
        let client = a.matching.clone();
        let (answer, ()) = tokio::join!(client.ask(&queue, a.caller(), poll, None), async {
            match b.queues.next().await.unwrap() {
                MatchingCall::PollWorkflowTask(ask) => {
                    let history = Some(history.clone());
                    ask.reply.send(Ok(Box::new(ws::PollWorkflowTaskQueueResponse { history, ..Default::default() })));
                }
                other => panic!("{} came", other.name()),
            }
        });
        let answer: Box<ws::PollWorkflowTaskQueueResponse> = answer.unwrap();
        assert!(answer.history == Some(history));
    });
}

#[test]
fn activities_workers_and_shards_are_asked_from_anywhere() {
    run(async {
        let (_network, a, mut b) = two();
        let id = id_at("b:1", &BOTH);
        let to = Address::current(BusinessKey::activity(&NamespaceId::from(NAMESPACE), &id));
        let client = a.history.clone();
        let (answer, ()) = tokio::join!(client.act(to, a.caller(), activity::Input::Poll, None), async {
            match b.shards.next().await.unwrap().call {
                HistoryCall::Act(ask) => {
                    assert_eq!(ask.request.input.downcast_ref(), Some(&activity::Input::Poll));
                    ask.reply.send(Ok(Acted(Box::new(activity::Reply::Done))));
                }
                other => panic!("{} came", other.name()),
            }
        });
        let answer: activity::Reply = answer.unwrap();
        assert_eq!(answer, activity::Reply::Done);

        let shard = a.history.shard_map().shard_of(&workflow(&id).key);
        let described = timeout(secs(1), client.describe_shard(shard, a.caller()));
        let (answer, ()) = tokio::join!(described, async {
            let Addressed { call, .. } = b.shards.next().await.unwrap();
            assert_eq!(call.name(), "DescribeShard");
            call.refuse(ServiceError::not_found("as planned"));
        });
        assert_eq!(answer.unwrap().unwrap_err().kind, ErrorKind::NotFound);

        let namespace_id = NamespaceId::from(NAMESPACE);
        let (mut here, mut there) = (a, b);
        let question =
            || AboutWorkers { namespace_id: namespace_id.clone(), request: ws::CountWorkersRequest::default() };
        let clients = [here.matching.clone(), there.matching.clone()];
        for client in clients {
            let caller = here.caller();
            let (answer, ()) = tokio::join!(client.ask_workers(&namespace_id, caller, question(), None), async {
                // Both nodes reach the owner.
                let call = tokio::select! {
                    call = here.workers.next() => call,
                    call = there.workers.next() => call,
                };
                match call.unwrap() {
                    WorkersCall::Count(ask) => ask.reply.send(Ok(ws::CountWorkersResponse { count: 3 })),
                    other => panic!("{} came", other.name()),
                }
            });
            assert_eq!(answer.unwrap().count, 3);
        }
    });
}

/// After a namespace change the other nodes know of it. An unresponsive node delays the change only for a bounded time.
#[test]
fn a_change_of_a_namespace_is_known_everywhere() {
    run(async {
        let (network, a, b) = two();
        let id = NamespaceId::from(NAMESPACE);
        let known = |node: &Node| node.namespaces.by_id(&id).unwrap().name.clone();
        b.namespaces.rename("orders");
        assert_eq!(known(&b), "tests");
        a.peer_client.notify_namespace_change(&id, 1, secs(2)).await;
        assert_eq!(known(&b), "orders");

        // An unreachable node delays the notification until the limit, or until it leaves the view.
        network.kill("b:1");
        let begun = Instant::now();
        a.peer_client.notify_namespace_change(&id, 2, secs(2)).await;
        assert_eq!(begun.elapsed(), secs(2));
        let (told, ()) =
            tokio::join!(timeout(secs(1), a.peer_client.notify_namespace_change(&id, 2, secs(5))), async {
                settle().await;
                a.sees(&["a:1"]);
            });
        told.unwrap();
    });
}

#[test]
fn nodes_describe_themselves() {
    run(async {
        let (network, a, _b) = two();
        for address in BOTH {
            assert_eq!(a.peer_client.facts_of(&address.into()).await.unwrap().version, "1", "{address}");
        }
        network.kill("b:1");
        assert_eq!(a.peer_client.facts_of(&"b:1".into()).await, None);
    });
}
