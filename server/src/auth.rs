//! All that a claim mapper or an authorizer of one's own needs. [`ConfiguredNode`](crate::ConfiguredNode) takes them.

pub use async_trait::async_trait;
pub use perdure_auth::{
    AuthError, AuthInfo, Authorizer, CallContext, CallTarget, ClaimMapper, Claims, Decision, Role, Roles,
};
pub use perdure_proto::api;
pub use perdure_tls::Certificate;
