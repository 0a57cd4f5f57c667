//! Client connections: accepting them, serving HTTP/2, and draining without losing responses.

mod connection;
mod drain;
mod flushes;
mod listener;
mod memory_budget;
mod ping_acks;
mod tracked_body;
mod web;

pub(crate) use connection::{ConnectionContext, serve};
pub(crate) use drain::{ConnectionGuard, Drain};
pub use listener::ListenerOptions;
pub(crate) use memory_budget::Reservation;
pub(crate) use tracked_body::{arrived, hand_over};
pub(crate) use web::serve as serve_http;
