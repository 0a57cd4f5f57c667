//! Tests of the batch operation state machine.

#![allow(clippy::unwrap_used)]

mod calls;
mod kit;
mod progress;
