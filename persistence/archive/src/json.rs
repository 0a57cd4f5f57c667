//! The JSON encoding of archived objects.

use std::sync::LazyLock;

use perdure_json::{Leniency, Schema, schema::MessageId};
use prost::Message;
use serde_json::value::RawValue;

use crate::{ArchiveError, ArchiveErrorKind};

/// Messages that archives hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ArchivedMessage {
    /// A batch of events.
    Batch,
    /// A part of a history, with a header.
    Part,
    /// A closed workflow's visibility record.
    Record,
}

struct Tables {
    schema: &'static Schema,
    batch: MessageId,
    part: MessageId,
    record: MessageId,
}

/// Built on the first read or write.
static TABLES: LazyLock<Option<Tables>> = LazyLock::new(|| {
    let schema = Schema::shared()?;
    Some(Tables {
        batch: schema.find("temporal.api.history.v1.History")?,
        part: schema.find("perdure.archive.v1.HistoryBlob")?,
        record: schema.find("perdure.archive.v1.VisibilityRecord")?,
        schema,
    })
});

fn tables(kind: ArchivedMessage) -> Result<(&'static Schema, MessageId), ArchiveError> {
    let unusable = || ArchiveError::new(ArchiveErrorKind::Damaged, "the descriptors of archives are unusable");
    let tables = TABLES.as_ref().ok_or_else(unusable)?;
    let message = match kind {
        ArchivedMessage::Batch => tables.batch,
        ArchivedMessage::Part => tables.part,
        ArchivedMessage::Record => tables.record,
    };
    Ok((tables.schema, message))
}

/// Encodes a message as JSON.
pub(crate) fn write(kind: ArchivedMessage, message: &impl Message) -> Result<Vec<u8>, ArchiveError> {
    let (schema, id) = tables(kind)?;
    perdure_json::write(schema, id, false, &message.encode_to_vec())
        .map_err(|_| ArchiveError::new(ArchiveErrorKind::Damaged, "this cannot be written as JSON"))
}

/// Decodes a message from JSON. `name` is the object's name, for errors.
pub(crate) fn read<M: Message + Default>(kind: ArchivedMessage, name: &str, json: &[u8]) -> Result<M, ArchiveError> {
    let (schema, id) = tables(kind)?;
    let takes = Leniency { unknown_fields: true, ..Leniency::default() };
    let bytes = perdure_json::read(schema, id, takes, json).map_err(|error| ArchiveError::damaged(name, error))?;
    M::decode(bytes.as_slice()).map_err(|error| ArchiveError::damaged(name, error))
}

/// Splits a JSON array into its unparsed elements.
pub(crate) fn elements<'j>(name: &str, json: &'j [u8]) -> Result<Vec<&'j RawValue>, ArchiveError> {
    serde_json::from_slice(json).map_err(|error| ArchiveError::damaged(name, error))
}
