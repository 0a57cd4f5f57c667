//! A cluster's archives: their configuration and their clients.

use std::{
    collections::BTreeMap,
    fmt,
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
};

use perdure_config::static_config::{
    Archival, ArchivalState, Archive, NamespaceArchivalState, NamespaceArchive, NamespaceDefaults,
};
use perdure_kernel::settings::ArchiveSettings;
use perdure_proto::archive::VisibilityRecord;
use tokio::sync::Semaphore;

use crate::{
    ArchiveError, ArchiveErrorKind, ArchivedRun, HistoryPage, HistoryPlace, HistoryWriter, RecordPage, RecordQuery,
    address::{ArchiveUri, Backend},
    history,
    objects::{Cloud, Files, Objects},
    visibility,
};

/// Maximum cached bucket clients. The cache is cleared when it exceeds this.
const BUCKETS_MAX: usize = 100;

/// Maximum concurrent page reads. Reading from a history file loads the whole file into memory.
const READS_MAX: usize = 16;

/// The failover version of archived histories. It is constant because there is only one cluster.
const VERSION: i64 = 0;

/// What is archived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// Histories.
    Histories,
    /// Visibility records.
    Records,
}

/// Looks up an environment variable.
pub type Environment<'a> = &'a (dyn Fn(&str) -> Option<String> + Send + Sync);

/// An owned [`Environment`].
pub type EnvironmentSource = Arc<dyn Fn(&str) -> Option<String> + Send + Sync>;

/// Returns the current settings.
pub type SettingsSource = Arc<dyn Fn() -> ArchiveSettings + Send + Sync>;

/// The archives of a cluster.
pub struct Archives {
    histories: Configured,
    records: Configured,
    /// The ids under which another cluster archived namespaces, by namespace name. Only the operator can set them: a
    /// client that could choose an id could read other namespaces' archives.
    former_ids: BTreeMap<String, String>,
    settings: SettingsSource,
    environment: EnvironmentSource,
    buckets: Mutex<BTreeMap<(Subject, Backend, String), Cloud>>,
    reads: Semaphore,
}

/// The configuration of one kind of archive.
#[derive(Default)]
struct Configured {
    archive: Archive,
    namespaces: NamespaceArchive,
}

/// The archival defaults for a namespace that sets none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NamespaceDefault<'a> {
    /// Whether archival is enabled.
    pub enabled: bool,
    /// The archive's URI.
    pub uri: &'a str,
}

impl fmt::Debug for Archives {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Archives").finish_non_exhaustive()
    }
}

impl Archives {
    /// Creates the archives from their configuration.
    pub fn new(
        archival: &Archival,
        defaults: &NamespaceDefaults,
        settings: SettingsSource,
        environment: EnvironmentSource,
    ) -> Self {
        let configured = |archive: &Archive, namespaces: &NamespaceArchive| Configured {
            archive: archive.clone(),
            namespaces: namespaces.clone(),
        };
        let former_ids = archival.former_namespace_ids.iter().map(|(name, id)| (name.clone(), id.to_ascii_lowercase()));
        Self {
            former_ids: former_ids.collect(),
            histories: configured(&archival.history, &defaults.archival.history),
            records: configured(&archival.visibility, &defaults.archival.visibility),
            settings,
            environment,
            buckets: Mutex::default(),
            reads: Semaphore::new(READS_MAX),
        }
    }

    /// No archives.
    pub fn none() -> Self {
        let settings = || ArchiveSettings::default();
        Self::new(&Archival::default(), &NamespaceDefaults::default(), Arc::new(settings), Arc::new(|_| None))
    }

    fn configured(&self, subject: Subject) -> &Configured {
        match subject {
            Subject::Histories => &self.histories,
            Subject::Records => &self.records,
        }
    }

    /// True if closed workflows are currently archived for namespaces that enable it.
    pub fn writes(&self, subject: Subject) -> bool {
        if *self.configured(subject).archive.state != Some(ArchivalState::Enabled) {
            return false;
        }
        let settings = (self.settings)();
        let state = match subject {
            Subject::Histories => settings.history_state,
            Subject::Records => settings.visibility_state,
        };
        matches!(state.trim().to_ascii_lowercase().as_str(), "" | "enabled")
    }

    /// True if reading from archives is currently enabled.
    pub fn reads(&self, subject: Subject) -> bool {
        let settings = (self.settings)();
        let read = match subject {
            Subject::Histories => settings.history_read,
            Subject::Records => settings.visibility_read,
        };
        self.writes(subject) && read && *self.configured(subject).archive.enable_read
    }

    /// Maximum records per page.
    pub fn records_max(&self) -> usize {
        (self.settings)().page_size_max
    }

    /// Returns the archival defaults for a namespace that sets none.
    pub fn namespace_default(&self, subject: Subject) -> NamespaceDefault<'_> {
        let NamespaceArchive { state, uri, .. } = &self.configured(subject).namespaces;
        NamespaceDefault { enabled: **state == Some(NamespaceArchivalState::Enabled), uri }
    }

    /// Checks that an archive exists and that this server can access it.
    ///
    /// # Errors
    ///
    /// The archive does not exist or is not accessible.
    pub async fn check(&self, subject: Subject, uri: &str) -> Result<(), ArchiveError> {
        self.open(subject, uri)?.1.check().await
    }

    /// Starts writing a history.
    ///
    /// # Errors
    ///
    /// The URI is invalid, or no provider is configured for its scheme.
    pub fn history_writer(&self, uri: &str, namespace: &str, run: &ArchivedRun) -> Result<HistoryWriter, ArchiveError> {
        let (address, objects) = self.open(Subject::Histories, uri)?;
        Ok(HistoryWriter::new(address, objects, namespace, run, VERSION))
    }

    /// Writes a run's visibility record.
    ///
    /// # Errors
    ///
    /// The record was not written, or not under all of its names. The call can be retried.
    pub async fn put_record(&self, uri: &str, record: &VisibilityRecord) -> Result<(), ArchiveError> {
        let (address, objects) = self.open(Subject::Records, uri)?;
        visibility::put(&address, &objects, record).await
    }

    /// Reads a page of a history: whole batches of events, until there are `size`.
    ///
    /// # Errors
    ///
    /// The history does not exist or is corrupt, or the archive is unreachable.
    pub async fn history(
        &self,
        uri: &str,
        namespace: &str,
        run: &ArchivedRun,
        from: HistoryPlace,
        size: usize,
    ) -> Result<HistoryPage, ArchiveError> {
        let (address, objects) = self.open(Subject::Histories, uri)?;
        let _turn = self.reads.acquire().await;
        match (history::page(&address, &objects, run, from, size).await, self.former_ids.get(namespace)) {
            (Err(error), Some(former_id)) if error.kind == ArchiveErrorKind::Absent => {
                let run = ArchivedRun { namespace_id: former_id.clone(), ..run.clone() };
                history::page(&address, &objects, &run, from, size).await
            }
            (page, Some(_) | None) => page,
        }
    }

    /// Queries visibility records.
    ///
    /// # Errors
    ///
    /// The query is invalid for this archive, a record is corrupt, or the archive is unreachable.
    pub async fn records(&self, uri: &str, query: &RecordQuery<'_>) -> Result<RecordPage, ArchiveError> {
        let (address, objects) = self.open(Subject::Records, uri)?;
        let _turn = self.reads.acquire().await;
        match self.former_ids.get(query.namespace).filter(|id| *id != query.namespace_id) {
            Some(former_id) => visibility::list_with_former(&address, &objects, query, former_id).await,
            None => visibility::list(&address, &objects, query).await,
        }
    }

    fn open(&self, subject: Subject, uri: &str) -> Result<(ArchiveUri, Objects), ArchiveError> {
        let address = ArchiveUri::parse(uri)?;
        let provider = self.configured(subject).archive.provider.as_ref();
        let missing =
            || ArchiveError::new(ArchiveErrorKind::Address, "unable to find archiver config for the given scheme");
        let objects = match address.backend {
            Backend::Files => {
                let files = provider.and_then(|provider| provider.filestore.as_ref()).ok_or_else(missing)?;
                let mode = |text: &str, usual| u32::from_str_radix(text, 8).unwrap_or(usual);
                Objects::Files(Files {
                    folder: PathBuf::from(&address.folder),
                    file_mode: mode(&files.file_mode, 0o666),
                    dir_mode: mode(&files.dir_mode, 0o766),
                })
            }
            Backend::S3 => {
                let s3 = provider.and_then(|provider| provider.s3store.as_ref()).ok_or_else(missing)?;
                self.bucket(subject, &address, |name| Cloud::s3(name, s3, &*self.environment))?
            }
            Backend::Google => {
                let google = provider.and_then(|provider| provider.gstorage.as_ref()).ok_or_else(missing)?;
                self.bucket(subject, &address, |name| Cloud::google(name, google, &*self.environment))?
            }
        };
        Ok((address, objects))
    }

    /// Returns the cached client for a bucket, or creates one.
    fn bucket(
        &self,
        subject: Subject,
        address: &ArchiveUri,
        open: impl FnOnce(&str) -> Result<Cloud, ArchiveError>,
    ) -> Result<Objects, ArchiveError> {
        let mut buckets = self.buckets.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (subject, address.backend, address.bucket.clone());
        if let Some(known) = buckets.get(&key) {
            return Ok(Objects::Cloud(known.clone()));
        }
        let bucket = open(&address.bucket)?;
        if buckets.len() >= BUCKETS_MAX {
            buckets.clear();
        }
        buckets.insert(key, bucket.clone());
        Ok(Objects::Cloud(bucket))
    }
}
