//! A process-lifetime lock that allows one server per database file.
//!
//! The lock is on a sibling file. Locking the database itself is unsafe: closing any descriptor of a file releases
//! every lock that SQLite holds on it in that process.

use std::{
    ffi::OsString,
    fs::{File, OpenOptions, TryLockError},
    io::{Read, Seek, Write},
    path::{Path, PathBuf},
    time::Duration,
};

use tokio::time::{Instant, sleep};

/// Retry interval while another process holds the lock.
const TRY_INTERVAL: Duration = Duration::from_millis(50);

/// Holds the lock until it is dropped.
#[derive(Debug)]
pub(super) struct FileLock(#[expect(dead_code, reason = "the lock is the open file's")] File);

/// The id of the process that holds the lock, if known.
#[derive(Debug)]
pub(super) struct LockHolder(pub(super) Option<u32>);

impl FileLock {
    /// Takes the lock of the database at `path`, waiting up to `wait_max` for a holder that is stopping. `None` if the
    /// file system does not support locks: then only range ids fence servers from each other.
    pub(super) async fn take(path: &Path, wait_max: Duration) -> Result<Option<Self>, LockHolder> {
        let open = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(beside(path));
        let Ok(mut file) = open else { return Ok(None) };
        let until = Instant::now() + wait_max;
        loop {
            match file.try_lock() {
                Ok(()) => break,
                Err(TryLockError::WouldBlock) if Instant::now() < until => sleep(TRY_INTERVAL).await,
                Err(TryLockError::WouldBlock) => return Err(holder(&mut file)),
                Err(TryLockError::Error(_)) => return Ok(None),
            }
        }
        // Best effort: the process id only improves the error message of a second server.
        let _ = file.set_len(0).and_then(|()| file.rewind()).and_then(|()| write!(file, "{}", std::process::id()));
        Ok(Some(Self(file)))
    }
}

fn beside(path: &Path) -> PathBuf {
    let mut name = OsString::from(path);
    name.push("-lock");
    name.into()
}

fn holder(file: &mut File) -> LockHolder {
    let mut text = String::new();
    let read = file.rewind().and_then(|()| file.read_to_string(&mut text));
    LockHolder(read.ok().and_then(|_| text.trim().parse().ok()))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[tokio::test]
    async fn a_second_locker_waits_and_learns_the_holder() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.db");
        let first = FileLock::take(&path, Duration::ZERO).await.unwrap().unwrap();
        let LockHolder(holder) = FileLock::take(&path, Duration::ZERO).await.unwrap_err();
        assert_eq!(holder, Some(std::process::id()));
        let second = tokio::spawn(async move { FileLock::take(&path, Duration::from_secs(60)).await });
        tokio::task::yield_now().await;
        drop(first);
        assert!(second.await.unwrap().unwrap().is_some());
    }
}
