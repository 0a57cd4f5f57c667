//! Archived visibility records. Each is one object, and queries find it by its name.

mod attributes;
mod cloud;
mod files;
mod query;
mod record;

use perdure_proto::archive::VisibilityRecord;

use self::query::RecordFilter;
pub use self::record::{info, record};
use crate::{ArchiveError, address::ArchiveUri, json, names, names::ArchivedRun, objects::Objects};

/// The prefix of page tokens that point into the records of a namespace's former id. No object name contains it.
const AMONG_FORMER: char = '\0';

/// A page of records.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RecordPage {
    /// The records.
    pub records: Vec<VisibilityRecord>,
    /// Where the next page begins; `None` for the last.
    pub next: Option<String>,
}

/// A query for archived visibility records.
#[derive(Clone, Copy, Debug)]
pub struct RecordQuery<'a> {
    /// The namespace's name.
    pub namespace: &'a str,
    /// The namespace's id.
    pub namespace_id: &'a str,
    /// The filter, in the archive's query language. Empty matches everything.
    pub query: &'a str,
    /// Maximum records per page.
    pub size: usize,
    /// Where the last page ended.
    pub after: Option<&'a str>,
}

/// Writes a record under all of its names.
pub(crate) async fn put(
    address: &ArchiveUri,
    objects: &Objects,
    record: &VisibilityRecord,
) -> Result<(), ArchiveError> {
    let time = |time: &Option<perdure_proto::Timestamp>| {
        time.as_ref().map_or(perdure_kernel::Timestamp::EPOCH, perdure_kernel::Timestamp::from_proto)
    };
    let run = ArchivedRun {
        namespace_id: record.namespace_id.clone(),
        workflow_id: record.workflow_id.clone(),
        run_id: record.run_id.clone(),
    };
    let listed = names::IndexedFields {
        run: &run,
        workflow_type: &record.workflow_type_name,
        start_time: time(&record.start_time),
        close_time: time(&record.close_time),
    };
    let content = json::write(json::ArchivedMessage::Record, record)?;
    for name in names::record_names(address, &listed) {
        objects.put(&name, content.clone()).await?;
    }
    Ok(())
}

/// Returns a page of matching records.
pub(crate) async fn list(
    address: &ArchiveUri,
    objects: &Objects,
    asked: &RecordQuery<'_>,
) -> Result<RecordPage, ArchiveError> {
    let wanted = RecordFilter::read(address.backend, asked.query)?;
    if wanted.nothing || asked.size == 0 {
        return Ok(RecordPage::default());
    }
    match objects {
        Objects::Files(files) => files::list(files, objects, asked, wanted).await,
        Objects::Cloud(bucket) => cloud::list(address, bucket, objects, asked, &wanted).await,
    }
}

/// Lists the records of a namespace's current id, then those of its former id.
pub(crate) async fn list_with_former(
    address: &ArchiveUri,
    objects: &Objects,
    asked: &RecordQuery<'_>,
    former_id: &str,
) -> Result<RecordPage, ArchiveError> {
    let among_former = asked.after.and_then(|after| after.strip_prefix(AMONG_FORMER));
    let mut page = match among_former {
        Some(_) => RecordPage::default(),
        None => list(address, objects, asked).await?,
    };
    let size = asked.size.saturating_sub(page.records.len());
    if page.next.is_some() || size == 0 {
        page.next.get_or_insert_with(|| AMONG_FORMER.into());
        return Ok(page);
    }
    let after = among_former.filter(|after| !after.is_empty());
    let former = list(address, objects, &RecordQuery { namespace_id: former_id, size, after, ..*asked }).await?;
    page.records.extend(former.records);
    page.next = former.next.map(|next| format!("{AMONG_FORMER}{next}"));
    Ok(page)
}

async fn read(objects: &Objects, name: &str) -> Result<VisibilityRecord, ArchiveError> {
    json::read(json::ArchivedMessage::Record, name, &objects.get(name).await?)
}
