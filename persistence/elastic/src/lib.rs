//! A separate visibility store in Elasticsearch or OpenSearch.
//!
//! The index has the fields and settings of Temporal's template. Dashboards and custom queries written for Temporal's
//! index therefore work on this one, and this store works on an index that Temporal filled. `fields` defines the
//! mapping, `record` converts between records and documents, and `filter` translates filters to queries. Those three
//! are pure. `client` does the HTTP.

mod bulk;
mod client;
mod fields;
mod filter;
mod index;
mod list;
mod open;
mod options;
mod ordered;
mod range;
mod record;
mod signing;
mod store;

pub use open::ElasticOpenError;
pub use options::{Address, AwsCredentials, AwsSigning, ElasticOptions, Login, Refresh};
pub use store::ElasticStore;
