//! Configuration as typed values, in Temporal's files.
//!
//! Dynamic configuration, with Temporal's keys, file format and precedence:
//!
//! - [`served`] is the table of keys that this server acts on: name, type, default, what each feeds. They are declared
//!   where their values are used.
//! - [`load`] turns a file's text and command-line values into [`Settings`], an immutable snapshot, with
//!   [`Warning`]s for keys that nobody knows or that this server does not act on. Values of a wrong type
//!   are refused.
//! - [`DynamicConfig`] is the handle that services hold: reads are a pointer load, and a new snapshot
//!   takes effect at once.
//!
//! Static configuration, the file that a server is started with: [`static_config`]. Such a file may be a
//! template ([`render`]), and without one the environment says it all ([`from_environment`]).
//!
//! [`check_file`] tells everything that is wrong with a file of either kind, also inside of a ConfigMap of Kubernetes or
//! of a Helm chart's values.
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
