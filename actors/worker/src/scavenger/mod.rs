//! The scavenger, which checks stored data for consistency.

mod actor;
mod check;
mod rows;
mod runs;
mod tasks;
mod visibility;

pub use check::{Check, Repairer};
pub use visibility::VisibilityCheck;

pub(crate) use actor::{Scavenger, ScavengerMsg};
