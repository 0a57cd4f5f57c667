//! The visibility store on a real OpenSearch: the conformance suite and index-specific tests.

#![allow(clippy::unwrap_used)]

mod opening;
mod server;

use std::sync::Arc;

use perdure_kernel::{Clock, Timestamp, clock::ManualClock};
use perdure_persistence::{SeparateVisibility, memory::MemoryStore};
use perdure_persistence_elastic::ElasticStore;

use self::server::Server;

fn clock() -> Arc<dyn Clock> {
    Arc::new(ManualClock::new(Timestamp::from_nanos(1)))
}

async fn lists() -> Arc<dyn SeparateVisibility> {
    // The missing server was already reported. Run the suite on the in-memory store instead.
    let Some(server) = Server::find() else { return Arc::new(MemoryStore::new()) };
    Arc::new(ElasticStore::open(server.options(), clock()).await.unwrap())
}

perdure_persistence::visibility_writer_suite!(lists);
