//! The names in the public API of durable actors, for access rules.

/// The service's full name.
pub const SERVICE: &str = "perdure.actor.v1.ActorService";

/// Its RPCs.
pub const RPCS: [&str; 4] = ["DeleteActor", "DescribeActor", "ListActors", "SendActorMessage"];
