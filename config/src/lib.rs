//! Parses Temporal's configuration files into typed values.
//!
//! Dynamic configuration, with Temporal's keys, file format and precedence:
//!
//! - [`served`] is the table of supported keys: name, type, default and description. Each is declared where its value
//!   is used.
//! - [`load`] turns a file's text and command-line values into [`Settings`], an immutable snapshot, with [`Warning`]s
//!   for unknown and unsupported keys. Values of the wrong type are rejected.
//! - [`DynamicConfig`] is the handle that services hold: a read is a pointer load, and a new snapshot takes effect at
//!   once.
//!
//! Static configuration, which a server reads at startup, is in [`static_config`]. The file may be a template
//! ([`render`]). Without a file, it comes from environment variables ([`from_environment`]).
//!
//! [`check_file`] reports every problem in a file of either kind, including one inside a Kubernetes ConfigMap or Helm
//! chart values.
//!
//! Nothing here reads files, clocks or the environment.

mod access_rules;
mod check;
mod constraint;
mod duration;
mod encoding;
mod environment;
mod error;
mod handle;
mod keys;
mod load;
mod node;
mod problem;
pub mod served;
mod settings;
pub mod static_config;
mod template;
mod unserved_keys;
mod value;
mod wrapped;

pub use access_rules::{ACCESS, AccessRule, AccessRules};
pub use check::{Checked, FileKind, check, check_file, check_merged};
pub use constraint::{At, Constraints};
pub use duration::{format_duration, parse_duration};
pub use encoding::decode;
pub use environment::{from_environment, variables_at};
pub use error::{DynamicConfigError, Place, Warning};
pub use handle::DynamicConfig;
pub use keys::{KNOWN_KEYS, KnownKey, RETIRED_KEYS, RetiredKey, Scope, known_key, nearest_key, retired_key};
pub use load::{Assignment, Loaded, Sources, load};
pub use problem::{Cause, Position, Problem, Severity};
pub use settings::Settings;
pub use template::{Environment, Rendered, render};
pub use value::Value;
