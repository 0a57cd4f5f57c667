//! `perdure.actor.v1.ActorService`: calls to durable actors.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use perdure_execution::durable::{self, DIVISION, MESSAGE_BYTES_MAX, check_name, check_size};
use perdure_kernel::{ErrorKind, ServiceError, ServiceResult, visibility::NAMESPACE_DIVISION};
use perdure_proto::{
    HttpRule,
    actor::{self, actor_service_server::ActorService},
    api::common::Payload,
    peer::{ActorInput, ActorReply, actor_input::Input},
};
use perdure_rpc::Address;

use crate::{
    ClusterSource,
    call::{Call, Shared},
    service::service,
    validate::invalid,
    visibility::{page, query},
};

/// How long a call waits for its actor's node to get the actor's type, unless its deadline is earlier.
const DEPLOYMENT_WAIT: Duration = Duration::from_secs(60);

/// Interval between attempts during that wait.
const DEPLOYMENT_RETRY_DELAY: Duration = Duration::from_millis(500);

/// The service's routes in the HTTP API.
pub(crate) const HTTP_RULES: [HttpRule; 5] = {
    macro_rules! rule {
        ($rpc:literal, $verb:literal, $path:literal) => {
            HttpRule {
                rpc: concat!("/perdure.actor.v1.ActorService/", $rpc),
                input: concat!("perdure.actor.v1.", $rpc, "Request"),
                output: concat!("perdure.actor.v1.", $rpc, "Response"),
                verb: $verb,
                path: concat!("/api/v1/namespaces/{namespace}/actors", $path),
                body: matches!($verb.as_bytes(), b"POST"),
            }
        };
    }
    [
        rule!("SendActorMessage", "POST", "/{actor_type}/{actor_id}"),
        rule!("DescribeActor", "GET", "/{actor_type}/{actor_id}"),
        rule!("DeleteActor", "DELETE", "/{actor_type}/{actor_id}"),
        rule!("ListActors", "GET", "/{actor_type}"),
        rule!("ListActors", "GET", ""),
    ]
};

/// The service's server side.
#[derive(Clone)]
pub(crate) struct ActorHandler(pub(crate) Arc<Shared>);

/// The actor types of this node, and the means to ask for those of the others.
pub(crate) struct ActorTypes {
    pub(crate) own: Vec<String>,
    pub(crate) cluster: ClusterSource,
}

impl ActorTypes {
    /// Fails unless some node has the type. During a rolling deployment this one may not have it yet.
    async fn require(&self, name: &str) -> ServiceResult<()> {
        if self.own.iter().any(|own| own == name) {
            return Ok(());
        }
        let nodes = (self.cluster)().await.nodes;
        if nodes.iter().filter_map(|node| node.told.as_ref()).any(|node| node.actor_types.iter().any(|it| it == name)) {
            return Ok(());
        }
        let known = if self.own.is_empty() { "none".to_owned() } else { self.own.join(", ") };
        Err(ServiceError::not_found(format!("no node has the actor type {name:?}; this node has: {known}")))
    }
}

async fn send_actor_message(
    shared: &Shared,
    call: Call<()>,
    request: actor::SendActorMessageRequest,
) -> ServiceResult<actor::SendActorMessageResponse> {
    let message = json(request.message.unwrap_or_default())?;
    check_size("the message", &message, MESSAGE_BYTES_MAX)?;
    if !request.idempotency_key.is_empty() {
        check_name("the idempotency key", &request.idempotency_key, call.limits().id_length_max)?;
    }
    let input = ActorInput { idempotency_key: request.idempotency_key, ..input(Input::Message(message)) };
    let reply = ask(shared, call, &request.actor_type, &request.actor_id, input).await?;
    Ok(actor::SendActorMessageResponse { reply: Some(durable::payload(reply.reply)) })
}

async fn describe_actor(
    shared: &Shared,
    call: Call<()>,
    request: actor::DescribeActorRequest,
) -> ServiceResult<actor::DescribeActorResponse> {
    let reply = ask(shared, call, &request.actor_type, &request.actor_id, input(Input::Describe(true))).await?;
    Ok(reply.described.unwrap_or_default())
}

async fn delete_actor(
    shared: &Shared,
    call: Call<()>,
    request: actor::DeleteActorRequest,
) -> ServiceResult<actor::DeleteActorResponse> {
    ask(shared, call, &request.actor_type, &request.actor_id, input(Input::Delete(true))).await?;
    Ok(actor::DeleteActorResponse {})
}

async fn list_actors(
    shared: &Shared,
    call: Call<()>,
    request: actor::ListActorsRequest,
) -> ServiceResult<actor::ListActorsResponse> {
    let mut text = format!("{NAMESPACE_DIVISION} = '{DIVISION}' AND ExecutionStatus = 'Running'");
    if !request.actor_type.is_empty() {
        check_name("the actor type", &request.actor_type, call.limits().id_length_max)?;
        // A registered name needs no escaping.
        shared.actor_types.require(&request.actor_type).await?;
        text = format!("{text} AND WorkflowType = '{}'", request.actor_type);
    }
    let query = query(&call, None, &text)?;
    let (records, next_page_token) = page(shared, &call, &query, request.page_size, &request.next_page_token).await?;
    let (actors, actor_types) = (records.iter().map(durable::info).collect(), shared.actor_types.own.clone());
    Ok(actor::ListActorsResponse { actors, next_page_token, actor_types })
}

fn input(input: Input) -> ActorInput {
    ActorInput { input: Some(input), ..Default::default() }
}

/// The JSON in a payload. An absent one is `null`.
fn json(payload: Payload) -> ServiceResult<Bytes> {
    match payload.metadata.get("encoding").map(AsRef::as_ref) {
        None | Some(b"json/plain" | b"binary/null") if payload.data.is_empty() => Ok(Bytes::from_static(b"null")),
        None | Some(b"json/plain") => Ok(payload.data),
        Some(_) => Err(invalid("the message's encoding must be json/plain")),
    }
}

/// Sends an input to an actor and waits for the reply.
async fn ask(
    shared: &Shared,
    call: Call<()>,
    actor_type: &str,
    id: &str,
    input: ActorInput,
) -> ServiceResult<ActorReply> {
    check_name("the actor type", actor_type, call.limits().id_length_max)?;
    check_name("the actor id", id, call.limits().id_length_max)?;
    shared.actor_types.require(actor_type).await?;
    let to = Address::current(durable::key(call.namespace_id(), actor_type, id));
    let until = call.caller.deadline.unwrap_or(call.now + DEPLOYMENT_WAIT).min(call.now + DEPLOYMENT_WAIT);
    let mut permit = call.permit;
    loop {
        match shared.history.act(to.clone(), call.caller.clone(), input.clone(), permit.take()).await {
            // The actor's node does not have the type yet, so nothing has changed.
            Err(error) if error.kind == ErrorKind::Unimplemented => {}
            result => return result,
        }
        permit = shared.permits.try_acquire();
        if permit.is_none() || shared.leaving.has_begun() || shared.clock.now() + 2 * DEPLOYMENT_RETRY_DELAY > until {
            return Err(ServiceError::unavailable(format!(
                "the actor's node does not have the type {actor_type} yet; try again"
            )));
        }
        tokio::time::sleep(DEPLOYMENT_RETRY_DELAY).await;
    }
}

service! {
    impl ActorService for ActorHandler in "perdure.actor.v1" {
        served {
            SendActorMessage: send_actor_message(actor::SendActorMessageRequest) -> actor::SendActorMessageResponse = send_actor_message;
            DescribeActor: describe_actor(actor::DescribeActorRequest) -> actor::DescribeActorResponse = describe_actor;
            ListActors: list_actors(actor::ListActorsRequest) -> actor::ListActorsResponse = list_actors;
            DeleteActor: delete_actor(actor::DeleteActorRequest) -> actor::DeleteActorResponse = delete_actor;
        }
        unserved {}
    }
}
