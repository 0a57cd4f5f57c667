//! An archive in a folder.

use std::{
    fs::{self, DirBuilder, File, Permissions},
    io::{self, ErrorKind, Write},
    os::unix::fs::{DirBuilderExt, PermissionsExt},
    path::{Path, PathBuf},
};

use bytes::Bytes;

use super::{absent, fits};
use crate::{ArchiveError, ArchiveErrorKind};

/// A directory, and the permissions of what is created in it.
#[derive(Clone, Debug)]
pub(crate) struct Files {
    pub(crate) folder: PathBuf,
    pub(crate) file_mode: u32,
    pub(crate) dir_mode: u32,
}

impl Files {
    pub(super) async fn put(&self, name: &str, content: Vec<u8>) -> Result<(), ArchiveError> {
        let (files, name) = (self.clone(), name.to_owned());
        self.work(move || files.write(&name, &content)).await
    }

    pub(super) async fn get(&self, name: &str) -> Result<Bytes, ArchiveError> {
        let (path, name) = (self.folder.join(name), name.to_owned());
        let read = self.work(move || {
            let size = match fs::metadata(&path) {
                Ok(about) => about.len(),
                Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Err(absent(&name))),
                Err(error) => return Err(error),
            };
            match fits(&name, size) {
                Ok(()) => fs::read(path).map(|content| Ok(Bytes::from(content))),
                Err(error) => Ok(Err(error)),
            }
        });
        read.await?
    }

    /// Passes each file name in a directory of the archive to `take`, in no order. A missing directory counts as empty.
    pub(crate) async fn each<T: Send + 'static>(
        &self,
        inner: &str,
        mut taken: T,
        take: impl Fn(&mut T, &str) + Send + 'static,
    ) -> Result<T, ArchiveError> {
        let folder = self.folder.join(inner);
        let list = move || {
            let entries = match fs::read_dir(&folder) {
                Err(error) if error.kind() == ErrorKind::NotFound => return Ok(taken),
                entries => entries?,
            };
            for entry in entries {
                if let Some(name) = entry?.file_name().to_str() {
                    take(&mut taken, name);
                }
            }
            Ok(taken)
        };
        self.work(list).await
    }

    pub(super) async fn check(&self) -> Result<(), ArchiveError> {
        let folder = self.folder.clone();
        let look = move || match fs::metadata(folder) {
            Ok(about) if !about.is_dir() => Err(ErrorKind::NotADirectory.into()),
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            // A missing directory is created on first use.
            Ok(_) | Err(_) => Ok(()),
        };
        self.work(look).await
    }

    /// Writes a temporary file and renames it into place. The temporary file is in the archive's root, where it cannot
    /// be mistaken for a record.
    fn write(&self, name: &str, content: &[u8]) -> io::Result<()> {
        let path = self.folder.join(name);
        let folder = path.parent().unwrap_or(&self.folder);
        DirBuilder::new().recursive(true).mode(self.dir_mode).create(folder)?;
        let part = self.folder.join(format!(".{}.part", name.replace('/', "_")));
        let mut file = File::create(&part)?;
        file.set_permissions(Permissions::from_mode(self.file_mode))?;
        file.write_all(content)?;
        file.sync_all()?;
        fs::rename(&part, &path)?;
        sync_folder(folder)
    }

    /// Runs blocking file operations on a blocking thread.
    async fn work<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> Result<T, ArchiveError> {
        let done = tokio::task::spawn_blocking(work).await.map_err(io::Error::other).flatten();
        done.map_err(|error| {
            let kind = match error.kind() {
                ErrorKind::PermissionDenied | ErrorKind::NotADirectory | ErrorKind::ReadOnlyFilesystem => {
                    ArchiveErrorKind::Refused
                }
                _ => ArchiveErrorKind::Away,
            };
            ArchiveError::new(kind, format!("the archive in {} cannot be used: {error}", self.folder.display()))
        })
    }
}

/// Makes a new name durable.
fn sync_folder(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}
