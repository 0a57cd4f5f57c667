//! An archive in a bucket.

use std::{fmt, sync::Arc, time::Duration};

use bytes::Bytes;
use object_store::{
    Error, ObjectStore, ObjectStoreExt, RetryConfig,
    list::{PaginatedListOptions, PaginatedListStore},
    path::Path,
};

use super::{absent, fits, http::reason};
use crate::{ArchiveError, ArchiveErrorKind};

/// Maximum pages of one listing.
const LIST_PAGES_MAX: usize = 1000;

/// A bucket.
#[derive(Clone)]
pub(crate) struct Cloud {
    /// The name for messages: `s3://name`.
    pub(super) name: Arc<str>,
    pub(super) objects: Arc<dyn ObjectStore>,
    pub(super) lists: Arc<dyn PaginatedListStore>,
}

impl fmt::Debug for Cloud {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Cloud").field(&self.name).finish()
    }
}

/// The policy for immediate retries. The caller is responsible for retrying later.
pub(super) fn retries() -> RetryConfig {
    RetryConfig { max_retries: 2, retry_timeout: Duration::from_secs(20), ..RetryConfig::default() }
}

impl Cloud {
    pub(super) async fn put(&self, name: &str, content: Vec<u8>) -> Result<(), ArchiveError> {
        match self.objects.put(&key(name), content.into()).await {
            Ok(_) => Ok(()),
            // On a write, `NotFound` means that the bucket does not exist.
            Err(Error::NotFound { .. }) => Err(self.refuses("it does not exist")),
            Err(error) => Err(self.failed(&error)),
        }
    }

    pub(super) async fn get(&self, name: &str) -> Result<Bytes, ArchiveError> {
        let found = match self.objects.get(&key(name)).await {
            Err(Error::NotFound { .. }) => return Err(absent(name)),
            found => found.map_err(|error| self.failed(&error))?,
        };
        fits(name, found.meta.size)?;
        found.bytes().await.map_err(|error| self.failed(&error))
    }

    /// The key prefix of the objects whose names start with `prefix`.
    pub(crate) fn key_prefix(prefix: &str) -> String {
        // A path cannot end in a slash.
        let mut key = String::from(key(&format!("{prefix}0")));
        key.pop();
        key
    }

    /// Lists the keys after `after` that start with a [`Self::key_prefix`], in order. Fewer than `limit` means that
    /// there are no more. Each key is a valid name for its object.
    pub(crate) async fn list(
        &self,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<String>, ArchiveError> {
        let keys = self.list_as_stored(prefix, after, limit).await?;
        if !keys.is_empty() || !prefix.contains('\\') {
            return Ok(keys);
        }
        // SeaweedFS takes a backslash for a slash in the key of an object, but not in the prefix of a listing.
        let stored: String = prefix.replace('\\', "/").split_inclusive('/').filter(|part| *part != "/").collect();
        let after = after.and_then(|after| after.strip_prefix(prefix)).map(|rest| format!("{stored}{rest}"));
        let keys = self.list_as_stored(&stored, after.as_deref(), limit).await?;
        let keys: Vec<_> =
            keys.iter().filter_map(|key| key.strip_prefix(&stored)).map(|rest| format!("{prefix}{rest}")).collect();
        let Some(first) = keys.first() else { return Ok(keys) };
        match self.objects.head(&key(first)).await {
            Ok(_) => Ok(keys),
            // This server distinguishes the two, so the keys belong to another id.
            Err(Error::NotFound { .. }) => Ok(Vec::new()),
            Err(error) => Err(self.failed(&error)),
        }
    }

    async fn list_as_stored(
        &self,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<String>, ArchiveError> {
        let (mut keys, mut page_token) = (Vec::new(), None);
        // A page may be short, or empty, though more follow.
        for _ in 0..LIST_PAGES_MAX {
            let options = PaginatedListOptions {
                offset: after.filter(|_| page_token.is_none()).map(str::to_owned),
                max_keys: Some(limit - keys.len()),
                page_token,
                ..PaginatedListOptions::default()
            };
            let page = match self.lists.list_paginated(Some(prefix).filter(|it| !it.is_empty()), options).await {
                Err(Error::NotFound { .. }) => return Err(self.refuses("it does not exist")),
                page => page.map_err(|error| self.failed(&error))?,
            };
            keys.extend(page.result.objects.into_iter().map(|object| String::from(object.location)));
            page_token = page.page_token;
            if page_token.is_none() || keys.len() >= limit {
                keys.truncate(limit);
                return Ok(keys);
            }
        }
        let text = format!("a listing of the bucket {} has not ended after {LIST_PAGES_MAX} pages", self.name);
        Err(ArchiveError::new(ArchiveErrorKind::Away, text))
    }

    fn refuses(&self, why: &str) -> ArchiveError {
        let name = &self.name;
        ArchiveError::new(ArchiveErrorKind::Refused, format!("the bucket {name} cannot be used: {why}"))
    }

    fn failed(&self, error: &Error) -> ArchiveError {
        match error {
            Error::PermissionDenied { .. } => self.refuses("access is denied for these credentials"),
            Error::Unauthenticated { .. } => self.refuses("the credentials are invalid"),
            error => {
                let why = reason(error);
                match status(&why) {
                    Some("401" | "403") => self.refuses("access is denied for these credentials"),
                    Some("404") => self.refuses("it does not exist"),
                    Some(_) | None => {
                        let text = format!("the bucket {} returned an unexpected error: {why}", self.name);
                        ArchiveError::new(ArchiveErrorKind::Away, text)
                    }
                }
            }
        }
    }
}

/// Extracts the HTTP status of a failed listing. `object_store` reports it only in the message.
fn status(why: &str) -> Option<&str> {
    why.strip_prefix("Server returned non-2xx status code: ")?.split(' ').next()
}

/// An object's key. Sequences that are valid in an id but not in a path (`//`, `..`) are dropped or escaped. Run ids
/// are unique, so keys do not collide.
fn key(name: &str) -> Path {
    Path::parse(name).unwrap_or_else(|_| Path::from(name))
}
