//! Archival of closed workflows: their histories and visibility records.
//!
//! An archive is a directory, an S3 bucket or a Google Cloud Storage bucket. Names and contents match Temporal's
//! archives, so each server can read what the other wrote. [`Archives`] holds the configuration and the clients.
//! Callers decide when to archive and what waits for it.

mod address;
mod archives;
mod error;
mod fingerprint;
mod history;
mod json;
mod names;
mod objects;
mod visibility;

pub use archives::{Archives, Environment, EnvironmentSource, NamespaceDefault, SettingsSource, Subject};
pub use error::{ArchiveError, ArchiveErrorKind};
pub use history::{HistoryPage, HistoryPlace, HistoryWriter};
pub use names::ArchivedRun;
pub use visibility::{RecordPage, RecordQuery, info, record};
