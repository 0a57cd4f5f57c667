//! Requests addressed to a specific node instead of to an owner.

use std::{sync::Arc, time::Duration};

use perdure_proto::peer::{Call, NodeFacts, call::To};
use perdure_runtime::Reply;
use prost::Message;
use tokio::time::timeout;

use crate::{
    PeerClient,
    peer::{CallEnd, SentCall},
};

/// Timeout for fetching a node's facts.
const FACTS_WITHIN: Duration = Duration::from_secs(1);

impl PeerClient {
    /// Fetches a node's description of itself; `None` if it does not respond in time.
    pub async fn facts_of(&self, address: &Arc<str>) -> Option<NodeFacts> {
        if address == self.peers().me() {
            return self.peers().own_facts();
        }
        let call = Call { to: Some(To::Facts(true)), ..Call::default() };
        match timeout(FACTS_WITHIN, self.ask_node(address, call)).await.ok()? {
            CallEnd::Answered(Ok(facts), _) => NodeFacts::decode(facts).ok(),
            CallEnd::Answered(Err(_), _) | CallEnd::NotTaken(_) | CallEnd::Unreached | CallEnd::Unknown => None,
        }
    }

    /// Sends a call to the node at `address`, without redirects or retries.
    pub(crate) async fn ask_node(&self, address: &Arc<str>, call: Call) -> CallEnd {
        let (reply, end) = Reply::channel();
        self.peers().call(address, 0, call, Box::new(DirectCall(reply)));
        end.await.unwrap_or(CallEnd::Unknown)
    }
}

struct DirectCall(Reply<CallEnd>);

impl SentCall for DirectCall {
    fn end(self: Box<Self>, end: CallEnd) {
        self.0.send(end);
    }

    fn on_abandoned(&self, callback: Box<dyn FnOnce() + Send>) {
        self.0.on_closed(callback);
    }
}
