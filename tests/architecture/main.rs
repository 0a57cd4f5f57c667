//! Architecture tests: layers hold, the docs match the code, and style rules are followed.

#![allow(clippy::unwrap_used)]

mod bugs;
mod crate_layers;
mod dependencies;
mod markdown;
mod metrics;
mod settings;
mod shard_layers;
mod tidy;

use std::path::PathBuf;

/// The root of the repository.
fn root() -> PathBuf {
    PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
}

fn read(path: &str) -> String {
    let full = root().join(path);
    std::fs::read_to_string(&full).unwrap_or_else(|error| panic!("{}: {error}", full.display()))
}
