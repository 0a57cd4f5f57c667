//! In-process access to the public services on behalf of a remote user, as the console needs.

use std::{
    convert::Infallible,
    fmt,
    net::IpAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use http::{Request, Response};
use perdure_auth::Visitor;
use tonic::{body::Body, service::Routes};
use tower::Service;

use crate::{
    Frontend,
    access::{AccessControl, RemoteClient},
};

/// A gRPC client transport without a socket, bound to one visitor. Cheap to clone; clones share the visitor's cached
/// claims.
#[derive(Clone)]
pub struct InProcessChannel {
    routes: Routes,
    access: Arc<AccessControl>,
    peer: Arc<RemoteClient>,
}

impl fmt::Debug for InProcessChannel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Within").field("peer", &self.peer).finish_non_exhaustive()
    }
}

impl Frontend {
    /// A channel for `visitor`, connected from `address`. Its calls are authorized like any client's: by the
    /// certificate and each call's headers.
    pub fn in_process_channel(&self, visitor: Visitor, address: Option<IpAddr>) -> InProcessChannel {
        InProcessChannel {
            routes: self.routes(),
            access: Arc::clone(self.access()),
            peer: Arc::new(RemoteClient { visitor, address }),
        }
    }
}

impl Service<Request<Body>> for InProcessChannel {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Infallible>> + Send>>;

    fn poll_ready(&mut self, _cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let Self { mut routes, access, peer } = self.clone();
        Box::pin(async move {
            if access.is_guarded() {
                request.extensions_mut().insert(Arc::clone(&peer));
            }
            match access.of_path(request.uri().path(), request.headers(), &peer).await {
                Ok(()) => routes.call(request).await,
                Err(status) => Ok(status.into_http()),
            }
        })
    }
}
