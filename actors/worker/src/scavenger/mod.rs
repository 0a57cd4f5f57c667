//! Looks whether what is stored agrees with itself.

mod actor;
mod check;
mod lists;
mod rows;
mod runs;
mod tasks;

pub use check::{Check, Mender};
pub use lists::ListsCheck;

pub(crate) use actor::{Msg, Scavenger};
