//! The problems that a configuration check reports, worded for operators.

use std::fmt;

use crate::{DynamicConfigError, Warning};

/// A position in one of the files that are checked together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// Which file, counted from 0.
    pub file: usize,
    /// Line, counted from 1.
    pub line: u64,
    /// Column in characters, counted from 1.
    pub column: u64,
}

impl Position {
    /// The first character of a file.
    pub const fn start(file: usize) -> Self {
        Self { file, line: 1, column: 1 }
    }
}

impl Default for Position {
    fn default() -> Self {
        Self::start(0)
    }
}

/// The severity of a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// A server should not start with this file.
    Error,
    /// The file is accepted, but part of it does not do what it appears to.
    Warning,
    /// The file is valid, but this release does not support part of it.
    Note,
}

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Error => "error",
            Self::Warning => "warning",
            Self::Note => "note",
        })
    }
}

/// A problem in a file. Its cause displays as one line without the position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The position.
    pub at: Position,
    /// The cause.
    pub cause: Cause,
}

/// The cause of a problem. `key` is always the full path, such as `persistence.defaultStore`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Cause {
    /// The text is not YAML, or does not have the structure of a configuration.
    #[error("{0}")]
    Form(String),
    /// The text is a template that must be rendered first.
    #[error(
        "the file is a Go template (# {marker} in line {line}) and is not rendered here; \
         check what it renders to, or remove that comment when nothing needs rendering"
    )]
    Template {
        /// The marker that identifies it as a template.
        marker: &'static str,
        /// The marker's line.
        line: u64,
    },
    /// Neither kind of configuration has any of the top-level keys.
    #[error(
        "neither static nor dynamic configuration: a static one has keys such as persistence and services, \
         a dynamic one such as frontend.rps; --kind says what it is"
    )]
    Unrecognised,
    /// An unknown key, which Temporal would silently ignore.
    #[error("unknown key {key}{}", unknown(.nearest, .known))]
    UnknownKey {
        /// The key as written.
        key: String,
        /// The key that was probably meant.
        nearest: Option<&'static str>,
        /// The valid keys at this level.
        known: &'static [&'static str],
    },
    /// A dynamic configuration key in a static file.
    #[error(
        "{key} is a dynamic config key; move it to the file that dynamicConfigClient.filepath names, \
         as a list of {{value, constraints}}"
    )]
    DynamicKey {
        /// The key as written.
        key: String,
    },
    /// A duplicate key in a map.
    #[error("{key} is given twice, first in line {first}; keep one of them")]
    Twice {
        /// The key.
        key: String,
        /// The line of the first occurrence.
        first: u64,
    },
    /// A value of the wrong type or out of range.
    #[error("{key} takes {takes}, not {given}")]
    Value {
        /// The key.
        key: String,
        /// What it takes.
        takes: String,
        /// What was given.
        given: String,
    },
    /// A required key is missing.
    #[error("{key} is missing; write {write}")]
    Missing {
        /// The key.
        key: String,
        /// What to write.
        write: String,
    },
    /// Conflicting settings, with the remedy.
    #[error("{0}")]
    Contradiction(String),
    /// A setting that has no effect, or a surprising one.
    #[error("{0}")]
    Doubt(String),
    /// An unsupported feature that prevents the server from starting.
    #[error("{0}")]
    NotServed(String),
    /// An unsupported feature that the server can ignore.
    #[error("{key} has no effect in this release: {why}")]
    NoEffect {
        /// The key.
        key: String,
        /// Why.
        why: &'static str,
    },
    /// An error from loading dynamic configuration.
    #[error("{}", .0.without_place())]
    Dynamic(DynamicConfigError),
    /// A warning from loading dynamic configuration.
    #[error("{}", .0.without_place())]
    DynamicWarning(Warning),
}

impl Problem {
    /// The problem's severity.
    pub fn severity(&self) -> Severity {
        match self.cause {
            Cause::Form(_)
            | Cause::Template { .. }
            | Cause::Unrecognised
            | Cause::UnknownKey { .. }
            | Cause::DynamicKey { .. }
            | Cause::Twice { .. }
            | Cause::Value { .. }
            | Cause::Missing { .. }
            | Cause::Contradiction(_)
            | Cause::Dynamic(_) => Severity::Error,
            Cause::Doubt(_) | Cause::DynamicWarning(_) => Severity::Warning,
            Cause::NotServed(_) | Cause::NoEffect { .. } => Severity::Note,
        }
    }
}

/// An error message lists the valid keys only if there are at most this many.
const KNOWN_LISTED_MAX: usize = 12;

fn unknown(nearest: &Option<&'static str>, known: &[&'static str]) -> String {
    match nearest {
        Some(nearest) => format!("; did you mean {nearest}?"),
        None if known.len() <= KNOWN_LISTED_MAX => format!("; remove it, the keys here are {}", known.join(", ")),
        None => "; remove it, Temporal has no such key".to_owned(),
    }
}

/// Collects problems.
#[derive(Debug, Default)]
pub(crate) struct Problems(Vec<Problem>);

impl Problems {
    pub(crate) fn add(&mut self, at: Position, cause: Cause) {
        self.0.push(Problem { at, cause });
    }

    pub(crate) fn contradiction(&mut self, at: Position, text: impl Into<String>) {
        self.add(at, Cause::Contradiction(text.into()));
    }

    pub(crate) fn doubt(&mut self, at: Position, text: impl Into<String>) {
        self.add(at, Cause::Doubt(text.into()));
    }

    pub(crate) fn no_effect(&mut self, at: Position, key: impl Into<String>, why: &'static str) {
        self.add(at, Cause::NoEffect { key: key.into(), why });
    }

    pub(crate) fn missing(&mut self, at: Position, key: impl Into<String>, write: impl Into<String>) {
        self.add(at, Cause::Missing { key: key.into(), write: write.into() });
    }

    /// Returns the problems in file order, without duplicates.
    pub(crate) fn into_sorted(mut self) -> Vec<Problem> {
        self.0.sort_by_key(|problem| problem.at);
        self.0.dedup();
        self.0
    }
}
