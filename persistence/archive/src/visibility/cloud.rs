//! Visibility records in buckets, in name order.

use futures::{StreamExt, TryStreamExt, stream};

use super::{RecordPage, RecordQuery, query::RecordFilter, read};
use crate::{
    ArchiveError,
    address::{ArchiveUri, Backend},
    fingerprint::fingerprint,
    names::{IndexTime, SecondaryKey, google_index, s3_index, s3_records},
    objects::{Cloud, Objects},
};

/// Names requested per listing call.
const NAMES: usize = 1000;

/// Maximum listing calls per page. The next page continues from there.
const LISTS_MAX: usize = 20;

/// Maximum concurrent record reads.
const READS: usize = 16;

pub(super) async fn list(
    address: &ArchiveUri,
    bucket: &Cloud,
    objects: &Objects,
    asked: &RecordQuery<'_>,
    wanted: &RecordFilter,
) -> Result<RecordPage, ArchiveError> {
    let prefix = Cloud::key_prefix(&prefix(address, asked.namespace_id, wanted));
    let mut after = asked.after.map(str::to_owned);
    if after.as_ref().is_some_and(|after| !after.starts_with(&prefix)) {
        return Err(ArchiveError::request("next page token is corrupted"));
    }
    let mut page = RecordPage::default();
    for _ in 0..LISTS_MAX {
        let names = bucket.list(&prefix, after.as_deref(), NAMES).await?;
        let more = names.len() == NAMES;
        let capacity = asked.size - page.records.len();
        let fits: Vec<&String> =
            names.iter().filter(|name| is_wanted(address.backend, name, wanted)).take(capacity).collect();
        let full = fits.len() == capacity;
        // Non-matching names after the last match are skipped by the next page.
        let last = if full { fits.last().copied() } else { names.last() }.cloned();
        let reads: Vec<_> = fits.into_iter().map(|name| read(objects, name)).collect();
        let records: Vec<_> = stream::iter(reads).buffered(READS).try_collect().await?;
        // Object keys do not distinguish `a/b` from `a//b`.
        let is = |wanted: &Option<String>, found: &str| wanted.as_ref().is_none_or(|wanted| wanted == found);
        page.records.extend(records.into_iter().filter(|record| {
            is(&wanted.workflow_id, &record.workflow_id) && is(&wanted.workflow_type, &record.workflow_type_name)
        }));
        page.next = last.clone().filter(|last| more || full && names.last() != Some(last));
        if page.next.is_none() || full {
            return Ok(page);
        }
        after = last;
    }
    Ok(page)
}

/// The common name prefix of all records that can match.
fn prefix(address: &ArchiveUri, namespace_id: &str, wanted: &RecordFilter) -> String {
    let (time, at) = wanted.at.as_ref().map_or((IndexTime::Close, ""), |(time, at)| (*time, at));
    let index = match (&wanted.workflow_id, &wanted.workflow_type) {
        (Some(id), _) => Some(SecondaryKey::Id(id)),
        (None, Some(name)) => Some(SecondaryKey::Type(name)),
        (None, None) => None,
    };
    match (address.backend, index) {
        (Backend::S3, Some(index)) => s3_index(address, namespace_id, index, time) + at,
        (Backend::S3, None) => s3_records(address, namespace_id),
        // Files are not listed here.
        (Backend::Google | Backend::Files, _) => google_index(address, namespace_id, time) + at,
    }
}

/// True if a record with this name can match.
fn is_wanted(backend: Backend, name: &str, wanted: &RecordFilter) -> bool {
    match backend {
        // `.../closeTimeout/2026-12-22T21:30:58Z/run`: each record is stored once for each of its times.
        Backend::S3 => {
            let time = wanted.at.as_ref().map_or(IndexTime::Close, |(time, _)| *time);
            name.rsplit('/').nth(2) == Some(time.name())
        }
        Backend::Google | Backend::Files => {
            let hashes = name.strip_suffix(".visibility").unwrap_or(name).rsplit('_');
            let values = [&wanted.run_id, &wanted.workflow_id, &wanted.workflow_type];
            hashes
                .zip(values)
                .all(|(hash, value)| value.as_ref().is_none_or(|value| hash == fingerprint(value).to_string()))
        }
    }
}
