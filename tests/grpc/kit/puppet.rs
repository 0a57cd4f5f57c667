//! A durable actor that does what it is told, and its client.

use std::time::Duration;

use perdure_proto::{
    actor::{self, actor_service_client::ActorServiceClient},
    api::common::Payload,
};
use perdure_server::{Context, DurableActor, Outcome, ServiceResult, WorkflowEvent};
use serde::{Deserialize, Serialize};
use tonic::{Status, transport::Channel};

use super::{NAMESPACE, PATIENCE, Server};

/// It notes every outcome, and the events of workflows of type `watched` on the task queue with its id.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Puppet {
    notes: Vec<String>,
    spins: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Order {
    Read,
    Note(String),
    Send {
        to: String,
        order: Box<Order>,
        millis: u64,
    },
    Start {
        id: String,
        queue: String,
    },
    Signal(String),
    Cancel(String),
    Activity(String),
    Post(String),
    Panic,
    /// Sends itself the same order, without end.
    Spin,
}

impl DurableActor for Puppet {
    const NAME: &'static str = "puppet";
    const SUBSCRIPTION: Option<&'static str> = Some("WorkflowType = 'watched'");
    type Message = Order;
    type Reply = Vec<String>;

    fn handle(&mut self, order: Order, context: &mut Context<'_>) -> ServiceResult<Vec<String>> {
        match order {
            Order::Read => {}
            Order::Note(note) => self.notes.push(note),
            Order::Send { to, order, millis } => {
                context.send::<Self>(&to, &order).after(Duration::from_millis(millis)).tag("send");
            }
            Order::Start { id, queue } => {
                context.start_workflow("order", &id, &queue, &[1]).tag("start");
            }
            Order::Signal(id) => {
                context.signal_workflow(&id, "go", &2).tag("signal");
            }
            Order::Cancel(id) => {
                context.cancel_workflow(&id).tag("cancel");
            }
            Order::Activity(queue) => {
                context.run_activity("charge", &queue, PATIENCE, &3).attempts(1).tag("activity");
            }
            Order::Post(url) => {
                context.post(&url, &4).tag("post");
            }
            Order::Panic => panic!("told to"),
            Order::Spin => {
                self.spins += 1;
                context.send::<Self>(context.id(), &Order::Spin);
            }
        }
        Ok(self.notes.clone())
    }

    fn on_outcome(&mut self, outcome: Outcome, _context: &mut Context<'_>) {
        let result = outcome.result.map_or_else(|error| format!("error: {error}"), |value| value.to_string());
        self.notes.push(format!("{} {result}", outcome.tag));
    }

    fn subscriber(event: &WorkflowEvent) -> String {
        event.task_queue.clone()
    }

    fn on_workflow(&mut self, event: WorkflowEvent, _context: &mut Context<'_>) {
        self.notes.push(format!("{} {:?}", event.workflow_id, event.status));
    }
}

/// The client of one [`Puppet`].
pub(crate) struct PuppetClient {
    pub(crate) rpc: ActorServiceClient<Channel>,
    id: String,
}

impl PuppetClient {
    pub(crate) fn new(server: &Server, id: &str) -> Self {
        Self { rpc: ActorServiceClient::new(server.channel()), id: id.to_owned() }
    }

    pub(crate) fn request(&self, order: &Order) -> actor::SendActorMessageRequest {
        actor::SendActorMessageRequest {
            namespace: NAMESPACE.to_owned(),
            actor_type: Puppet::NAME.to_owned(),
            actor_id: self.id.clone(),
            message: Some(Payload { data: serde_json::to_vec(order).unwrap().into(), ..Default::default() }),
            idempotency_key: String::new(),
        }
    }

    pub(crate) async fn call(&self, request: actor::SendActorMessageRequest) -> Result<Vec<String>, Status> {
        let reply = self.rpc.clone().send_actor_message(request).await?.into_inner().reply.unwrap();
        Ok(serde_json::from_slice(&reply.data).unwrap())
    }

    pub(crate) async fn send(&self, order: Order) -> Vec<String> {
        self.call(self.request(&order)).await.unwrap()
    }

    /// Waits until it has this many notes.
    pub(crate) async fn notes(&self, count: usize) -> Vec<String> {
        let wait = async {
            loop {
                let notes = self.send(Order::Read).await;
                if notes.len() >= count {
                    return notes;
                }
            }
        };
        tokio::time::timeout(PATIENCE, wait).await.unwrap()
    }

    pub(crate) async fn describe(&self) -> Result<actor::DescribeActorResponse, Status> {
        let actor::SendActorMessageRequest { namespace, actor_type, actor_id, .. } = self.request(&Order::Read);
        let request = actor::DescribeActorRequest { namespace, actor_type, actor_id };
        Ok(self.rpc.clone().describe_actor(request).await?.into_inner())
    }
}
