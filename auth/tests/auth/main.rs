//! Tokens, and an external authorizer.

#![allow(clippy::unwrap_used, clippy::disallowed_methods)]

mod external;
mod tokens;
