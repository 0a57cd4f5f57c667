//! Histories: written part by part, read page by page.

use bytes::Bytes;
use perdure_proto::{
    api::history::{History, HistoryEvent},
    archive::{HistoryBlob, HistoryBlobHeader},
};
use prost::Message;

use crate::{
    ArchiveError, ArchiveErrorKind, ArchivedRun,
    address::{ArchiveUri, Backend},
    json::{self, ArchivedMessage},
    names::{HistoryNames, HistoryPart},
    objects::{Cloud, Objects},
};

/// A part is full at this many bytes of protobuf-encoded events. Temporal's parts have about 2 MiB of JSON.
const PART_BYTES: usize = 1024 * 1024;

/// Maximum parts listed for one history.
const PARTS_MAX: usize = 1000;

/// Writes a run's history.
#[derive(Debug)]
pub struct HistoryWriter {
    address: ArchiveUri,
    objects: Objects,
    names: HistoryNames,
    header: HistoryBlobHeader,
    part: HistoryPart,
    batches: Vec<History>,
    bytes: usize,
    /// The buffered content, if the history is a single file.
    text: Vec<u8>,
}

/// A cursor in an archived history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HistoryPlace {
    /// A part of the history.
    pub part: u32,
    /// Batches of that part that were read already.
    pub batch: usize,
    /// The first event to return.
    pub event_id: i64,
}

/// A page of a history.
#[derive(Clone, Debug, PartialEq)]
pub struct HistoryPage {
    /// Its events, in order.
    pub events: Vec<HistoryEvent>,
    /// Where the next one begins; `None` for the last.
    pub next: Option<HistoryPlace>,
}

impl HistoryWriter {
    pub(crate) fn new(address: ArchiveUri, objects: Objects, namespace: &str, run: &ArchivedRun, version: i64) -> Self {
        let names = HistoryNames::new(&address, run);
        let header = HistoryBlobHeader {
            namespace: namespace.to_owned(),
            namespace_id: run.namespace_id.clone(),
            workflow_id: run.workflow_id.clone(),
            run_id: run.run_id.clone(),
            ..HistoryBlobHeader::default()
        };
        let (part, batches, bytes, text) = ((version, 0), Vec::new(), 0, Vec::new());
        Self { address, objects, names, header, part, batches, bytes, text }
    }

    /// Appends a batch of events.
    ///
    /// # Errors
    ///
    /// A full part could not be written. The caller must write the history again from the start.
    pub async fn push(&mut self, batch: History) -> Result<(), ArchiveError> {
        if self.bytes >= PART_BYTES {
            self.flush(false).await?;
        }
        self.bytes += batch.encoded_len();
        self.batches.push(batch);
        Ok(())
    }

    /// Writes what is left. After this the whole history is durable.
    ///
    /// # Errors
    ///
    /// As for [`Self::push`].
    pub async fn finish(mut self) -> Result<(), ArchiveError> {
        self.flush(true).await
    }

    async fn flush(&mut self, last: bool) -> Result<(), ArchiveError> {
        let batches = std::mem::take(&mut self.batches);
        self.bytes = 0;
        let content = match self.address.backend {
            Backend::Files => {
                list(&mut self.text, &batches)?;
                if !last {
                    return Ok(());
                }
                std::mem::take(&mut self.text)
            }
            Backend::Google => {
                let mut text = Vec::new();
                list(&mut text, &batches)?;
                text
            }
            Backend::S3 => {
                let header = Some(self.header_of(&batches, last));
                json::write(ArchivedMessage::Part, &HistoryBlob { header, body: batches })?
            }
        };
        self.objects.put(&self.names.of(self.part), content).await?;
        self.part.1 += 1;
        Ok(())
    }

    fn header_of(&self, batches: &[History], is_last: bool) -> HistoryBlobHeader {
        let events = || batches.iter().flat_map(|batch| &batch.events);
        let (first, last) = (events().next(), events().next_back());
        HistoryBlobHeader {
            is_last,
            first_failover_version: first.map_or(0, |event| event.version),
            last_failover_version: last.map_or(0, |event| event.version),
            first_event_id: first.map_or(0, |event| event.event_id),
            last_event_id: last.map_or(0, |event| event.event_id),
            event_count: i64::try_from(events().count()).unwrap_or(i64::MAX),
            ..self.header.clone()
        }
    }
}

/// Appends batches to a JSON array, which is valid after every call.
fn list(text: &mut Vec<u8>, batches: &[History]) -> Result<(), ArchiveError> {
    if text.pop().is_none() {
        text.push(b'[');
    }
    for batch in batches {
        if text.len() > 1 {
            text.push(b',');
        }
        text.append(&mut json::write(ArchivedMessage::Batch, batch)?);
    }
    text.push(b']');
    Ok(())
}

/// Reads a page of a history: whole batches, until there are `size` events.
pub(crate) async fn page(
    address: &ArchiveUri,
    objects: &Objects,
    run: &ArchivedRun,
    from: HistoryPlace,
    size: usize,
) -> Result<HistoryPage, ArchiveError> {
    let names = HistoryNames::new(address, run);
    let parts = parts(objects, &names).await?;
    let mut page = HistoryPage { events: Vec::new(), next: None };
    let (mut skip, mut found) = (from.batch, false);
    for part in parts.iter().filter(|part| part.1 >= from.part) {
        found = true;
        let name = names.of(*part);
        let content = objects.get(&name).await?;
        let batches = BatchReader::new(address.backend, &name, &content)?;
        if batches.has_next_part() && parts.last() == Some(part) {
            return Err(missing(&names, (part.0, part.1 + 1)));
        }
        for batch in skip..batches.len() {
            if page.events.len() >= size {
                page.next = Some(HistoryPlace { part: part.1, batch, event_id: next_event(&page.events) });
                return Ok(page);
            }
            let events = batches.read(&name, batch)?.events;
            page.events.extend(events.into_iter().filter(|event| event.event_id >= from.event_id));
        }
        skip = 0;
    }
    if found { Ok(page) } else { Err(not_there()) }
}

fn next_event(events: &[HistoryEvent]) -> i64 {
    events.last().map_or(1, |event| event.event_id.saturating_add(1))
}

fn not_there() -> ArchiveError {
    ArchiveError::new(ArchiveErrorKind::Absent, "requested workflow history does not exist")
}

/// The parts of the history with the highest failover version, in order.
async fn parts(objects: &Objects, names: &HistoryNames) -> Result<Vec<HistoryPart>, ArchiveError> {
    let mut parts: Vec<HistoryPart> = match objects {
        Objects::Files(files) => {
            let own = names.clone();
            let take = move |parts: &mut Vec<HistoryPart>, name: &str| {
                parts.extend(own.part(name).filter(|_| parts.len() < PARTS_MAX));
            };
            files.each("", Vec::new(), take).await?
        }
        Objects::Cloud(cloud) => {
            let mut keys = names.clone();
            keys.prefix = Cloud::key_prefix(&names.prefix);
            cloud.list(&keys.prefix, None, PARTS_MAX).await?.iter().filter_map(|key| keys.part(key)).collect()
        }
    };
    let highest = parts.iter().map(|part| part.0).max().ok_or_else(not_there)?;
    parts.retain(|part| part.0 == highest);
    parts.sort_unstable();
    match (0..).zip(&parts).find(|(number, part)| part.1 != *number) {
        Some((number, _)) => Err(missing(names, (highest, number))),
        None => Ok(parts),
    }
}

fn missing(names: &HistoryNames, part: HistoryPart) -> ArchiveError {
    ArchiveError::damaged(&names.of(part), "this part of the history is missing")
}

/// The batches of a part, read one by one.
enum BatchReader<'j> {
    Text(Vec<&'j serde_json::value::RawValue>),
    Read(Box<HistoryBlob>),
}

impl<'j> BatchReader<'j> {
    fn new(backend: Backend, name: &str, content: &'j Bytes) -> Result<Self, ArchiveError> {
        match backend {
            Backend::Files | Backend::Google => json::elements(name, content).map(Self::Text),
            Backend::S3 => {
                json::read::<HistoryBlob>(ArchivedMessage::Part, name, content).map(|part| Self::Read(Box::new(part)))
            }
        }
    }

    fn len(&self) -> usize {
        match self {
            Self::Text(batches) => batches.len(),
            Self::Read(part) => part.body.len(),
        }
    }

    /// True if the part's header says that another part follows.
    fn has_next_part(&self) -> bool {
        matches!(self, Self::Read(part) if part.header.as_ref().is_some_and(|header| !header.is_last))
    }

    fn read(&self, name: &str, batch: usize) -> Result<History, ArchiveError> {
        match self {
            Self::Text(batches) => match batches.get(batch) {
                Some(text) => json::read(ArchivedMessage::Batch, name, text.get().as_bytes()),
                None => Ok(History::default()),
            },
            Self::Read(part) => Ok(part.body.get(batch).cloned().unwrap_or_default()),
        }
    }
}
