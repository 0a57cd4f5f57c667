//! Black-box tests of the filter language.

#![allow(clippy::unwrap_used, missing_docs)]

mod kit;
mod meaning;
mod properties;
mod refusals;
mod syntax;
