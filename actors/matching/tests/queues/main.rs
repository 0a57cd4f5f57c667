//! The real actors on one thread under paused time, with the in-memory store and a scripted history service.

#![allow(clippy::unwrap_used)]

mod backlog;
mod describe;
mod kit;
mod moves;
mod partitions;
mod pollers;
mod queries;
