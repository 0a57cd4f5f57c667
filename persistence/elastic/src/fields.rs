//! The index's fields: those of Temporal's template, and one or two for each custom search attribute.
//!
//! A custom attribute is a field with its name, as in Temporal. Perdure's extra fields contain [`MARK`], which no
//! Temporal field does, so existing dashboards are unaffected.
//!
//! - `~Attributes` and `~Archetype` are stored but not indexed. They hold the parts of a record that no other field
//!   has.
//! - `Note~Words` is what filters search for the text attribute `Note`. It holds the words as the filter language
//!   tokenizes them, whatever analyzer `Note` has.
//! - `Due~Before1970` holds, in nanoseconds, the values of `Due` that its date field cannot represent.
//! - `Amount~Int` is the field of an attribute whose name is already mapped to another type, for example in another
//!   namespace.

use std::collections::BTreeMap;

use perdure_kernel::search_attributes::{PREDEFINED, SYSTEM};
use perdure_proto::api::enums::IndexedValueType;
use perdure_visibility::{Kind, attributes::Value as Held};
use serde_json::{Map, Value, json};

/// Marks field names that are not Temporal's.
const MARK: char = '~';

/// Holds the search attributes as they were given.
pub(crate) const ATTRIBUTES: &str = "~Attributes";

/// Holds the number of an archetype other than workflows.
pub(crate) const ARCHETYPE: &str = "~Archetype";

/// The namespace's id.
pub(crate) const NAMESPACE_ID: &str = "NamespaceId";

/// A token added to every text, so that an empty text exists too. No real word contains the mark.
pub(crate) const ANY_TEXT: &str = "~";

/// Fields that Temporal reserves for all kinds of executions: name prefix, count and type.
const RESERVED: [(&str, u8, Kind); 7] = [
    ("TemporalBool", 2, Kind::Bool),
    ("TemporalDatetime", 2, Kind::Datetime),
    ("TemporalDouble", 2, Kind::Double),
    ("TemporalInt", 2, Kind::Int),
    ("TemporalKeyword", 4, Kind::Keyword),
    ("TemporalLowCardinalityKeyword", 1, Kind::Keyword),
    ("TemporalKeywordList", 2, Kind::KeywordList),
];

/// The field that holds an attribute's value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AttributeField {
    /// Name of the field.
    pub(crate) field: String,
    /// True if the index has the field. A filter on a missing field matches nothing.
    pub(crate) is_there: bool,
}

/// The fields of an index by their names, with their types.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct IndexFields(BTreeMap<String, String>);

impl IndexFields {
    /// The fields that a mapping has under `properties`.
    pub(crate) fn of(properties: &Value) -> Self {
        let type_of = |field: &Value| field.get("type").and_then(Value::as_str).unwrap_or("object").to_owned();
        let fields = properties.as_object().into_iter().flatten();
        Self(fields.map(|(name, field)| (name.clone(), type_of(field))).collect())
    }

    /// The type of a field.
    pub(crate) fn type_of(&self, field: &str) -> Option<&str> {
        self.0.get(field).map(String::as_str)
    }

    /// The field in which users and dashboards look for an attribute.
    pub(crate) fn shown(&self, name: &str, kind: Kind) -> AttributeField {
        let field = plain(name);
        match self.type_of(&field) {
            None => AttributeField { field, is_there: false },
            Some(found) if fits(kind, found) => AttributeField { field, is_there: true },
            Some(_) => {
                let field = format!("{field}{MARK}{}", kind.name());
                AttributeField { is_there: self.0.contains_key(&field), field }
            }
        }
    }

    /// The field that filters search for an attribute.
    pub(crate) fn searched(&self, name: &str, kind: Kind) -> AttributeField {
        match kind {
            Kind::Text => {
                let field = format!("{}{MARK}Words", plain(name));
                AttributeField { is_there: self.0.contains_key(&field), field }
            }
            Kind::Bool | Kind::Datetime | Kind::Double | Kind::Int | Kind::Keyword | Kind::KeywordList => {
                self.shown(name, kind)
            }
        }
    }

    /// The mapping properties that the index still needs to hold an attribute's value.
    pub(crate) fn lacking(&self, name: &str, kind: Kind, held: &Held) -> Map<String, Value> {
        let mut lacking = Map::new();
        if is_early(kind, held) {
            let field = early(name);
            if !self.0.contains_key(&field) {
                lacking.insert(field, definition(Kind::Int));
            }
            return lacking;
        }
        let shown = self.shown(name, kind);
        if !shown.is_there {
            lacking.insert(shown.field, definition(kind));
        }
        if kind == Kind::Text {
            let searched = self.searched(name, kind);
            if !searched.is_there {
                lacking.insert(searched.field, json!({"type": "text", "analyzer": "whitespace", "norms": false}));
            }
        }
        lacking
    }
}

/// True if the value is a time before 1970, which date fields cannot hold.
pub(crate) fn is_early(kind: Kind, held: &Held) -> bool {
    kind == Kind::Datetime && matches!(held, Held::Int(nanos) if *nanos < 0)
}

/// The field for an attribute's times before 1970. A filter on it matches nothing until the index has it.
pub(crate) fn early(name: &str) -> String {
    format!("{}{MARK}Before1970", plain(name))
}

/// The mapping of a field.
pub(crate) fn definition(kind: Kind) -> Value {
    json!({"type": match kind {
        Kind::Bool => "boolean",
        Kind::Datetime => "date_nanos",
        Kind::Double => "double",
        Kind::Int => "long",
        Kind::Keyword | Kind::KeywordList => "keyword",
        Kind::Text => "text",
    }})
}

/// True if a field of this type can hold values of this kind. Temporal stores doubles with four decimal digits.
fn fits(kind: Kind, found: &str) -> bool {
    definition(kind)["type"] == found || (kind == Kind::Double && found == "scaled_float")
}

/// The field name of an attribute. Characters that are special to the server, such as path separators, are escaped as
/// numbers.
fn plain(name: &str) -> String {
    let mut field = String::with_capacity(name.len());
    for (at, letter) in name.char_indices() {
        if letter.is_alphanumeric() || letter == '-' || (letter == '_' && at > 0) {
            field.push(letter);
        } else {
            field.push_str(&format!("{MARK}{:x}{MARK}", u32::from(letter)));
        }
    }
    field
}

/// The mapping properties of the fields that every index has.
pub(crate) fn standard() -> Map<String, Value> {
    let typed = |name: &str, value_type: IndexedValueType| Some((name.to_owned(), definition(Kind::of(value_type)?)));
    let system = SYSTEM.iter().filter_map(|(name, value_type)| typed(name, *value_type));
    let predefined = PREDEFINED.iter().filter_map(|(name, value_type, _)| typed(name, *value_type));
    let reserved = RESERVED.iter().flat_map(|(prefix, count, kind)| {
        (1..=*count).map(move |number| {
            let field = match kind {
                Kind::Double => json!({"type": "scaled_float", "scaling_factor": 10_000}),
                kind => definition(*kind),
            };
            (format!("{prefix}{number:02}"), field)
        })
    });
    let namespace = (NAMESPACE_ID.to_owned(), definition(Kind::Keyword));
    std::iter::once(namespace).chain(system).chain(predefined).chain(reserved).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fields(properties: &[(&str, &str)]) -> IndexFields {
        IndexFields(properties.iter().map(|(name, of)| ((*name).to_owned(), (*of).to_owned())).collect())
    }

    #[test]
    fn the_fields_are_those_of_temporals_template() {
        let standard = Value::Object(standard());
        for (name, expected) in [
            ("NamespaceId", "keyword"),
            ("CloseTime", "date_nanos"),
            ("ExecutionStatus", "keyword"),
            ("ExecutionDuration", "long"),
            ("TemporalChangeVersion", "keyword"),
            ("TemporalSchedulePaused", "boolean"),
            ("TemporalDouble02", "scaled_float"),
            ("TemporalLowCardinalityKeyword01", "keyword"),
        ] {
            assert_eq!(standard[name]["type"], expected, "{name}");
        }
        assert_eq!(standard.as_object().map(Map::len), Some(49));
    }

    #[test]
    fn an_attribute_has_a_field_with_its_name() {
        let known =
            fields(&[("Amount", "long"), ("Share", "scaled_float"), ("Note", "text"), ("Amount~Bool", "boolean")]);
        for (name, kind, field, is_there) in [
            ("Amount", Kind::Int, "Amount", true),
            ("Amount", Kind::Bool, "Amount~Bool", true),
            ("Amount", Kind::Keyword, "Amount~Keyword", false),
            ("Share", Kind::Double, "Share", true),
            ("Other", Kind::Int, "Other", false),
            ("Note", Kind::Text, "Note", true),
            ("a.b", Kind::Int, "a~2e~b", false),
            ("_id", Kind::Int, "~5f~id", false),
        ] {
            let place = AttributeField { field: field.to_owned(), is_there };
            assert_eq!(known.shown(name, kind), place, "{name}");
            let lacking = known.lacking(name, kind, &Held::Bool(true));
            assert_eq!(lacking.contains_key(field), !is_there, "{name}");
            assert_eq!(lacking.contains_key("Note~Words"), name == "Note");
        }
    }
}
