//! Tests of schedule specs and the schedule state machine.

#![allow(clippy::unwrap_used)]

mod changes;
mod kit;
mod laws;
mod overlaps;
mod recorded;
mod times;
