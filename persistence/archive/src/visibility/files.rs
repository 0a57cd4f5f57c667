//! Visibility records in files, most recently closed first.

use std::collections::BTreeSet;

use perdure_kernel::Timestamp;

use super::{RecordPage, RecordQuery, query::RecordFilter, read};
use crate::{
    ArchiveError, ArchiveErrorKind,
    objects::{Files, Objects},
};

/// Maximum files read per page. The next page continues from there.
const LOOKS_MAX: usize = 10_000;

/// A record's file name: the workflow's close time and the fingerprint of its run id.
type RecordFileName = (i64, u64);

pub(super) async fn list(
    files: &Files,
    objects: &Objects,
    asked: &RecordQuery<'_>,
    wanted: RecordFilter,
) -> Result<RecordPage, ArchiveError> {
    let after = match asked.after {
        Some(after) => Some(parse(after).ok_or_else(|| ArchiveError::request("next page token is corrupted"))?),
        None => None,
    };
    let filter = wanted.clone();
    let take = move |latest: &mut BTreeSet<RecordFileName>, name: &str| {
        let Some(name) = name.strip_suffix(".visibility").and_then(parse) else { return };
        if after.is_none_or(|after| name < after) && filter.closed_within(Timestamp::from_nanos(name.0)) {
            latest.insert(name);
            if latest.len() > LOOKS_MAX {
                latest.pop_first();
            }
        }
    };
    let latest = files.each(asked.namespace_id, BTreeSet::new(), take).await?;
    let more = latest.len() == LOOKS_MAX;
    let mut page = RecordPage::default();
    let mut left = latest.len();
    for name in latest.into_iter().rev() {
        left -= 1;
        let text = format!("{}_{}", name.0, name.1);
        match read(objects, &format!("{}/{text}.visibility", asked.namespace_id)).await {
            // The file was deleted after it was listed.
            Err(error) if error.kind == ArchiveErrorKind::Absent => {}
            record => page.records.extend(Some(record?).filter(|record| wanted.matches(record))),
        }
        let full = page.records.len() >= asked.size;
        if full || left == 0 {
            page.next = (left > 0 || more).then_some(text);
            break;
        }
    }
    Ok(page)
}

fn parse(name: &str) -> Option<RecordFileName> {
    let (closed, run) = name.split_once('_')?;
    Some((closed.parse().ok()?, run.parse().ok()?))
}
