//! Fuzzes our parsers of external input. No input may cause a panic, a hang or excessive memory use, and output must
//! parse again.
//!
//! Corpora are in `corpus/`, one input per line. Add a failing input there, and add a test next to its parser. To fuzz
//! for longer: `PERDURE_FUZZ_STEPS=10000000 cargo test -p perdure-tests --test fuzz filters -- --nocapture`, with a new
//! `PERDURE_FUZZ_SEED` each time. `PERDURE_FUZZ_SHOW=1` identifies an input that hangs.

#![allow(clippy::unwrap_used)]

mod calls;
mod files;
mod filters;
mod gossip;
mod histories;
mod json;
mod plans;
mod values;
