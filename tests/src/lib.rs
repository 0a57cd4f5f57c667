//! End-to-end and architecture tests.

pub mod fuzz;
