//! Archive URIs, as namespaces and the configuration give them: `file:///var/lib/archive`, `s3://bucket/folder`.

use crate::{ArchiveError, ArchiveErrorKind};

/// An archive's storage provider.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Backend {
    /// The file system.
    Files,
    /// Amazon S3 or a compatible service.
    S3,
    /// Google Cloud Storage.
    Google,
}

/// A parsed archive URI.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ArchiveUri {
    pub(crate) backend: Backend,
    /// Empty for files.
    pub(crate) bucket: String,
    /// For files, the path. Otherwise the folder in the bucket, without leading or trailing slashes.
    pub(crate) folder: String,
}

impl ArchiveUri {
    /// Parses a URI.
    ///
    /// # Errors
    ///
    /// The URI is invalid.
    pub(crate) fn parse(uri: &str) -> Result<Self, ArchiveError> {
        let wrong = |why: &str| ArchiveError::new(ArchiveErrorKind::Address, format!("URI is invalid: {uri:?} {why}"));
        let (scheme, rest) = uri.split_once("://").ok_or_else(|| wrong("has no scheme; write file:///folder"))?;
        let (host, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let backend = match scheme {
            "file" => Backend::Files,
            "s3" => Backend::S3,
            "gs" => Backend::Google,
            _ => return Err(ArchiveError::new(ArchiveErrorKind::Address, "unknown archiver scheme")),
        };
        if backend == Backend::Files {
            let usable = host.is_empty() && !path.is_empty() && !path.contains('\0');
            return if usable {
                Ok(Self { backend, bucket: String::new(), folder: path.to_owned() })
            } else {
                Err(wrong("names no folder; write three slashes, as in file:///folder"))
            };
        }
        let folder = path.strip_prefix('/').unwrap_or_default();
        let parts = || folder.split('/');
        if host.is_empty() || host.contains(['@', ':', '?', '#', '%']) {
            return Err(wrong("names no bucket"));
        }
        if !folder.is_empty() && parts().any(|part| matches!(part, "" | "." | "..") || part.contains(['?', '#', '%'])) {
            return Err(wrong("names no folder; write it without a slash at its end, and without escapes"));
        }
        if backend == Backend::Google && folder.is_empty() {
            return Err(wrong("needs a folder after the bucket"));
        }
        Ok(Self { backend, bucket: host.to_owned(), folder: folder.to_owned() })
    }

    /// The full name of an object in this archive. In a bucket it starts with the folder.
    pub(crate) fn name(&self, inner: &str) -> String {
        match self.backend {
            Backend::Files => inner.to_owned(),
            Backend::S3 | Backend::Google if self.folder.is_empty() => inner.to_owned(),
            Backend::S3 | Backend::Google => format!("{}/{inner}", self.folder),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn addresses_are_read() {
        for (uri, backend, bucket, folder) in [
            ("file:///var/lib/archive", Backend::Files, "", "/var/lib/archive"),
            ("s3://bucket", Backend::S3, "bucket", ""),
            ("s3://bucket/", Backend::S3, "bucket", ""),
            ("s3://bucket/a/b", Backend::S3, "bucket", "a/b"),
            ("gs://bucket/a", Backend::Google, "bucket", "a"),
        ] {
            let address = ArchiveUri::parse(uri).unwrap();
            assert_eq!((address.backend, &*address.bucket, &*address.folder), (backend, bucket, folder), "{uri}");
        }
        assert_eq!(ArchiveUri::parse("s3://b/a").unwrap().name("x"), "a/x");
        assert_eq!(ArchiveUri::parse("s3://b").unwrap().name("x"), "x");
    }

    #[test]
    fn invalid_uris_are_rejected() {
        for uri in [
            "",
            "/var",
            "file://",
            "file://var/lib",
            "ftp://a/b",
            "s3:///a",
            "s3://b//a",
            "s3://b/a/",
            "s3://b/../a",
            "gs://b",
            "gs://b/",
            "s3://u@b/a",
            "s3://b/a?x",
        ] {
            assert_eq!(ArchiveUri::parse(uri).unwrap_err().kind, ArchiveErrorKind::Address, "{uri}");
        }
    }
}
