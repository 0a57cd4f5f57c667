//! Retries a request whose commit found that another node had taken the lease.

use perdure_kernel::{BusinessKey, ServiceResult};
use perdure_rpc::{Address, Ask, Caller, HistoryCall};
use perdure_runtime::{Permit, Reply};

use super::{
    Shard, WAITING_FOR_LEASE_MAX,
    memory::job::{Job, Selector},
};

/// A copy of a request, kept while its commit is in flight if another node can take the lease. If that happens, nothing
/// was written and the request is retried.
pub(super) struct SavedRequest<Q> {
    to: Address,
    caller: Caller,
    request: Q,
}

impl Shard {
    /// Saves a request so that it can be retried if the lease is lost.
    pub(super) fn saved_request<Q: Clone>(
        &self,
        key: &BusinessKey,
        asked: &Selector,
        caller: &Caller,
        request: &Q,
    ) -> Option<SavedRequest<Q>> {
        self.parts.peer_client.as_ref()?;
        let to = Address { key: key.clone(), run_id: asked.clone().into_run_id() };
        Some(SavedRequest { to, caller: caller.clone(), request: request.clone() })
    }

    /// Responds to a request whose commit has ended, or retries it.
    pub(super) fn respond_after_commit<Q, R>(
        &mut self,
        saved_request: Option<SavedRequest<Q>>,
        reply: Reply<ServiceResult<R>>,
        permit: Option<Permit>,
        result: ServiceResult<R>,
    ) where
        HistoryCall: From<Ask<Q, R>>,
    {
        match (result, saved_request) {
            (Err(_), Some(SavedRequest { to, caller, request }))
                if self.lifecycle.is_lost() && self.waiting.len() < WAITING_FOR_LEASE_MAX =>
            {
                let ask = Ask { caller, request, reply, permit };
                self.waiting.push_back((to, Job::Call(ask.into())));
            }
            (result, _) => reply.send(result),
        }
    }
}
