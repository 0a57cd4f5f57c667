//! Object storage for archives, on any provider.

mod cloud;
mod credentials;
mod files;
mod http;

use bytes::Bytes;

pub(crate) use self::{cloud::Cloud, files::Files};
use crate::{ArchiveError, ArchiveErrorKind};

/// Maximum size of an object that is read, in bytes. Temporal stores a history as one file, whose JSON may be five
/// times its size in the database, which is at most 50 MiB.
const PIECE_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// An object store.
#[derive(Clone, Debug)]
pub(crate) enum Objects {
    /// A folder.
    Files(Files),
    /// A bucket.
    Cloud(Cloud),
}

impl Objects {
    /// Creates or overwrites an object. The write is atomic, and durable when this returns.
    pub(crate) async fn put(&self, name: &str, content: Vec<u8>) -> Result<(), ArchiveError> {
        match self {
            Self::Files(files) => files.put(name, content).await,
            Self::Cloud(cloud) => cloud.put(name, content).await,
        }
    }

    /// Reads an object.
    pub(crate) async fn get(&self, name: &str) -> Result<Bytes, ArchiveError> {
        match self {
            Self::Files(files) => files.get(name).await,
            Self::Cloud(cloud) => cloud.get(name).await,
        }
    }

    /// Checks that the folder is usable, or that the bucket can be listed.
    pub(crate) async fn check(&self) -> Result<(), ArchiveError> {
        match self {
            Self::Files(files) => files.check().await,
            Self::Cloud(cloud) => cloud.list("", None, 1).await.map(drop),
        }
    }
}

/// Rejects an object above the size limit.
fn fits(name: &str, size: u64) -> Result<(), ArchiveError> {
    if size <= PIECE_BYTES_MAX {
        return Ok(());
    }
    Err(ArchiveError::damaged(name, format!("it has {size} bytes, more than {PIECE_BYTES_MAX}")))
}

fn absent(name: &str) -> ArchiveError {
    ArchiveError::new(ArchiveErrorKind::Absent, format!("{name} is not in the archive"))
}
