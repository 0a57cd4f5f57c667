//! Test helpers: a server, a workflow with its worker, request builders and assertions.

mod commands;
mod flow;
mod messages;
mod puppet;
mod refusal;
mod server;
mod sink;
mod solo;
mod updates;

pub(crate) use commands::*;
pub(crate) use flow::*;
pub(crate) use messages::*;
pub(crate) use puppet::*;
pub(crate) use refusal::refused;
pub(crate) use server::*;
pub(crate) use sink::*;
pub(crate) use solo::*;
pub(crate) use updates::*;
