//! The types needed to write a custom claim mapper or authorizer for [`ConfiguredNode`](crate::ConfiguredNode).

pub use async_trait::async_trait;
pub use perdure_auth::{
    AuthError, AuthInfo, Authorizer, CallContext, CallTarget, ClaimMapper, Claims, Decision, Role, Roles,
};
pub use perdure_proto::api;
pub use perdure_tls::Certificate;
