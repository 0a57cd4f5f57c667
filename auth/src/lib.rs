//! Who may do what.
//!
//! A call passes two: a [`ClaimMapper`] says who the caller is and what roles he has, an [`Authorizer`] says whether he may
//! make this call. Both are traits, with the inputs and decisions of Temporal's; programs that embed a server bring their
//! own. [`Guard`] holds the two together. Built in are those that `global.authorization` names: [`Tokens`] reads JSON web
//! tokens, [`Roles`] decides by roles as Temporal does, [`Rules`] by a file, [`External`] asks another service.
//!
//! Nothing here logs a token, and a refusal does not tell the caller why.

mod access;
mod cache;
mod certificates;
mod claims;
mod context;
mod explain;
mod external;
mod forwarded;
mod guard;
mod keys;
mod pattern;
mod permissions;
mod roles;
mod rules;
mod tokens;

use std::{any::Any, sync::Arc, time::Duration};

use async_trait::async_trait;
use perdure_tls::Certificate;

pub use access::{Access, Needed, needed};
pub use claims::{Claims, Role};
pub use context::CallContext;
pub use explain::{Explanation, explained, method};
pub use external::External;
pub use guard::{Guard, Own, Refusal, Visitor, check};
pub use keys::{Fetch, Keys};
pub use pattern::fits;
pub use roles::Roles;
pub use rules::Rules;
pub use tokens::Tokens;

/// What a caller shows of himself.
#[derive(Clone, Copy, Default)]
pub struct AuthInfo<'a> {
    /// The header of the token, such as `Bearer abc`.
    pub token: Option<&'a str>,
    /// The header of further data.
    pub extra: Option<&'a str>,
    /// The client's certificate, which was checked.
    pub certificate: Option<&'a Certificate>,
}

/// A call that somebody wants to make.
#[derive(Clone, Copy)]
pub struct CallTarget<'a> {
    /// The full method, such as `/temporal.api.workflowservice.v1.WorkflowService/StartWorkflowExecution`.
    pub api: &'a str,
    /// The namespace that it is about; empty for calls about none.
    pub namespace: &'a str,
    /// The request: one of the types of `perdure_proto`.
    pub request: &'a (dyn Any + Send + Sync),
}

/// Whether a call may be made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// It may.
    Allow,
    /// It may not. Clients are told the reason, if there is one.
    Deny {
        /// For the client.
        reason: Option<String>,
    },
}

/// Why nobody could say who calls or what he may do. The caller learns that he is refused and no more.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct AuthError(pub String);

/// Says who calls, and what roles he has.
#[async_trait]
pub trait ClaimMapper: Send + Sync + 'static {
    /// The caller's claims.
    ///
    /// # Errors
    ///
    /// What he shows is not valid: the call is refused.
    async fn claims(&self, info: &AuthInfo<'_>) -> Result<Arc<Claims>, AuthError>;

    /// Whether it is asked also about callers who show nothing. Without it they have no claims.
    fn maps_strangers(&self) -> bool {
        false
    }

    /// How long claims hold for whoever shows the same on the same connection; zero asks for every call.
    fn holds_for(&self) -> Duration {
        Duration::ZERO
    }
}

/// Says whether a call may be made.
#[async_trait]
pub trait Authorizer: Send + Sync + 'static {
    /// Decides about a call of somebody with these claims; `None` for a stranger.
    ///
    /// # Errors
    ///
    /// It cannot tell: the call is refused.
    async fn decide(&self, claims: Option<&Claims>, target: &CallTarget<'_>) -> Result<Decision, AuthError>;

    /// Decides with the peer's address and the request's headers too. The server calls this method, which by default
    /// calls [`Authorizer::decide`].
    ///
    /// # Errors
    ///
    /// As for [`Authorizer::decide`].
    async fn decide_in_context(
        &self,
        claims: Option<&Claims>,
        target: &CallTarget<'_>,
        _context: &CallContext,
    ) -> Result<Decision, AuthError> {
        self.decide(claims, target).await
    }

    /// Whether the request header of this name, in lower case, is copied into the [`CallContext`]. By default none is.
    fn reads_header(&self, _name: &str) -> bool {
        false
    }
}

impl Decision {
    /// A refusal without a word.
    pub fn deny() -> Self {
        Self::Deny { reason: None }
    }
}
