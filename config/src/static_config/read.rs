//! Reads a file's tree into typed values in place. Reading a second file into the result merges as Temporal's loader
//! does: sections merge key by key, while lists and map entries are replaced whole.

use std::{collections::BTreeMap, fmt, ops::Deref};

use crate::{
    Value,
    keys::nearest,
    node::{Data, MapEntry, YamlNode, joined},
    problem::{Cause, Position, Problems},
};

use super::{authorization::ExternalTls, scalar::YamlScalar};

/// A value and its position in a file.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Item<T> {
    /// The value; the default when no file gives one.
    pub value: T,
    /// Its position, if it was set.
    pub at: Option<Position>,
    /// True if an invalid value was already reported, which suppresses further problems for it.
    refused: bool,
}

/// A section's position and key path.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Origin {
    /// Position of its key.
    pub at: Position,
    /// Path of its key, such as `services.frontend.rpc`. Empty for a section that no file gives.
    pub path: String,
    /// True if the value was not a map and was already reported, which suppresses further problems for it.
    pub(crate) refused: bool,
    /// Keys whose value is null or an empty list.
    pub(crate) empty: Vec<String>,
    /// Values of the section's `added` keys. Boxed, since they may be sections themselves.
    pub(crate) added: Option<Box<Added>>,
}

/// Values of keys that were added to a section after its release. Programs build sections with struct literals, which
/// a new field would break, so these values are kept in the section's [`Origin`] and reached through methods.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Added {
    pub(crate) issuer: Item<String>,
    pub(crate) headers: Option<Vec<Item<String>>>,
    pub(crate) tls: ExternalTls,
}

/// A map whose keys the operator chooses.
pub type Entries<T> = BTreeMap<String, T>;

/// Reads files one after the other.
#[derive(Debug, Default)]
pub(crate) struct ConfigReader {
    pub(crate) problems: Problems,
    path: String,
}

/// A type that can be read from a YAML node.
pub(crate) trait FromYaml: Default {
    /// Merges the node into `self`, and records problems in the reader.
    fn read(&mut self, key: Position, node: &YamlNode, reader: &mut ConfigReader);

    /// Assigns key paths to the sections that no file sets.
    fn locate(&mut self, _path: &str) {}
}

/// A map whose keys are fixed.
pub(crate) trait Section: Default {
    /// Its keys.
    const KEYS: &'static [&'static str];
    /// Keys that occur in real files but are ignored, each with the reason.
    const UNREAD: &'static [(&'static str, &'static str)];

    /// The section's position and key path.
    fn origin(&mut self) -> &mut Origin;

    /// Reads the value of one of the keys.
    fn read_key(&mut self, key: &str, at: Position, node: &YamlNode, reader: &mut ConfigReader);
}

impl ConfigReader {
    /// Reads a whole file.
    pub(crate) fn file<S: Section>(&mut self, root: &mut S, node: &YamlNode) {
        self.path.clear();
        self.section(root, Position::start(node.at.file), node);
    }

    pub(crate) fn section<S: Section>(&mut self, section: &mut S, key: Position, node: &YamlNode) {
        let refused = matches!(node.data, Data::Scalar(..) | Data::List(_));
        let entries = self.entries(node);
        let is_empty = |data: &Data| *data == Data::Null || matches!(data, Data::List(items) if items.is_empty());
        let empty = entries.iter().filter(|entry| is_empty(&entry.node.data)).map(|entry| entry.key.clone()).collect();
        let added = section.origin().added.take();
        *section.origin() = Origin { at: key, path: self.path.clone(), refused, empty, added };
        for entry in entries {
            self.within(&entry.key, |reader| {
                if S::KEYS.contains(&entry.key.as_str()) {
                    section.read_key(&entry.key, entry.at, &entry.node, reader);
                } else {
                    reader.stray::<S>(entry);
                }
            });
        }
    }

    /// Reports a key that the section does not have.
    fn stray<S: Section>(&mut self, entry: &MapEntry) {
        let key = self.path.clone();
        let cause = if let Some((_, why)) = S::UNREAD.iter().find(|(unread, _)| *unread == entry.key) {
            Cause::Doubt(format!("{key} has no effect: {why}"))
        } else if entry.key.contains('.') && crate::known_key(&entry.key).is_some() {
            Cause::DynamicKey { key: entry.key.clone() }
        } else {
            Cause::UnknownKey { key, nearest: nearest(&entry.key, S::KEYS), known: S::KEYS }
        };
        self.problems.add(entry.at, cause);
    }

    fn entries<'n>(&mut self, node: &'n YamlNode) -> &'n [MapEntry] {
        match &node.data {
            Data::Map(entries) => entries,
            Data::Null => &[],
            Data::Scalar(..) | Data::List(_) => {
                self.refuse("keys and values", node);
                &[]
            }
        }
    }

    pub(crate) fn refuse(&mut self, takes: &str, node: &YamlNode) {
        let key = if self.path.is_empty() { "the file".to_owned() } else { self.path.clone() };
        self.problems.add(node.at, Cause::Value { key, takes: takes.to_owned(), given: node.to_string() });
    }

    fn within(&mut self, key: &str, read: impl FnOnce(&mut Self)) {
        let length = self.path.len();
        self.path = joined(&self.path, key);
        read(self);
        self.path.truncate(length);
    }
}

impl<T: YamlScalar> FromYaml for Item<T> {
    fn read(&mut self, _key: Position, node: &YamlNode, reader: &mut ConfigReader) {
        let parsed = match &node.data {
            // As in Temporal, a key without a value keeps the previous value.
            Data::Null => return,
            Data::Scalar(kind, text) => T::parse(*kind, text),
            Data::List(_) | Data::Map(_) => Err(T::takes()),
        };
        self.at = Some(node.at);
        self.refused = parsed.is_err();
        match parsed {
            Ok(value) => self.value = value,
            Err(takes) => reader.refuse(&takes, node),
        }
    }
}

impl<T: FromYaml> FromYaml for Vec<T> {
    fn read(&mut self, _key: Position, node: &YamlNode, reader: &mut ConfigReader) {
        self.clear();
        match &node.data {
            Data::Null => {}
            Data::List(items) => {
                for (index, item) in items.iter().enumerate() {
                    let mut value = T::default();
                    let length = reader.path.len();
                    reader.path.push_str(&format!("[{index}]"));
                    value.read(item.at, item, reader);
                    reader.path.truncate(length);
                    self.push(value);
                }
            }
            Data::Scalar(..) | Data::Map(_) => reader.refuse("a list", node),
        }
    }

    fn locate(&mut self, path: &str) {
        for (index, value) in self.iter_mut().enumerate() {
            value.locate(&format!("{path}[{index}]"));
        }
    }
}

impl<T: FromYaml> FromYaml for Entries<T> {
    fn read(&mut self, _key: Position, node: &YamlNode, reader: &mut ConfigReader) {
        if node.data == Data::Null {
            self.clear();
        }
        for entry in reader.entries(node) {
            let mut value = T::default();
            reader.within(&entry.key, |reader| value.read(entry.at, &entry.node, reader));
            self.insert(entry.key.clone(), value);
        }
    }

    fn locate(&mut self, path: &str) {
        for (key, value) in self {
            value.locate(&joined(path, key));
        }
    }
}

/// An optional section, whose presence matters even if it is empty.
impl<T: FromYaml> FromYaml for Option<T> {
    fn read(&mut self, key: Position, node: &YamlNode, reader: &mut ConfigReader) {
        match node.data {
            Data::Null => *self = None,
            Data::Scalar(..) | Data::List(_) | Data::Map(_) => self.get_or_insert_default().read(key, node, reader),
        }
    }

    fn locate(&mut self, path: &str) {
        if let Some(value) = self {
            value.locate(path);
        }
    }
}

/// Accepts any value. Used for the options of custom components.
impl FromYaml for Option<Value> {
    fn read(&mut self, _key: Position, node: &YamlNode, _reader: &mut ConfigReader) {
        *self = Some(node.value());
    }
}

/// A value that a program sets.
impl<T> From<T> for Item<T> {
    fn from(value: T) -> Self {
        Self { value, at: Some(Position::default()), refused: false }
    }
}

impl<T> Item<T> {
    /// A default.
    pub(crate) fn new(value: T) -> Self {
        Self { value, at: None, refused: false }
    }

    /// The value's position, or its section's if it is unset.
    pub fn place(&self, section: &Origin) -> Position {
        self.at.unwrap_or(section.at)
    }

    /// True if the value was set but invalid.
    pub(crate) fn is_refused(&self) -> bool {
        self.refused
    }
}

impl Item<String> {
    /// True if the string is not empty. Templates render unset values as empty strings.
    pub(crate) fn is_given(&self) -> bool {
        !self.value.is_empty()
    }

    /// Reports a required string that is missing.
    pub(crate) fn require(&self, section: &Origin, key: &str, example: &str, problems: &mut Problems) {
        if self.value.is_empty() && !self.refused {
            problems.missing(self.place(section), section.key(key), example);
        }
    }
}

impl<T> Deref for Item<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl Origin {
    /// Path of one of the section's keys.
    pub fn key(&self, key: &str) -> String {
        joined(&self.path, key)
    }
}

/// Keys whose values must not be logged.
const SECRET: &[&str] = &["keyData", "password", "secretAccessKey", "token"];

/// The value that `Debug` prints, with secrets redacted.
pub(crate) fn shown<'a>(key: &str, value: &'a dyn fmt::Debug) -> &'a dyn fmt::Debug {
    if SECRET.contains(&key) { &"(secret)" } else { value }
}

/// Declares a section: its type, defaults and reader.
///
/// A line is `"key" field: Type = default`; without a default, the type's `Default` applies. A line under `added` is
/// `"key" getter, builder: Type`, and its value is the field of [`Added`] that has the getter's name.
macro_rules! section {
    (
        $(#[$meta:meta])*
        pub struct $name:ident {
            $($(#[$doc:meta])* $key:literal $field:ident: $kind:ty $(= $default:expr)?,)*
        }
        $(added { $($(#[$added_doc:meta])* $added_key:literal $added:ident, $with:ident: $added_kind:ty,)* })?
        $(unread { $($unread:literal: $why:literal,)* })?
    ) => {
        $(#[$meta])*
        #[derive(Clone, PartialEq)]
        pub struct $name {
            /// The section's position and key path.
            pub origin: $crate::static_config::read::Origin,
            $($(#[$doc])* pub $field: $kind,)*
        }

        $(impl $name {
            $(
                $(#[$added_doc])*
                pub fn $added(&self) -> $added_kind {
                    self.origin.added.as_ref().map(|added| added.$added.clone()).unwrap_or_default()
                }

                #[doc = concat!("Sets `", $added_key, "`.")]
                #[must_use]
                pub fn $with(mut self, value: $added_kind) -> Self {
                    self.origin.added.get_or_insert_default().$added = value;
                    self
                }
            )*
        })?

        impl std::fmt::Debug for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.debug_struct(stringify!($name))
                    $(.field(stringify!($field), $crate::static_config::read::shown($key, &self.$field)))*
                    $($(.field(stringify!($added), $crate::static_config::read::shown($added_key, &self.$added())))*)?
                    .finish()
            }
        }

        impl Default for $name {
            fn default() -> Self {
                Self {
                    origin: Default::default(),
                    $($field: $crate::static_config::read::section!(@default $($default)?),)*
                }
            }
        }

        impl $crate::static_config::read::Section for $name {
            const KEYS: &'static [&'static str] = &[$($key,)* $($($added_key,)*)?];
            const UNREAD: &'static [(&'static str, &'static str)] = &[$($(($unread, $why)),*)?];

            fn origin(&mut self) -> &mut $crate::static_config::read::Origin {
                &mut self.origin
            }

            fn read_key(
                &mut self,
                key: &str,
                at: $crate::problem::Position,
                node: &$crate::node::YamlNode,
                reader: &mut $crate::static_config::read::ConfigReader,
            ) {
                match key {
                    $($key => $crate::static_config::read::FromYaml::read(&mut self.$field, at, node, reader),)*
                    $($($added_key => {
                        let value = &mut self.origin.added.get_or_insert_default().$added;
                        $crate::static_config::read::FromYaml::read(value, at, node, reader);
                    })*)?
                    // The reader only passes the section's own keys.
                    _ => {}
                }
            }
        }

        impl $crate::static_config::read::FromYaml for $name {
            fn read(
                &mut self,
                key: $crate::problem::Position,
                node: &$crate::node::YamlNode,
                reader: &mut $crate::static_config::read::ConfigReader,
            ) {
                reader.section(self, key, node);
            }

            fn locate(&mut self, path: &str) {
                if self.origin.path.is_empty() {
                    self.origin.path = path.to_owned();
                }
                $($crate::static_config::read::FromYaml::locate(&mut self.$field, &$crate::node::joined(path, $key));)*
                $($(if let Some(added) = &mut self.origin.added {
                    let path = $crate::node::joined(path, $added_key);
                    $crate::static_config::read::FromYaml::locate(&mut added.$added, &path);
                })*)?
            }
        }
    };
    (@default) => { Default::default() };
    (@default $default:expr) => { $crate::static_config::read::Item::new($default) };
}

pub(crate) use section;
