//! Requests to the worker registry.

use perdure_kernel::NamespaceId;
use perdure_proto::api::{worker::WorkerHeartbeat, workflowservice as ws};

use crate::ask::calls;

/// Heartbeats from a namespace's workers.
#[derive(Clone, Debug, PartialEq)]
pub struct RecordHeartbeats {
    /// Their namespace.
    pub namespace_id: NamespaceId,
    /// One for each worker.
    pub heartbeats: Vec<WorkerHeartbeat>,
}

/// A query about a namespace's workers.
#[derive(Clone, Debug, PartialEq)]
pub struct AboutWorkers<Q> {
    /// Their namespace.
    pub namespace_id: NamespaceId,
    /// The request as the client sent it.
    pub request: Q,
}

calls! {
    /// A request to the registry of workers.
    WorkersCall("matching", "WorkersClient") {
        /// Records heartbeats.
        1 Record(RecordHeartbeats) -> (), Reads, always;
        /// Lists workers.
        2 List(AboutWorkers<ws::ListWorkersRequest>) -> ws::ListWorkersResponse, Reads, always;
        /// Counts workers.
        3 Count(AboutWorkers<ws::CountWorkersRequest>) -> ws::CountWorkersResponse, Reads, always;
        /// Returns a worker's last heartbeat. `NOT_FOUND` if it has sent none recently.
        4 Describe(AboutWorkers<ws::DescribeWorkerRequest>) -> Box<ws::DescribeWorkerResponse>, Reads, always;
    }
}
