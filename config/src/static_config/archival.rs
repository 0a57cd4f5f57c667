//! `archival` and `namespaceDefaults`: archival of closed workflows.

use perdure_kernel::random::is_uuid;

use super::{
    read::{Entries, Item, section},
    scalar::choice,
};
use crate::{
    Value,
    problem::{Cause, Position, Problems},
};

section! {
    /// Archival of closed workflows.
    pub struct Archival {
        /// History archival.
        "history" history: Archive,
        /// Visibility archival.
        "visibility" visibility: Archive,
        /// The ids under which another cluster archived namespaces, by namespace name. Temporal has no such key.
        "formerNamespaceIds" former_namespace_ids: Entries<Item<String>>,
    }
    unread {
        "status": "archival.history.state and archival.visibility.state replace it; remove it",
    }
}

section! {
    /// An archive.
    pub struct Archive {
        /// Whether it is written.
        "state" state: Item<Option<ArchivalState>> = Some(ArchivalState::Disabled),
        /// Whether it is read.
        "enableRead" enable_read: Item<bool>,
        /// Its storage providers.
        "provider" provider: Option<Provider>,
    }
}

section! {
    /// Storage providers of an archive. The scheme of a namespace's URI selects one.
    pub struct Provider {
        /// Files, `file://`.
        "filestore" filestore: Option<Filestore>,
        /// Google Cloud Storage, `gs://`.
        "gstorage" gstorage: Option<Gstorage>,
        /// Amazon S3 and compatible stores, `s3://`.
        "s3store" s3store: Option<S3Store>,
        /// Providers that the embedding program supplies, by scheme.
        "customStores" custom_stores: Entries<Option<Value>>,
    }
}

section! {
    /// An archive in files.
    pub struct Filestore {
        /// File permissions, in octal.
        "fileMode" file_mode: Item<String>,
        /// Directory permissions, in octal.
        "dirMode" dir_mode: Item<String>,
    }
}

section! {
    /// An archive in Google Cloud Storage.
    pub struct Gstorage {
        /// The credentials file.
        "credentialsPath" credentials_path: Item<String>,
    }
}

section! {
    /// An archive in Amazon's S3.
    pub struct S3Store {
        /// Region.
        "region" region: Item<String>,
        /// The endpoint of an S3-compatible store.
        "endpoint" endpoint: Item<String>,
        /// Whether to use path-style bucket addressing.
        "s3ForcePathStyle" s3_force_path_style: Item<bool>,
        /// The client's log level, as a sum of flags.
        "logLevel" log_level: Item<u32>,
    }
}

section! {
    /// Defaults for new namespaces.
    pub struct NamespaceDefaults {
        /// Its archives.
        "archival" archival: NamespaceArchival,
    }
}

section! {
    /// The archives of a new namespace.
    pub struct NamespaceArchival {
        /// The history archive.
        "history" history: NamespaceArchive,
        /// The visibility archive.
        "visibility" visibility: NamespaceArchive,
    }
}

section! {
    /// An archive of a new namespace.
    pub struct NamespaceArchive {
        /// Whether the namespace uses it.
        "state" state: Item<Option<NamespaceArchivalState>> = Some(NamespaceArchivalState::Disabled),
        /// The archive's URI.
        "URI" uri: Item<String>,
    }
}

choice! {
    /// Whether an archive is written.
    pub enum ArchivalState, any case: false {
        /// Archival is on.
        Enabled = "enabled",
        /// Archival is off.
        Disabled = "disabled",
        /// Archival is temporarily off.
        Paused = "paused",
    }
}

choice! {
    /// Whether a namespace uses an archive.
    pub enum NamespaceArchivalState, any case: false {
        /// The namespace uses the archive.
        Enabled = "enabled",
        /// The namespace does not use the archive.
        Disabled = "disabled",
    }
}

impl Archival {
    pub(super) fn check(&self, defaults: &NamespaceDefaults, problems: &mut Problems) {
        let NamespaceArchival { history, visibility, .. } = &defaults.archival;
        for (kind, archive, namespace) in
            [("history", &self.history, history), ("visibility", &self.visibility, visibility)]
        {
            archive.check(kind, namespace, problems);
        }
        for (name, id) in self.former_namespace_ids.iter().filter(|(_, id)| !is_uuid(id) && !id.is_refused()) {
            let key = self.origin.key(&format!("formerNamespaceIds.{name}"));
            let takes = "the id that `temporal operator namespace describe` shows".to_owned();
            problems.add(id.place(&self.origin), Cause::Value { key, takes, given: format!("{:?}", id.value) });
        }
    }
}

impl Archive {
    /// Checks that the state, the provider and the default namespace URI are either all set or all absent.
    fn check(&self, kind: &str, namespace: &NamespaceArchive, problems: &mut Problems) {
        let at = self.state.place(&self.origin);
        let (archive, uri) = (format!("archival.{kind}"), format!("namespaceDefaults.archival.{kind}.URI"));
        if self.state.is_refused() {
            // The state is invalid, so further problems would only be consequences of that.
        } else if *self.state == Some(ArchivalState::Enabled) {
            if !namespace.uri.is_given() && !namespace.uri.is_refused() {
                problems.contradiction(
                    at,
                    format!("{archive} is enabled and {uri} is not given; write it, such as file:///var/lib/archive, or set the state to disabled"),
                );
            }
            if self.provider.is_none() {
                problems.contradiction(
                    at,
                    format!("{archive} is enabled without a provider; write {archive}.provider.filestore, gstorage, s3store or customStores"),
                );
            }
        } else {
            self.check_disabled(&archive, &uri, namespace, problems);
        }
        if let Some(provider) = &self.provider {
            provider.check(&uri, &namespace.uri, namespace.uri.place(&namespace.origin), problems);
        }
    }

    fn check_disabled(&self, archive: &str, uri: &str, namespace: &NamespaceArchive, problems: &mut Problems) {
        let needs = format!("needs {archive}.state: enabled; write that, or remove it");
        if *self.enable_read {
            problems.contradiction(self.enable_read.place(&self.origin), format!("{archive}.enableRead {needs}"));
        }
        if let Some(provider) = &self.provider {
            problems.contradiction(provider.origin.at, format!("{archive}.provider {needs}"));
        }
        if namespace.uri.is_given() {
            problems.contradiction(namespace.uri.place(&namespace.origin), format!("{uri} {needs}"));
        }
        if *namespace.state == Some(NamespaceArchivalState::Enabled) {
            let at = namespace.state.place(&namespace.origin);
            problems.contradiction(at, format!("{} enabled {needs}", uri.replace(".URI", ".state")));
        }
    }
}

impl Provider {
    fn check(&self, key: &str, uri: &Item<String>, at: Position, problems: &mut Problems) {
        for (mode_key, mode) in self.filestore.iter().flat_map(|files| {
            [(files.origin.key("fileMode"), &files.file_mode), (files.origin.key("dirMode"), &files.dir_mode)]
        }) {
            if u32::from_str_radix(mode, 8).is_err() && !mode.is_refused() {
                let place = self.filestore.as_ref().map_or(self.origin.at, |files| mode.place(&files.origin));
                let takes = "permissions in octal, such as \"0666\"".to_owned();
                problems.add(place, Cause::Value { key: mode_key, takes, given: format!("{:?}", mode.value) });
            }
        }
        if let Some(s3) = &self.s3store {
            s3.region.require(&s3.origin, "region", "the region of the buckets", problems);
        }
        let Some((scheme, _)) = uri.split_once("://") else {
            if uri.is_given() {
                let takes = "an address such as file:///var/lib/archive".to_owned();
                problems.add(at, Cause::Value { key: key.to_owned(), takes, given: format!("{:?}", uri.value) });
            }
            return;
        };
        let (needed, there) = match scheme {
            "file" => ("filestore", self.filestore.is_some()),
            "gs" => ("gstorage", self.gstorage.is_some()),
            "s3" => ("s3store", self.s3store.is_some()),
            _ => ("customStores with that scheme", self.custom_stores.contains_key(scheme)),
        };
        if !there {
            let provider = &self.origin.path;
            problems.contradiction(at, format!("{key} begins with {scheme}://, which no provider serves; write {provider}.{needed}, or another address"));
        }
    }
}
