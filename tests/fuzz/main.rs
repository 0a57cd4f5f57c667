//! Whatever is written here to read what comes from outside: nothing may make it panic, hang or take memory out of
//! proportion, and what it writes it reads again.
//!
//! Corpora are in `corpus/`, an input a line. An input that did harm is added there, and has a test at its parser. To fuzz
//! for longer: `PERDURE_FUZZ_STEPS=10000000 cargo test -p perdure-tests --test fuzz filters -- --nocapture`, with another
//! `PERDURE_FUZZ_SEED` each time. `PERDURE_FUZZ_SHOW=1` names an input that hangs.

#![allow(clippy::unwrap_used)]

mod calls;
mod files;
mod filters;
mod gossip;
mod histories;
mod json;
mod plans;
mod values;
