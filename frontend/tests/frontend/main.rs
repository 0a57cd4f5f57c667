//! The frontend over real gRPC, with stand-ins for the services behind it.

#![allow(clippy::unwrap_used, clippy::disallowed_methods)]

mod access;
mod compatibility;
mod connections;
mod rpcs;
mod server;
mod sizes;
mod support;
mod validation;
