//! `perdure actor`: calls, describes, lists and deletes durable actors.

use std::time::Duration;

use clap::{Args, Subcommand};
use perdure_execution::durable::payload;
use perdure_proto::actor::{self, actor_service_client::ActorServiceClient};
use serde_json::Value;
use tonic::{Code, Request, Status};

use super::{
    Operate,
    client::{open, refused},
    facts::FactList,
    flags::Server,
    print,
};
use crate::StartError;

/// Timeout of a call. It covers a wait for a rolling deployment.
const CALL_TIMEOUT: Duration = Duration::from_secs(70);

/// Actors per page of a listing.
const PAGE_SIZE: usize = 1000;

pub(crate) const EXAMPLES: &str = "\
Examples:
  Send a message, and print the reply:
      perdure actor send counter visits '{\"add\": 1}'
  Show an actor's state and its pending effects:
      perdure actor describe counter visits
  List the actors of one type:
      perdure actor list counter

Exit codes:
  0  done
  1  the request was rejected, or there is no such actor
  2  bad flag or message
  4  the server cannot be reached, or the caller lacks permission; a message may have been applied";

/// Options of `actor`.
#[derive(Clone, Debug, PartialEq, Eq, Args)]
pub struct ActorOptions {
    #[command(subcommand)]
    command: ActorCommand,
    /// Namespace of the actors.
    #[arg(
        long,
        short,
        global = true,
        value_name = "NAME",
        env = "TEMPORAL_NAMESPACE",
        hide_env_values = true,
        default_value = "default"
    )]
    namespace: String,
    #[command(flatten)]
    server: Server,
    #[arg(skip)]
    json: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
enum ActorCommand {
    /// Send a message to an actor and print its reply as JSON.
    Send {
        #[command(flatten)]
        actor: ActorName,
        /// The message as JSON. A bare word is taken as a string.
        #[arg(value_parser = message, allow_negative_numbers = true)]
        message: String,
        /// A retry with the same key gets the first reply and changes nothing.
        #[arg(long, value_name = "KEY")]
        idempotency_key: Option<String>,
    },
    /// Show an actor's state, its next wake-up and its pending effects.
    Describe(ActorName),
    /// List actors, newest first.
    List {
        /// Only actors of this type.
        #[arg(value_name = "TYPE")]
        actor_type: Option<String>,
        /// Maximum number of actors.
        #[arg(long, value_name = "COUNT", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
        limit: u32,
    },
    /// Delete an actor's state and its pending effects.
    Delete(ActorName),
}

#[derive(Clone, Debug, PartialEq, Eq, Args)]
struct ActorName {
    /// Actor type.
    #[arg(value_name = "TYPE")]
    actor_type: String,
    /// Actor id.
    id: String,
}

fn message(text: &str) -> Result<String, String> {
    let is_word =
        text.starts_with(char::is_alphabetic) && text.chars().all(|c| c.is_alphanumeric() || "_-".contains(c));
    match serde_json::from_str::<Value>(text) {
        Ok(_) => Ok(text.to_owned()),
        Err(_) if is_word => Ok(Value::from(text).to_string()),
        Err(error) => Err(format!("it is not JSON: {error}")),
    }
}

impl ActorOptions {
    pub(crate) fn into_command(self, json: bool) -> Result<Operate, StartError> {
        let server = Server::new(self.server.address, self.server.credentials)?;
        Ok(Operate::Actor(Self { server, json, ..self }))
    }
}

pub(super) async fn run(options: ActorOptions) -> Result<(), StartError> {
    let ActorOptions { command, namespace, server: Server { address, credentials }, json } = options;
    let mut client = ActorServiceClient::new(open(&address, &credentials).await?);
    let failed = |status: Status| match status.code() {
        Code::PermissionDenied => StartError::Server {
            address: address.clone(),
            problem: format!(
                "the caller lacks permission in namespace {namespace}; authenticate with --api-key or --tls-cert-path"
            ),
        },
        _ => refused(&address, &status),
    };
    let namespace = namespace.clone();
    match command {
        ActorCommand::Send { actor: ActorName { actor_type, id: actor_id }, message, idempotency_key } => {
            let (message, idempotency_key) = (Some(payload(message.into())), idempotency_key.unwrap_or_default());
            let request = actor::SendActorMessageRequest { namespace, actor_type, actor_id, message, idempotency_key };
            let response = client.send_actor_message(timed(request)).await.map_err(failed)?.into_inner();
            print(&String::from_utf8_lossy(&response.reply.unwrap_or_default().data));
        }
        ActorCommand::Describe(ActorName { actor_type, id: actor_id }) => {
            let request = actor::DescribeActorRequest { namespace, actor_type, actor_id };
            print(&described(client.describe_actor(timed(request)).await.map_err(failed)?.into_inner(), json));
        }
        ActorCommand::List { actor_type, limit } => {
            let (mut actors, limit) = (Vec::new(), limit as usize);
            let mut request = actor::ListActorsRequest {
                namespace,
                actor_type: actor_type.unwrap_or_default(),
                ..Default::default()
            };
            let types = loop {
                request.page_size = i32::try_from(PAGE_SIZE.min(limit - actors.len())).unwrap_or_default();
                let page = client.list_actors(timed(request.clone())).await.map_err(&failed)?.into_inner();
                actors.extend(page.actors.into_iter().map(info));
                request.next_page_token = page.next_page_token;
                if request.next_page_token.is_empty() || actors.len() >= limit {
                    break page.actor_types.join(", ");
                }
            };
            let facts = FactList::default().with("Types", types).with("Actors", actors);
            print(&if json { facts.json().to_string() } else { facts.text() });
        }
        ActorCommand::Delete(ActorName { actor_type, id: actor_id }) => {
            client
                .delete_actor(timed(actor::DeleteActorRequest { namespace, actor_type, actor_id }))
                .await
                .map_err(failed)?;
        }
    }
    Ok(())
}

fn timed<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(CALL_TIMEOUT);
    request
}

fn info(info: actor::ActorInfo) -> FactList {
    FactList::default().with("Type", info.actor_type).with("Id", info.actor_id).with("Created", info.create_time)
}

fn described(actor: actor::DescribeActorResponse, json: bool) -> String {
    let state = actor.state.unwrap_or_default().data;
    let effect = |effect: actor::PendingEffectInfo| {
        FactList::default()
            .with("Kind", effect.kind)
            .with("Target", effect.target)
            .with("State", effect.state)
            .with("Due", effect.due_time)
            .with("Attempt", effect.attempt.unsigned_abs())
    };
    let facts = info(actor.info.unwrap_or_default())
        .with("Updated", actor.update_time)
        .with("Next wake", actor.next_wake_time)
        .with("Last error", Some(actor.last_error).filter(|error| !error.is_empty()))
        .with("State", &*String::from_utf8_lossy(&state))
        .with("Pending effects", actor.pending_effect_count.unsigned_abs())
        .with("Effects", actor.pending_effects.into_iter().map(effect).collect::<Vec<_>>());
    if !json {
        return facts.text();
    }
    let mut object = facts.json();
    object["state"] = serde_json::from_slice(&state).unwrap_or_default();
    object.to_string()
}
