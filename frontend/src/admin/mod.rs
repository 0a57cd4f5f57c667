//! `perdure.admin.v1.AdminService`: operator RPCs beyond Temporal's API. Its clients are `perdure db check --address`
//! and `perdure describe`.

mod check;
mod cluster;
mod namespace;
mod node;
mod queue;
mod shard;

use std::{pin::Pin, sync::Arc};

use futures::{Stream, future::BoxFuture};
use perdure_kernel::{Namespace, ServiceResult, Timestamp};
use perdure_proto::{admin, peer, perdure::admin::v1::admin_service_server::AdminService};
use perdure_rpc::{Caller, jobs::JobService};
use perdure_runtime::Permit;
use tonic::{Request, Response, Status};

use crate::{
    call::{Shared, too_many_requests},
    status,
};

/// The local node's status.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NodeFacts {
    /// The part that is also shared with other nodes.
    pub own: peer::NodeFacts,
    /// When the node was started.
    pub started: Timestamp,
    /// Number of actor threads.
    pub threads: usize,
    /// Number of actors.
    pub actors: usize,
}

/// The status of the cluster.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClusterFacts {
    /// The nodes in this node's view; empty for a standalone node.
    pub nodes: Vec<admin::ClusterNode>,
    /// Descriptions of the cluster's current problems.
    pub problems: Vec<String>,
}

/// Returns the local node's current status.
pub type NodeSource = Arc<dyn Fn() -> NodeFacts + Send + Sync>;

/// Returns the cluster's current status.
pub type ClusterSource = Arc<dyn Fn() -> BoxFuture<'static, ClusterFacts> + Send + Sync>;

/// The service's server side.
#[derive(Clone)]
pub(crate) struct Admin {
    pub(crate) shared: Arc<Shared>,
    pub(crate) jobs: Arc<dyn JobService>,
    pub(crate) node: NodeSource,
    pub(crate) others: ClusterSource,
}

impl Admin {
    fn permit(&self) -> Result<Permit, Status> {
        self.shared.permits.try_acquire().ok_or_else(|| self.refuse(too_many_requests()))
    }

    fn refuse(&self, error: perdure_kernel::ServiceError) -> Status {
        status::to_status(error, (self.shared.settings)().error_message_length_max)
    }

    fn answer<R>(&self, result: ServiceResult<R>) -> Result<Response<R>, Status> {
        result.map(Response::new).map_err(|error| self.refuse(error))
    }

    /// A namespace by its name, else by its id.
    async fn namespace(&self, name_or_id: &str) -> ServiceResult<Arc<Namespace>> {
        let namespaces = &self.shared.namespaces;
        if let Some(namespace) = namespaces.by_name(name_or_id).or_else(|| namespaces.by_id(&name_or_id.into())) {
            return Ok(namespace);
        }
        namespaces.resolve(name_or_id).await
    }

    /// A caller that represents the server itself.
    fn caller(namespace: Arc<Namespace>) -> Caller {
        Caller::server(namespace)
    }
}

#[tonic::async_trait]
impl AdminService for Admin {
    type CheckDatabaseStream = Pin<Box<dyn Stream<Item = Result<admin::CheckDatabaseResponse, Status>> + Send>>;

    async fn check_database(
        &self,
        request: Request<admin::CheckDatabaseRequest>,
    ) -> Result<Response<Self::CheckDatabaseStream>, Status> {
        let permit = self.permit()?;
        self.answer(self.check(request.into_inner(), permit).await)
    }

    async fn describe_shard(
        &self,
        request: Request<admin::DescribeShardRequest>,
    ) -> Result<Response<admin::DescribeShardResponse>, Status> {
        let _permit = self.permit()?;
        self.answer(self.shard(request.into_inner()).await)
    }

    async fn describe_queue(
        &self,
        request: Request<admin::DescribeQueueRequest>,
    ) -> Result<Response<admin::DescribeQueueResponse>, Status> {
        let _permit = self.permit()?;
        self.answer(self.queue(request.into_inner()).await)
    }

    async fn describe_namespace(
        &self,
        request: Request<admin::DescribeNamespaceRequest>,
    ) -> Result<Response<admin::DescribeNamespaceResponse>, Status> {
        let _permit = self.permit()?;
        self.answer(self.described_namespace(request.into_inner()).await)
    }

    async fn describe_node(
        &self,
        _request: Request<admin::DescribeNodeRequest>,
    ) -> Result<Response<admin::DescribeNodeResponse>, Status> {
        let _permit = self.permit()?;
        Ok(Response::new(self.described_node()))
    }

    async fn describe_cluster(
        &self,
        _request: Request<admin::DescribeClusterRequest>,
    ) -> Result<Response<admin::DescribeClusterResponse>, Status> {
        let _permit = self.permit()?;
        Ok(Response::new(self.described_cluster().await))
    }
}
