//! The list filter language of Temporal's SQL visibility.
//!
//! - [`Query::parse`] produces a typed tree of closed enums. In a parsed query every name exists, every value has its
//!   attribute's type, and every operator is valid for that type.
//! - [`evaluate::matches`] evaluates a filter against a record. The memory store uses it, and the other stores are
//!   tested against it.
//! - [`order::SortKey`] is the default order of list results.
//! - [`conditions`] is the smaller language of archive queries.
//!
//! The `sqlparser` crate parses the syntax. None of its types appear in this crate's API.

pub mod attributes;
pub mod conditions;
mod convert;
mod dialect;
mod error;
pub mod evaluate;
pub mod field;
mod filter;
mod literal;
pub mod order;
mod print;
pub mod status;
mod syntax;
pub mod text;

pub use error::QueryError;
pub use field::{ArchetypeNames, Attribute, Field, Kind, Names};
pub use filter::{Comparison, Filter, GroupBy, OrderBy, Query, Scalar};
pub use order::SortKey;
