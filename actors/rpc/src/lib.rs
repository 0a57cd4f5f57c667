//! What services say to each other, and the clients that deliver it.
//!
//! A request travels as an [`Ask`]: who asks, until when, what, and where the answer goes. History and
//! matching never hold each other's actors: they hold a [`HistoryClient`] or [`MatchingClient`], which
//! finds the owner. An owner on this node gets the request itself in its mailbox; one on another gets its
//! protobuf form ([`wire`]) over a connection that is there already ([`peer`]), and a [`PeerClient`] sees to it
//! that owners who come and go are nobody's business but his.

pub mod ask;
pub mod gossip;
pub mod history;
pub mod jobs;
pub mod maintenance;
pub mod matching;
mod meters;
pub mod namespace_changes;
pub mod namespaces;
mod news;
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

pub use ask::{Ask, Caller, Refuse};
pub use gossip::{GossipInlet, GossipWire};
pub use history::{Address, Addressed, HistoryCall, HistoryClient, HistoryDirectory};
pub use matching::{MatchingCall, MatchingClient, MatchingDirectory};
pub use namespace_changes::{NamespaceCall, NamespaceClient, NamespaceDirectory};
pub use namespaces::{NamespaceDeletions, NamespaceService, NamespaceSnapshots, NamespaceSource};
pub use peer::Peers;
pub use peer_client::PeerClient;
pub use queue_name::{QueueKind, QueueName, TaskType};
pub use routes::{Place, Route};
pub use trace::Trace;
pub use views::{Views, ViewsSender};
pub use workers::WorkersCall;
