//! Visibility in SQLite: rows written in the same transactions as runs, and materialized counts.
//!
//! [`crate::visibility`] builds the queries.

mod counted;
mod read;
mod write;

pub(super) use read::{count, groups};
pub(super) use write::{VisibilityRows, remove};

pub(super) use crate::visibility::{list, load, scan};
