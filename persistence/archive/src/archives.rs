//! The archives of a cluster: what the configuration says of them, and the way to each.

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
    address::{Address, Backend},
    history, lists,
    objects::{Cloud, Files, Objects},
};

/// Buckets that are known at once. Over it all are forgotten, and found anew.
const BUCKETS_MAX: usize = 100;

/// Pages that are read at once: a history in a file is in memory as a whole.
const READS_MAX: usize = 16;

/// Failover version of what is archived here: there is one cluster.
const VERSION: i64 = 0;

/// What is archived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// Histories.
    Histories,
    /// What lists show.
    Records,
}

/// Gives a variable of the environment.
pub type Environment<'a> = &'a (dyn Fn(&str) -> Option<String> + Send + Sync);

/// The same, to keep.
pub type EnvironmentSource = Arc<dyn Fn(&str) -> Option<String> + Send + Sync>;

/// Gives the settings in force.
pub type SettingsSource = Arc<dyn Fn() -> ArchiveSettings + Send + Sync>;

/// The archives of a cluster.
pub struct Archives {
    histories: Configured,
    records: Configured,
    /// By the names of namespaces, the ids under which another cluster archived them. Only the operator says them: whoever
    /// could name an id could read what is not his.
    former_ids: BTreeMap<String, String>,
    settings: SettingsSource,
    environment: EnvironmentSource,
    buckets: Mutex<BTreeMap<(Subject, Backend, String), Cloud>>,
    reads: Semaphore,
}

/// What the configuration says.
#[derive(Default)]
struct Configured {
    archive: Archive,
    namespaces: NamespaceArchive,
}

/// What a namespace gets that does not say.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NamespaceDefault<'a> {
    /// Whether it is archived.
    pub enabled: bool,
    /// Where.
    pub uri: &'a str,
}

impl fmt::Debug for Archives {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Archives").finish_non_exhaustive()
    }
}

impl Archives {
    /// The archives of a configuration.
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

    /// Whether closed workflows are archived now, where their namespace wants it.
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

    /// Whether archives are read now.
    pub fn reads(&self, subject: Subject) -> bool {
        let settings = (self.settings)();
        let read = match subject {
            Subject::Histories => settings.history_read,
            Subject::Records => settings.visibility_read,
        };
        self.writes(subject) && read && *self.configured(subject).archive.enable_read
    }

    /// Most records of a page.
    pub fn records_max(&self) -> usize {
        (self.settings)().page_size_max
    }

    /// What a namespace gets that does not say.
    pub fn namespace_default(&self, subject: Subject) -> NamespaceDefault<'_> {
        let NamespaceArchive { state, uri, .. } = &self.configured(subject).namespaces;
        NamespaceDefault { enabled: **state == Some(NamespaceArchivalState::Enabled), uri }
    }

    /// Whether an archive is there and lets this server in.
    ///
    /// # Errors
    ///
    /// It is not, or does not.
    pub async fn check(&self, subject: Subject, uri: &str) -> Result<(), ArchiveError> {
        self.open(subject, uri)?.1.check().await
    }

    /// Begins to write a history.
    ///
    /// # Errors
    ///
    /// The address is none, or nothing is configured for it.
    pub fn history_writer(&self, uri: &str, namespace: &str, run: &ArchivedRun) -> Result<HistoryWriter, ArchiveError> {
        let (address, objects) = self.open(Subject::Histories, uri)?;
        Ok(HistoryWriter::new(address, objects, namespace, run, VERSION))
    }

    /// Writes what lists show of a run.
    ///
    /// # Errors
    ///
    /// It is not there, or not under all of its names. It may be written again.
    pub async fn put_record(&self, uri: &str, record: &VisibilityRecord) -> Result<(), ArchiveError> {
        let (address, objects) = self.open(Subject::Records, uri)?;
        lists::put(&address, &objects, record).await
    }

    /// Reads a page of a history: whole batches of events, until there are `size`.
    ///
    /// # Errors
    ///
    /// There is no such history, it is damaged, or its archive does not answer.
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

    /// Finds records.
    ///
    /// # Errors
    ///
    /// The query is not one of this archive, a record is damaged, or the archive does not answer.
    pub async fn records(&self, uri: &str, query: &RecordQuery<'_>) -> Result<RecordPage, ArchiveError> {
        let (address, objects) = self.open(Subject::Records, uri)?;
        let _turn = self.reads.acquire().await;
        match self.former_ids.get(query.namespace).filter(|id| *id != query.namespace_id) {
            Some(former_id) => lists::list_with_former(&address, &objects, query, former_id).await,
            None => lists::list(&address, &objects, query).await,
        }
    }

    fn open(&self, subject: Subject, uri: &str) -> Result<(Address, Objects), ArchiveError> {
        let address = Address::parse(uri)?;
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

    /// A bucket, with the connections that it has.
    fn bucket(
        &self,
        subject: Subject,
        address: &Address,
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
