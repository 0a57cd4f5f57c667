//! Lists in Elasticsearch and OpenSearch, beside the main database.
//!
//! An index has the fields and settings that Temporal's template gives it, so what was made for Temporal's index (dashboards,
//! queries of one's own) works on this one, and this store works on one that Temporal has filled. `fields` says what is
//! where, `record` makes documents of records and back, `filter` turns the filters of lists into queries: all pure. `client`
//! speaks HTTP.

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
