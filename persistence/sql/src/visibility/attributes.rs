//! Stores search attributes as indexed rows, so a run can have any number of them.

use perdure_kernel::VisibilityRecord;
use perdure_visibility::{
    Attribute, Kind, Scalar,
    attributes::{self, Value},
    text,
};

/// A row of `visibility_attribute`, without its run. A single value has position 0. The keywords of a list and the
/// words of a text have their own positions. A text without words has one row without a value.
pub(crate) struct AttributeRow {
    pub(crate) field: String,
    pub(crate) position: i64,
    pub(crate) value: Option<Scalar>,
}

/// The stored field name of an attribute. It includes the type, so attributes of different types do not collide.
pub(crate) fn stored_field(attribute: &Attribute) -> String {
    let letter = match attribute.kind {
        Kind::Bool => 'b',
        Kind::Datetime => 't',
        Kind::Double => 'd',
        Kind::Int => 'i',
        Kind::Keyword => 'k',
        Kind::KeywordList => 'l',
        Kind::Text => 'w',
    };
    format!("{letter}{}", attribute.name)
}

/// The rows of a record's search attributes.
pub(crate) fn rows(record: &VisibilityRecord) -> Vec<AttributeRow> {
    let mut rows = Vec::new();
    for (name, payload) in &record.search_attributes.indexed_fields {
        let Some((kind, value)) = attributes::decode(payload) else { continue };
        let field = stored_field(&Attribute { name: name.clone(), kind });
        let values = match value {
            Value::Keyword(keyword) => vec![Some(Scalar::Keyword(keyword))],
            Value::Int(int) => vec![Some(Scalar::Int(int))],
            Value::Double(double) => vec![Some(Scalar::Double(double))],
            Value::Bool(bool) => vec![Some(Scalar::Bool(bool))],
            Value::Keywords(keywords) => keywords.into_iter().map(|keyword| Some(Scalar::Keyword(keyword))).collect(),
            Value::Text(text) => match text::words(&text) {
                words if words.is_empty() => vec![None],
                words => words.into_iter().map(|word| Some(Scalar::Keyword(word))).collect(),
            },
        };
        rows.extend((0..).zip(values).map(|(position, value)| AttributeRow { field: field.clone(), position, value }));
    }
    rows
}
