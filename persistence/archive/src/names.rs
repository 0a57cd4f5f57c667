//! Object names in archives.

use perdure_kernel::Timestamp;

use crate::{
    address::{ArchiveUri, Backend},
    fingerprint::fingerprint,
};

/// Identifies an archived run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchivedRun {
    /// Id of its namespace.
    pub namespace_id: String,
    /// Its workflow id.
    pub workflow_id: String,
    /// Its run id.
    pub run_id: String,
}

/// The names of a history's parts: `prefix`, a failover version and, for multi-part histories, a part number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HistoryNames {
    pub(crate) prefix: String,
    /// Between version and number; `None` where a history is one file.
    separator: Option<char>,
    suffix: &'static str,
}

/// A part of a history: failover version and number.
pub(crate) type HistoryPart = (i64, u32);

impl HistoryNames {
    pub(crate) fn new(address: &ArchiveUri, run: &ArchivedRun) -> Self {
        let ArchivedRun { namespace_id, workflow_id, run_id } = run;
        let hashes = || [namespace_id, workflow_id, run_id].map(|id| fingerprint(id).to_string()).concat();
        let (inner, separator, suffix) = match address.backend {
            Backend::Files => (format!("{}_", hashes()), None, ".history"),
            Backend::Google => (format!("{}_", hashes()), Some('_'), ".history"),
            Backend::S3 => (format!("{namespace_id}/history/{workflow_id}/{run_id}/"), Some('/'), ""),
        };
        Self { prefix: address.name(&inner), separator, suffix }
    }

    /// The name of a part.
    pub(crate) fn of(&self, (version, number): HistoryPart) -> String {
        let Self { prefix, separator, suffix } = self;
        match separator {
            None => format!("{prefix}{version}{suffix}"),
            Some(separator) => format!("{prefix}{version}{separator}{number}{suffix}"),
        }
    }

    /// Parses a part's name. `None` if it does not belong to this history.
    pub(crate) fn part(&self, name: &str) -> Option<HistoryPart> {
        let inner = name.strip_prefix(&self.prefix)?.strip_suffix(self.suffix)?;
        match self.separator {
            None => Some((inner.parse().ok()?, 0)),
            Some(separator) => {
                let (version, number) = inner.split_once(separator)?;
                Some((version.parse().ok()?, number.parse().ok()?))
            }
        }
    }
}

/// The fields of a visibility record that appear in its names.
#[derive(Clone, Copy, Debug)]
pub(crate) struct IndexedFields<'a> {
    pub(crate) run: &'a ArchivedRun,
    pub(crate) workflow_type: &'a str,
    pub(crate) start_time: Timestamp,
    pub(crate) close_time: Timestamp,
}

/// The time by which records in a bucket are indexed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IndexTime {
    /// When the workflow closed.
    Close,
    /// When it started.
    Start,
}

impl IndexTime {
    pub(crate) const ALL: [Self; 2] = [Self::Close, Self::Start];

    /// The spelling in object names. Despite the word, it is not a timeout.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Close => "closeTimeout",
            Self::Start => "startTimeout",
        }
    }
}

/// The secondary key by which records in S3 are indexed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SecondaryKey<'a> {
    /// By workflow type.
    Type(&'a str),
    /// By workflow id.
    Id(&'a str),
}

/// The prefix of the S3 index by workflow type, which holds every record.
pub(crate) fn s3_records(address: &ArchiveUri, namespace_id: &str) -> String {
    address.name(&format!("{namespace_id}/visibility/workflowTypeName/"))
}

/// The prefix of an S3 index. The time follows it.
pub(crate) fn s3_index(address: &ArchiveUri, namespace_id: &str, index: SecondaryKey<'_>, time: IndexTime) -> String {
    let (kind, value) = match index {
        SecondaryKey::Type(name) => ("workflowTypeName", name),
        SecondaryKey::Id(id) => ("workflowID", id),
    };
    address.name(&format!("{namespace_id}/visibility/{kind}/{value}/{}/", time.name()))
}

/// The prefix of a Google Cloud Storage index. The time follows it.
pub(crate) fn google_index(address: &ArchiveUri, namespace_id: &str, time: IndexTime) -> String {
    address.name(&format!("{namespace_id}/{}_", time.name()))
}

/// Formats a time for object names, truncated to seconds.
pub(crate) fn second(time: Timestamp) -> String {
    perdure_proto::Timestamp { nanos: 0, ..time.to_proto() }.to_string()
}

/// The names of a record. A copy is stored under each.
pub(crate) fn record_names(address: &ArchiveUri, listed: &IndexedFields<'_>) -> Vec<String> {
    let IndexedFields { run: ArchivedRun { namespace_id, workflow_id, run_id }, workflow_type, start_time, close_time } =
        *listed;
    let at = |time| match time {
        IndexTime::Close => second(close_time),
        IndexTime::Start => second(start_time),
    };
    match address.backend {
        Backend::Files => {
            vec![format!("{namespace_id}/{}_{}.visibility", close_time.as_nanos(), fingerprint(run_id))]
        }
        Backend::S3 => {
            let indexes = [SecondaryKey::Type(workflow_type), SecondaryKey::Id(workflow_id)];
            let names = indexes.into_iter().flat_map(|index| IndexTime::ALL.map(|time| (index, time)));
            names.map(|(index, time)| s3_index(address, namespace_id, index, time) + &at(time) + "/" + run_id).collect()
        }
        Backend::Google => {
            let hashes = [workflow_type, workflow_id, run_id].map(|id| fingerprint(id).to_string()).join("_");
            let name = |time| format!("{}{}_{hashes}.visibility", google_index(address, namespace_id, time), at(time));
            IndexTime::ALL.map(name).into()
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn run() -> ArchivedRun {
        ArchivedRun { namespace_id: "ns".into(), workflow_id: "order/1".into(), run_id: "run".into() }
    }

    #[test]
    fn parts_of_histories_are_found_by_their_names() {
        let hashes = ["ns", "order/1", "run"].map(|id| fingerprint(id).to_string()).concat();
        for (uri, expected) in [
            ("file:///archive", format!("{hashes}_7.history")),
            ("s3://bucket/a", "a/ns/history/order/1/run/7/3".to_owned()),
            ("gs://bucket/a", format!("a/{hashes}_7_3.history")),
        ] {
            let names = HistoryNames::new(&ArchiveUri::parse(uri).unwrap(), &run());
            let name = names.of((7, 3));
            assert_eq!(name, expected);
            let number = if uri.starts_with("file") { 0 } else { 3 };
            assert_eq!(names.part(&name), Some((7, number)));
            assert_eq!(names.part(&name.replace('7', "x")).filter(|part| part.0 == 7), None);
        }
    }

    #[test]
    fn records_have_a_name_for_each_way_to_find_them() {
        let run = run();
        let start_time = Timestamp::from_rfc3339("2026-12-22T21:30:58.5Z").unwrap();
        let close_time = Timestamp::from_rfc3339("2026-12-22T21:31:00Z").unwrap();
        let listed = IndexedFields { run: &run, workflow_type: "Order", start_time, close_time };
        let names = |uri| record_names(&ArchiveUri::parse(uri).unwrap(), &listed);
        let hash = fingerprint("run");
        assert_eq!(names("file:///archive"), [format!("ns/1797975060000000000_{hash}.visibility")]);
        assert_eq!(
            names("s3://bucket"),
            [
                "ns/visibility/workflowTypeName/Order/closeTimeout/2026-12-22T21:31:00Z/run",
                "ns/visibility/workflowTypeName/Order/startTimeout/2026-12-22T21:30:58Z/run",
                "ns/visibility/workflowID/order/1/closeTimeout/2026-12-22T21:31:00Z/run",
                "ns/visibility/workflowID/order/1/startTimeout/2026-12-22T21:30:58Z/run",
            ]
        );
        let hashes = ["Order", "order/1", "run"].map(|id| fingerprint(id).to_string()).join("_");
        assert_eq!(
            names("gs://bucket/a"),
            [
                format!("a/ns/closeTimeout_2026-12-22T21:31:00Z_{hashes}.visibility"),
                format!("a/ns/startTimeout_2026-12-22T21:30:58Z_{hashes}.visibility"),
            ]
        );
    }
}
