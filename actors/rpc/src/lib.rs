//! Requests between services, and the clients that deliver them.
//!
//! A request is sent as an [`Ask`], which holds the caller's context, the deadline, the request and the response
//! channel. History and matching never hold references to each other's actors. They hold a [`HistoryClient`] or
//! [`MatchingClient`], which finds the owner. A local owner receives the request in its mailbox, without encoding. A
//! remote owner receives it as protobuf ([`wire`]) over a persistent connection ([`peer`]). [`PeerClient`] retries and
//! redirects calls, so callers need not handle changes of ownership.

pub mod ask;
pub mod gossip;
pub mod history;
pub mod jobs;
pub mod maintenance;
pub mod matching;
mod meters;
pub mod namespace_changes;
mod namespace_notices;
pub mod namespaces;
mod nodes;
pub mod other_workflows;
pub mod peer;
pub mod peer_client;
pub mod queue_name;
pub mod routes;
pub mod trace;
pub mod transport;
pub mod views;
pub mod wire;
pub mod workers;

pub use ask::{Ask, Caller, RejectFn};
pub use gossip::{GossipEvents, GossipWire};
pub use history::{Address, Addressed, HistoryCall, HistoryClient, HistoryDirectory};
pub use matching::{MatchingCall, MatchingClient, MatchingDirectory};
pub use namespace_changes::{NamespaceCall, NamespaceClient, NamespaceDirectory};
pub use namespaces::{NamespaceDeletions, NamespaceService, NamespaceSnapshots, NamespaceSource};
pub use peer::Peers;
pub use peer_client::PeerClient;
pub use queue_name::{QueueKind, QueueName, TaskType};
pub use routes::{Assignment, Route};
pub use trace::Trace;
pub use views::{Views, ViewsSender};
pub use workers::WorkersCall;
