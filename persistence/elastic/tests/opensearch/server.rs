//! A real server for these tests (see `tests/services/opensearch`). `PERDURE_ELASTICSEARCH` selects a version or a
//! `host:port`.

#[path = "../../../../tests/services/started.rs"]
mod started;

use std::sync::{
    OnceLock,
    atomic::{AtomicU32, Ordering},
};

use perdure_persistence_elastic::{Address, ElasticOptions, Refresh};

use started::Started;

/// A server that runs for as long as this process.
#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) address: String,
    /// Keeps the server alive, if these tests started it.
    _started: Option<Started>,
}

impl Server {
    /// `None` where there is no Java.
    pub(crate) fn find() -> Option<&'static Self> {
        static SERVER: OnceLock<Option<Server>> = OnceLock::new();
        let find = || Started::chosen("opensearch", "opensearch", "PERDURE_ELASTICSEARCH");
        SERVER.get_or_init(|| find().map(|(address, _started)| Self { address, _started })).as_ref()
    }

    /// Options for an index that does not exist yet.
    pub(crate) fn options(&self) -> ElasticOptions {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let index = format!("test_{}_{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed));
        ElasticOptions { refresh: Refresh::AtOnce, ..ElasticOptions::new(vec![Address::plain(&self.address)], index) }
    }
}
