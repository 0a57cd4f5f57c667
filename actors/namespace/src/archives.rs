//! A namespace's archival settings. Each archive's URI is set once; afterwards it can only be enabled or disabled.

use perdure_archive::{Archives, NamespaceDefault, Subject};
use perdure_kernel::{NamespaceArchive, ServiceError, ServiceResult};
use perdure_proto::{api::enums::ArchivalState, records};

use crate::write::Edit;

/// The archival settings in a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ArchivalRequest<'a> {
    pub(crate) subject: Subject,
    /// Enabled, disabled or unspecified.
    pub(crate) state: ArchivalState,
    /// The archive's URI; empty if not given.
    pub(crate) uri: &'a str,
}

/// The archival settings in a record.
pub(crate) fn of(record: &records::Namespace, subject: Subject) -> NamespaceArchive {
    let (state, uri) = match subject {
        Subject::Histories => (record.history_archival_state, &record.history_archival_uri),
        Subject::Records => (record.visibility_archival_state, &record.visibility_archival_uri),
    };
    NamespaceArchive { uri: uri.clone(), enabled: state == i32::from(ArchivalState::Enabled) && !uri.is_empty() }
}

/// Applies requested archival settings to a record. Enabling archival is rejected if the cluster has no archive.
/// Temporal reports success in that case, and users only find out once histories have been deleted.
pub(crate) fn put(
    record: &mut records::Namespace,
    asked: ArchivalRequest<'_>,
    archives: &Archives,
) -> ServiceResult<Edit> {
    let before = of(record, asked.subject);
    if !archives.writes(asked.subject) {
        if asked.state != ArchivalState::Enabled || before.enabled {
            return Ok(Edit::Same);
        }
        let subject = match asked.subject {
            Subject::Histories => "history",
            Subject::Records => "visibility",
        };
        return Err(ServiceError::invalid_argument(format!("Cluster is not configured for {subject} archival.")));
    }
    let after = next(&before, asked, archives.namespace_default(asked.subject))?;
    if after == before {
        return Ok(Edit::Same);
    }
    let state = if after.enabled { ArchivalState::Enabled } else { ArchivalState::Disabled }.into();
    match asked.subject {
        Subject::Histories => (record.history_archival_state, record.history_archival_uri) = (state, after.uri),
        Subject::Records => (record.visibility_archival_state, record.visibility_archival_uri) = (state, after.uri),
    }
    Ok(Edit::Changed)
}

/// Applies the default archival settings of a new namespace.
pub(crate) fn put_defaults(record: &mut records::Namespace, archives: &Archives) -> ServiceResult<()> {
    [Subject::Histories, Subject::Records].into_iter().try_for_each(|subject| {
        let asked = ArchivalRequest { subject, state: ArchivalState::Unspecified, uri: "" };
        put(record, asked.for_new(archives), archives).map(drop)
    })
}

impl ArchivalRequest<'_> {
    /// For a new namespace: an unspecified state takes the configured default.
    pub(crate) fn for_new(self, archives: &Archives) -> Self {
        match self.state {
            ArchivalState::Unspecified
                if archives.writes(self.subject) && archives.namespace_default(self.subject).enabled =>
            {
                Self { state: ArchivalState::Enabled, ..self }
            }
            ArchivalState::Unspecified | ArchivalState::Disabled | ArchivalState::Enabled => self,
        }
    }
}

/// Validates each archive whose settings changed: it must exist and be accessible to this server.
pub(crate) async fn check(
    before: &records::Namespace,
    after: &records::Namespace,
    archives: &Archives,
) -> ServiceResult<()> {
    for subject in [Subject::Histories, Subject::Records] {
        let archive = of(after, subject);
        if archive != of(before, subject) && !archive.uri.is_empty() {
            let refused = archives.check(subject, &archive.uri).await;
            refused.map_err(|error| ServiceError::invalid_argument(error.text))?;
        }
    }
    Ok(())
}

fn next(
    before: &NamespaceArchive,
    asked: ArchivalRequest<'_>,
    default: NamespaceDefault<'_>,
) -> ServiceResult<NamespaceArchive> {
    if !before.uri.is_empty() && !asked.uri.is_empty() && before.uri != asked.uri {
        return Err(ServiceError::invalid_argument("Cannot update existing archival URI"));
    }
    let enabled = match asked.state {
        ArchivalState::Unspecified => before.enabled,
        ArchivalState::Disabled => false,
        ArchivalState::Enabled => true,
    };
    let uris = [before.uri.as_str(), asked.uri, if enabled { default.uri } else { "" }];
    let uri = uris.into_iter().find(|uri| !uri.is_empty()).unwrap_or_default().to_owned();
    Ok(NamespaceArchive { uri, enabled })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn an_archive_is_chosen_once() {
        let default = NamespaceDefault { enabled: false, uri: "file:///default" };
        let step = |before: (&str, bool), state, uri| {
            let before = NamespaceArchive { uri: before.0.to_owned(), enabled: before.1 };
            let after = next(&before, ArchivalRequest { subject: Subject::Histories, state, uri }, default);
            after.map(|after| (after.uri, after.enabled)).map_err(|error| error.message.into_owned())
        };
        let is = |uri: &str, enabled| Ok((uri.to_owned(), enabled));
        use ArchivalState::{Disabled, Enabled, Unspecified};
        assert_eq!(step(("", false), Unspecified, ""), is("", false));
        assert_eq!(step(("", false), Enabled, ""), is("file:///default", true));
        assert_eq!(step(("", false), Enabled, "s3://a"), is("s3://a", true));
        assert_eq!(step(("", false), Unspecified, "s3://a"), is("s3://a", false));
        assert_eq!(step(("s3://a", true), Unspecified, ""), is("s3://a", true));
        assert_eq!(step(("s3://a", true), Disabled, "s3://a"), is("s3://a", false));
        assert_eq!(step(("s3://a", false), Enabled, ""), is("s3://a", true));
        assert_eq!(step(("s3://a", false), Enabled, "s3://b"), Err("Cannot update existing archival URI".to_owned()));
    }
}
