//! Authentication and authorization.
//!
//! A call passes two steps: a [`ClaimMapper`] determines the caller's identity and roles, and an [`Authorizer`] decides
//! whether to allow the call. Both are traits with the same inputs and decisions as Temporal's, and embedding programs
//! can supply their own. [`Guard`] combines the two. `global.authorization` selects among the built-in ones: [`Tokens`]
//! verifies JWTs, [`Roles`] decides by role as Temporal does, [`Rules`] decides by a file, and [`External`] calls
//! another service.
//!
//! This crate never logs a token, and a denial does not reveal its cause to the caller.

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

/// A caller's credentials.
#[derive(Clone, Copy, Default)]
pub struct AuthInfo<'a> {
    /// The value of the token header, such as `Bearer abc`.
    pub token: Option<&'a str>,
    /// The value of the extras header.
    pub extra: Option<&'a str>,
    /// The client's verified certificate.
    pub certificate: Option<&'a Certificate>,
}

/// The call to authorize.
#[derive(Clone, Copy)]
pub struct CallTarget<'a> {
    /// The full method, such as `/temporal.api.workflowservice.v1.WorkflowService/StartWorkflowExecution`.
    pub api: &'a str,
    /// The call's namespace; empty for a cluster-level call.
    pub namespace: &'a str,
    /// The request: one of the types of `perdure_proto`.
    pub request: &'a (dyn Any + Send + Sync),
}

/// Whether a call may be made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// The call is allowed.
    Allow,
    /// The call is denied. The client receives the reason, if any.
    Deny {
        /// For the client.
        reason: Option<String>,
    },
}

/// Why authentication or authorization failed. The caller learns only that the call was denied.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct AuthError(pub String);

/// Maps credentials to an identity and roles.
#[async_trait]
pub trait ClaimMapper: Send + Sync + 'static {
    /// The caller's claims.
    ///
    /// # Errors
    ///
    /// The credentials are invalid. The call is denied.
    async fn claims(&self, info: &AuthInfo<'_>) -> Result<Arc<Claims>, AuthError>;

    /// Whether the mapper is also called for anonymous callers. Otherwise they have no claims.
    fn maps_strangers(&self) -> bool {
        false
    }

    /// How long claims are cached for the same credentials on the same connection; zero disables caching.
    fn holds_for(&self) -> Duration {
        Duration::ZERO
    }
}

/// Decides whether a call is allowed.
#[async_trait]
pub trait Authorizer: Send + Sync + 'static {
    /// Decides on a call. `claims` is `None` for an anonymous caller.
    ///
    /// # Errors
    ///
    /// No decision could be made. The call is denied.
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
    /// A denial without a reason.
    pub fn deny() -> Self {
        Self::Deny { reason: None }
    }
}
