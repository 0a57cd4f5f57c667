//! Configuration files as operators write them.

#![allow(clippy::unwrap_used)]

mod access_rules;
mod load;
mod operators;
mod static_config;
mod wrapped;
